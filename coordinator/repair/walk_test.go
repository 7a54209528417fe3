package repair

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/coordinator/meta"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// walk runs a Walker over the cluster, and returns its findings and totals.
func (c *cluster) walk(t *testing.T, s Scope, rate int64) (map[replica]object.Verdict, Walked) {
	t.Helper()
	found := map[replica]object.Verdict{}
	w := &Walker{Metadata: c, Volumes: c, Clock: realClock{}, Rate: rate}
	pages := 0
	did, err := w.Walk(t.Context(), s, func(bad []Finding) error {
		for _, f := range bad {
			found[replica{f.Blob, f.Volume}] = f.Verdict
		}
		return nil
	}, func(Walked) error { pages++; return nil })
	must(t, err)
	require.Greater(t, pages, 1)
	return found, did
}

// TestWalk checks that a walk finds exactly the missing replicas, and a deep walk also the damaged
// ones. The replicas on a volume that is down count as unchecked.
func TestWalk(t *testing.T) {
	c := newCluster(4, 3)
	blobs := 0
	for n := range 20 {
		c.put(n, uint64(n%4)*testBlob+5)
		blobs += n%4 + 1
	}
	found, did := c.walk(t, Scope{}, 0)
	require.Empty(t, found)
	require.Equal(t, Walked{Runs: 20, Blobs: int64(blobs), Replicas: int64(3 * blobs)}, did)

	lost, rotten, gone := c.put(30, 9).Blob(2), c.put(31, 9).Blob(2), c.put(32, 9).Blob(2)
	c.lose(lost, c.members(lost)[1], object.Missing, false)
	c.lose(rotten, c.members(rotten)[2], object.Damaged, false)
	for _, v := range c.members(gone) {
		c.lose(gone, v, object.Missing, false)
	}
	dead := c.put(33, 9)
	delete(c.runs, dead)
	want := map[replica]object.Verdict{{lost, c.members(lost)[1]}: object.Missing}
	for _, v := range c.members(gone) {
		want[replica{gone, v}] = object.Missing
	}
	found, did = c.walk(t, Scope{}, 0)
	require.Equal(t, want, found)
	require.EqualValues(t, 1, did.Lost)
	require.EqualValues(t, 4, did.Bad)
	want[replica{rotten, c.members(rotten)[2]}] = object.Damaged
	found, did = c.walk(t, Scope{Deep: true}, 0)
	require.Equal(t, want, found)
	require.Greater(t, did.Bytes, int64(3*20))

	only := c.members(lost)[1]
	found, _ = c.walk(t, Scope{Volume: only, Deep: true}, 0)
	for r := range found {
		require.Equal(t, only, r.volume)
	}
	c.down[only] = true
	found, did = c.walk(t, Scope{}, 0)
	require.NotContains(t, found, replica{lost, only})
	require.Positive(t, did.Unchecked)
}

// TestWalkIgnoresDeletedAndMovedBlobs checks that a replica is not reported if its blob was
// deleted, or its shard moved, while the volume was being checked.
func TestWalkIgnoresDeletedAndMovedBlobs(t *testing.T) {
	c := newCluster(4, 3)
	for n := range 6 {
		c.put(n, 9)
	}
	gone, moved := c.put(7, 9), c.put(8, 9).Blob(2)
	c.lose(gone.Blob(2), c.members(gone.Blob(2))[0], object.Missing, false)
	from := c.members(moved)[0]
	c.lose(moved, from, object.Missing, false)
	suspects := []Finding{{gone.Blob(2), c.members(gone.Blob(2))[0], object.Missing}, {moved, from, object.Missing}}
	bad, err := confirm(t.Context(), c, suspects)
	must(t, err)
	require.Len(t, bad, 2)
	delete(c.runs, gone)
	c.layout.Shards[moved.Shard(testShards)].Members[0] = 99
	bad, err = confirm(t.Context(), c, []Finding{{gone.Blob(2), 1, object.Missing}, {moved, from, object.Missing}})
	must(t, err)
	require.Empty(t, bad)
}

// TestWalkObeysRateAndCallbackError checks that a deep walk keeps to its rate limit, and that an
// error from the progress callback ends a walk.
func TestWalkObeysRateAndCallbackError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(3, 3)
		for n := range 12 {
			c.put(n, testBlob)
		}
		began := time.Now()
		_, did := c.walk(t, Scope{Deep: true}, 12*testBlob)
		require.EqualValues(t, 36*testBlob, did.Bytes)
		require.InDelta(t, 3, time.Since(began).Seconds(), 1)
		gone := errors.New("gone")
		w := &Walker{Metadata: c, Volumes: c, Clock: realClock{}}
		_, err := w.Walk(t.Context(), Scope{}, func([]Finding) error { return nil }, func(Walked) error { return gone })
		require.ErrorIs(t, err, gone)
	})
}

