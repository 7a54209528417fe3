// Package pace limits background work to a rate of bytes per second.
//
// Deprecated: Use golang.org/x/time/rate. This package remains for programs that were written for
// release 1df4e69.
package pace

import "minikv/internal/pace"

type (
	// Clock is the source of time.
	Clock = pace.Clock
	// Pace is a rate limit that several goroutines share.
	Pace = pace.Pace
)

// New returns a limit of rate bytes per second; 0 or less means no limit.
func New(clock Clock, rate int64) *Pace { return pace.New(clock, rate) }
