// Package txn is the former name of package upkeep, which documents these declarations.
//
// Deprecated: Use minikv/coordinator/upkeep.
package txn

import (
	"context"
	"time"

	"minikv/coordinator/upkeep"
	"minikv/proto/metapb"
)

// These are aliases for the types of package upkeep.
type (
	Clock     = upkeep.Clock
	Collected = upkeep.Collected
	Duty      = upkeep.Duty
	Metadata  = upkeep.Metadata
	Place     = upkeep.Place
	RealClock = upkeep.RealClock
	Volumes   = upkeep.Volumes
)

// Collect calls [upkeep.Collect].
func Collect(ctx context.Context, m Metadata, v Volumes, upTo uint64, from *Place) (Collected, error) {
	return upkeep.Collect(ctx, m, v, upTo, from)
}

// Every calls [upkeep.Every].
func Every(d time.Duration) func(time.Time) time.Duration { return upkeep.Every(d) }

// PruneCompleted calls [upkeep.PruneCompleted].
func PruneCompleted(ctx context.Context, m Metadata, before time.Time) (int, error) {
	return upkeep.PruneCompleted(ctx, m, before)
}

// TickEpoch calls [upkeep.TickEpoch] with an epoch duration of 0, so the trusted time does not
// advance.
func TickEpoch(ctx context.Context, m Metadata, lag uint64) (*metapb.ClusterRow, error) {
	return upkeep.TickEpoch(ctx, m, lag, 0)
}
