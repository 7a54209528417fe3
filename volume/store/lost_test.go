package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/volume/segment"
)

// damagedStore returns a store whose first, sealed segment holds blobs 0 to 9, with the record
// headers of blobs 3 and 4 overwritten. It also returns that segment's name, the damaged range and
// the original headers. If withIndex is false, the index file is removed before the store is
// reopened.
func damagedStore(t *testing.T, mem *vfs.Mem, withIndex bool) (st *Store, name string, gap segment.Gap, headers [][]byte) {
	t.Helper()
	o := tinyOptions(mem)
	o.CompactDead = -1
	st, err := Open("/v", o)
	must(t, err)
	for n := range 10 {
		put(t, st, n, 3000)
	}
	e, _, err := st.index.Get(testID(3))
	must(t, err)
	for n := 100; st.lastNumber.Load() < 3; n++ { // fill more segments, so that the first one is sealed
		put(t, st, n, 3000)
	}
	must(t, st.Close())
	name = segment.Name(uint64(e.Segment), segment.Small)
	size := int64(st.small.layout.Size(3000))
	gap = segment.Gap{From: e.Off(), To: e.Off() + 2*size}
	for off := gap.From; off < gap.To; off += size {
		headers = append(headers, overwrite(t, mem, "/v/"+name, off, bytes.Repeat([]byte{7}, 64)))
	}
	if !withIndex {
		must(t, mem.Remove("/v/"+indexName))
	}
	st, err = Open("/v", o)
	must(t, err)
	return st, name, gap, headers
}

func overwrite(t *testing.T, mem *vfs.Mem, name string, off int64, b []byte) (old []byte) {
	t.Helper()
	f, err := mem.OpenReadWrite(name, "")
	must(t, err)
	old = make([]byte, len(b))
	_, err = f.ReadAt(old, off)
	must(t, err)
	_, err = f.WriteAt(bytes.Clone(b), off)
	must(t, err)
	must(t, f.Close())
	return old
}

func exists(fs vfs.FS, name string) bool {
	_, err := fs.Stat(name)
	return err == nil
}

// TestDamagedSegmentIsCompactedAndGapIsSaved covers a damaged range whose blobs are unknown because
// the index is lost. Compaction must move the other blobs, remove the segment, and save the range's
// exact bytes in a .lost file. The damage must be reported across restarts until that file is
// removed.
func TestDamagedSegmentIsCompactedAndGapIsSaved(t *testing.T) {
	mem := vfs.NewMem()
	st, name, gap, _ := damagedStore(t, mem, false)
	f, err := mem.Open("/v/" + name)
	must(t, err)
	want := make([]byte, gap.To-gap.From)
	_, err = f.ReadAt(want, gap.From)
	must(t, err)
	must(t, f.Close())
	if d := st.Damage(); len(d) != 1 || d[0].Segment != name || d[0].From != gap.From || d[0].To != gap.To {
		t.Fatalf("%+v, want %+v", d, gap)
	}
	compactNow(t, st, 0.9)
	if exists(mem, "/v/"+name) || !exists(mem, "/v/"+name+lostSuffix) {
		t.Fatal(mem.List("/v"))
	}
	lost, err := vfs.ReadFile(mem, "/v/"+name+lostSuffix, 1<<20)
	must(t, err)
	if !bytes.HasSuffix(lost, want) {
		t.Fatal("other bytes are kept than were there")
	}
	for range 2 {
		if d := st.Damage(); len(d) != 1 || d[0].Segment != name || d[0].From != gap.From || d[0].To != gap.To || !strings.Contains(d[0].Cause, lostSuffix) {
			t.Fatalf("%+v", d)
		}
		for _, n := range []int{0, 1, 2, 5, 6, 7, 8, 9} {
			check(t, st, n, 3000)
		}
		_, err = st.ReadAt(ctx, testID(3), make([]byte, 1), 0)
		wantKind(t, err, errs.BlobMissing)
		st = reopen(t, st)
	}
	put(t, st, 3, 3000) // repair the blob, as if from another replica
	must(t, st.Close())
	must(t, mem.Remove("/v/"+name+lostSuffix))
	st, err = Open("/v", st.o)
	must(t, err)
	if d := st.Damage(); len(d) != 0 {
		t.Fatalf("%+v", d)
	}
	check(t, st, 3, 3000)
	must(t, st.Close())
}

