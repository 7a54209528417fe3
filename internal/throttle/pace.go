// Package throttle provides throttling and waiting for background work. [Pace] limits copies and
// reads to a number of bytes per second, [Backoff] computes the pauses between retries, and [Sleep]
// is a sleep that a context can interrupt. [Mutex] is a lock that may be held during such waits.
// [Latency] decides whether batches may overlap, and [Ordered] overlaps the round trips of a loop.
// Begin with [Pace.Wait].
//
// golang.org/x/time/rate is unsuitable, because it refuses requests that are larger than its burst,
// lets a whole burst through immediately, and cannot use the clock of a simulation.
package throttle

import (
	"context"
	"sync"
	"time"
)

// waitMax is the longest single sleep in Wait, so that a change of the rate takes effect soon.
const waitMax = time.Second

// Clock is a source of time, which a simulation can replace.
type Clock interface {
	Now() time.Time
	After(d time.Duration) <-chan time.Time
}

// Pace is a rate limiter for bytes. The limit applies to all its callers together. It is safe for
// concurrent use.
type Pace struct {
	clock Clock

	mu        sync.Mutex
	rate      int64     // in bytes per second; 0 or less means no limit
	busyUntil time.Time // when the bytes admitted so far have been paid for at the rate
}

// New returns a Pace with the given rate in bytes per second. A rate of 0 or less means no limit.
// If clock is nil, the Pace uses the system's clock.
func New(clock Clock, rate int64) *Pace {
	if clock == nil {
		clock = systemClock{}
	}
	return &Pace{clock: clock, rate: rate}
}

type systemClock struct{}

func (systemClock) Now() time.Time                         { return time.Now() }
func (systemClock) After(d time.Duration) <-chan time.Time { return time.After(d) }

// Set changes the rate for the bytes that are admitted from then on. A higher rate also shortens
// the remaining delay for bytes that were already admitted. Otherwise, callers would keep waiting
// long after a very low rate was raised.
func (p *Pace) Set(rate int64) {
	now := p.clock.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	switch left := p.busyUntil.Sub(now); {
	case left <= 0 || p.rate <= 0:
	case rate <= 0:
		p.busyUntil = now
	case rate > p.rate:
		p.busyUntil = now.Add(time.Duration(float64(left) * float64(p.rate) / float64(rate)))
	}
	p.rate = rate
}

// take admits n bytes and returns 0 if the delay for earlier bytes is over. Otherwise, it returns
// how long the caller must wait before it tries again.
func (p *Pace) take(n int64) time.Duration {
	now := p.clock.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.rate <= 0 {
		return 0
	}
	if wait := p.busyUntil.Sub(now); wait > 0 {
		return wait
	}
	if p.busyUntil.Before(now) {
		p.busyUntil = now
	}
	p.busyUntil = p.busyUntil.Add(time.Duration(float64(n) / float64(p.rate) * float64(time.Second)))
	return 0
}

// Wait blocks until n bytes may be transferred. If stop is not nil, Wait calls it at the start and
// at least once per second, and returns its error if there is one. Wait also returns when ctx ends.
func (p *Pace) Wait(ctx context.Context, n int64, stop func() error) error {
	for {
		if stop != nil {
			if err := stop(); err != nil {
				return err
			}
		}
		wait := p.take(n)
		if wait == 0 {
			return ctx.Err()
		}
		select {
		case <-p.clock.After(min(wait, waitMax)):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Sleep waits for d. If ctx ends first, it returns the error of ctx.
func Sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return ctx.Err()
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Did accounts for n bytes that were already transferred, and blocks for the time that they take at
// the rate.
func (p *Pace) Did(ctx context.Context, n int64) error {
	if err := p.Wait(ctx, n, nil); err != nil {
		return err
	}
	return p.Wait(ctx, 0, nil)
}
