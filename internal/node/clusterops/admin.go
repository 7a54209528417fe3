// Package clusterops implements the admin operations on the cluster itself: status and health,
// nodes, disks, pools, the Raft group, verification, repair and backups. The gateway and package
// monitor have the handlers for their own features.
//
// Begin reading at New, which builds a node's dispatcher from its Parts. Each topic has a file with
// a function that returns its handlers. The status is collected from a View by collectStatus, and
// the functions named judge* then derive its problems and their remedies.
//
// Handlers whose Place is ops.Leader are called only while this process's coordinator is the
// leader, and their context is canceled when it loses leadership. They must therefore keep any
// lasting state in the metadata.
package clusterops

import (
	"context"
	"slices"

	"minikv/coordinator"
	"minikv/internal/config"
	"minikv/internal/ops"
	"minikv/internal/telemetry/monitor"
	"minikv/proto/coordpb"
)

// Parts are the components of a node that the admin operations use.
type Parts struct {
	Config      *config.Config
	View        View
	Volumes     Volumes
	Disks       Disks
	Erasers     Erasers
	Jobs        *monitor.Jobs
	Scrubs      Scrubs                   // nil for a single process
	Coordinator *coordinator.Coordinator // this process's coordinator, or nil if it has none
	Layout      LayoutCache              // this node's cached layout; may be nil
	Resume      ResumeCheck              // may be nil
	Notes       StatusNotes              // may be nil
	// Remote forwards operations to the leader, and requests the status of other coordinators. It is
	// nil for a single process.
	Remote interface {
		ops.Caller
		StatusOf(ctx context.Context, addr string) (*coordpb.StatusReply, error)
	}
}

// StatusNotes lets the node's other roles, such as the gateway, add notes to a status.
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
	group := raftGroup{
		coord: p.Coordinator, cfg: p.Config, view: p.View, election: p.Config.ElectionTimeout, transferring: make(chan struct{}, 1),
	}
	if p.Remote != nil {
		d.Remote, group.statusOf = raiseCheckingCaller{p.Remote}, p.Remote.StatusOf
	}
	if p.Layout != nil {
		d.RefreshLayout = p.Layout.Refresh
	}
	moves := func(ctx context.Context) *ops.RebalanceAnswer { return askMoves(ctx, d) }
	d.Add(statusOp(p, d, moves), startJobOp(p.Jobs, d))
	d.Add(diskOps(p.View, p.Disks, d, moves, p.Config.ElectionTimeout)...)
	if c := p.Coordinator; c != nil {
		d.Coordinator = c
		d.Add(slices.Concat(nodeOps(c, p.View), poolOps(c, p.View, p.Config),
			repairOps(c, p.Volumes, p.Resume, metadataCheck{c, p.Config, p.Scrubs}),
			group.handlers(), backupOps(c, p.Resume), clockOps(c), formatOps(c))...)
		d.Add(eraseOp(p))
	}
	return d
}

// startJobOp returns the handler that starts a background job on this node. A job that must run on
// the leader ends when this node loses leadership.
func startJobOp(jobs *monitor.Jobs, d *ops.Dispatcher) ops.Handler {
	return ops.Handle(ops.JobStart, func(_ context.Context, q *ops.JobStartRequest, _ ops.Progress) (*ops.JobInfo, error) {
		if spec, _ := ops.Find(q.Operation); spec.Place == ops.Leader {
			return jobs.Start(q, d.Leading())
		}
		return jobs.Start(q, d)
	})
}
