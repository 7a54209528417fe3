package store

import (
	"strings"
	"syscall"
	"testing"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/vfs"
)

// TestUnremovableSegmentDoesNotBlockTidying checks that a dead segment that cannot be removed does
// not prevent other removals or checkpoints. Its control records must be rewritten once, not on
// every attempt.
func TestUnremovableSegmentDoesNotBlockTidying(t *testing.T) {
	mem := vfs.NewMem()
	var stubborn string
	fs := vfs.NewInject(mem, vfs.Hooks{Before: func(op vfs.Op) (f vfs.Fault) {
		if op.Kind == vfs.OpRemove && stubborn != "" && strings.HasSuffix(op.Path, stubborn) {
			f.Err = syscall.EPERM
		}
		return f
	}})
	o := tinyOptions(fs)
	o.CompactDead = -1
	st, err := Open("/v", o)
	must(t, err)
	put(t, st, 1, 9000) // two large blobs, of which blob 2 stays live
	put(t, st, 2, 9000)
	must(t, st.Delete(ctx, testID(1)))
	for n := 100; st.lastNumber.Load() < 8; n++ {
		put(t, st, n, 3000)
		must(t, st.Delete(ctx, testID(n)))
	}
	stubborn = "00000002.small.seg"
	if !exists(mem, "/v/"+stubborn) {
		t.Fatal(mem.List("/v"))
	}
	if st.Tidy(ctx) == nil {
		t.Fatal("nobody is told")
	}
	if s := st.Stats(); s.Segments != 3 || s.Checkpoints == 0 { // the unremovable segment and the two active ones remain
		t.Fatalf("%+v", s)
	}
	written := st.Stats().BytesWritten
	for range 5 {
		if st.Tidy(ctx) == nil {
			t.Fatal("nobody is told")
		}
	}
	if more := st.Stats().BytesWritten - written; more > 0 {
		t.Fatalf("%d bytes were written by attempts", more)
	}
	stubborn = ""
	must(t, st.Tidy(ctx))
	if exists(mem, "/v/00000002.small.seg") {
		t.Fatal("it is still there")
	}
	must(t, st.Close())
	must(t, mem.Remove("/v/"+indexName))
	st, err = Open("/v", o)
	must(t, err)
	if n := st.Stats().Blobs; n != 1 {
		t.Fatalf("%d blobs", n)
	}
	must(t, st.Close())
}

// TestGapsOfUnremovableSegmentAreSavedOnce checks that the .lost file of a damaged segment is
// written once, not on every failed attempt to remove the segment.
func TestGapsOfUnremovableSegmentAreSavedOnce(t *testing.T) {
	mem := vfs.NewMem()
	st, name, _, _ := damagedStore(t, mem, false)
	must(t, st.Close())
	copies := 0
	o := st.o
	fs := vfs.NewInject(mem, vfs.Hooks{Before: func(op vfs.Op) (f vfs.Fault) {
		if op.Kind == vfs.OpRemove && strings.HasSuffix(op.Path, name) {
			f.Err = syscall.EPERM
		}
		if op.Kind == vfs.OpRename && strings.HasSuffix(op.Path, lostSuffix) {
			copies++
		}
		return f
	}})
	o.FS = fs
	st, err := Open("/v", o)
	must(t, err)
	if _, err = st.CompactNow(ctx, 0.9, nil); err == nil {
		t.Fatal("nobody is told")
	}
	for range 5 {
		if st.Tidy(ctx) == nil {
			t.Fatal("nobody is told")
		}
	}
	if copies != 1 {
		t.Fatalf("the pieces were written %d times", copies)
	}
	fs.SetHooks(vfs.Hooks{})
	must(t, st.Tidy(ctx))
	if exists(mem, "/v/"+name) || !exists(mem, "/v/"+name+lostSuffix) || len(st.Damage()) != 1 {
		t.Fatal(mem.List("/v"))
	}
	must(t, st.Close())
}

// TestFailedCheckpointIsNotRetriedImmediately checks that after a failed checkpoint, Tidy does not
// write the whole index again on every call.
func TestFailedCheckpointIsNotRetriedImmediately(t *testing.T) {
	mem := vfs.NewMem()
	tries := 0
	fs := vfs.NewInject(mem, vfs.Hooks{Before: func(op vfs.Op) (f vfs.Fault) {
		if op.Kind == vfs.OpRename && strings.HasSuffix(op.Path, "/"+indexName) {
			tries++
			f.Err = syscall.EIO
		}
		return f
	}})
	st, err := Open("/v", tinyOptions(fs))
	must(t, err)
	for n := range 10 {
		put(t, st, n, 3000)
	}
	if st.Tidy(ctx) == nil {
		t.Fatal("nobody is told")
	}
	for range 5 {
		must(t, st.Tidy(ctx))
	}
	if tries != 1 {
		t.Fatalf("it was written %d times", tries)
	}
	fs.SetHooks(vfs.Hooks{})
	must(t, st.Checkpoint()) // an explicit checkpoint ignores the retry delay
	must(t, st.Close())
}

// TestBallastFailureDoesNotBlockTidying checks that dead segments are removed and checkpoints are
// written even if the ballast cannot be created.
func TestBallastFailureDoesNotBlockTidying(t *testing.T) {
	mem := vfs.NewMem()
	fs := vfs.NewInject(mem, vfs.Hooks{})
	o := tinyOptions(fs)
	o.Ballast, o.CompactDead = 64<<10, -1
	st, err := Open("/v", o)
	must(t, err)
	put(t, st, 0, 3000)
	first := st.small.active
	for n := 1; st.small.active == first; n++ {
		put(t, st, n, 3000)
	}
	for _, b := range mustList(t)(st.List(object.BlobID{}, 1000)) {
		must(t, st.Delete(ctx, b.ID))
	}
	st.dropBallast(errs.E("test", errs.StorageFull, "no space"))
	fs.SetHooks(vfs.Hooks{Before: vfs.FailFrom(1, vfs.OnPath(ballastName, vfs.Kinds(vfs.OpCreate)), syscall.EIO)})
	if st.Tidy(ctx) == nil {
		t.Fatal("nobody is told")
	}
	if s := st.Stats(); exists(mem, first.Path()) || s.Checkpoints == 0 || !s.Full {
		t.Fatalf("%+v", s)
	}
	must(t, st.Close())
}

// TestCompactNowDespiteASegmentThatCannotBeRemoved checks that CompactNow compacts the other
// segments before it returns the error of the failed removal.
func TestCompactNowDespiteASegmentThatCannotBeRemoved(t *testing.T) {
	mem := vfs.NewMem()
	st := mostlyDeadStore(t, mem)
	must(t, st.Close())
	o := st.o
	o.FS = vfs.NewInject(mem, vfs.Hooks{Before: vfs.FailFrom(1, vfs.OnPath("00000001.*.seg", vfs.Kinds(vfs.OpRemove)), syscall.EPERM)})
	st, err := Open("/v", o)
	must(t, err)
	_, err = st.CompactNow(ctx, 0.3, nil)
	if err == nil {
		t.Fatal("nobody is told")
	}
	if s := st.Stats(); s.SegmentRemoved == 0 || s.Segments > 3 { // only the unremovable segment and those with the copies remain
		t.Fatalf("%+v", s)
	}
	must(t, st.Close())
}
