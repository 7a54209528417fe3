package coordinator_test

import (
	"math"
	"sync/atomic"
	"testing"
	"time"

	"minikv/coordinator/meta"
	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/proto/coordpb"
)

// TestFullDiskFreesDeletedDataUnlessItIsBeingRead checks that a full disk frees deleted data
// without the queue delay, except for data that a running read may need.
func TestFullDiskFreesDeletedDataUnlessItIsBeingRead(t *testing.T) {
	cfg := testConfig(t, vfs.NewMem(), "/c")
	ck := &clock{now: time.UnixMilli(1_700_000_000_000)}
	v := &fakeVolumes{deleted: map[object.BlobID]int{}}
	var full atomic.Bool
	var reading atomic.Uint64 // log index at which a running read began, or 0 if there is none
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

// TestEarlyCollectionWaitsForAllGateways checks that deleted data is freed early only once every
// gateway has reported that it does not need it. A new leader may not know all gateways yet, and a
// gateway of an older release reports nothing.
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
		r, err := c.Join(t.Context(), &coordpb.JoinRequest{Node: node, Level: meta.Level, Fsync: "always", Info: &coordpb.NodeInfo{Unread: unread}})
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
