package node

import (
	"context"
	"fmt"
	"runtime/pprof"
	"strings"
	"time"

	"go.uber.org/zap"

	"minikv/internal/throttle"
)

const (
	// closingTime is the time that the parts of a node get to close after the last request has ended.
	closingTime = 30 * time.Second
	// lastLogMax limits the wait for a log message before the process exits, because writing the log
	// may itself hang.
	lastLogMax = 2 * time.Second
)

// shutdownMax is the longest that a shutdown may take.
func (n *Node) shutdownMax() time.Duration {
	return n.cfg.ShutdownDelay + n.cfg.ShutdownTimeout + closingTime
}

// boundShutdown starts a timer of shutdownMax when stopping is canceled, and calls Options.Fatal
// unless done is called first (N4). Ending the process like this is as safe as a crash, because all
// acknowledged writes are in the logs on disk.
func (n *Node) boundShutdown(stopping context.Context) (done func()) {
	return startTask(func(running context.Context) {
		select {
		case <-stopping.Done():
		case <-running.Done():
		}
		if throttle.Sleep(running, n.shutdownMax()) == nil {
			n.abortShutdown()
		}
	})
}

// abortShutdown logs the step of the shutdown that hangs, with the stacks of all goroutines, and
// calls Options.Fatal.
func (n *Node) abortShutdown() {
	step := "starting up or finishing requests"
	if name, ok := n.closing.Load().(string); ok {
		step = "closing " + name
	}
	err := fmt.Errorf("the shutdown did not finish within %v: the node was still %s", n.shutdownMax(), step)
	logWithTimeout(func() {
		var stacks strings.Builder
		_ = pprof.Lookup("goroutine").WriteTo(&stacks, 1) // writing to a Builder never fails
		n.log.Error("shutdown timed out", zap.String("step", step), zap.String("goroutines", stacks.String()))
		n.log.Error("fatal", zap.Error(err))
	})
	n.opt.Fatal(err)
}

// logWithTimeout calls log, and waits at most lastLogMax for it to return.
func logWithTimeout(log func()) {
	logged := make(chan struct{})
	go func() { defer close(logged); log() }()
	select {
	case <-logged:
	case <-time.After(lastLogMax):
	}
}
