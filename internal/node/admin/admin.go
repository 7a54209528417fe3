// Package admin implements the admin operations on the cluster itself: status and health, nodes,
// disks, pools, the Raft group, verification, repair and backups. The gateway and package monitor
// have the handlers of their own features.
//
// Each topic is a file with a function that gives its handlers, listed in New. Handlers with Place
// Leader are called only while this process's coordinator leads, and their context ends when it no
// longer does; whatever they keep must be in the metadata.
package admin

import (
	"context"
	"slices"

	"minikv/coordinator"
	"minikv/internal/config"
	"minikv/internal/monitor"
	"minikv/internal/ops"
	"minikv/proto/coordpb"
)

// Parts of the node.
type Parts struct {
	Config      *config.Config
	View        View
	Volumes     Volumes
	Disks       Disks
	Erasers     Erasers
	Jobs        *monitor.Jobs
	Scrubs      Scrubs                   // nil: this process is alone
	Coordinator *coordinator.Coordinator // of this process; nil: none
	Layout      LayoutCache              // of this node; may be nil
	Notes       StatusNotes              // may be nil
	// Remote has the leader do what this process can't; nil: this process is alone.
	Remote interface {
		ops.Caller
		StatusOf(ctx context.Context, addr string) (*coordpb.StatusReply, error)
	}
}

// StatusNotes adds to a status what the node's other roles have to report.
type StatusNotes interface {
	AddStatusNotes(context.Context, *ops.StatusAnswer)
}

// LayoutCache is a node's copy of the cluster layout.
type LayoutCache interface {
	Refresh(context.Context) error
}

// New returns the dispatcher of a node, with the handlers of this package.
func New(p Parts) *ops.Dispatcher {
	d := new(ops.Dispatcher)
	group := raftGroup{coord: p.Coordinator, cfg: p.Config}
	if p.Remote != nil {
		d.Remote, group.statusOf = raiseCheckingCaller{p.Remote}, p.Remote.StatusOf
	}
	if p.Layout != nil {
		d.RefreshLayout = p.Layout.Refresh
	}
	moves := func(ctx context.Context) *ops.RebalanceAnswer { return askMoves(ctx, d) }
	d.Add(statusOp(p, moves), startJobOp(p.Jobs, d))
	d.Add(diskOps(p.View, p.Disks, d, moves)...)
	if c := p.Coordinator; c != nil {
		d.Coordinator = c
		d.Add(slices.Concat(nodeOps(c, p.View), poolOps(c, p.View), repairOps(c, p.Volumes, metadataCheck{c, p.Config, p.Scrubs}),
			group.handlers(), backupOps(c), clockOps(c), formatOps(c))...)
		d.Add(eraseOp(p))
	}
	return d
}

// startJobOp starts a background job on this node. The job of a leader ends with its leadership.
func startJobOp(jobs *monitor.Jobs, d *ops.Dispatcher) ops.Handler {
	return ops.JobStart.Handle(func(_ context.Context, q *ops.JobStartRequest, _ ops.Progress) (*ops.JobInfo, error) {
		if spec, _ := ops.Find(q.Operation); spec.Place == ops.Leader {
			return jobs.Start(q, d.Leading())
		}
		return jobs.Start(q, d)
	})
}
