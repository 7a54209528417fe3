package metaclient

import (
	"context"
	"time"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/tracing"
	"minikv/proto/metapb"
)

// Do proposes a command exactly once and gives its result. A refusal by the state machine is an
// error of the recorded kind, with the result beside it for what it says of the refusal
// (failed_op). errs.NotProposed: it surely never takes effect. errs.IndeterminateResult: it may or
// may not (I3), and is not proposed again (S5).
//
// errs.StaleIAM: the caller may do other things than when it was decided. They are known by then;
// decide again.
func (c *Client) Do(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error) {
	caller := object.CallerOf(ctx)
	if caller == nil || cmd.GetRaiseLevel() != nil {
		return c.do(ctx, cmd)
	}
	rules := caller.Rules()
	if cmd.Caller == nil { // else it says by which copy it was decided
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
	if cmd.GetRaiseLevel() != nil {
		return c.raiseLevel(ctx, cmd)
	}
	// Old coordinators see by it that they do not know a number in a field that they know.
	if level := metapb.SurveyOf(cmd).Level; level >= object.LevelChecksums {
		cmd.Level = level
	}
	for range sessionAttemptsMax {
		if c.ctx.Err() != nil {
			return nil, errs.E(op, errs.NotProposed, "closed")
		}
		a, err := c.begin(ctx, cmd)
		if err != nil {
			return nil, errs.WrapKind(op, errs.NotProposed, err)
		}
		if a == nil {
			continue // the session ended before a sequence was taken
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

// raiseLevel proposes once and without a session: raised twice is raised once, and a sequence that
// is outstanding for as long as a coordinator does not answer would stop all others (S4). A refusal
// says nothing of whether somebody leads.
func (c *Client) raiseLevel(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error) {
	const op = "metaclient.Do"
	r, err := c.coord.Propose(ctx, cmd)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	return r, errs.Wrap(op, resultError(op, r))
}

// attempt is a command under one session and sequence.
type attempt struct {
	c               *Client
	s               *session
	sequence        uint64
	cmd             *metapb.Command
	maybeProposed   bool // some proposal of it may have entered a log
	needsNewSession bool // it surely never took effect and its session is gone: another session may try (S2)
}

// begin takes a sequence; nil when the session ended meanwhile.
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

// run proposes until the outcome is known, the deadline has passed or the caller went away.
func (a *attempt) run(ctx context.Context, deadline time.Time) (*metapb.Result, error) {
	r, err := a.try(ctx, deadline)
	if errs.Is(err, errs.IndeterminateResult) {
		a.c.giveUp(a.s, a.sequence)
	} else {
		a.s.release(a.sequence)
	}
	return r, err
}

// try returns a recorded result, an error that is sure, or errs.IndeterminateResult.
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

// isFinalRefusal kinds are given before a command is proposed, and another attempt
// would fare no better.
func isFinalRefusal(k errs.Kind) bool {
	return k == errs.StorageFull || k == errs.LimitExceeded || k == errs.Invalid || k == errs.Unsupported || k == errs.Outdated
}

// sessionGone decides about a command whose session has ended. This proposal of it did nothing; an
// earlier one may have.
func (a *attempt) sessionGone() (*metapb.Result, error) {
	a.c.dropSession(a.s)
	if a.maybeProposed {
		return nil, errs.E("metaclient.Do", errs.IndeterminateResult, "the session expired before the outcome was known")
	}
	a.needsNewSession = true
	return nil, errs.E("metaclient.Do", errs.NotProposed, "the session has expired")
}