// TestCanceledVerificationWritesNoMissingRows checks that a verification does not record its last
// findings after the caller has canceled it.
func TestCanceledVerificationWritesNoMissingRows(t *testing.T) {
	c := newCluster(4, 3)
	id := c.put(1, 9).Blob(2)
	c.lose(id, c.members(id)[0], object.Missing, false)
	ctx, cancel := context.WithCancel(t.Context())
	v := &Verifier{Metadata: c, Volumes: c, Clock: realClock{}}
	did, err := v.Verify(ctx, VerifyOptions{Repair: true}, func(Problem) error { cancel(); return nil }, func(Verified) error { return nil })
	require.ErrorIs(t, err, context.Canceled)
	require.Zero(t, did.Reported)
	require.Empty(t, c.missing)
}

// TestLostOnlyAfterEveryVolumeHasAnswered checks that a blob counts as lost only if the volumes
// outside its shard also report that they lack it (R7).
func TestLostOnlyAfterEveryVolumeHasAnswered(t *testing.T) {
	c := newCluster(5, 2)
	id := c.put(1, 9).Blob(2)
	for _, v := range c.members(id) {
		c.lose(id, v, object.Missing, false)
	}
	stranger := without([]uint32{1, 2, 3, 4, 5}, c.members(id))[0]
	lost := func() int64 {
		w := &Walker{Metadata: c, Volumes: c, Clock: realClock{}}
		did, err := w.Walk(t.Context(), Scope{}, func([]Finding) error { return nil }, func(Walked) error { return nil })
		require.NoError(t, err)
		return did.Lost
	}
	require.EqualValues(t, 1, lost())
	c.down[stranger] = true
	require.Zero(t, lost(), "a volume was not asked")
	c.down[stranger], c.held[replica{id, stranger}] = false, object.Good
	require.Zero(t, lost(), "a volume outside the shard has it")
}

// The findings of a verification get missing rows even without the Repair option, so that the
// status shows them.
func TestEveryVerificationRecordsItsFindings(t *testing.T) {
	c := newCluster(4, 3)
	id := c.put(1, 9).Blob(2)
	c.lose(id, c.members(id)[0], object.Missing, false)
	v := &Verifier{Metadata: c, Volumes: c, Clock: realClock{}}
	did, err := v.Verify(t.Context(), VerifyOptions{}, func(Problem) error { return nil }, func(Verified) error { return nil })
	must(t, err)
	require.EqualValues(t, 1, did.Reported)
	require.Len(t, c.missing, 1)
}

// refusingAcknowledgements is a cluster whose volume 2 cannot record an acknowledgement.
type refusingAcknowledgements struct{ *cluster }

func (c refusingAcknowledgements) Check(ctx context.Context, at *metapb.VolumeRow, q object.Check) (object.Checked, error) {
	if q.Acknowledge && at.Number == 2 {
		return object.Checked{}, syscall.ENOSPC
	}
	return c.cluster.Check(ctx, at, q)
}

func TestVerifyReportsFailedAcknowledgement(t *testing.T) {
	c := newCluster(4, 3)
	c.put(1, 9)
	v := &Verifier{Metadata: c, Volumes: refusingAcknowledgements{c}, Clock: realClock{}}
	_, err := v.Verify(t.Context(), VerifyOptions{Repair: true}, func(Problem) error { return nil }, func(Verified) error { return nil })
	require.ErrorIs(t, err, syscall.ENOSPC)
	require.ErrorContains(t, err, "volume 2")
}

// failingDeepChecks is a cluster whose volume 2 cannot repair the header of a segment.
type failingDeepChecks struct{ *cluster }

func (c failingDeepChecks) Check(ctx context.Context, at *metapb.VolumeRow, q object.Check) (object.Checked, error) {
	if q.Deep && at.Number == 2 {
		return object.Checked{}, syscall.EIO
	}
	return c.cluster.Check(ctx, at, q)
}

func TestADeepVerificationChecksVolumesWithoutBlobs(t *testing.T) {
	c := newCluster(3, 3)
	v := &Verifier{Metadata: c, Volumes: failingDeepChecks{c}, Clock: realClock{}}
	did, err := v.Verify(t.Context(), VerifyOptions{Deep: true}, func(Problem) error { return nil }, func(Verified) error { return nil })
	require.NoError(t, err)
	require.EqualValues(t, 1, did.Unchecked)
}

// Blobs on a removed volume do not count as orphans, because garbage collection never deletes them,
// even if the disk is still running.
func TestARemovedVolumeHasNoOrphans(t *testing.T) {
	c := newCluster(3, 3)
	c.layout.Volumes = append(c.layout.Volumes, &metapb.VolumeRow{Number: 4, State: meta.VolumeRemoved})
	c.held[replica{object.NewRunBase(0, [12]byte{}).Blob(2), 4}] = object.Good
	v := &Verifier{Metadata: c, Volumes: c, Clock: realClock{}}
	did, err := v.Verify(t.Context(), VerifyOptions{}, func(Problem) error { return nil }, func(Verified) error { return nil })
	require.NoError(t, err)
	require.Zero(t, did.Orphans)
}
