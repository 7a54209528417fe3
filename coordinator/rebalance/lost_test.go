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

// lacking returns the volumes that have a missing row for a blob.
func (w *world) lacking(id object.BlobID) (volumes []uint32) {
	for _, row := range w.missing() {
		if object.BlobID(row.Blob) == id {
			volumes = append(volumes, row.Volume)
		}
	}
	return volumes
}

// TestALostMajorityNeedsAnOperator checks that a shard is rebuilt from its last replica only after
// an operator has declared the others lost (B10). The out-after timeout is not enough. Afterward,
// every member has a missing row for each blob that the last replica could not supply.
func TestALostMajorityNeedsAnOperator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, 5)
		ids := putMany(w, 100)
		unconfirmed, damaged := w.put("unconfirmed", 3), w.put("damaged")
		w.volumes[3].bad[damaged] = true
		w.volumes[1].down, w.volumes[2].down = true, true
		w.setState(1, meta.VolumeIn, meta.VolumeOut)
		w.setState(2, meta.VolumeIn, meta.VolumeOut)
		for _, next := range []uint32{1, 2} {
			p := runMover(w, time.Minute).Progress()
			require.Equal(t, []Block{{causeUnconfirmed, 1, 1}}, p.Blocks)
			require.False(t, meta.Moving(w.layout().Shards[0]))
			w.declareLost(next)
		}
		require.Empty(t, runMover(w, 10*time.Second).Progress().Blocks)
		row := w.layout().Shards[0]
		require.Equal(t, []uint32{3, 4, 5}, row.Members)
		require.Equal(t, []uint32{1, 2}, row.Leaving, "repair asks them if they return")
		require.Equal(t, row.Members, w.lacking(unconfirmed))
		require.Equal(t, row.Members, w.lacking(damaged))
		require.Len(t, w.missing(), 6)
		w.requireReplicated(append(ids, unconfirmed, damaged)...)
	})
}

// TestOneReplacementForTwoLostReplicas checks that a single spare volume restores the write quorum,
// although the other lost member has to stay and can never be repaired (B11).
func TestOneReplacementForTwoLostReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, 4)
		ids := append(putMany(w, 20), w.put("without 1", 1), w.put("without 2", 2))
		for _, v := range []uint32{1, 2} {
			w.volumes[v].down = true
			w.declareLost(v)
		}
		p := runMover(w, 10*time.Second).Progress()
		require.Equal(t, []uint32{2, 3, 4}, w.layout().Shards[0].Members)
		require.Equal(t, []Block{{causeFew, 1, 1}}, p.Blocks)
		require.Equal(t, []uint32{2}, w.lacking(ids[21]))
		w.requireReplicated(ids...)
	})
}

// Additional replicas cannot join while a lost member lacks blobs, so the lost member must be
// replaced first.
func TestLostReplicaIsReplacedBeforeRaisingReplication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, 5)
		ids := append(putMany(w, 20), w.put("without 1", 1))
		w.volumes[1].down = true
		w.declareLost(1)
		w.setReplication(4)
		require.Empty(t, runMover(w, 10*time.Second).Progress().Blocks)
		require.ElementsMatch(t, []uint32{2, 3, 4, 5}, w.layout().Shards[0].Members)
		w.requireReplicated(ids...)
	})
}

// TestALostVolumeReturnsDuringTheRebuild has a lost volume return, and repair give the last replica
// a blob after that replica was listed. The new members must keep their missing rows for the blob.
func TestALostVolumeReturnsDuringTheRebuild(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, 5)
		ids := append(putMany(w, 20), w.put("unconfirmed", 3))
		late := ids[20]
		for _, v := range []uint32{1, 2} {
			w.volumes[v].down = true
			w.declareLost(v)
		}
		w.refuse = func(c *metapb.Command) error {
			if c.GetFlipShard() != nil {
				return errs.E("fake", errs.NotProposed, "not yet")
			}
			return nil
		}
		m := New(w, w, Config{Up: w.up})
		run := func() {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			m.Run(ctx)
		}
		run()
		w.volumes[1].down, w.volumes[3].blobs[late], w.refuse = false, true, nil
		repaired := slices.DeleteFunc(w.missing(), func(row *metapb.MissingRow) bool { return row.Volume != 3 })
		w.do(&metapb.Command{Op: &metapb.Command_ClearMissing{ClearMissing: &metapb.ClearMissing{Rows: repaired}}})
		run()
		require.Equal(t, []uint32{3, 4, 5}, w.layout().Shards[0].Members)
		require.Equal(t, []uint32{4, 5}, w.lacking(late))
		w.requireReplicated(ids...)
	})
}

// TestTwoOfFiveReplicasAreRebuilt checks that two lost replicas out of five are replaced without an
// operator, although both have a missing row.
func TestTwoOfFiveReplicasAreRebuilt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 5, 7)
		ids := append(putMany(w, 20), w.put("without both", 1, 2))
		for _, v := range []uint32{1, 2} {
			w.volumes[v].down = true
			w.setState(v, meta.VolumeIn, meta.VolumeOut)
		}
		runMover(w, 10*time.Second)
		require.Equal(t, []uint32{3, 4, 5, 6, 7}, w.layout().Shards[0].Members)
		require.Empty(t, w.missing())
		w.requireReplicated(ids...)
	})
}
