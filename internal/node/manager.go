package node

import (
	"context"
	"strings"
	"time"

	"minikv/internal/pace"
)

// along runs f beside what follows, until end is called, which waits for it.
func along(f func(context.Context)) (end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { defer close(ended); f(ctx) }()
	return func() { cancel(); <-ended }
}

// watched tells the service manager's watchdog that the node is alive.
func (n *Node) watched(ctx context.Context) { n.manager.Watch(ctx, n.alive) }

// alive returns once every part has told its numbers: for these each takes the locks that its work
// needs. Other nodes and disks have no say, because a new start would not mend them.
func (n *Node) alive() {
	if n.serving.Load() {
		n.backend.samples()
	}
}

const waitingEvery = time.Second

// starts tells the service manager what the start waits for. When only other nodes are missing it
// counts as over: whoever starts one node after the other would wait for ever.
func (n *Node) starts(ctx context.Context) {
	if !n.manager.Listens() {
		return
	}
	n.manager.Status("opening the store")
	for told := ""; pace.Sleep(ctx, waitingEvery) == nil; {
		if lacks := strings.Join(n.waiting(), "; "); lacks != "" && lacks != told {
			n.manager.Ready("waiting for the cluster: " + lacks)
			told = lacks
		}
	}
}

// serves is what the node does, in a line.
func (n *Node) serves() string {
	switch {
	case !n.serving.Load():
		return "starts"
	case n.s3L == nil:
		return strings.Join(n.cfg.Roles, " and ") + "; REST on " + served(n.restL.Addr())
	}
	return "serving S3 on " + served(n.s3L.Addr()) + ", REST on " + served(n.restL.Addr())
}
