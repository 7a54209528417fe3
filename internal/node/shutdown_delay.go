package node

import (
	"time"

	"go.uber.org/zap"
)

// awaitShutdownDelay marks the gateway as not ready and keeps its ports open for shutdown-delay,
// because load balancers send new connections until they notice the change. If a listener fails
// during the wait, it returns that error.
func (n *Node) awaitShutdownDelay() error {
	if n.s3L == nil || n.cfg.ShutdownDelay == 0 {
		return nil
	}
	n.log.Info("no longer ready; accepting new connections until shutdown-delay has passed", zap.Duration("for", n.cfg.ShutdownDelay))
	n.gateway.Drain()
	t := time.NewTimer(n.cfg.ShutdownDelay)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case err := <-n.gateway.Failed():
		return err
	}
}
