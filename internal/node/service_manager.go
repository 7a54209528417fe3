package node

import (
	"context"
	"strings"
	"time"

	"minikv/internal/throttle"
)

// startTask runs f in a new goroutine. Calling end cancels f's context and waits for f to return.
func startTask(f func(context.Context)) (end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { defer close(ended); f(ctx) }()
	return func() { cancel(); <-ended }
}

// feedWatchdog notifies the service manager's watchdog that the node is alive, until ctx is
// canceled.
func (n *Node) feedWatchdog(ctx context.Context) { n.manager.Watch(ctx, n.probeLiveness) }

// probeLiveness blocks if the node is deadlocked. It collects the backend's metrics, for which each
// role takes the locks that its normal work needs. It does not depend on other nodes or on disks,
// because restarting this process would not fix them.
func (n *Node) probeLiveness() {
	if n.serving.Load() {
		n.backend.samples()
	}
}

const waitingEvery = time.Second

// reportStartup sends the progress of the start to the service manager. It reports the node as
// ready as soon as it only waits for other nodes, because a tool that starts the nodes one after
// the other would otherwise wait forever.
func (n *Node) reportStartup(ctx context.Context) {
	if !n.manager.Listens() {
		return
	}
	n.manager.Status("opening the store")
	for reported := ""; throttle.Sleep(ctx, waitingEvery) == nil; {
		if reasons := strings.Join(n.waiting(), "; "); reasons != "" && reasons != reported {
			n.manager.Ready("waiting for the cluster: " + reasons)
			reported = reasons
		}
	}
}

// statusLine returns a one-line summary of the node's state for the service manager.
func (n *Node) statusLine() string {
	switch {
	case !n.serving.Load():
		return "starts"
	case n.s3L == nil:
		return strings.Join(n.cfg.Roles, " and ") + "; REST on " + describeAddr(n.restL.Addr())
	}
	return "serving S3 on " + describeAddr(n.s3L.Addr()) + ", REST on " + describeAddr(n.restL.Addr())
}
