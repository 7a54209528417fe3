package store

import (
	"context"
	"sync"
	"testing"
	"time"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/volume/segment"
)

// mostlyDeadStore returns a store with 200 blobs, of which every tenth is committed and the others
// are deleted.
func mostlyDeadStore(t *testing.T, mem *vfs.Mem) *Store {
	o := tinyOptions(mem)
	o.CompactDead, o.CompactRate = -1, -1
	st, err := Open("/v", o)
	must(t, err)
	for n := range 200 {
		put(t, st, n, 3000)
	}
	for n := range 200 {
		if n%10 != 0 {
			must(t, st.Delete(ctx, testID(n)))
		} else {
			must(t, st.Commit(ctx, testID(n)))
		}
	}
	return st
}

// TestCompactReturnsSpace checks that compaction frees the space of deleted blobs, and that live
// blobs stay committed across restarts with and without the index file.
func TestCompactReturnsSpace(t *testing.T) {
	mem := vfs.NewMem()
	st := mostlyDeadStore(t, mem)
	before := st.Stats()
	compactNow(t, st, 0.3)
	after := st.Stats()
	if after.Compacted == 0 || after.SegmentBytes*2 > before.SegmentBytes || after.Blobs != before.Blobs || after.Bytes != before.Bytes {
		t.Fatalf("before %+v\nafter %+v", before, after)
	}
	for _, without := range []string{"", cleanName, indexName} {
		for n := range 200 {
			info, err := st.Stat(testID(n))
			if n%10 != 0 {
				wantKind(t, err, errs.BlobMissing)
				continue
			}
			must(t, err)
			if info.State != object.BlobCommitted || info.Epochs != (object.Epochs{Cluster: 5, Shard: 1}) {
				t.Fatalf("blob %d: %+v", n, info)
			}
			check(t, st, n, 3000)
		}
		if got := st.Stats(); got.Blobs != before.Blobs || got.Bytes != before.Bytes {
			t.Fatalf("%+v, want %+v", got, before)
		}
		must(t, st.Close())
		if without != "" {
			must(t, mem.Remove("/v/"+without))
		}
		var err error
		st, err = Open("/v", st.o)
		must(t, err)
	}
	must(t, st.Close())
}

// TestCompactKeepsSegmentWithDamagedBlob checks that compaction leaves a damaged blob in its
// segment and lists it for repair. Preparing the blob again must replace it and allow the segment
// to be removed.
func TestCompactKeepsSegmentWithDamagedBlob(t *testing.T) {
	mem := vfs.NewMem()
	st := mostlyDeadStore(t, mem)
	e, _, err := st.index.Get(testID(10))
	must(t, err)
	s := (*st.segments.Load())[e.Segment]
	if s.end == 0 {
		t.Fatal("the blob is in the active segment")
	}
	f, err := mem.OpenReadWrite(s.Path(), "")
	must(t, err)
	_, err = f.WriteAt([]byte{1, 2, 3}, e.Off()+1000)
	must(t, err)
	must(t, f.Close())
	compactNow(t, st, 0.3)
	bad := st.Repairs()
	if len(bad) != 1 || bad[0].ID != testID(10) || bad[0].Segment != segment.Name(s.Number, s.Kind) || bad[0].Offset != e.Off() {
		t.Fatalf("%+v", bad)
	}
	if now, ok, _ := st.index.Get(testID(10)); !ok || now != e {
		t.Fatalf("the bad record moved: %+v, %v", now, ok)
	}
	for n := 0; n < 200; n += 10 {
		if n != 10 {
			check(t, st, n, 3000)
		}
	}
	put(t, st, 10, 3000)
	check(t, st, 10, 3000)
	if len(st.Repairs()) != 0 {
		t.Fatalf("%+v", st.Repairs())
	}
	info, err := st.Stat(testID(10))
	must(t, err)
	if info.State != object.BlobCommitted {
		t.Fatalf("%+v", info)
	}
	must(t, st.Tidy(ctx))
	if st.segment(e.Segment) != nil {
		t.Fatal("the segment of the repaired blob is still there")
	}
	must(t, st.Close())
}

// TestHorizonOutlivesACrash checks that a blob that was deleted below the horizon cannot be
// prepared again after a crash.
func TestHorizonOutlivesACrash(t *testing.T) {
	mem := vfs.NewMem()
	st, err := Open("/v", tinyOptions(mem))
	must(t, err)
	put(t, st, 1, 100)
	st.SetHorizon(9)
	must(t, st.Delete(ctx, testID(1)))
	clone := mem.CrashClone(vfs.Survival{Percent: 0})
	must(t, st.Close())
	st, err = Open("/v", tinyOptions(clone))
	must(t, err)
	_, err = st.Prepare(ctx, testID(1), object.Epochs{Cluster: 8}, nil)
	wantKind(t, err, errs.StaleEpoch)
	must(t, st.Close())
}

func compactNow(t testing.TB, st *Store, dead float64) CompactReport {
	t.Helper()
	r, err := st.CompactNow(ctx, dead, nil)
	must(t, err)
	return r
}

