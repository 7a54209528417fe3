package node

import (
	"context"
	"fmt"
	"runtime/pprof"
	"strings"
	"time"

	"go.uber.org/zap"

	"minikv/internal/pace"
)

const (
	// closingTime is what the parts of a node may need to close after the last request.
	closingTime = 30 * time.Second
	// lastLogMax bounds the wait for a log line before the process exits: the log may be what hangs.
	lastLogMax = 2 * time.Second
)

// shutdownMax is the longest that a shutdown may take.
func (n *Node) shutdownMax() time.Duration {
	return n.cfg.ShutdownDelay + n.cfg.ShutdownTimeout + closingTime
}

// boundShutdown ends the process unless done is called within shutdownMax after stopping has ended
// (N4). That is as safe as a crash: what was acknowledged is in the logs on disk.
func (n *Node) boundShutdown(stopping context.Context) (done func()) {
	return startTask(func(running context.Context) {
		select {
		case <-stopping.Done():
		case <-running.Done():
		}
		if pace.Sleep(running, n.shutdownMax()) == nil {
			n.abortShutdown()
		}
	})
}

// abortShutdown logs what hangs, with the stacks of all goroutines, and gives up.
func (n *Node) abortShutdown() {
	step := "starting up or finishing requests"
	if name, ok := n.closing.Load().(string); ok {
		step = "closing " + name
	}
	err := fmt.Errorf("the shutdown did not finish within %v: the node was still %s", n.shutdownMax(), step)
	logWithTimeout(func() {
		var stacks strings.Builder
		_ = pprof.Lookup("goroutine").WriteTo(&stacks, 1) // a Builder never fails
		n.log.Error("shutdown timed out", zap.String("step", step), zap.String("goroutines", stacks.String()))
		n.log.Error("fatal", zap.Error(err))
	})
	n.opt.Fatal(err)
}

// logWithTimeout calls log, and waits for it at most lastLogMax.
func logWithTimeout(log func()) {
	logged := make(chan struct{})
	go func() { defer close(logged); log() }()
	select {
	case <-logged:
	case <-time.After(lastLogMax):
	}
}
