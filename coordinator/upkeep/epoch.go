package upkeep

import (
	"context"
	"time"

	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Metadata is the leader's access to the metadata state machine.
type Metadata interface {
	Propose(ctx context.Context, c *metapb.Command) (*metapb.Result, error)
	Read(ctx context.Context, q *metapb.Query) (*metapb.Answer, error)
}

// Volumes deletes blobs on volumes, which may be in this process or reached over gRPC.
type Volumes interface {
	// Delete returns nil once the blobs are durably absent from the volume, even if it never had them.
	Delete(ctx context.Context, volume uint32, ids ...object.BlobID) error
}

// Propose proposes a command, and returns a refusal by the state machine as an error.
func Propose(ctx context.Context, m Metadata, op string, c *metapb.Command) (*metapb.Result, error) {
	r, err := m.Propose(ctx, c)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	if r.Failed {
		return nil, errs.E(op, errs.Kind(r.Kind), "%s", r.Message)
	}
	return r, nil
}

func readLayout(ctx context.Context, m Metadata) (*metapb.Layout, error) {
	l, err := metaquery.Layout(ctx, m.Read)
	if err != nil {
		return nil, err
	}
	if len(l.GetCluster().GetId()) == 0 {
		return nil, errs.E("upkeep.layout", errs.Unavailable, "the cluster is not initialized yet")
	}
	return l, nil
}

// TickEpoch increments the cluster's epoch, and returns the cluster's new row. lag is the number of
// epochs by which the horizon stays behind, and lasted is the duration of the ending epoch.
func TickEpoch(ctx context.Context, m Metadata, lag uint64, lasted time.Duration) (*metapb.ClusterRow, error) {
	return Tick(ctx, m, lag, lasted, true)
}

// Tick is like TickEpoch, but for a leader that may distrust its wall clock. If believed is false,
// the trusted time advances by at most lasted, and does not catch up with the wall clock.
func Tick(ctx context.Context, m Metadata, lag uint64, lasted time.Duration, believed bool) (*metapb.ClusterRow, error) {
	const op = "upkeep.TickEpoch"
	l, err := readLayout(ctx, m)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	tick := &metapb.TickEpoch{From: l.Cluster.Epoch, HorizonLag: lag}
	if believed || l.Cluster.SureMs != 0 { // a doubtful clock must not initialize the trusted time
		tick.LastedMs, tick.ClockTrusted = uint64(lasted.Milliseconds()), believed
	}
	r, err := Propose(ctx, m, op, &metapb.Command{Op: &metapb.Command_TickEpoch{TickEpoch: tick}})
	return r.GetCluster(), err
}

const pruneMax = 1000 // the most results that one PruneCompleted command removes

// PruneCompleted removes the stored results of the uploads that completed before the given time,
// with a series of bounded commands. It returns how many it has removed.
func PruneCompleted(ctx context.Context, m Metadata, before time.Time) (int, error) {
	const op = "upkeep.PruneCompleted"
	total := 0
	for range stepEntriesMax {
		r, err := Propose(ctx, m, op, &metapb.Command{Op: &metapb.Command_PruneCompleted{PruneCompleted: &metapb.PruneCompleted{
			BeforeMs: before.UnixMilli(), Limit: pruneMax,
		}}})
		if err != nil {
			return total, err
		}
		total += int(r.GetReleased().GetReleased())
		if r.GetReleased() == nil || r.GetReleased().Done {
			break
		}
	}
	return total, nil
}
