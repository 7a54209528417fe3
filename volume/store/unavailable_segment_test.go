package store

import (
	"syscall"
	"testing"

	"minikv/internal/errs"
	"minikv/internal/vfs"
	"minikv/volume/segment"
)

// unavailableFixture is a store of which one segment cannot be opened.
type unavailableFixture struct {
	mem           *vfs.Mem
	st            *Store
	path          string // of the segment, which was being written to when there were 10 blobs
	tombstonePath string // of the next, which has the tombstone of blob 3 and the last blob
	blobs         int
}

func storeWithUnavailableSegment(t *testing.T) unavailableFixture {
	t.Helper()
	mem := vfs.NewMem()
	fs := vfs.NewInject(mem, vfs.Hooks{})
	st, err := Open("/v", tinyOptions(fs))
	must(t, err)
	for n := range 10 {
		put(t, st, n, 3000)
	}
	a := unavailableFixture{mem: mem, path: st.small.active.Path(), blobs: 10}
	for ; st.small.active.Path() == a.path; a.blobs++ {
		put(t, st, a.blobs, 3000)
	}
	must(t, st.Delete(ctx, testID(3)))
	a.tombstonePath = st.small.active.Path()
	must(t, st.Close())
	fs.SetHooks(vfs.Hooks{Before: vfs.FailFrom(1, vfs.OnPath(fs.PathBase(a.path), vfs.Kinds(vfs.OpRead)), syscall.EIO)})
	a.st, err = Open("/v", st.o)
	must(t, err)
	return a
}

// TestReturnedSegmentRestoresOnlyLiveBlobs: a segment could not be opened for a while, and an index
// was written without it. When it is there again, so are its living blobs, but not the deleted
// ones, whose tombstones are in segments that the index knows.
func TestReturnedSegmentRestoresOnlyLiveBlobs(t *testing.T) {
	for _, crash := range []bool{false, true} {
		a := storeWithUnavailableSegment(t)
		mem, st, n := a.mem, a.st, a.blobs
		if len(st.Damage()) != 1 {
			t.Fatalf("%+v", st.Damage())
		}
		put(t, st, 1000, 3000)
		must(t, st.Checkpoint())
		if crash {
			clone := mem.CrashClone(vfs.Survival{})
			must(t, st.Close())
			mem = clone
		} else {
			must(t, st.Close())
		}
		st, err := Open("/v", tinyOptions(mem))
		must(t, err)
		for i := range n {
			if i != 3 {
				check(t, st, i, 3000)
			}
		}
		_, err = st.ReadAt(ctx, testID(3), make([]byte, 1), 0)
		wantKind(t, err, errs.BlobMissing)
		if len(st.Damage()) != 0 {
			t.Fatalf("%+v", st.Damage())
		}
		must(t, st.Close())
	}
}

// TestReturnedSegmentIsRecognizedDespiteDamagedFirstRecord: a segment that was away when the index
// was written is known as older by any of its records, not by its first alone.
func TestReturnedSegmentIsRecognizedDespiteDamagedFirstRecord(t *testing.T) {
	a := storeWithUnavailableSegment(t)
	mem, st, away := a.mem, a.st, a.path
	must(t, st.Close())
	overwrite(t, mem, away, segment.HeaderLen, make([]byte, 64))
	st, err := Open("/v", tinyOptions(mem))
	must(t, err)
	for n := 1; n < 10; n++ {
		if n != 3 {
			check(t, st, n, 3000)
		}
	}
	_, err = st.ReadAt(ctx, testID(3), make([]byte, 1), 0)
	wantKind(t, err, errs.BlobMissing)
	must(t, st.Close())
}
