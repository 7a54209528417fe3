// Package metadata defines the gateway's interface to the metadata store, the coordinator.
package metadata

import (
	"context"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Store takes commands and answers queries. Implemented by internal/metaclient.
type Store interface {
	// Do proposes a command exactly once (sessions and retries are inside) and gives its result. A
	// refusal by the state machine is an error of the recorded kind. errs.IndeterminateResult: it may
	// or may not take effect (I3); errs.NotProposed: it surely never will.
	Do(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error)
	// Read answers a query linearizably.
	Read(ctx context.Context, q *metapb.Query) (*metapb.Answer, error)
	// Layout is the cached shard table and epoch; never nil after start.
	Layout() *metapb.Layout
	// RefreshLayout reads it anew, after errs.StaleShardEpoch.
	RefreshLayout(ctx context.Context) error
}

// RaiseLevel makes sure that the cluster takes commands of a level. errs.Outdated names a node that
// must be updated first.
func RaiseLevel(ctx context.Context, s Store, to uint32) error {
	if s.Layout().GetCluster().GetLevel() >= to {
		return nil
	}
	_, err := s.Do(ctx, &metapb.Command{Op: &metapb.Command_RaiseLevel{RaiseLevel: &metapb.RaiseLevel{Level: to}}})
	switch {
	case err == nil:
		_ = s.RefreshLayout(ctx) // it comes by itself, later
	case errs.Is(err, errs.NotProposed): // so a leader of the first release says that a node is too old
		err = errs.WrapKind("metadata.RaiseLevel", errs.Outdated, err)
	}
	return err
}

// SettingActor returns the By of a command that changes a bucket's configuration. It is empty below
// the format level that records it, which the field would otherwise raise.
func SettingActor(ctx context.Context, s Store) string {
	if s.Layout().GetCluster().GetLevel() < object.LevelSettings {
		return ""
	}
	return object.ActorOf(ctx)
}