// TestTidyingDoesNotWaitForCompaction checks that dead segments are removed and a checkpoint is
// written while a compaction is running. The segment being compacted must stay until its copies are
// indexed, even if all its blobs are deleted, and no deleted blob may reappear.
func TestTidyingDoesNotWaitForCompaction(t *testing.T) {
	mem := vfs.NewMem()
	st := mostlyDeadStore(t, mem)
	var once sync.Once
	during := func(p CompactProgress) {
		number, _, _ := segment.ParseName(p.Segment)
		if p.Done <= 0 || p.Done > p.Total {
			t.Errorf("%+v", p)
		}
		if s := st.Stats().Compaction; !s.Running || s.Segment != number || s.Done <= 0 || s.Total < s.Done || s.Dead <= 0 {
			t.Errorf("%+v", s)
		}
		// Delete every blob except the last live one.
		for n := 0; n < 190; n += 10 {
			must(t, st.Delete(ctx, testID(n)))
		}
		before := len(*st.segments.Load())
		must(t, st.Tidy(ctx))
		must(t, st.Checkpoint())
		if got := len(*st.segments.Load()); got >= before {
			t.Errorf("%d segments of %d were removed", before-got, before)
		}
		if st.segment(uint32(number)) == nil {
			t.Error("a segment was removed while it was copied")
		}
	}
	done := make(chan error, 1)
	go func() {
		_, err := st.CompactNow(ctx, 0.3, func(p CompactProgress) { once.Do(func() { during(p) }) })
		done <- err
	}()
	select {
	case err := <-done:
		must(t, err)
	case <-time.After(time.Minute):
		t.Fatal("tidying waits for compaction")
	}
	for range 2 {
		if got := mustList(t)(st.List(object.BlobID{}, 1000)); len(got) != 1 || got[0].ID != testID(190) {
			t.Fatalf("%+v", got)
		}
		check(t, st, 190, 3000)
		st = reopen(t, st)
	}
	must(t, st.Close())
}

// TestCompactNowStopsOnCancelAndClose checks that CompactNow stops within a step when its context
// is canceled or the store is closed, loses no blob, and can be continued later.
func TestCompactNowStopsOnCancelAndClose(t *testing.T) {
	mem := vfs.NewMem()
	st := mostlyDeadStore(t, mem)
	st.o.CompactRate = 1 // at one byte per second, the compaction would take days
	begun := make(chan struct{}, 100)
	stopped, cancel := context.WithCancel(ctx)
	_, err := st.CompactNow(stopped, 0.3, func(CompactProgress) { cancel() })
	wantKind(t, err, errs.Canceled)
	done := make(chan error, 1)
	go func() {
		_, err := st.CompactNow(ctx, 0.3, func(CompactProgress) { begun <- struct{}{} })
		done <- err
	}()
	<-begun
	must(t, st.Close())
	wantKind(t, <-done, errs.Unavailable)
	_, err = st.CompactNow(ctx, 0.3, nil)
	wantKind(t, err, errs.Unavailable)
	o := st.o
	o.CompactRate = -1
	st, err = Open("/v", o)
	must(t, err)
	_, err = st.CompactNow(ctx, 1.5, nil)
	wantKind(t, err, errs.Invalid)
	if r := compactNow(t, st, 0.3); r.Segments == 0 || r.Returned == 0 {
		t.Fatalf("%+v", r)
	}
	for n := 0; n < 200; n += 10 {
		check(t, st, n, 3000)
	}
	must(t, st.Close())
}

// TestRemovingSegmentTwiceReportsNoDamage covers compaction and tidying both removing the same
// segment. The second attempt must find the segment gone, and must not report it as damaged.
func TestRemovingSegmentTwiceReportsNoDamage(t *testing.T) {
	mem := vfs.NewMem()
	st := mostlyDeadStore(t, mem)
	e, _, err := st.index.Get(testID(10))
	must(t, err)
	s := (*st.segments.Load())[e.Segment]
	for n := 0; n < 200; n += 10 {
		must(t, st.Delete(ctx, testID(n)))
	}
	for range 2 {
		removed, err := st.removeCompacted(ctx, s)
		must(t, err)
		if d := st.Damage(); !removed || len(d) > 0 || exists(mem, "/v/"+segment.Name(s.Number, s.Kind)+lostSuffix) {
			t.Fatal(removed, d)
		}
	}
	if _, err := s.Scan(segment.HeaderLen, s.end, nil); err == nil {
		t.Fatal("a closed segment was scanned")
	}
	must(t, st.Close())
}

// TestCompactNowDoesNotRewriteItsOwnCopies checks that CompactNow with a threshold of 0 terminates,
// because it skips the segments that it creates itself.
func TestCompactNowDoesNotRewriteItsOwnCopies(t *testing.T) {
	st, err := Open("/v", tinyOptions(vfs.NewMem()))
	must(t, err)
	for n := range 200 {
		put(t, st, n, 3000)
	}
	before := st.Stats().Segments
	limited, cancel := context.WithCancel(ctx)
	defer cancel()
	done, err := st.CompactNow(limited, 0, func(p CompactProgress) {
		if p.Segments > 2*before {
			cancel()
		}
	})
	if err != nil || done.Segments >= before || done.Copied > 200*3000 {
		t.Fatalf("of %d segments: %+v, %v", before, done, err)
	}
	for n := range 200 {
		check(t, st, n, 3000)
	}
	must(t, st.Close())
}

// Earlier releases wrote blobs of up to 256 KiB to small segments. In large ones, their copies
// would take more space than compaction has checked for.
func TestCompactionKeepsTheBlobsOfSmallSegmentsSmall(t *testing.T) {
	st := mostlyDeadStore(t, vfs.NewMem())
	o := st.o
	must(t, st.Close())
	o.LargeBlob = 1000
	st, err := Open("/v", o)
	must(t, err)
	defer st.Close()
	compactNow(t, st, 0.3)
	if st.Stats().Compacted == 0 {
		t.Fatal("nothing was compacted")
	}
	for _, s := range *st.segments.Load() {
		if s.Kind == segment.Large {
			t.Fatalf("the copies are in %s", s.Path())
		}
	}
	check(t, st, 10, 3000)
}
