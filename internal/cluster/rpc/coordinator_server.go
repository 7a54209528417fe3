package rpc

import (
	"context"

	"google.golang.org/grpc"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// Coordinator executes metadata commands and queries. coordinator.Coordinator implements it.
type Coordinator interface {
	// Propose applies a command and returns its recorded result. A refusal by the state machine is a
	// result, not an error.
	//
	// errs.NotLeader, errs.NotProposed, errs.StorageFull, errs.Invalid, errs.LimitExceeded and
	// errs.Unsupported mean that the command was not proposed and never will be. After any other
	// error, it may have taken effect or may do so later.
	Propose(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error)
	// Read runs a query linearizably. After errs.NotLeader or errs.Unavailable, the caller should
	// retry, perhaps on another coordinator.
	Read(ctx context.Context, q *metapb.Query) (*metapb.Answer, error)
	// RunStates returns the state of each run, such as alive or dying.
	RunStates(ctx context.Context, bases []object.RunBase) (*metapb.RunStatesAnswer, error)
}

// Members manages the membership of the cluster. Its methods return errs.NotLeader except on the
// leader.
type Members interface {
	Join(ctx context.Context, r *coordpb.JoinRequest) (*coordpb.JoinReply, error)
	Heartbeat(ctx context.Context, r *coordpb.HeartbeatRequest) (*coordpb.HeartbeatReply, error)
	Nodes(ctx context.Context) (*coordpb.NodesReply, error)
}

// Reports receives reports of missing or damaged replicas. Report returns errs.NotLeader except on
// the leader.
type Reports interface {
	Report(ctx context.Context, r *coordpb.ReportRequest) (*coordpb.ReportReply, error)
}

// LocalCoordinator is the coordinator of this process, as served by RegisterCoordinator.
// Coordinator and Status must be set. Calls that need Confirm, Members, Reports or Admin fail with
// errs.Unsupported if that field is nil.
type LocalCoordinator struct {
	Coordinator
	Status func() *coordpb.StatusReply
	// Probe answers a status request that has the caller's view. If it is nil, Status does.
	Probe func(*coordpb.StatusRequest) *coordpb.StatusReply
	// Confirm returns nil if this coordinator has the given incarnation and its current Raft term is
	// term.
	Confirm func(incarnation string, term uint64) error
	// ConfirmedBy is called with the term that another coordinator sent with its reads. If no further
	// voter has to confirm the leadership, it returns true and the context to pass to Read.
	ConfirmedBy func(ctx context.Context, incarnation string, term uint64) (context.Context, bool)
	Members     Members
	Reports     Reports
	// Admin runs the admin operations (see internal/ops) that are forwarded to the leader.
	Admin ops.Caller
	// Leader returns the leader's RPC address (host:port), or "" if it is unknown. The address is sent
	// to callers with errs.NotLeader.
	Leader func() string
}

// RegisterCoordinator adds the coordinator service to s.
func RegisterCoordinator(s *Server, c LocalCoordinator) {
	s.register(&coordinatorDesc, &coordinatorServer{c})
}

type coordinatorServer struct{ c LocalCoordinator }

var coordinatorDesc = grpc.ServiceDesc{
	ServiceName: coordinatorService,
	HandlerType: (*any)(nil),
	Metadata:    "coordinator.proto",
	Methods: []grpc.MethodDesc{
		{MethodName: "Propose", Handler: unaryOf(methodPropose, (*coordinatorServer).propose)},
		{MethodName: "ProposeSome", Handler: unaryOf(methodPropSome, (*coordinatorServer).proposeSome)},
		{MethodName: "Read", Handler: unaryOf(methodRead, (*coordinatorServer).read)},
		{MethodName: "ReadSome", Handler: unaryOf(methodReadSome, (*coordinatorServer).readSome)},
		{MethodName: "RunStates", Handler: unaryOf(methodRunStates, (*coordinatorServer).runStates)},
		{MethodName: "Status", Handler: unaryOf(methodStatus, (*coordinatorServer).status)},
		{MethodName: "Confirm", Handler: unaryOf(methodConfirm, (*coordinatorServer).confirm)},
		{MethodName: "Join", Handler: unaryOf(methodJoin, (*coordinatorServer).join)},
		{MethodName: "Heartbeat", Handler: unaryOf(methodHeartbeat, (*coordinatorServer).heartbeat)},
		{MethodName: "Nodes", Handler: unaryOf(methodNodes, (*coordinatorServer).nodes)},
		{MethodName: "Report", Handler: unaryOf(methodReport, (*coordinatorServer).report)},
	},
	Streams: []grpc.StreamDesc{
		{StreamName: "Admin", ServerStreams: true, Handler: streamOf((*coordinatorServer).admin)},
	},
}

func (s *coordinatorServer) leaderAddress() string {
	if s.c.Leader == nil {
		return ""
	}
	return s.c.Leader()
}

func (s *coordinatorServer) propose(ctx context.Context, m *metapb.Command) (*metapb.Result, error) {
	return s.c.Propose(ctx, m)
}

func (s *coordinatorServer) read(ctx context.Context, m *metapb.Query) (*metapb.Answer, error) {
	ctx, _ = s.confirmedByCaller(ctx)
	return s.c.Read(ctx, m)
}

func (s *coordinatorServer) runStates(ctx context.Context, m *metapb.RunStatesQuery) (*metapb.RunStatesAnswer, error) {
	bases := make([]object.RunBase, len(m.Bases))
	for i, b := range m.Bases {
		id, err := object.BlobIDFrom(b)
		if err != nil {
			return nil, err
		}
		bases[i] = object.RunBase(id)
	}
	return s.c.RunStates(ctx, bases)
}

func (s *coordinatorServer) status(_ context.Context, m *coordpb.StatusRequest) (*coordpb.StatusReply, error) {
	if m.View != nil && s.c.Probe != nil {
		return s.c.Probe(m), nil
	}
	r := s.c.Status()
	if r.LeaderAddress == "" {
		r.LeaderAddress = s.leaderAddress()
	}
	return r, nil
}

func (s *coordinatorServer) confirm(_ context.Context, m *coordpb.ConfirmRequest) (*coordpb.ConfirmReply, error) {
	if s.c.Confirm == nil {
		return nil, errs.E("rpc.Confirm", errs.Unsupported, "a single coordinator")
	}
	return &coordpb.ConfirmReply{}, s.c.Confirm(m.Incarnation, m.Term)
}

func (s *coordinatorServer) join(ctx context.Context, m *coordpb.JoinRequest) (*coordpb.JoinReply, error) {
	if s.c.Members == nil {
		return nil, errs.E("rpc.Join", errs.Unsupported, "this coordinator does not accept members")
	}
	return s.c.Members.Join(ctx, m)
}

func (s *coordinatorServer) heartbeat(ctx context.Context, m *coordpb.HeartbeatRequest) (*coordpb.HeartbeatReply, error) {
	if s.c.Members == nil {
		return nil, errs.E("rpc.Heartbeat", errs.Unsupported, "this coordinator does not accept members")
	}
	return s.c.Members.Heartbeat(ctx, m)
}

func (s *coordinatorServer) nodes(ctx context.Context, _ *coordpb.NodesRequest) (*coordpb.NodesReply, error) {
	if s.c.Members == nil {
		return nil, errs.E("rpc.Nodes", errs.Unsupported, "this coordinator does not accept members")
	}
	return s.c.Members.Nodes(ctx)
}

// suspectsMax is the maximum number of bad replicas in one Report call.
const suspectsMax = 1024

func (s *coordinatorServer) report(ctx context.Context, m *coordpb.ReportRequest) (*coordpb.ReportReply, error) {
	const op = "rpc.Report"
	if s.c.Reports == nil {
		return nil, errs.E(op, errs.Unsupported, "this coordinator does not accept reports")
	}
	if len(m.Suspects) > suspectsMax {
		return nil, errs.E(op, errs.Invalid, "%d suspects; at most %d at once", len(m.Suspects), suspectsMax)
	}
	return s.c.Reports.Report(ctx, m)
}
