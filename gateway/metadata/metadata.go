// Package metadata defines [Store], the gateway's interface to the metadata that the coordinators
// keep.
package metadata

import (
	"context"

	"minikv/proto/metapb"
)

// Store runs commands and queries against the metadata. Package internal/cluster/metaclient
// implements it.
type Store interface {
	// Do proposes a command and returns its result. It retries internally, and uses a session so that
	// the command takes effect at most once. If the state machine refuses the command, the error has
	// the kind that the state machine recorded. After errs.IndeterminateResult the command may or may
	// not take effect (I3). After errs.NotProposed it never will.
	Do(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error)
	// Read runs a query against the metadata. The read is linearizable.
	Read(ctx context.Context, q *metapb.Query) (*metapb.Answer, error)
	// Layout returns the cached shard table and epoch. It never returns nil once the Store has
	// started.
	Layout() *metapb.Layout
	// RefreshLayout reloads the cached layout. Call it after errs.StaleShardEpoch.
	RefreshLayout(ctx context.Context) error
}
