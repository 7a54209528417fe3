package rpc

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"minikv/internal/certs"
	"minikv/internal/cluster/election"
	"minikv/internal/cluster/rpc/coalesce"
	"minikv/internal/cluster/rpc/secure"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// attemptMax is how long a client waits for one coordinator before it tries another. A frozen
// leader accepts connections but never responds, and a failover must complete within 5 s. An
// attempt ends sooner if another coordinator reports that it is the leader.
const attemptMax = 2 * time.Second

// commandByteTime lengthens the attempts to propose a large command. It allows for three crossings
// of a busy link of 20 Mbit/s: to the leader, and on to two followers.
const commandByteTime = 4 * time.Microsecond

// CoordinatorConfig configures a CoordinatorClient. The zero value is valid.
type CoordinatorConfig struct {
	// AttemptMax is the timeout of one proposal or read at one coordinator. The default is two
	// election timeouts.
	AttemptMax time.Duration
	// ElectionTimeout is that of the coordinators. It scales the search for the leader.
	ElectionTimeout election.Timeout
}

// CoordinatorClient calls the coordinators on other nodes. It finds the leader and follows changes
// of leadership. It is safe for concurrent use.
type CoordinatorClient struct {
	pool   *Pool
	cfg    CoordinatorConfig
	finder leaderFinder

	currentTerm atomic.Pointer[func() (string, uint64)] // set by SendTerm; nil if this node has no coordinator

	reads     coalesce.Turns[*sharedRead]
	proposals coalesce.Turns[*sharedProposal]
}

// NewCoordinatorClient returns a client for the coordinators at the given RPC addresses
// (host:port).
func NewCoordinatorClient(p *Pool, cfg CoordinatorConfig, addrs ...string) *CoordinatorClient {
	if cfg.AttemptMax == 0 {
		cfg.AttemptMax = cfg.ElectionTimeout.Scale(attemptMax)
	}
	c := &CoordinatorClient{pool: p, cfg: cfg}
	c.finder.getStatus, c.finder.times = c.StatusOf, defaultFindTimes.scaled(cfg.ElectionTimeout)
	c.finder.set(addrs)
	return c
}

// Addresses returns the RPC addresses of the known coordinators, both configured and discovered.
func (c *CoordinatorClient) Addresses() []string { return c.finder.all() }

// UseOwnMembers makes the client also look for the leader at the RPC addresses that members
// returns, so that a coordinator finds its group when all configured addresses are down. members
// must not block.
func (c *CoordinatorClient) UseOwnMembers(members func() []string) {
	c.finder.mu.Lock()
	defer c.finder.mu.Unlock()
	c.finder.ownMembers = members
}

func (c *CoordinatorClient) peer(addr string) (*Peer, error) {
	return c.pool.Peer(addr, secure.Expect{Roles: certs.Roles(certs.Coordinator)})
}

// Propose sends a command to the leader and returns its result. It tries another coordinator only
// after an attempt that certainly proposed nothing. Its errors have only these kinds:
//
//   - errs.NotLeader, errs.NotProposed and errs.StorageFull mean that this call did not propose the
//     command and never will.
//   - errs.Invalid, errs.LimitExceeded and errs.Outdated mean the same, and that another call would
//     fail too.
//   - errs.IndeterminateResult means that the outcome is unknown. It is safe to retry with the same
//     session and sequence number.
func (c *CoordinatorClient) Propose(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error) {
	if p := shareableCommand(cmd); p != nil {
		return c.proposeShared(ctx, p)
	}
	return c.proposeAlone(ctx, cmd)
}

