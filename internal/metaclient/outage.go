package metaclient

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// A coordinator that dies is replaced within 5 s, and what arrives meanwhile waits: a client sees a
// pause. When nobody has led for longer than that, no one will soon; then a request is tried for a
// moment only, so that clients hear "unavailable" at once and turn elsewhere.
const (
	outageCertainDefault = 5500 * time.Millisecond
	outageTry            = 250 * time.Millisecond // what a request is still tried for
	outageProbeEvery     = 250 * time.Millisecond
	outageProbeMax       = 2 * time.Second
)

// outage knows since when no coordinator has answered. While there is one, a goroutine asks again
// and again, so that its end is seen whether or not requests come.
type outage struct {
	failoverWait func() time.Duration
	log          *zap.Logger
	probe        func(ctx context.Context) error
	ctx          context.Context

	base         time.Time    // of answer
	lastResponse atomic.Int64 // when a coordinator last answered, in nanoseconds after base
	down         atomic.Bool  // since is not zero

	mu       sync.Mutex // guards what follows, and the end of life
	since    time.Time  // zero: none
	watching bool       // one goroutine does
	wg       sync.WaitGroup
}

// outageCertain is how long requests wait for a leader, from the start of an outage.
func (c *Client) outageCertain() time.Duration {
	if c.cfg.MajorityUp != nil && c.cfg.MajorityUp() {
		return max(c.cfg.OutageCertain, c.cfg.RetryFor)
	}
	return c.cfg.OutageCertain
}

// record takes the outcome of an attempt that began at a time; err is nil when a coordinator
// answered, whatever it said.
func (o *outage) record(began time.Time, err error) {
	if err == nil {
		o.lastResponse.Store(int64(time.Since(o.base)))
		if !o.down.Load() {
			return
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if err == nil {
		if !o.since.IsZero() && time.Since(o.since) > time.Second {
			o.log.Info("the cluster has a leader again", zap.Duration("after", time.Since(o.since).Round(time.Millisecond)))
		}
		o.since = time.Time{}
		o.down.Store(false)
		return
	}
	if !o.since.IsZero() || o.ctx.Err() != nil {
		return
	}
	// The attempt may have hung at one that is dead while others were answered.
	if last := o.base.Add(time.Duration(o.lastResponse.Load())); last.After(began) {
		began = last
	}
	o.since = began
	o.down.Store(true)
	if !o.watching {
		o.watching = true
		o.wg.Go(o.watch)
	}
}

// watch asks until someone has answered.
func (o *outage) watch() {
	var logged time.Time // the outage that was told of
	t := time.NewTicker(outageProbeEvery)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-o.ctx.Done():
			return
		}
		if o.stopWatchingIfOver() { // a request saw it first
			return
		}
		ctx, cancel := context.WithTimeout(o.ctx, outageProbeMax)
		err := o.probe(ctx)
		cancel()
		if o.ctx.Err() != nil {
			return
		}
		if err == nil || !indicatesOutage(errs.KindOf(err)) {
			o.record(time.Now(), nil)
			continue
		}
		if since := o.confirmedSince(); !since.IsZero() && since != logged {
			logged = since
			o.log.Warn("the cluster has no leader: requests are refused until one is elected", zap.Error(err))
		}
	}
}

// stopWatchingIfOver says that there is no outage, and that who watched does so no longer.
func (o *outage) stopWatchingIfOver() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.watching = !o.since.IsZero()
	return !o.watching
}

// confirmedSince is since when there is an outage that no failover explains; zero: there is none.
func (o *outage) confirmedSince() time.Time {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.since.IsZero() || time.Since(o.since) <= o.failoverWait() {
		return time.Time{}
	}
	return o.since
}

// retryDeadline is when a request gives up: at latest, which is so long after it came, or sooner.
func (o *outage) retryDeadline(latest time.Time, retryFor time.Duration) time.Time {
	o.mu.Lock()
	since := o.since
	o.mu.Unlock()
	if since.IsZero() {
		return latest
	}
	end := since.Add(o.failoverWait())
	if soon := latest.Add(outageTry - retryFor); end.Before(soon) {
		end = soon
	}
	if end.After(latest) {
		return latest
	}
	return end
}

// indicatesOutage kinds say that nobody who decides has answered.
func indicatesOutage(k errs.Kind) bool {
	return worthRetrying(k) || k == errs.IndeterminateResult || k == errs.Timeout
}

// read and propose are the coordinator's, watched.
func (c *Client) read(ctx context.Context, q *metapb.Query) (*metapb.Answer, error) {
	began := time.Now()
	a, err := c.coord.Read(ctx, q)
	c.recordAttempt(ctx, began, err)
	return a, err
}

func (c *Client) propose(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error) {
	began := time.Now()
	r, err := c.coord.Propose(ctx, cmd)
	c.recordAttempt(ctx, began, err)
	return r, err
}

func (c *Client) recordAttempt(ctx context.Context, began time.Time, err error) {
	switch {
	case err == nil:
		c.outage.record(began, nil)
	case ctx.Err() != nil || errs.Is(err, errs.Canceled): // a caller who gave up says nothing of the coordinators
	case !indicatesOutage(errs.KindOf(err)):
		c.outage.record(began, nil)
	default:
		c.outage.record(began, err)
	}
}
