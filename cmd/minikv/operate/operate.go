// Package operate implements the admin operations: each operation of internal/ops that this node or
// the leader executes. Status is asked of every node; all others change or read what the leader
// has.
//
// Each topic is a file with a function that gives its handlers, listed in New. Handlers with Place
// Leader are called only while this process's coordinator leads, and their context ends when it no
// longer does; whatever they keep must be in the metadata.
package operate

import (
	"cmp"
	"context"
	"slices"
	"time"

	"minikv/coordinator"
	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/monitor"
	"minikv/internal/ops"
	"minikv/internal/pace"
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
	Layout      LayoutCache              // of this node's gateway; nil: there can be no pools
	// Remote has the leader do what this process can't; nil: this process is alone.
	Remote interface {
		ops.Caller
		StatusOf(ctx context.Context, addr string) (*coordpb.StatusReply, error)
	}
}

// LayoutCache is a node's copy of the cluster layout.
type LayoutCache interface {
	Refresh(context.Context) error
}

// Operator has operations done: here, or at the coordinator that leads.
type Operator struct {
	table  ops.Table
	coord  *coordinator.Coordinator // of this process; nil: none
	remote ops.Caller               // nil: this process is alone
	layout LayoutCache              // may be nil
}

var _ ops.Caller = (*Operator)(nil)

// New makes the operator of a node.
func New(p Parts) *Operator {
	o := &Operator{coord: p.Coordinator, layout: p.Layout}
	group := raftGroup{coord: p.Coordinator, cfg: p.Config}
	if p.Remote != nil {
		o.remote, group.statusOf = p.Remote, p.Remote.StatusOf
	}
	all := statusOps(p.View, p.Config, o.moves)
	all = append(all, diskOps(p.View, p.Disks, o, o.moves)...)
	if p.Coordinator != nil {
		all = slices.Concat(all, nodeOps(p.Coordinator, p.View), poolOps(p.Coordinator, p.View), repairOps(p.Coordinator, p.Volumes, metadataCheck{p.Coordinator, p.Config, p.Scrubs}),
			group.handlers(), backupOps(p.Coordinator), clockOps(p.Coordinator), formatOps(p.Coordinator))
		all = append(all, eraseOp(p), ops.JobStart.Handle(func(_ context.Context, q *ops.JobStartRequest, _ ops.Progress) (*ops.JobInfo, error) {
			return p.Jobs.Start(q, o.Leading())
		}))
	}
	o.table = ops.NewTable(all...)
	return o
}

// Leading does operations only while the coordinator of this process leads; others ask it to.
func (o *Operator) Leading() ops.Caller { return leadingHere{o} }

// Times of looking for the leader of an operation.
const (
	operateFind  = 5 * time.Second
	operateEvery = 100 * time.Millisecond
)

// Operate does an operation where it belongs. What found no leader is tried again for some seconds.
func (o *Operator) Operate(ctx context.Context, op ops.Spec, request []byte, sink ops.Sink) ([]byte, error) {
	if op.Place == ops.Here {
		return o.table.Run(ctx, op.Name, request, sink)
	}
	for began := (time.Time{}); ; {
		answer, err := o.once(ctx, op, request, sink)
		if err == nil && op.Name == ops.PoolAdd.Name && o.layout != nil {
			// The next upload to this node is to use the pool. If this fails, the node learns of it
			// with its next heartbeat, as the other nodes do.
			_ = o.layout.Refresh(ctx)
		}
		if began = cmp.Or(began, time.Now()); !errs.Is(err, errs.NotProposed) || time.Since(began) > operateFind {
			return answer, err
		}
		if pace.Sleep(ctx, operateEvery) != nil {
			return nil, err
		}
	}
}

func (o *Operator) once(ctx context.Context, op ops.Spec, request []byte, sink ops.Sink) ([]byte, error) {
	if o.coord != nil && (o.coord.Leads() == nil || o.remote == nil) {
		return leadingHere{o}.Operate(ctx, op, request, sink)
	}
	answer, err := o.remote.Operate(ctx, op, request, sink)
	if err == nil && op.Name == ops.FormatRaise.Name {
		err = checkRaised(answer)
	}
	return answer, err
}

// leadingHere does operations of the leader in this process, or none.
type leadingHere struct{ *Operator }

func (l leadingHere) Operate(ctx context.Context, op ops.Spec, request []byte, sink ops.Sink) ([]byte, error) {
	leading, cancel, err := l.coord.WhileLeading(ctx)
	if err != nil {
		return nil, errs.WrapKind(op.Name, errs.NotProposed, err)
	}
	defer cancel()
	answer, err := l.table.Run(leading, op.Name, request, sink)
	if err != nil && leading.Err() != nil && ctx.Err() == nil && !errs.Is(err, errs.NotProposed) {
		err = errs.WrapKind(op.Name, errs.IndeterminateResult, errs.E(op.Name, errs.NotLeader, "this coordinator lost leadership during the request"))
	}
	return answer, err
}
