package replication

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"minikv/internal/errs"
	"minikv/internal/meta/pairing"
	"minikv/internal/object"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

const (
	// meetEvery is how often each site of a pair starts an exchange of states with the other site.
	meetEvery = 2 * time.Second
	// A pair rests after restAfter without changes, work or failures. A gateway then starts one
	// exchange in restingMeetGap for all its pairs together, but one in restingMeetMax for each.
	restAfter      = 30 * time.Second
	restingMeetGap = 200 * time.Millisecond
	restingMeetMax = 15 * time.Second
)

// peerWatch is the state of watchPeer.
type peerWatch struct {
	*worker
	metAt    time.Time
	failures int               // consecutive failed exchanges
	primary  *metapb.WorkerRow // the primary's worker in the last exchange; nil at the primary
	spread   float64           // keeps the resting pairs from meeting at the same moment

	seen     pairActivity
	activeAt time.Time
}

// pairActivity changes whenever the primary is written to, or the local bucket is reconfigured.
type pairActivity struct{ revision, head, primaryHead uint64 }

// watchPeer periodically exchanges states with the other site of a pair.
func (w *worker) watchPeer(ctx context.Context) error {
	w.pairs.Add(1)
	defer w.pairs.Add(-1)
	p := &peerWatch{worker: w, activeAt: time.Now(), spread: 1 - rand.Float64()/3}
	defer w.contacts.forget(w.delivery.Bucket().Row)
	for pause := pollEvery; throttle.Sleep(ctx, pause) == nil; {
		s, paired := w.current.Load().destination.(*standby)
		if !paired {
			continue
		}
		resting := p.rests(s.bucket)
		w.delivery.SetResting(resting)
		if p.isDue(s.bucket.Pair, resting) {
			p.meet(ctx, s)
			_ = p.recordContacts(ctx, s.bucket) // A later exchange repeats it.
		}
		if p.completePointIsDue() {
			p.delivery.Checkpoint()
		}
		pause = pollEvery
		if resting {
			pause = throttle.Align(time.Second)
		}
	}
	return nil
}

// rests notes any activity of the pair, and reports whether there was none for restAfter.
func (p *peerWatch) rests(b *metapb.BucketRow) bool {
	own := p.delivery.Worker()
	now := pairActivity{b.Revision, own.Head, p.primary.GetHead()}
	if now != p.seen || p.failures > 0 || hasBacklog(own) || hasBacklog(p.primary) {
		p.seen, p.activeAt = now, time.Now()
	}
	if p.failures == 0 && time.Since(p.activeAt) < meetEvery {
		p.anyPairActiveMs.Store(time.Now().UnixMilli())
	}
	return time.Since(p.activeAt) >= restAfter
}

// hasBacklog reports whether a worker, which may be nil, has anything left to send.
func hasBacklog(w *metapb.WorkerRow) bool {
	if w == nil {
		return false
	}
	behind := object.PositionNumber(w.Position) < w.Head
	return behind || walkPending(w) || w.Replication.GetParked() > 0
}

func (p *peerWatch) isDue(pair *metapb.StandbyPair, resting bool) bool {
	if pairing.Unbound(pair.State) {
		return false
	}
	if p.failures == 0 && pairing.Walked(pair, p.delivery.Worker()) {
		return true
	}
	if !resting {
		return time.Since(p.metAt) >= meetEvery
	}
	shared := min(time.Duration(p.pairs.Load())*restingMeetGap, restingMeetMax)
	every := max(meetEvery, time.Duration(p.spread*float64(shared)))
	return time.Since(p.metAt).Round(time.Second) >= every
}

// completePointIsDue reports whether a standby should store its new complete point at once. A
// resting pair does so only while another one is active, whose cut it would otherwise hold back.
func (p *peerWatch) completePointIsDue() bool {
	point, stored := p.state.completePoint(), p.delivery.Worker().GetReplication().GetComplete()
	if point == nil {
		return false
	}
	if stored == nil || point.Term != stored.Term || point.Obstacle != stored.Obstacle {
		return true
	}
	advanced := point.Position != nil && pairing.Supersedes(point, stored)
	return advanced && time.Since(time.UnixMilli(p.anyPairActiveMs.Load())) < restAfter
}

// meet exchanges states, and shows failures in the worker's row. It ignores a single failure,
// unless this site has diverged.
func (p *peerWatch) meet(ctx context.Context, s *standby) {
	primary, err := s.exchangeAndRecord(ctx)
	p.primary, p.metAt = primary, time.Now()
	stopped := errors.Is(err, errDiverged)
	if err != nil {
		err = fmt.Errorf("%s: %s", s.remote.url(), errorText(err))
	} else if primary.GetError() != "" {
		err = errors.New(primaryErrorPrefix + errorText(errors.New(primary.Error)))
	}
	switch {
	case err != nil && ctx.Err() == nil:
		p.failures++
		if p.failures > 1 || stopped {
			p.delivery.Report(errs.E("replication", errs.Unavailable, "%s", err))
		}
	case p.failures > 0:
		p.failures = 0
		p.delivery.Report(nil)
	}
}