// proposeAlone proposes cmd in a call that it shares with no other command.
func (c *CoordinatorClient) proposeAlone(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error) {
	var last error
	for range c.finder.attempts() {
		addr, err := c.finder.leader(ctx)
		if err != nil {
			return nil, errs.WrapKind(opOf(methodPropose), noLeaderKind(last, err), err)
		}
		var result metapb.Result
		attempt, cancel := c.finder.attempt(ctx, addr, c.cfg.AttemptMax+time.Duration(proto.Size(cmd))*commandByteTime)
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

// noLeaderKind returns the error kind for a proposal that found no leader. err is the error of the
// search, and last is that of the previous attempt, if any.
func noLeaderKind(last, err error) errs.Kind {
	if errs.Is(err, errs.NotLeader) || (last != nil && errs.Is(last, errs.NotLeader)) {
		return errs.NotLeader
	}
	return errs.NotProposed
}

// callOnce makes one call to the coordinator at addr. Its results are those of Peer.callOnce.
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

// callLeader calls an idempotent method on the leader. If the coordinator that it calls is not the
// leader or does not respond, it finds the leader again and repeats the call.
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
			// The attempt's context has ended, but the caller's has not. The coordinator has the same
			// deadline and may report it first, which happens when it waits for voters that are holding an
			// election.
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

// recordLeaderFailure updates the leader finder after a failed call to addr. It reports whether the
// failure suggests that addr is not the leader. It returns false for an ordinary error from the
// leader.
func (c *CoordinatorClient) recordLeaderFailure(addr string, r callStatus) bool {
	switch {
	case r.ran && r.kind == errs.NotLeader:
		c.finder.hint(addr, r.leader)
	case r.ran && r.kind != errs.Unavailable:
		return false
	default:
		// The coordinator is not responding, or has lost its quorum, perhaps to another leader.
		c.finder.suspect(addr)
	}
	return true
}

// Read runs the query q linearizably on the leader. After errs.NotLeader or errs.Unavailable, the
// caller should retry.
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

// RunStates returns the state of each run, such as alive or dying, in the order of bases.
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

// Join asks the leader to add a node to the cluster.
func (c *CoordinatorClient) Join(ctx context.Context, r *coordpb.JoinRequest) (*coordpb.JoinReply, error) {
	a := &coordpb.JoinReply{}
	if err := c.callLeader(ctx, methodJoin, r, a); err != nil {
		return nil, err
	}
	return a, nil
}

// Heartbeat sends the state of this node's volumes to the leader.
func (c *CoordinatorClient) Heartbeat(ctx context.Context, r *coordpb.HeartbeatRequest) (*coordpb.HeartbeatReply, error) {
	a := &coordpb.HeartbeatReply{}
	if err := c.callLeader(ctx, methodHeartbeat, r, a); err != nil {
		return nil, err
	}
	return a, nil
}

// Nodes returns the nodes that are known to the leader.
func (c *CoordinatorClient) Nodes(ctx context.Context) (*coordpb.NodesReply, error) {
	a := &coordpb.NodesReply{}
	if err := c.callLeader(ctx, methodNodes, &coordpb.NodesRequest{}, a); err != nil {
		return nil, err
	}
	return a, nil
}

// Report notifies the leader of missing or damaged replicas, and of volumes that have started.
func (c *CoordinatorClient) Report(ctx context.Context, r *coordpb.ReportRequest) (*coordpb.ReportReply, error) {
	a := &coordpb.ReportReply{}
	if err := c.callLeader(ctx, methodReport, r, a); err != nil {
		return nil, err
	}
	return a, nil
}

// StatusOf returns the status of the coordinator at addr, which need not be the leader. If the
// reply lists another incarnation for addr than the one that responded, StatusOf resolves the host
// name again, and repeats the call if the name has moved to another machine.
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
	c.finder.learnFromLeader(addr, a)
	return a, nil
}

// Probe exchanges views with the coordinator at addr. It makes one attempt, so that its duration is
// a round trip.
func (c *CoordinatorClient) Probe(ctx context.Context, addr string, r *coordpb.StatusRequest) (*coordpb.StatusReply, error) {
	p, err := c.peer(addr)
	if err != nil {
		return nil, err
	}
	a := &coordpb.StatusReply{}
	if _, _, err := p.callOnce(ctx, methodStatus, r, a); err != nil {
		return nil, err
	}
	return a, nil
}

// isWrongIncarnation reports whether a status reply came from a different incarnation than the one
// that its own Raft configuration lists for addr.
func isWrongIncarnation(a *coordpb.StatusReply, addr string) bool {
	return slices.ContainsFunc(a.Servers, func(s *coordpb.Server) bool { return s.Address == addr && s.Incarnation != a.Incarnation })
}

// Mistaken records that an unexpected node responded at addr. The host name is resolved again in
// the background, and the connection is closed if the name has moved to another machine.
func (c *CoordinatorClient) Mistaken(addr string) {
	if p, err := c.peer(addr); err == nil {
		p.resolver.recheckAsync()
	}
}

// Confirm returns nil if the coordinator at addr has the given incarnation and its current Raft
// term is term.
func (c *CoordinatorClient) Confirm(ctx context.Context, addr, incarnation string, term uint64) error {
	p, err := c.peer(addr)
	if err != nil {
		return err
	}
	_, _, err = p.callOnce(ctx, methodConfirm, &coordpb.ConfirmRequest{Incarnation: incarnation, Term: term}, &coordpb.ConfirmReply{})
	return err
}
