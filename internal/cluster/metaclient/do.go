package metaclient

import (
	"context"
	"time"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/telemetry/tracing"
	"minikv/proto/metapb"
)

// Do proposes a command, with retries that take effect at most once, and returns its result. If the
// state machine refuses the command, Do returns an error of the recorded kind together with the
// result, which has details such as failed_op.
//
// errs.NotProposed means that the command will never take effect. errs.IndeterminateResult means
// that it may or may not take effect (I3); it is not proposed again (S5).
//
// errs.StaleIAM means that the caller's permissions have changed since the request was authorized.
// Do has reloaded them by then, and the request must be authorized again.
func (c *Client) Do(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error) {
	caller := object.CallerOf(ctx)
	if caller == nil {
		return c.do(ctx, cmd)
	}
	rules := caller.Rules()
	if cmd.Caller == nil { // otherwise it names the permissions that authorized the command
		cmd.Caller = rules.Ref()
	}
	r, err := c.do(ctx, cmd)
	if errs.Is(err, errs.StaleIAM) {
		if err := caller.Renew(ctx, rules); err != nil {
			return r, errs.Wrap("metaclient.Do", err)
		}
	}
	return r, err
}

func (c *Client) do(ctx context.Context, cmd *metapb.Command) (_ *metapb.Result, err error) {
	const op = "metaclient.Do"
	ctx, span := tracing.Start(ctx, "metadata.write")
	defer func() { span.Oneof("minikv.command", cmd.GetOp()).End(err) }()
	deadline := time.Now().Add(c.cfg.RetryFor)
	for range sessionAttemptsMax {
		if c.ctx.Err() != nil {
			return nil, errs.E(op, errs.NotProposed, "closed")
		}
		a, err := c.begin(ctx, cmd)
		if err != nil {
			return nil, errs.WrapKind(op, errs.NotProposed, err)
		}
		if a == nil {
			continue // the session ended before a sequence number was assigned
		}
		r, err := a.run(ctx, deadline)
		if a.needsNewSession {
			continue
		}
		if err != nil {
			return r, errs.Wrap(op, err)
		}
		return r, errs.Wrap(op, resultError(op, r))
	}
	return nil, errs.E(op, errs.NotProposed, "the session keeps expiring")
}

// attempt holds the state of a command's retries under one session and sequence number.
type attempt struct {
	c             *Client
	s             *session
	sequence      uint64
	cmd           *metapb.Command
	maybeProposed bool // one of the proposals may have entered a log
	// needsNewSession is true if the session has ended and the command certainly did not take effect,
	// so that it may be tried in another session (S2).
	needsNewSession bool
}

// begin assigns a sequence number to cmd. It returns a nil attempt if the session has ended.
func (c *Client) begin(ctx context.Context, cmd *metapb.Command) (*attempt, error) {
	s, err := c.currentSession(ctx)
	if err != nil {
		return nil, err
	}
	sequence, ok, err := s.acquire(ctx)
	if err != nil {
		return nil, err
	}
	if !ok {
		c.dropSession(s)
		return nil, nil
	}
	return &attempt{c: c, s: s, sequence: sequence, cmd: cmd}, nil
}

// run proposes the command until its outcome is known, the deadline passes or ctx ends. It then
// releases the sequence number.
func (a *attempt) run(ctx context.Context, deadline time.Time) (*metapb.Result, error) {
	r, err := a.try(ctx, deadline)
	if errs.Is(err, errs.IndeterminateResult) {
		a.c.giveUp(a.s, a.sequence)
	} else {
		a.s.release(a.sequence)
	}
	return r, err
}

// try is the retry loop of run. It returns the recorded result, errs.IndeterminateResult, or
// another error that guarantees that the command was not proposed.
func (a *attempt) try(ctx context.Context, deadline time.Time) (*metapb.Result, error) {
	const op = "metaclient.Do"
	for wait := (backoff{}); ; {
		r, err := a.c.propose(ctx, withSession(a.cmd, a.s, a.sequence))
		if err == nil && r.Failed && errs.Kind(r.Kind) == errs.UnknownSession {
			return a.sessionGone()
		}
		if err == nil {
			return r, nil
		}
		switch k := errs.KindOf(err); {
		case k == errs.NotLeader || k == errs.NotProposed:
		case isFinalRefusal(k):
			if !a.maybeProposed {
				return nil, err
			}
		default:
			a.maybeProposed = true
		}
		if wait.sleep(ctx, a.c.ctx, a.c.outage.retryDeadline(deadline, a.c.cfg.RetryFor)) {
			continue
		}
		if a.maybeProposed {
			return nil, errs.WrapKind(op, errs.IndeterminateResult, err)
		}
		return nil, errs.WrapKind(op, errs.NotProposed, err)
	}
}

// isFinalRefusal reports whether an error of kind k means that the command was refused before it
// was proposed, and that a retry would be refused too.
func isFinalRefusal(k errs.Kind) bool {
	switch k {
	case errs.StorageFull, errs.LimitExceeded, errs.Invalid, errs.Unsupported, errs.Outdated:
		return true
	}
	return false
}

// sessionGone returns the outcome of a command whose session has ended. The latest proposal had no
// effect, but an earlier one may have been applied.
func (a *attempt) sessionGone() (*metapb.Result, error) {
	a.c.dropSession(a.s)
	if a.maybeProposed {
		return nil, errs.E("metaclient.Do", errs.IndeterminateResult, "the session expired before the outcome was known")
	}
	a.needsNewSession = true
	return nil, errs.E("metaclient.Do", errs.NotProposed, "the session has expired")
}
