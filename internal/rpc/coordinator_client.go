package rpc

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"minikv/internal/certs"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/rpc/secure"
	"minikv/internal/rpc/share"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// attemptMax is how long one coordinator is waited for before another one is asked: a frozen
// leader takes connections and never answers, and failover has 5 s. It ends sooner when another
// one says that it leads.
const attemptMax = 2 * time.Second

// CoordinatorConfig of a CoordinatorClient; the zero value works.
type CoordinatorConfig struct {
	AttemptMax time.Duration // of one proposal or read at one coordinator; 0: 2 s
}

// CoordinatorClient is the coordinators of other nodes, of which it finds the one that
// leads. For concurrent use.
type CoordinatorClient struct {
	pool   *Pool
	cfg    CoordinatorConfig
	finder leaderFinder

	currentTerm atomic.Pointer[func() (string, uint64)] // nil: this node has no coordinator

	reads     share.Turns[*sharedRead]
	proposals share.Turns[*sharedProposal]
}

// NewCoordinatorClient names the coordinators by host:port of their RPC.
func NewCoordinatorClient(p *Pool, cfg CoordinatorConfig, addrs ...string) *CoordinatorClient {
	if cfg.AttemptMax == 0 {
		cfg.AttemptMax = attemptMax
	}
	c := &CoordinatorClient{pool: p, cfg: cfg}
	c.finder.getStatus, c.finder.times = c.StatusOf, defaultFindTimes
	c.finder.set(addrs)
	return c
}

// Addresses are the coordinators' host:port.
func (c *CoordinatorClient) Addresses() []string { return c.finder.all() }

func (c *CoordinatorClient) peer(addr string) (*Peer, error) {
	return c.pool.Peer(addr, secure.Expect{Roles: certs.Roles(certs.Coordinator)})
}

// Propose has the leader decide the command. errs.NotLeader, errs.NotProposed, errs.StorageFull: it
// surely never was proposed by this call and never will be. errs.Invalid, errs.LimitExceeded,
// errs.Outdated: nor will it be by another call. errs.IndeterminateResult: no one knows; asking
// again with the same session and sequence is safe. There are no other kinds. It turns to another
// coordinator only after an attempt that surely proposed nothing.
func (c *CoordinatorClient) Propose(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error) {
	if p := shareableCommand(cmd); p != nil {
		return c.proposeShared(ctx, p)
	}
	return c.proposeAlone(ctx, cmd)
}

func (c *CoordinatorClient) proposeAlone(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error) {
	var last error
	for range c.finder.attempts() {
		addr, err := c.finder.leader(ctx)
		if err != nil {
			return nil, errs.WrapKind(opOf(methodPropose), noLeaderKind(last, err), err)
		}
		var result metapb.Result
		attempt, cancel := c.finder.attempt(ctx, addr, c.cfg.AttemptMax)
		r, sent, err := c.callOnce(attempt, addr, methodPropose, cmd, &result)
		cancel()
		switch {
		case err == nil:
			return &result, nil
		case r.ran && r.kind == errs.NotLeader:
			c.finder.hint(addr, r.leader)
		case r.ran && r.kind == errs.Unsupported:
			return nil, errs.E(opOf(methodPropose), errs.Outdated, "the coordinator at %s runs an older version: upgrade it first: %s", addr, errs.Message(err))
		case r.ran:
			if k := proposalErrorKind(r.kind); k != r.kind {
				err = errs.WrapKind(opOf(methodPropose), k, err)
			}
			return nil, err
		case !sent || r.kind == errs.AccessDenied || r.kind == errs.Unsupported:
			c.finder.suspect(addr)
			err = errs.WrapKind(opOf(methodPropose), errs.NotProposed, err)
		default:
			c.finder.suspect(addr)
			return nil, errs.WrapKind(opOf(methodPropose), errs.IndeterminateResult, err)
		}
		last = err
		if ctx.Err() != nil {
			break
		}
	}
	return nil, last
}

// noLeaderKind is the kind of a proposal that found no leader.
func noLeaderKind(last, err error) errs.Kind {
	if errs.Is(err, errs.NotLeader) || (last != nil && errs.Is(last, errs.NotLeader)) {
		return errs.NotLeader
	}
	return errs.NotProposed
}

func (c *CoordinatorClient) callOnce(ctx context.Context, addr, method string, req, resp proto.Message) (callStatus, bool, error) {
	p, err := c.peer(addr)
	if err != nil {
		return callStatus{kind: errs.KindOf(err)}, false, err
	}
	if method == methodRead || method == methodReadSome {
		ctx = c.withTerm(ctx)
	}
	return p.callOnce(ctx, method, req, resp)
}

// callLeader has the leader answer; it may be asked again, so it is, wherever the leader may be by
// now.
func (c *CoordinatorClient) callLeader(ctx context.Context, method string, req, resp proto.Message) error {
	var last error
	for range c.finder.attempts() {
		addr, err := c.finder.leader(ctx)
		if err != nil {
			if last != nil {
				return last
			}
			return errs.Wrap(opOf(method), err)
		}
		attempt, cancel := c.finder.attempt(ctx, addr, c.cfg.AttemptMax)
		r, _, err := c.callOnce(attempt, addr, method, req, resp)
		cancel()
		switch {
		case err == nil:
			return nil
		case (r.kind == errs.Timeout || r.kind == errs.Canceled) && ctx.Err() == nil:
			// The attempt ended, not the caller's context. The coordinator has the same deadline, and
			// may report it first: that happens when it waits for voters that hold an election.
			c.finder.suspect(addr)
			err = errs.WrapKind(opOf(method), errs.Unavailable, err)
		case !c.recordLeaderFailure(addr, r):
			return err
		}
		last = err
		if ctx.Err() != nil {
			return errs.Wrap(opOf(method), ctx.Err())
		}
		proto.Reset(resp)
	}
	return last
}

