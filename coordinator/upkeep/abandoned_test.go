package upkeep

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

// recordingVolumes records the deleted blobs of each volume. Calls to the volume hung never return.
type recordingVolumes struct {
	hung    uint32
	deleted map[uint32][]object.BlobID
}

func (v *recordingVolumes) Delete(ctx context.Context, volume uint32, ids ...object.BlobID) error {
	if volume == v.hung {
		<-ctx.Done()
		return ctx.Err()
	}
	v.deleted[volume] = append(v.deleted[volume], ids...)
	return nil
}

// movedRuns returns runs of one blob whose writers went from shard 1 on to shard 0.
func movedRuns(n int) (runs []*metapb.Run) {
	for i := 0; len(runs) < n; i++ {
		run := runInShard(1, i)
		run.Ranges[0].First = 1
		if object.RunBase(run.Base).Blob(1).Shard(2) == 0 {
			runs = append(runs, run)
		}
	}
	return runs
}

func TestAbandonedBlobIsDeletedWithItsRun(t *testing.T) {
	q, v := &fakeMetadata{}, &recordingVolumes{deleted: map[uint32][]object.BlobID{}}
	run := movedRuns(1)[0]
	q.add(1, &metapb.QueueRow{Run: run})
	did, err := Collect(t.Context(), q, v, 1, &Place{})
	require.NoError(t, err)
	require.Equal(t, Collected{Runs: 1, Blobs: 1}, did)
	base := object.RunBase(run.Base)
	require.Equal(t, []object.BlobID{base.Blob(1)}, v.deleted[1])
	require.Equal(t, []object.BlobID{base.Blob(0)}, v.deleted[3])
}

func TestRunsDoNotWaitForTheVolumeOfAbandonedBlobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const runs = 3 * queuePage
		q, v := &fakeMetadata{}, &recordingVolumes{hung: 3, deleted: map[uint32][]object.BlobID{}}
		for _, run := range movedRuns(runs) {
			q.add(1, &metapb.QueueRow{Run: run})
		}
		began := time.Now()
		did, err := Collect(t.Context(), q, v, 1, &Place{})
		require.NoError(t, err)
		require.Equal(t, Collected{Runs: runs, Blobs: runs}, did)
		require.Equal(t, abandonedWait, time.Since(began))
	})
}

func TestOmittedBlobsAreThoseOfEveryPool(t *testing.T) {
	code, err := object.NewCode(2, 1)
	require.NoError(t, err)
	l := &metapb.Layout{Pools: []*metapb.PoolRow{{}, {Pool: uint32(code)}}}
	run := runInShard(0, 0)
	run.Ranges = []*metapb.CounterRange{{Count: 2, Pool: uint32(code)}, {First: 3, Count: 1}}
	base := object.RunBase(run.Base)
	want := []object.BlobID{base.Blob(2), base.Piece(code, 2, 0), base.Piece(code, 2, 1), base.Piece(code, 2, 2)}
	require.Equal(t, want, slices.Collect(omittedBlobs(l, run)))

	run.Ranges = []*metapb.CounterRange{{First: 2 * omittedCountersMax, Count: 1}}
	require.Len(t, omittedCounters(run), omittedCountersMax)
}
