package coordinator_test

import (
	"math"
	"sync/atomic"
	"testing"
	"time"

	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/proto/coordpb"
)

// TestFullDiskFreesDeletedDataUnlessItIsBeingRead: what was deleted is gone at once where no reader
// can need it, and after its delay where one does.
func TestFullDiskFreesDeletedDataUnlessItIsBeingRead(t *testing.T) {
	cfg := testConfig(t, vfs.NewMem(), "/c")
	ck := &clock{now: time.UnixMilli(1_700_000_000_000)}
	v := &fakeVolumes{deleted: map[object.BlobID]int{}}
	var full atomic.Bool
	var reading atomic.Uint64 // since this entry; 0: nobody reads
	cfg.Clock, cfg.Blobs, cfg.VolumeFull = ck, v, full.Load
	cfg.Unread = func(decided uint64) uint64 {
		if r := reading.Load(); r > 0 {
			return r
		}
		return decided
	}
	c := open(t, cfg)
	m := connect(t, c)
	b := createBucket(t, m, "bucket")
	early, late := putRun(t, m, b, "early", 2), putRun(t, m, b, "late", 1)
	check := func(what string, want ...uint32) {
		t.Helper()
		must(t, c.CollectIfDue(t.Context()))
		if got := states(t, c, early, late); got[0] != want[0] || got[1] != want[1] {
			t.Fatalf("%s: states are %v, not %v", what, got, want)
		}
	}
	deleteKey(t, m, b, "early")
	check("with room", dying, alive)
	if h := c.Held(); h.DeletedBytes != 2*testBlobSize || h.DeletedDueMs <= ck.Now().UnixMilli() {
		t.Fatalf("%v", h)
	}
	reading.Store(c.Status().AppliedIndex)
	deleteKey(t, m, b, "late")
	full.Store(true)
	check("full, and a reader began between them", none, dying)
	reading.Store(0)
	check("full, and he has ended", none, none)
}

// TestEarlyCollectionWaitsForAllGateways, before anything is freed early: one that was not heard of
// of late may still read, and a program of before does not say.
func TestEarlyCollectionWaitsForAllGateways(t *testing.T) {
	cfg := testConfig(t, vfs.NewMem(), "/c")
	ck := &clock{now: time.UnixMilli(1_700_000_000_000)}
	v := &fakeVolumes{deleted: map[object.BlobID]int{}}
	cfg.Clock, cfg.Blobs, cfg.VolumeFull = ck, v, func() bool { return true }
	c := open(t, cfg)
	m := connect(t, c)
	b := createBucket(t, m, "bucket")
	gone := putRun(t, m, b, "gone", 1)
	deleteKey(t, m, b, "gone")
	decided := uint64(0)
	join := func(node string, unread uint64) {
		t.Helper()
		r, err := c.Join(t.Context(), &coordpb.JoinRequest{Node: node, Fsync: "always", Info: &coordpb.NodeInfo{Unread: unread}})
		must(t, err)
		if decided = r.Decided; decided == 0 || r.Held.GetDeletedBytes() != testBlobSize {
			t.Fatalf("%v", r)
		}
	}
	check := func(what string, want uint32) {
		t.Helper()
		must(t, c.CollectIfDue(t.Context()))
		if got := states(t, c, gone); got[0] != want {
			t.Fatalf("%s: the state is %d", what, got[0])
		}
	}
	join("gateway", 0)
	join("volume", math.MaxUint64)
	join("gateway", decided)
	check("a new leader", dying)
	ck.move(time.Minute)
	join("older", 0)
	join("gateway", decided)
	check("one does not say", dying)
	join("older", 1)
	check("one reads", dying)
	join("older", decided)
	check("all have said", none)
}
