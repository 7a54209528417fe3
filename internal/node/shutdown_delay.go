package node

import (
	"time"

	"go.uber.org/zap"
)

// awaitShutdownDelay keeps a gateway's ports open for shutdown-delay: balancers send new
// connections until they have heard that it is not ready. It returns the error of a listener that
// fails meanwhile.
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