// TestDamagedSegmentWaitsForRepairs checks that unreadable blobs that are live in the index are
// listed for repair, and keep their segment until they are repaired or deleted.
func TestDamagedSegmentWaitsForRepairs(t *testing.T) {
	mem := vfs.NewMem()
	st, name, _, _ := damagedStore(t, mem, true)
	_, err := st.ScrubNow(ctx, nil)
	must(t, err)
	compactNow(t, st, 0.9)
	var bad []object.BlobID
	for _, b := range st.Repairs() {
		bad = append(bad, b.ID)
	}
	if len(bad) != 2 || !slices.Contains(bad, testID(3)) || !slices.Contains(bad, testID(4)) || !exists(mem, "/v/"+name) {
		t.Fatalf("%v", bad)
	}
	put(t, st, 3, 3000)
	compactNow(t, st, 0.9)
	if !exists(mem, "/v/"+name) {
		t.Fatal("the segment went with a living blob")
	}
	must(t, st.Delete(ctx, testID(4)))
	must(t, st.Tidy(ctx))
	if exists(mem, "/v/"+name) || !exists(mem, "/v/"+name+lostSuffix) || len(st.Damage()) != 1 || len(st.Repairs()) != 0 {
		t.Fatal(st.Damage(), st.Repairs())
	}
	st = reopen(t, st)
	for _, n := range []int{0, 1, 2, 3, 5, 6, 7, 8, 9} {
		check(t, st, n, 3000)
	}
	must(t, st.Close())
}

// TestADamagedActiveSegmentIsSealed checks that a damaged active segment is sealed and compacted
// without waiting for it to fill up, which may never happen.
func TestADamagedActiveSegmentIsSealed(t *testing.T) {
	mem := vfs.NewMem()
	st, err := Open("/v", tinyOptions(mem))
	must(t, err)
	for n := range 5 {
		put(t, st, n, 3000)
	}
	e, _, err := st.index.Get(testID(2))
	must(t, err)
	must(t, st.Close())
	name := segment.Name(uint64(e.Segment), segment.Small)
	overwrite(t, mem, "/v/"+name, e.Off(), bytes.Repeat([]byte{7}, 64))
	st, err = Open("/v", st.o)
	must(t, err)
	_, err = st.ScrubNow(ctx, nil)
	must(t, err)
	if len(st.Damage()) != 1 {
		t.Fatalf("the scrub found %+v, want one damaged range", st.Damage())
	}

	put(t, st, 2, 3000) // repair the blob, as if from another replica
	must(t, st.Tidy(ctx))
	if exists(mem, "/v/"+name) || !exists(mem, "/v/"+name+lostSuffix) {
		t.Fatal(mem.List("/v"))
	}
	must(t, st.AcknowledgeDamage())
	st = reopen(t, st)
	if d := st.Damage(); len(d) != 0 {
		t.Fatalf("%+v", d)
	}
	for n := range 5 {
		check(t, st, n, 3000)
	}
	must(t, st.Close())
}

// TestSegmentsDeletedWhileOpen checks that the blobs of segment files that are deleted while open
// are copied to new segments. They must survive a restart, even if the file VOLUME was deleted too.
func TestSegmentsDeletedWhileOpen(t *testing.T) {
	t.Run("only segments", func(t *testing.T) { deleteSegmentsWhileOpen(t) })
	t.Run("and VOLUME", func(t *testing.T) { deleteSegmentsWhileOpen(t, volumeName) })
}

func deleteSegmentsWhileOpen(t *testing.T, others ...string) {
	mem := vfs.NewMem()
	st, err := Open("/v", tinyOptions(mem))
	must(t, err)
	blobs := 0
	for ; st.lastNumber.Load() < 3; blobs++ {
		put(t, st, blobs, 3000)
	}
	open := *st.segments.Load()
	for _, s := range open {
		must(t, mem.Remove(s.Path()))
	}
	for _, name := range others {
		must(t, mem.Remove("/v/"+name))
	}
	must(t, st.Tidy(ctx))
	if len(st.Damage()) == 0 {
		t.Fatal("the segments that are not copied yet are not reported")
	}
	for range open {
		must(t, st.Tidy(ctx))
	}
	st = reopen(t, st)
	if d := st.Damage(); len(d) != 0 {
		t.Fatalf("%+v", d)
	}
	for n := range blobs {
		check(t, st, n, 3000)
	}
	must(t, st.Close())
}

