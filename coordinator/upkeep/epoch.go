package upkeep

import (
	"context"
	"time"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Metadata is the coordinator's state machine, as its leader sees it.
type Metadata interface {
	Propose(ctx context.Context, c *metapb.Command) (*metapb.Result, error)
	Read(ctx context.Context, q *metapb.Query) (*metapb.Answer, error)
}

// Volumes deletes blobs. Implemented over volume servers in this process and over gRPC.
type Volumes interface {
	// Delete returns nil when the volume durably lacks all the blobs, whether or not it ever had them.
	Delete(ctx context.Context, volume uint32, ids ...object.BlobID) error
}

// Propose makes a recorded refusal an error.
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
	a, err := m.Read(ctx, &metapb.Query{Q: &metapb.Query_Layout{Layout: &metapb.LayoutQuery{}}})
	if err != nil {
		return nil, err
	}
	l := a.GetLayout()
	if len(l.GetCluster().GetId()) == 0 {
		return nil, errs.E("upkeep.layout", errs.Unavailable, "the cluster is not initialized yet")
	}
	return l, nil
}

// TickEpoch moves the epoch one on from what it is now; lag is how many epochs the fencing horizon
// stays behind. It returns the cluster as it is then.
func TickEpoch(ctx context.Context, m Metadata, lag uint64, lasted time.Duration) (*metapb.ClusterRow, error) {
	return Tick(ctx, m, lag, lasted, true)
}

// Tick is TickEpoch for a leader that may doubt its wall clock. Unless the clock is believed, the
// trusted time moves by lasted and does not catch up with the clock.
func Tick(ctx context.Context, m Metadata, lag uint64, lasted time.Duration, believed bool) (*metapb.ClusterRow, error) {
	const op = "upkeep.TickEpoch"
	l, err := readLayout(ctx, m)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	tick := &metapb.TickEpoch{From: l.Cluster.Epoch, HorizonLag: lag}
	switch ms := uint64(lasted.Milliseconds()); {
	case l.Cluster.Level < object.LevelIdentity:
	case l.Cluster.SureMs == 0 && !believed: // its stamp must not become the first trusted time
	case l.Cluster.Level >= object.LevelLimits:
		tick.LastedMs, tick.ClockTrusted = ms, believed
	case believed:
		tick.LastedMs = ms
	default:
		tick.LastedMs = ms / 2 // at these levels Apply always doubles it
	}
	r, err := Propose(ctx, m, op, &metapb.Command{Op: &metapb.Command_TickEpoch{TickEpoch: tick}})
	return r.GetCluster(), err
}

const pruneMax = 1000 // results forgotten by one entry

// PruneCompleted forgets what completed uploads answered before the time, one bounded entry after
// the other, and returns how many.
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
