package member

import (
	"context"

	"minikv/internal/object"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// Coordinator is what the coordinator that leads does for nodes.
type Coordinator interface {
	Propose(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error)
	Read(ctx context.Context, q *metapb.Query) (*metapb.Answer, error)
	RunStates(ctx context.Context, bases []object.RunBase) (*metapb.RunStatesAnswer, error)
	Join(ctx context.Context, r *coordpb.JoinRequest) (*coordpb.JoinReply, error)
	Report(ctx context.Context, r *coordpb.ReportRequest) (*coordpb.ReportReply, error)
	Nodes(ctx context.Context) (*coordpb.NodesReply, error)
}

// Leader is the coordinator that leads, wherever it is: in this process it is called without RPC.
type Leader struct {
	remote Coordinator
	local  Coordinator // nil: none in this process
	leads  func() error
}

// NewLeader makes one that finds the leader by remote.
func NewLeader(remote Coordinator) *Leader { return &Leader{remote: remote} }

// Own names the coordinator of this process, before anything is asked.
func (l *Leader) Own(c interface {
	Coordinator
	Leads() error
}) {
	l.local, l.leads = c, c.Leads
}

// IsHere says that the coordinator of this process leads.
func (l *Leader) IsHere() bool { return l.local != nil && l.leads() == nil }

func (l *Leader) current() Coordinator {
	if l.IsHere() {
		return l.local
	}
	return l.remote
}

// Propose has the leader decide.
func (l *Leader) Propose(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error) {
	return l.current().Propose(ctx, cmd)
}

// Read has the leader answer.
func (l *Leader) Read(ctx context.Context, q *metapb.Query) (*metapb.Answer, error) {
	return l.current().Read(ctx, q)
}

// RunStates has the leader tell which runs are alive.
func (l *Leader) RunStates(ctx context.Context, bases []object.RunBase) (*metapb.RunStatesAnswer, error) {
	return l.current().RunStates(ctx, bases)
}

// Join tells the leader of a node.
func (l *Leader) Join(ctx context.Context, r *coordpb.JoinRequest) (*coordpb.JoinReply, error) {
	return l.current().Join(ctx, r)
}

// Report tells the leader what is wrong with replicas.
func (l *Leader) Report(ctx context.Context, r *coordpb.ReportRequest) (*coordpb.ReportReply, error) {
	return l.current().Report(ctx, r)
}

// Nodes are those that the leader has heard of.
func (l *Leader) Nodes(ctx context.Context) (*coordpb.NodesReply, error) {
	return l.current().Nodes(ctx)
}

// Layout is the cluster's.
func (l *Leader) Layout(ctx context.Context) (*metapb.Layout, error) {
	a, err := l.Read(ctx, &metapb.Query{Q: &metapb.Query_Layout{Layout: &metapb.LayoutQuery{}}})
	return a.GetLayout(), err
}
