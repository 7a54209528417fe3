package store

import (
	"syscall"
	"testing"

	"minikv/internal/errs"
	"minikv/internal/vfs"
	"minikv/volume/segment"
)

// unavailableFixture is an open store with one segment that could not be opened.
type unavailableFixture struct {
	mem           *vfs.Mem
	st            *Store
	path          string // the unavailable segment, which holds at least blobs 0 to 9
	tombstonePath string // the next segment, with the last blob and the tombstone of blob 3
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

// TestReturnedSegmentRestoresOnlyLiveBlobs writes a checkpoint while a segment cannot be opened.
// When the segment is readable again, its live blobs must be back. Its deleted blob must not,
// although the tombstone precedes that checkpoint.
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

// TestReturnedSegmentIsRecognizedDespiteDamagedFirstRecord covers a segment that was unavailable
// during a checkpoint, and whose first record is damaged. Recovery must recognize from its other
// records that it is older than the checkpoint.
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
