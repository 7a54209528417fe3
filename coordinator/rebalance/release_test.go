package rebalance

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// hookedWorld is a world that calls do after each proposed command.
type hookedWorld struct {
	*world
	do func(c *metapb.Command)
}

func (a *hookedWorld) Propose(ctx context.Context, c *metapb.Command) (*metapb.Result, error) {
	r, err := a.world.Propose(ctx, c)
	a.do(c)
	return r, err
}

// TestMissingRowsOfJoiningVolumeAreKept checks that the Mover clears only the missing rows of
// volumes that are not replicas. The rows of a volume that has just joined name writes that it has
// missed since the join, and must delay the flip.
func TestMissingRowsOfJoiningVolumeAreKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, 5)
		joined := func(v uint32) uint64 {
			return w.do(&metapb.Command{Op: &metapb.Command_JoinShard{JoinShard: &metapb.JoinShard{
				Epoch: w.layout().Shards[0].Epoch, Joining: []uint32{v}, Leaving: []uint32{1},
			}}}).GetShard().Epoch
		}
		cancel := func(epoch uint64) {
			w.do(&metapb.Command{Op: &metapb.Command_CancelJoin{CancelJoin: &metapb.CancelJoin{Epoch: epoch}}})
		}
		e := joined(5)
		w.put("a stranger's row")
		cancel(e)
		require.Len(t, w.missing(), 1)
		w.setState(5, meta.VolumeIn, meta.VolumeOut)
		w.setState(1, meta.VolumeIn, meta.VolumeDraining)
		w.refuse = func(c *metapb.Command) error {
			if c.GetFlipShard() != nil {
				return errs.E("fake", errs.NotProposed, "not yet")
			}
			return nil
		}
		var late object.BlobID
		a := &hookedWorld{world: w, do: func(c *metapb.Command) {
			if slices.Contains(c.GetJoinShard().GetJoining(), 4) {
				late = w.put("decided since the join")
			}
		}}
		ctx, end := context.WithTimeout(t.Context(), 3*time.Second)
		defer end()
		New(a, w, Config{Up: w.up}).Run(ctx)
		require.Equal(t, []uint32{4}, w.layout().Shards[0].Joining)
		rows := w.missing()
		require.Len(t, rows, 1)
		require.EqualValues(t, 4, rows[0].Volume)
		require.Equal(t, late[:], rows[0].Blob)
	})
}

// TestCopyKeepsEpochOfNewerWrite checks that a copy is prepared with a cluster epoch no older than
// the original's. Otherwise the horizon would pass the copy of an undecided blob before it passes
// the write.
func TestCopyKeepsEpochOfNewerWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, 4)
		w.prepare(w.layout(), members)
		w.listedEpoch = 7 // The cluster epoch has advanced since the Mover read it.
		w.setState(1, meta.VolumeIn, meta.VolumeDraining)
		runMover(w, 5*time.Second)
		require.Len(t, w.wanted, 1)
		require.EqualValues(t, 7, w.wanted[0].Epochs.Cluster)
	})
}
