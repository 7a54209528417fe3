package rpc

import (
	"context"
	"sync"

	"google.golang.org/protobuf/proto"

	"minikv/internal/cluster/rpc/coalesce"
	"minikv/internal/errs"
	"minikv/internal/telemetry/tracing"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// Limits of one ProposeSome call, which carries a batch of commands.
const (
	proposalsMax      = 128
	proposalBytesMax  = 16 << 10 // a larger command is not batched
	proposalsBytesMax = 256 << 10
)

// sharedProposal is a small command that waits to be sent in a shared call.
type sharedProposal struct {
	cmd    *metapb.Command
	bytes  int
	trace  tracing.Ref
	result *metapb.Result // set before wordDecided is sent
	err    error          // set before wordFailed is sent
	coalesce.Waiter
}

// The outcomes that a sharedProposal can receive from its shared call.
const (
	wordDecided      coalesce.Word = coalesce.Lead + 1 + iota
	wordFailed                     // the error's kind shows whether the command may have been proposed
	wordProposeAlone               // the command was not proposed, and needs a call of its own
)

// shareableCommand returns a sharedProposal for cmd, or nil if cmd needs a call of its own. That is
// the case for a large command, and for a command without a session and sequence number, which
// cannot be retried safely.
func shareableCommand(cmd *metapb.Command) *sharedProposal {
	if len(cmd.GetSession()) == 0 || cmd.GetSequence() == 0 {
		return nil
	}
	if n := proto.Size(cmd); n <= proposalBytesMax {
		return &sharedProposal{cmd: cmd, bytes: n}
	}
	return nil
}

// proposeShared proposes p in a call that it may share with other commands. Each command has its
// own outcome, so the failure of one does not affect the others. A command that certainly was not
// proposed is retried in a call of its own. If the response is lost, the outcomes of all commands
// are unknown, as they would be with separate calls.
func (c *CoordinatorClient) proposeShared(ctx context.Context, p *sharedProposal) (*metapb.Result, error) {
	p.trace = tracing.RefOf(ctx)
	if c.proposals.Enter(p) {
		return c.leadProposals(ctx, p)
	}
	return c.awaitProposal(ctx, p)
}

// awaitProposal waits until p has an outcome or has to make the next call.
func (c *CoordinatorClient) awaitProposal(ctx context.Context, p *sharedProposal) (*metapb.Result, error) {
	select {
	case w := <-p.Told():
		switch w {
		case coalesce.Lead:
			return c.leadProposals(ctx, p)
		case wordDecided:
			return p.result, nil
		case wordFailed:
			return nil, p.err
		}
		return c.proposeAlone(ctx, p.cmd)
	case <-ctx.Done():
		kind := errs.IndeterminateResult
		if c.proposals.Leave(p) {
			kind = errs.NotProposed
		}
		return nil, errs.WrapKind(opOf(methodPropSome), kind, ctx.Err())
	}
}

// leadProposals makes a call for p and for as many waiting commands as fit.
func (c *CoordinatorClient) leadProposals(ctx context.Context, p *sharedProposal) (*metapb.Result, error) {
	if err := ctx.Err(); err != nil { // ctx ended just as p got its turn
		c.proposals.Ended(&p.Waiter, err)
		return nil, errs.WrapKind(opOf(methodPropSome), errs.NotProposed, err)
	}
	bytes := p.bytes
	others := c.proposals.Take(&p.Waiter, proposalsMax-1, func(o *sharedProposal) bool {
		if bytes+o.bytes > proposalsBytesMax {
			return false
		}
		bytes += o.bytes
		return true
	})
	if len(others) == 0 {
		result, err := c.proposeAlone(ctx, p.cmd)
		c.proposals.Ended(&p.Waiter, err)
		return result, err
	}
	call, end := p.Begin(tracing.Detach(ctx))
	go c.callProposals(call, end, append([]*sharedProposal{p}, others...))
	return c.awaitProposal(ctx, p)
}

// callProposals makes the shared call and delivers each command's outcome. ctx ends early only when
// the callers of all commands have given up.
func (c *CoordinatorClient) callProposals(ctx context.Context, end context.CancelFunc, all []*sharedProposal) {
	results, w, err := c.proposeSome(ctx, all)
	end()
	c.proposals.Ended(&all[0].Waiter, err)
	for i, o := range all {
		word := w
		o.err = err
		if w == wordDecided {
			o.result, word, o.err = parseProposalResult(results[i])
		}
		o.Tell(word)
	}
}

// proposeSome sends the commands to the leader in one call, without retries. With wordDecided, it
// returns a result for each command. Any other word applies to all commands.
func (c *CoordinatorClient) proposeSome(ctx context.Context, all []*sharedProposal) ([]*metapb.Result, coalesce.Word, error) {
	addr, err := c.finder.leader(ctx)
	if err != nil {
		return nil, wordProposeAlone, err
	}
	req := &coordpb.ProposeSomeRequest{Commands: make([]*metapb.Command, len(all))}
	for i, p := range all {
		req.Commands[i] = p.cmd
		req.Traces = appendTrace(req.Traces, i, p.trace)
	}
	attempt, cancel := c.finder.attempt(ctx, addr, c.cfg.AttemptMax)
	defer cancel()
	var reply coordpb.ProposeSomeReply
	r, sent, err := c.callOnce(attempt, addr, methodPropSome, req, &reply)
	switch {
	case err == nil && len(reply.Results) == len(req.Commands):
		return reply.Results, wordDecided, nil
	case err == nil:
		return nil, wordFailed, errs.E(opOf(methodPropSome), errs.IndeterminateResult,
			"%d results of %d commands", len(reply.Results), len(req.Commands))
	}
	c.recordLeaderFailure(addr, r)
	// The commands may be sent again only if it is certain that none was proposed.
	handlerRefused := r.ran && neverProposed(r.kind)
	callRefused := r.kind == errs.AccessDenied || r.kind == errs.Unsupported
	if !sent || handlerRefused || callRefused {
		return nil, wordProposeAlone, err
	}
	return nil, wordFailed, errs.WrapKind(opOf(methodPropSome), errs.IndeterminateResult, err)
}

// parseProposalResult interprets one command's result in a ProposeSome reply. A failed result with
// index 0 carries an error; see failureResult.
func parseProposalResult(r *metapb.Result) (*metapb.Result, coalesce.Word, error) {
	if r.Index > 0 || !r.Failed {
		return r, wordDecided, nil
	}
	kind := errs.Kind(r.Kind)
	if kind == errs.NotLeader || kind == errs.NotProposed || kind == errs.Unsupported {
		return nil, wordProposeAlone, nil
	}
	return nil, wordFailed, errs.E(opOf(methodPropSome), proposalErrorKind(kind), "%s", r.Message)
}

// failureResult encodes the error of one command as its result. The result has index 0, which no
// log entry has, to distinguish it from a refusal by the state machine.
func failureResult(err error) *metapb.Result {
	return &metapb.Result{Failed: true, Kind: uint32(errs.KindOf(err)), Message: clip(errs.Message(err))}
}

// neverProposed reports whether an error of kind k guarantees that the command was not proposed and
// never will be.
func neverProposed(k errs.Kind) bool {
	return k == errs.NotLeader || k == errs.NotProposed || k == errs.StorageFull
}

// proposalErrorKind returns the error kind to report when a coordinator fails a proposal with kind
// k. Every kind that does not guarantee that the command was refused before it was proposed becomes
// errs.IndeterminateResult. This includes errs.Timeout, because the handler has the caller's
// deadline and may report it before the caller's own timer fires.
func proposalErrorKind(k errs.Kind) errs.Kind {
	commandRefused := k == errs.Invalid || k == errs.LimitExceeded || k == errs.Unsupported || k == errs.Outdated
	if neverProposed(k) || commandRefused {
		return k
	}
	return errs.IndeterminateResult
}

// proposeSome proposes all commands concurrently, so that they can share one log entry. It returns
// an error only if none of them was proposed.
func (s *coordinatorServer) proposeSome(ctx context.Context, m *coordpb.ProposeSomeRequest) (*coordpb.ProposeSomeReply, error) {
	const op = "rpc.ProposeSome"
	n := len(m.Commands)
	if n == 0 || n > proposalsMax {
		return nil, errs.E(op, errs.NotProposed, "%d commands; 1 to %d are possible", n, proposalsMax)
	}
	for _, c := range m.Commands {
		if len(c.GetSession()) == 0 {
			return nil, errs.E(op, errs.NotProposed, "a command without a session is proposed alone")
		}
	}
	reply := &coordpb.ProposeSomeReply{Results: make([]*metapb.Result, n)}
	failed := make([]error, n)
	var wg sync.WaitGroup
	for i := 1; i < n; i++ {
		wg.Go(func() { reply.Results[i], failed[i] = s.c.Propose(memberContext(ctx, m.Traces, i), m.Commands[i]) })
	}
	reply.Results[0], failed[0] = s.c.Propose(memberContext(ctx, m.Traces, 0), m.Commands[0])
	wg.Wait()
	proposed := false
	for i, err := range failed {
		proposed = proposed || err == nil || !neverProposed(errs.KindOf(err))
		if err != nil {
			reply.Results[i] = failureResult(err)
		}
	}
	if !proposed {
		return nil, failed[0]
	}
	return reply, nil
}
