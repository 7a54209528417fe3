package throttle

import (
	"context"
	"math/rand/v2"
	"time"
)

// Backoff is an exponential backoff: the pause after a failure begins at First, and doubles with
// each further failure up to Max. It has no state. A caller keeps either the number of failures in
// a row or the last pause, and sets that to zero after a success.
type Backoff struct {
	First, Max time.Duration
}

// Next returns the pause that follows last. After a last pause of zero, that is First.
func (b Backoff) Next(last time.Duration) time.Duration {
	if last > b.Max/2 { // also keeps the product from overflowing
		return b.Max
	}
	return min(max(2*last, b.First), b.Max)
}

// After returns the pause after a number of consecutive failures: zero after none, and First after
// one.
func (b Backoff) After(failures int) (pause time.Duration) {
	for range min(failures, 64) { // 64 doublings take any duration to Max
		pause = b.Next(pause)
	}
	return pause
}

// Wait sleeps for After(failures). If ctx ends first, it returns the error of ctx.
func (b Backoff) Wait(ctx context.Context, failures int) error {
	return Sleep(ctx, b.After(failures))
}

// Jitter returns a random duration from half of pause up to pause, so that clients that have failed
// together do not retry together.
func Jitter(pause time.Duration) time.Duration {
	half := pause / 2
	if half <= 0 {
		return pause
	}
	return half + rand.N(half)
}
