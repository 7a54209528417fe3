// Package metadata defines [Store], the gateway's interface to the metadata that the coordinators
// keep, and helpers for format levels.
package metadata

import (
	"context"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Store runs commands and queries against the metadata. Package internal/metaclient implements it.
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

// RaiseLevel raises the cluster's format level to the level to, unless it is already that high. If
// a node must be upgraded first, it returns an errs.Outdated error that names the node.
func RaiseLevel(ctx context.Context, s Store, to uint32) error {
	if s.Layout().GetCluster().GetLevel() >= to {
		return nil
	}
	_, err := s.Do(ctx, &metapb.Command{Op: &metapb.Command_RaiseLevel{RaiseLevel: &metapb.RaiseLevel{Level: to}}})
	switch {
	case err == nil:
		// A failed refresh is harmless, because the layout is also reloaded in the background.
		_ = s.RefreshLayout(ctx)
	// A leader that runs the first release reports an outdated node as errs.NotProposed.
	case errs.Is(err, errs.NotProposed):
		err = errs.WrapKind("metadata.RaiseLevel", errs.Outdated, err)
	}
	return err
}

// SettingActor returns the caller to record in the By field of a command that changes a bucket's
// configuration. It returns "" if the cluster is below object.LevelSettings, because setting the
// field would raise the format level.
func SettingActor(ctx context.Context, s Store) string {
	if s.Layout().GetCluster().GetLevel() < object.LevelSettings {
		return ""
	}
	return object.ActorOf(ctx)
}
