package feed

import (
	"context"
	"errors"
	"time"

	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// Lanes is the number of lanes of a worker, and thus the number of changes that it can send
// concurrently.
const Lanes = 64

// backoffMax is the longest pause after a failed attempt, in quarters of Config.Every. The first
// pause is one quarter.
const backoffMax = 120

// failingAfter is the number of failed attempts after which a change's error is shown in the
// worker's row. The error is also shown once the change has been failing for twice Config.Every.
// The delay keeps an occasional connection reset from marking the store as degraded.
const failingAfter = 3

// LaneOf returns the lane of a key, which is derived from the key's FNV-1a hash. The mapping must
// never change, because a standby stores the last request number of each lane to reject late
// requests.
func LaneOf(key string) int {
	h := uint32(2166136261)
	for i := range len(key) {
		h = (h ^ uint32(key[i])) * 16777619
	}
	return int((h ^ h>>16) % Lanes)
}

// lane is the queue of the changes whose keys LaneOf maps to the same number. Delivery.mu guards
// it.
type lane struct {
	queue []*item
	// current is the change that is being sent or waits for its next attempt.
	current *item
	running bool          // true while a goroutine serves the queue
	slot    chan struct{} // semaphore, held during a call of Send or InLane
}

// item is a change in the window. Delivery.mu guards all fields except row and size.
type item struct {
	row              *metapb.ChangeRow
	size             int64
	done             bool
	delivered        bool // true if the target has accepted the change
	cancel           func()
	began            time.Time
	err              error // error of the last attempt
	failures         int
	firstFailureCall uint64 // value of Delivery.sendCalls at the first failure
}

// InLane calls f while nothing else runs in the lane of key. A change that keeps failing does not
// block f, which can run between the change's attempts.
func (d *Delivery) InLane(ctx context.Context, key string, f func(ctx context.Context, lane int) error) error {
	n := LaneOf(key)
	select {
	case d.lanes[n].slot <- struct{}{}:
		defer func() { <-d.lanes[n].slot }()
	case <-ctx.Done():
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return f(ctx, n)
}

// enqueue adds a change to its lane, and starts the lane's goroutine if necessary. The caller must
// hold mu.
func (d *Delivery) enqueue(ctx context.Context, it *item) {
	l := &d.lanes[LaneOf(it.row.Key)]
	l.queue = append(l.queue, it)
	if l.running {
		return
	}
	l.running = true
	d.running.Go(func() {
		for d.sendNext(ctx, l) {
		}
	})
}

// sendNext sends the first change of a lane, and retries it until it is done. It returns false if
// the lane is empty or ctx has ended.
func (d *Delivery) sendNext(ctx context.Context, l *lane) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	d.mu.Lock()
	l.current = nil
	if len(l.queue) == 0 || ctx.Err() != nil {
		l.running = false
		d.mu.Unlock()
		return false
	}
	it := l.queue[0]
	l.queue[0] = nil
	l.queue = l.queue[1:]
	l.current = it
	it.cancel, it.began = cancel, time.Now()
	done := it.done
	d.mu.Unlock()

	unit := d.hub.cfg.Every / 4
	backoff := throttle.Backoff{First: unit, Max: backoffMax * unit}
	for attempt := 1; !done && ctx.Err() == nil; attempt++ {
		var early <-chan struct{}
		if done, early = d.attempt(ctx, it); !done {
			sleep(ctx, unit/2, nil)
			sleep(ctx, throttle.Jitter(backoff.After(attempt))-unit/2, early)
		}
	}
	return true
}

// attempt calls Send once. After a failure, it returns the channel early, which is closed when
// another failing change succeeds or the sender is reconfigured, so that an immediate retry is
// worthwhile.
func (d *Delivery) attempt(ctx context.Context, it *item) (done bool, early <-chan struct{}) {
	var call uint64
	err := d.InLane(ctx, it.row.Key, func(ctx context.Context, lane int) error {
		d.mu.Lock()
		d.sendCalls++
		c := Change{ChangeRow: it.row, Lane: lane, Failures: it.failures, Alone: it.failures > 0 && d.lastOKCall > it.firstFailureCall}
		call, early = d.sendCalls, d.recovered
		d.mu.Unlock()
		return d.sender.Send(ctx, c)
	})
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case err == nil:
		d.counts.ok.Add(1)
		it.delivered = true
		d.lastOKCall = max(d.lastOKCall, call)
		d.okAt = time.Now()
		d.inheritedErr = nil
		if it.failures > 0 {
			d.retryNow()
		}
	case errors.Is(err, Ignored):
	case ctx.Err() != nil:
		return false, nil
	default:
		d.counts.failed.Add(1)
		if it.failures++; it.failures == 1 {
			it.firstFailureCall = d.sendCalls
		}
		it.err = err
		return false, early
	}
	it.done, it.err = true, nil
	d.shrink()
	return true, nil
}

// retryNow ends the backoff pauses of all lanes. The caller must hold mu.
func (d *Delivery) retryNow() {
	close(d.recovered)
	d.recovered = make(chan struct{})
}

// oldestFailure returns the error of the oldest change that keeps failing, or nil. The caller must
// hold mu.
func (d *Delivery) oldestFailure() error {
	var oldest *item
	for i := range d.lanes {
		it := d.lanes[i].current
		if it == nil || it.done || it.err == nil {
			continue
		}
		keepsFailing := it.failures >= failingAfter || time.Since(it.began) >= 2*d.hub.cfg.Every
		if !keepsFailing {
			continue
		}
		if oldest == nil || it.row.Number < oldest.row.Number {
			oldest = it
		}
	}
	if oldest == nil {
		return nil
	}
	return oldest.err
}
