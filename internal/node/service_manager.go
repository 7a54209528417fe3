package node

import (
	"context"
	"strings"
	"time"

	"minikv/internal/pace"
)

// startTask runs f beside what follows, until end is called, which waits for it.
func startTask(f func(context.Context)) (end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { defer close(ended); f(ctx) }()
	return func() { cancel(); <-ended }
}

// feedWatchdog tells the service manager's watchdog that the node is alive.
func (n *Node) feedWatchdog(ctx context.Context) { n.manager.Watch(ctx, n.probeLiveness) }

// probeLiveness returns once every part has told its numbers: for these each takes the locks that
// its work needs. Other nodes and disks have no say, because a new start would not mend them.
func (n *Node) probeLiveness() {
	if n.serving.Load() {
		n.backend.samples()
	}
}

const waitingEvery = time.Second

// reportStartup tells the service manager what the start waits for. When only other nodes are
// missing it counts as over: whoever starts one node after the other would wait for ever.
func (n *Node) reportStartup(ctx context.Context) {
	if !n.manager.Listens() {
		return
	}
	n.manager.Status("opening the store")
	for reported := ""; pace.Sleep(ctx, waitingEvery) == nil; {
		if reasons := strings.Join(n.waiting(), "; "); reasons != "" && reasons != reported {
			n.manager.Ready("waiting for the cluster: " + reasons)
			reported = reasons
		}
	}
}

// statusLine is what the node does, in a line.
func (n *Node) statusLine() string {
	switch {
	case !n.serving.Load():
		return "starts"
	case n.s3L == nil:
		return strings.Join(n.cfg.Roles, " and ") + "; REST on " + describeAddr(n.restL.Addr())
	}
	return "serving S3 on " + describeAddr(n.s3L.Addr()) + ", REST on " + describeAddr(n.restL.Addr())
}