// deleteSegments deletes the files of all open and spare segments.
func deleteSegments(t *testing.T, mem *vfs.Mem) {
	names, err := mem.List("/v")
	must(t, err)
	for _, name := range names {
		if strings.HasSuffix(name, ".seg") {
			must(t, mem.Remove("/v/"+name))
		}
	}
}

func TestCloseCopiesTheBlobsOfDeletedSegments(t *testing.T) {
	mem := vfs.NewMem()
	o := tinyOptions(mem)
	o.noSpares = false
	st, err := Open("/v", o)
	must(t, err)
	blobs := 0
	for ; st.lastNumber.Load() < 3; blobs++ {
		put(t, st, blobs, 3000)
	}
	must(t, st.Tidy(ctx)) // after this, the janitor's next search for deleted files is not due
	st.small.putSpare(st.small.takeSpare())
	deleteSegments(t, mem)
	put(t, st, blobs, 3000)
	st = reopen(t, st)
	for n := range blobs + 1 {
		check(t, st, n, 3000)
	}
	must(t, st.Close())
}

func TestDeletedSegmentsThatCannotBeCopiedAreAnError(t *testing.T) {
	mem := vfs.NewMem()
	fs := vfs.NewInject(mem, vfs.Hooks{})
	st, err := Open("/v", tinyOptions(fs))
	must(t, err)
	put(t, st, 1, 3000)
	deleteSegments(t, mem)
	fs.SetHooks(vfs.Hooks{Before: func(op vfs.Op) vfs.Fault {
		if op.Kind == vfs.OpPreallocate {
			return vfs.Fault{Err: syscall.ENOSPC}
		}
		return vfs.Fault{}
	}})
	for _, err := range []error{st.RescueUnlinked(ctx), st.Close()} {
		if err == nil || !strings.Contains(err.Error(), "1 blobs are only in deleted segment files") {
			t.Fatal(err)
		}
	}
}

// TestBlobsInReadableAgainGapAreRecovered checks that records in a damaged range that becomes
// readable again are indexed as prepared blobs, instead of being removed with their segment.
func TestBlobsInReadableAgainGapAreRecovered(t *testing.T) {
	mem := vfs.NewMem()
	st, name, gap, headers := damagedStore(t, mem, false)
	for i, h := range headers {
		overwrite(t, mem, "/v/"+name, gap.From+int64(i*st.small.layout.Size(3000)), h)
	}
	compactNow(t, st, 0.9)
	if exists(mem, "/v/"+name) || exists(mem, "/v/"+name+lostSuffix) {
		t.Fatal(mem.List("/v"))
	}
	for n := range 10 {
		check(t, st, n, 3000)
		info, err := st.Stat(testID(n))
		must(t, err)
		if info.State != object.BlobPrepared {
			t.Fatalf("%+v", info)
		}
	}
	if d := st.Damage(); len(d) != 0 {
		t.Fatalf("%+v", d)
	}
	must(t, st.Close())
}

// TestCrashWhileSavingGaps simulates a crash after every file operation of the compaction of a
// damaged segment. Recovery must find all intact blobs and report the damage exactly once.
func TestCrashWhileSavingGaps(t *testing.T) {
	mem := vfs.NewMem()
	st, name, gap, _ := damagedStore(t, mem, false)
	must(t, st.Close())
	o := st.o
	crashes := 0
	o.FS = vfs.NewInject(mem, vfs.Hooks{After: func(op vfs.Op, _ error) {
		if !op.Kind.Changes() || t.Failed() {
			return
		}
		for _, s := range vfs.Survivals {
			crashes++
			c := o
			c.FS = mem.CrashClone(s)
			again, err := Open("/v", c)
			must(t, err)
			if d := again.Damage(); len(d) != 1 || d[0].Segment != name || d[0].From != gap.From || d[0].To != gap.To {
				t.Errorf("after %v of %s: %+v", op.Kind, op.Path, d)
			}
			for _, n := range []int{0, 1, 2, 5, 6, 7, 8, 9} {
				check(t, again, n, 3000)
			}
			if got := len(mustList(t)(again.List(object.BlobID{}, 1000))); got != int(st.Stats().Blobs) {
				t.Errorf("after %v of %s: %d blobs", op.Kind, op.Path, got)
			}
			must(t, again.Close())
		}
	}})
	st2, err := Open("/v", o)
	must(t, err)
	compactNow(t, st2, 0.9)
	must(t, st2.Close())
	if crashes < 100 || exists(mem, "/v/"+name) {
		t.Fatalf("%d crashes", crashes)
	}
}

