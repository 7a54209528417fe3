package volume

import (
	"context"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/volume/store"
)

// TestEvictForgetsOldBlobsOfForeignShards checks that Evict forgets only blobs below the horizon in
// shards of other volumes, and skips a shard with a later known epoch. Evicted blobs can be
// prepared again.
func TestEvictForgetsOldBlobsOfForeignShards(t *testing.T) {
	const shards = 4
	s, err := Open("/v", Config{Store: store.Options{FS: vfs.NewMem(), Tidy: -1, Ballast: -1}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	require.NoError(t, s.Shards(shards))
	var ids []object.BlobID
	prepare := func(id object.BlobID, cluster, shard uint64) {
		_, err := s.Prepare(t.Context(), id, object.Epochs{Cluster: cluster, Shard: shard}, [][]byte{id[:]})
		require.NoError(t, err)
	}
	for i := range 200 {
		id := object.NewRunBase(0, [12]byte{byte(i), 7}).Blob(0)
		ids = append(ids, id)
		prepare(id, uint64(1+i%2), 5)
	}
	p := Placement{Epochs: []uint64{5, 6, 6, 6}, Mine: []bool{false, true, false, false}, Horizon: 2}
	require.NoError(t, s.Fence(t.Context(), 2, shards, 8)) // the volume rejoins shard 2 at a later epoch
	n, err := s.Evict(t.Context(), p)
	require.NoError(t, err)
	gone := 0
	for i, id := range ids {
		_, err := s.Stat(id)
		shard := id.Shard(shards)
		if (shard == 0 || shard == 3) && i%2 == 0 {
			require.Error(t, err, "shard %d epoch %d", shard, 1+i%2)
			gone++
			prepare(id, 1, 9)
			_, err = s.Stat(id)
		}
		require.NoError(t, err, "shard %d epoch %d", shard, 1+i%2)
	}
	require.Equal(t, gone, n)
	require.NotZero(t, n)
	n, err = s.Evict(t.Context(), p)
	require.NoError(t, err)
	require.Zero(t, n, "they have been prepared by later epochs of their shards")
}

// TestShortDiskEvictsCommittedBlobs checks that a volume that is short of space evicts committed
// blobs of any age, but none whose write may still be published.
func TestShortDiskEvictsCommittedBlobs(t *testing.T) {
	s, err := Open("/v", Config{Store: store.Options{FS: vfs.NewMem(), Tidy: -1, Ballast: -1}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	committed, undecided := object.NewRunBase(0, [12]byte{1}).Blob(0), object.NewRunBase(0, [12]byte{2}).Blob(0)
	for _, id := range []object.BlobID{committed, undecided} {
		_, err := s.Prepare(t.Context(), id, object.Epochs{Cluster: 5, Shard: 1}, [][]byte{id[:]})
		require.NoError(t, err)
	}
	require.NoError(t, s.Commit(t.Context(), committed))
	for want, short := range []bool{false, true} {
		n, err := s.Evict(t.Context(), Placement{Epochs: []uint64{3}, Mine: []bool{false}, Horizon: 2, Short: short})
		require.NoError(t, err)
		require.Equal(t, want, n)
	}
	_, err = s.Stat(undecided)
	require.NoError(t, err)
}

// TestEvictionNeedsAnotherCopy checks that a live blob is evicted only if a majority of its shard's
// members has it, because a volume outside the shard may hold the only copy.
func TestEvictionNeedsAnotherCopy(t *testing.T) {
	const good, lacking, rotten, silent = 1, 2, 3, 4 // numbers of member volumes; those above 10 are good, and in another zone
	check := func(_ context.Context, member uint32, c object.Check) (object.Checked, error) {
		switch {
		case member == silent:
			return object.Checked{}, errs.E("", errs.Unavailable, "down")
		case member == lacking:
			return object.Checked{Verdicts: []object.Verdict{object.Missing}}, nil
		case member == rotten && c.Deep:
			return object.Checked{Verdicts: []object.Verdict{object.Damaged}}, nil
		}
		return object.Checked{Verdicts: []object.Verdict{object.Good}}, nil
	}
	for name, c := range map[string]struct {
		members []uint32
		life    object.RunLife
		evicted int
	}{
		"a majority has it":              {[]uint32{silent, good, good + 10}, object.RunAlive, 1},
		"only one zone has it":           {[]uint32{lacking, good + 10, good + 11}, object.RunAlive, 0},
		"a minority has it":              {[]uint32{silent, lacking, good}, object.RunAlive, 0},
		"the sole member has it":         {[]uint32{good}, object.RunAlive, 1},
		"the sole member has it damaged": {[]uint32{rotten}, object.RunAlive, 0},
		"the sole member is down":        {[]uint32{silent}, object.RunAlive, 0},
		"it was deleted":                 {[]uint32{lacking}, object.RunDying, 1},
	} {
		t.Run(name, func(t *testing.T) {
			s, err := Open("/v", Config{Store: store.Options{FS: vfs.NewMem(), Tidy: -1, Ballast: -1}})
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, s.Close()) })
			id := object.NewRunBase(0, [12]byte{1}).Blob(0)
			_, err = s.Prepare(t.Context(), id, object.Epochs{Cluster: 1, Shard: 1}, [][]byte{id[:]})
			require.NoError(t, err)
			n, err := s.Evict(t.Context(), Placement{
				Epochs: []uint64{1}, Mine: []bool{false}, Horizon: 2, Members: [][]uint32{c.members}, Check: check,
				Spans: func(_, holders []uint32) bool { return slices.Min(holders) < 10 },
				RunStates: func(context.Context, []object.RunBase) ([]object.RunState, uint64, error) {
					return []object.RunState{{Life: c.life, Ranges: []object.CounterRange{{Count: 1}}}}, 2, nil
				},
			})
			require.NoError(t, err)
			require.Equal(t, c.evicted, n)
		})
	}
}