// recordLeaderFailure notes what the end of a call says of who leads. False: nothing, the leader
// has answered.
func (c *CoordinatorClient) recordLeaderFailure(addr string, r callStatus) bool {
	switch {
	case r.ran && r.kind == errs.NotLeader:
		c.finder.hint(addr, r.leader)
	case r.ran && r.kind != errs.Unavailable:
		return false
	default:
		c.finder.suspect(addr) // it does not answer, or has lost its quorum, perhaps to another leader
	}
	return true
}

// Read answers q linearizably. errs.NotLeader, errs.Unavailable: ask again.
func (c *CoordinatorClient) Read(ctx context.Context, q *metapb.Query) (*metapb.Answer, error) {
	if shareable(q) {
		return c.readShared(ctx, q)
	}
	return c.readAlone(ctx, q)
}

func (c *CoordinatorClient) readAlone(ctx context.Context, q *metapb.Query) (*metapb.Answer, error) {
	a := &metapb.Answer{}
	if err := c.callLeader(ctx, methodRead, q, a); err != nil {
		return nil, err
	}
	return a, nil
}

// RunStates tells whether the runs are alive, in order.
func (c *CoordinatorClient) RunStates(ctx context.Context, bases []object.RunBase) (*metapb.RunStatesAnswer, error) {
	q := &metapb.RunStatesQuery{Bases: make([][]byte, len(bases))}
	for i := range bases {
		q.Bases[i] = bases[i][:]
	}
	a := &metapb.RunStatesAnswer{}
	if err := c.callLeader(ctx, methodRunStates, q, a); err != nil {
		return nil, err
	}
	if len(a.States) != len(bases) {
		return nil, errs.E(opOf(methodRunStates), errs.Other, "%d states of %d runs", len(a.States), len(bases))
	}
	return a, nil
}

// Join makes a node a member.
func (c *CoordinatorClient) Join(ctx context.Context, r *coordpb.JoinRequest) (*coordpb.JoinReply, error) {
	a := &coordpb.JoinReply{}
	if err := c.callLeader(ctx, methodJoin, r, a); err != nil {
		return nil, err
	}
	return a, nil
}

// Heartbeat tells the leader how the node's volumes are.
func (c *CoordinatorClient) Heartbeat(ctx context.Context, r *coordpb.HeartbeatRequest) (*coordpb.HeartbeatReply, error) {
	a := &coordpb.HeartbeatReply{}
	if err := c.callLeader(ctx, methodHeartbeat, r, a); err != nil {
		return nil, err
	}
	return a, nil
}

// Nodes asks the leader which nodes it has heard of.
func (c *CoordinatorClient) Nodes(ctx context.Context) (*coordpb.NodesReply, error) {
	a := &coordpb.NodesReply{}
	if err := c.callLeader(ctx, methodNodes, &coordpb.NodesRequest{}, a); err != nil {
		return nil, err
	}
	return a, nil
}

// Report tells the leader of replicas that are bad, and of volumes that have started.
func (c *CoordinatorClient) Report(ctx context.Context, r *coordpb.ReportRequest) (*coordpb.ReportReply, error) {
	a := &coordpb.ReportReply{}
	if err := c.callLeader(ctx, methodReport, r, a); err != nil {
		return nil, err
	}
	return a, nil
}

// StatusOf asks one coordinator how it is; any answers. One that answers where the group knows
// another one is asked again if the name has moved.
func (c *CoordinatorClient) StatusOf(ctx context.Context, addr string) (*coordpb.StatusReply, error) {
	p, err := c.peer(addr)
	if err != nil {
		return nil, err
	}
	a := &coordpb.StatusReply{}
	_, err = p.unary(ctx, methodStatus, &coordpb.StatusRequest{}, a)
	if err == nil && isWrongIncarnation(a, addr) && p.resolver.recheck(ctx) {
		proto.Reset(a)
		_, err = p.unary(ctx, methodStatus, &coordpb.StatusRequest{}, a)
	}
	if err != nil {
		return nil, err
	}
	return a, nil
}

func isWrongIncarnation(a *coordpb.StatusReply, addr string) bool {
	return slices.ContainsFunc(a.Servers, func(s *coordpb.Server) bool { return s.Address == addr && s.Incarnation != a.Incarnation })
}

// Mistaken says that another node than the one meant answers at addr: its name is looked up again.
func (c *CoordinatorClient) Mistaken(addr string) {
	if p, err := c.peer(addr); err == nil {
		p.resolver.recheckAsync()
	}
}

// Confirm asks the coordinator at addr whether it is of the incarnation and its
// current term is term.
func (c *CoordinatorClient) Confirm(ctx context.Context, addr, incarnation string, term uint64) error {
	p, err := c.peer(addr)
	if err != nil {
		return err
	}
	_, _, err = p.callOnce(ctx, methodConfirm, &coordpb.ConfirmRequest{Incarnation: incarnation, Term: term}, &coordpb.ConfirmReply{})
	return err
}