func FuzzDecodeLost(f *testing.F) {
	f.Add(encodeLost(&segment.Header{Number: 7, Seed: 9}, []segment.Gap{{From: 4096, To: 8192}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		gaps, err := decodeLost(b, "x")
		if err != nil && !errs.Is(err, errs.Corrupt) && !errs.Is(err, errs.Unsupported) {
			t.Fatal(err)
		}
		if err == nil {
			h := segment.Header{Number: binary.LittleEndian.Uint64(b[16:]), Seed: binary.LittleEndian.Uint64(b[24:])}
			if again := encodeLost(&h, gaps); !bytes.HasPrefix(b, again) {
				t.Fatal("it does not encode to the same")
			}
		}
	})
}

// TestDamageFromTransientReadErrorCanBeAcknowledged covers a disk that fails briefly, so that a
// segment and its blobs appear damaged. After the disk recovers, AcknowledgeDamage must end the
// report without losing a blob.
func TestDamageFromTransientReadErrorCanBeAcknowledged(t *testing.T) {
	var failing atomic.Bool
	fs := vfs.NewInject(vfs.NewMem(), vfs.Hooks{Before: func(op vfs.Op) (fault vfs.Fault) {
		if failing.Load() && op.Kind == vfs.OpRead && strings.Contains(op.Path, ".seg") {
			fault.Err = syscall.EIO
		}
		return fault
	}})
	st, err := Open("/v", tinyOptions(fs))
	must(t, err)
	for n := range 5 {
		put(t, st, n, 3000)
	}
	failing.Store(true)
	_, err = st.ScrubNow(ctx, nil)
	must(t, errors.Join(err, st.Tidy(ctx)))
	failing.Store(false)
	if len(st.Damage()) == 0 {
		t.Fatal("no damage is reported")
	}
	for range 2 { // the second round covers a .lost file that the first one wrote
		must(t, st.AcknowledgeDamage())
		must(t, st.Tidy(ctx))
	}
	if d := st.Damage(); len(d) != 0 {
		t.Fatalf("%+v", d)
	}
	for n := range 5 {
		check(t, st, n, 3000)
	}
	must(t, st.Close())
}

// TestBlobsOfAReplacedSegmentAreCopied puts an older copy in the place of an open segment, as an
// operator might after deleting it. The volume's later writes go to a file that has no name.
func TestBlobsOfAReplacedSegmentAreCopied(t *testing.T) {
	for name, later := range map[string]int{"active": 1, "sealed": 30} {
		t.Run(name, func(t *testing.T) {
			mem := vfs.NewMem()
			st, err := Open("/v", tinyOptions(mem))
			must(t, err)
			put(t, st, 0, 3000)
			path := st.small.active.Path()
			older, err := vfs.ReadFile(mem, path, 1<<30)
			must(t, err)
			for n := range later {
				put(t, st, 1+n, 3000)
			}
			must(t, vfs.AtomicWriteFile(mem, path, older, 0o600))
			must(t, st.RescueUnlinked(ctx))
			must(t, st.Tidy(ctx))
			if aside, _ := vfs.ReadFile(mem, path+checkedSuffix, 1<<30); !bytes.Equal(aside, older) {
				t.Error("the file that replaced the segment was not moved aside")
			}
			st = reopen(t, st)
			for n := range 1 + later {
				check(t, st, n, 3000)
			}
			must(t, st.Close())
		})
	}
}

func TestDeletedDirectoryIsReported(t *testing.T) {
	mem := vfs.NewMem()
	st, err := Open("/v", tinyOptions(mem))
	must(t, err)
	put(t, st, 1, 3000)
	must(t, mem.RemoveAll("/v"))
	err = st.RescueUnlinked(ctx)
	check(t, st, 1, 3000)
	if damage := st.Damage(); len(damage) == 0 || !strings.Contains(damage[0].Cause, "directory") {
		t.Errorf("the reported damage is %v", damage)
	}
	for _, err := range []error{err, st.Close()} {
		if err == nil || !strings.Contains(err.Error(), "1 blobs are only in deleted segment files") {
			t.Fatal(err)
		}
	}
}
