package membership

import (
	"context"

	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// Coordinator is the set of operations that nodes call on the leading coordinator.
type Coordinator interface {
	Propose(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error)
	Read(ctx context.Context, q *metapb.Query) (*metapb.Answer, error)
	RunStates(ctx context.Context, bases []object.RunBase) (*metapb.RunStatesAnswer, error)
	Join(ctx context.Context, r *coordpb.JoinRequest) (*coordpb.JoinReply, error)
	Report(ctx context.Context, r *coordpb.ReportRequest) (*coordpb.ReportReply, error)
	Nodes(ctx context.Context) (*coordpb.NodesReply, error)
}

// Leader routes calls to the coordinator that is currently the leader. If that coordinator is in
// this process, it is called without RPC.
type Leader struct {
	remote Coordinator
	local  Coordinator // nil if this process has no coordinator
	leads  func() error
}

// NewLeader returns a Leader that reaches the leader through remote.
func NewLeader(remote Coordinator) *Leader { return &Leader{remote: remote} }

// Own registers the coordinator of this process. It must be called before any request is made.
func (l *Leader) Own(c interface {
	Coordinator
	Leads() error
}) {
	l.local, l.leads = c, c.Leads
}

// IsHere reports whether the coordinator of this process is the leader.
func (l *Leader) IsHere() bool { return l.local != nil && l.leads() == nil }

func (l *Leader) current() Coordinator {
	if l.IsHere() {
		return l.local
	}
	return l.remote
}

// Propose sends a command to the leader and returns its result.
func (l *Leader) Propose(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error) {
	return l.current().Propose(ctx, cmd)
}

// follower is a coordinator that can answer a query from its own rows if the leader has the same.
type follower interface {
	Forward(ctx context.Context, q *metapb.Query, leader func(context.Context, *metapb.Query) (*metapb.Answer, error)) (*metapb.Answer, error)
}

// followerGetsMin is the smallest batch of gets that a follower offers to answer. With fewer, the
// call to the leader costs more than its answer.
const followerGetsMin = 64

// Read answers a query from the leader's state.
func (l *Leader) Read(ctx context.Context, q *metapb.Query) (*metapb.Answer, error) {
	large := len(q.GetGetObjects().GetOps()) >= followerGetsMin
	if own, ok := l.local.(follower); ok && large && !l.IsHere() {
		return own.Forward(ctx, q, l.remote.Read)
	}
	return l.current().Read(ctx, q)
}

// RunStates asks the leader which of the given runs are alive.
func (l *Leader) RunStates(ctx context.Context, bases []object.RunBase) (*metapb.RunStatesAnswer, error) {
	return l.current().RunStates(ctx, bases)
}

// Join sends a node's heartbeat to the leader.
func (l *Leader) Join(ctx context.Context, r *coordpb.JoinRequest) (*coordpb.JoinReply, error) {
	return l.current().Join(ctx, r)
}

// Report reports problems with replicas to the leader.
func (l *Leader) Report(ctx context.Context, r *coordpb.ReportRequest) (*coordpb.ReportReply, error) {
	return l.current().Report(ctx, r)
}

// Nodes returns the nodes from which the leader has received heartbeats.
func (l *Leader) Nodes(ctx context.Context) (*coordpb.NodesReply, error) {
	return l.current().Nodes(ctx)
}

// Layout reads the cluster's layout from the leader.
func (l *Leader) Layout(ctx context.Context) (*metapb.Layout, error) {
	return metaquery.Layout(ctx, l.Read)
}
