package metaclient

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/internal/cluster/election"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// A leader that dies is replaced within 5 s. Requests that arrive in that time wait, so clients see
// only a pause. If there has been no leader for longer, a quick recovery is unlikely. Requests are
// then retried only briefly, so that clients get an error quickly and can try another gateway.
const (
	outageCertainDefault = 5500 * time.Millisecond
	outageTry            = 250 * time.Millisecond // how long a request is retried during a long outage
	outageProbeEvery     = 250 * time.Millisecond
	outageProbeMax       = 2 * time.Second
)

// outage tracks since when no leader has responded. During an outage, a goroutine probes the
// coordinators, so that its end is noticed even without requests.
type outage struct {
	election     election.Timeout
	failoverWait func() time.Duration
	log          *zap.Logger
	probe        func(ctx context.Context) error
	ctx          context.Context

	base         time.Time    // the origin of lastResponse
	lastResponse atomic.Int64 // time of the leader's last response, in nanoseconds after base
	down         atomic.Bool  // true while since is not zero; readable without mu

	mu       sync.Mutex // guards the fields below, and is held while ctx is canceled
	since    time.Time  // start of the current outage, or zero if there is none
	watching bool       // the watch goroutine is running
	wg       sync.WaitGroup
}

// outageCertain is how long requests wait for a leader, from the start of an outage.
func (c *Client) outageCertain() time.Duration {
	if c.cfg.MajorityUp != nil && c.cfg.MajorityUp() {
		return max(c.cfg.OutageCertain, c.cfg.RetryFor)
	}
	return c.cfg.OutageCertain
}

// record notes the outcome of an attempt that started at began. err must be nil if the leader
// responded, even with an error.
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
	// The attempt may have hung on a dead coordinator while other attempts succeeded. The outage
	// cannot have begun before the last response.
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

// watch probes the coordinators until the outage is over, and logs a warning for a long outage.
func (o *outage) watch() {
	var logged time.Time // start of the outage for which a warning was logged
	t := time.NewTicker(outageProbeEvery)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-o.ctx.Done():
			return
		}
		if o.stopWatchingIfOver() { // a probe or a request has reached the leader
			return
		}
		ctx, cancel := context.WithTimeout(o.ctx, o.election.Scale(outageProbeMax))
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

// stopWatchingIfOver reports whether the outage is over. If so, it clears o.watching, and the watch
// goroutine must return.
func (o *outage) stopWatchingIfOver() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.watching = !o.since.IsZero()
	return !o.watching
}

// confirmedSince returns the start of the current outage if it has lasted longer than a failover,
// and the zero time otherwise.
func (o *outage) confirmedSince() time.Time {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.since.IsZero() || time.Since(o.since) <= o.failoverWait() {
		return time.Time{}
	}
	return o.since
}

// retryDeadline returns when a request stops retrying. latest is its normal deadline, retryFor
// after its arrival. During an outage, the request stops once the outage is longer than a failover,
// but no earlier than outageTry after its arrival and no later than latest.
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

// indicatesOutage reports whether an error of kind k means that no leader has responded.
func indicatesOutage(k errs.Kind) bool {
	return worthRetrying(k) || k == errs.IndeterminateResult || k == errs.Timeout
}

// read calls the coordinator's Read, and records the outcome for the outage detection.
func (c *Client) read(ctx context.Context, q *metapb.Query) (*metapb.Answer, error) {
	began := time.Now()
	a, err := c.coord.Read(ctx, q)
	c.recordAttempt(ctx, began, err)
	return a, err
}

// propose calls the coordinator's Propose, and records the outcome for the outage detection.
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
	case ctx.Err() != nil || errs.Is(err, errs.Canceled): // a caller that gave up is no evidence either way
	case !indicatesOutage(errs.KindOf(err)):
		c.outage.record(began, nil)
	default:
		c.outage.record(began, err)
	}
}
