package feed

import (
	"context"
	"errors"
	"time"

	"minikv/internal/pace"
	"minikv/proto/metapb"
)

// Lanes is how many changes a worker sends at the same time.
const Lanes = 64

// backoffMax is the longest pause after a failed attempt, in quarters of Config.Every. The first
// pause is one quarter.
const backoffMax = 120

// A change counts as failing from its third failure on, or once it has failed for twice
// Config.Every. A connection that is reset now and then does not degrade the store.
const failingAfter = 3

// LaneOf returns the lane of a key: its FNV-1a hash, folded. It must never change, because a
// standby keeps the order of each lane.
func LaneOf(key string) int {
	h := uint32(2166136261)
	for i := range len(key) {
		h = (h ^ uint32(key[i])) * 16777619
	}
	return int((h ^ h>>16) % Lanes)
}

// lane is the queue of the changes whose keys have one hash. Delivery.mu guards it.
type lane struct {
	queue   []*item
	current *item         // that is being sent, or waits for its next attempt
	running bool          // a goroutine serves the queue
	slot    chan struct{} // has a value during a call of Send or InLane
}

// item is a change in the window. Delivery.mu guards all but row and size.
type item struct {
	row              *metapb.ChangeRow
	size             int64
	done             bool
	delivered        bool // done, and the target has taken it
	cancel           func()
	began            time.Time
	err              error // of the last attempt
	failures         int
	firstFailureCall uint64 // Delivery.begun at the first failure
}

// InLane calls f while nothing else runs in the lane of a key, also between the attempts of a
// change that fails.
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

// enqueue adds a change to its lane. The caller holds mu.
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

// sendNext sends the first change of a lane until it is done. It returns false if there is none, or
// ctx has ended.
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
	l.queue[0], l.queue, l.current = nil, l.queue[1:], it
	it.cancel, it.began = cancel, time.Now()
	done := it.done
	d.mu.Unlock()

	unit := d.hub.cfg.Every / 4
	backoff := pace.Backoff{First: unit, Max: backoffMax * unit}
	for attempt := 1; !done && ctx.Err() == nil; attempt++ {
		var early <-chan struct{}
		if done, early = d.attempt(ctx, it); !done {
			sleep(ctx, unit/2, nil)
			sleep(ctx, pace.Jitter(backoff.After(attempt))-unit/2, early)
		}
	}
	return true
}

// attempt calls Send once. After a failure, early is closed when another attempt has good chances.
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
		d.lastOKCall, d.okAt, d.inheritedErr, it.delivered = max(d.lastOKCall, call), time.Now(), nil, true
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

// retryNow ends the pauses of all lanes. The caller holds mu.
func (d *Delivery) retryNow() {
	close(d.recovered)
	d.recovered = make(chan struct{})
}

// oldestFailure returns the error of the oldest change that keeps failing. The caller holds mu.
func (d *Delivery) oldestFailure() error {
	var oldest *item
	for i := range d.lanes {
		it := d.lanes[i].current
		if it == nil || it.done || it.err == nil || it.failures < failingAfter && time.Since(it.began) < 2*d.hub.cfg.Every {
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
