package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/volume/index"
	"minikv/volume/segment"
)

// TestScrubFindsCorruption checks that the scrub finds nothing in an intact volume, and finds a
// flipped bit in a live blob.
func TestScrubFindsCorruption(t *testing.T) {
	mem := vfs.NewMem()
	st, err := Open("/v", tinyOptions(mem))
	must(t, err)
	for n := range 40 {
		put(t, st, n, 100+500*n)
	}
	got, err := st.ScrubNow(ctx, nil)
	must(t, err)
	if got.Records < 40 || got.Bad != 0 || len(st.Repairs()) != 0 {
		t.Fatalf("%+v, %+v", got, st.Repairs())
	}
	flip(t, st, mem, 7)
	got, err = st.ScrubNow(ctx, nil)
	must(t, err)
	if bad := st.Repairs(); got.Bad != 1 || len(bad) != 1 || bad[0].ID != testID(7) {
		t.Fatalf("%+v, %+v", got, bad)
	}
	must(t, st.Close())
}

// TestScrubNowLogsDamagedDeadRecords checks that ScrubNow counts and logs the damaged record of a
// deleted blob, but does not list it for repair.
func TestScrubNowLogsDamagedDeadRecords(t *testing.T) {
	mem, o := vfs.NewMem(), tinyOptions(nil)
	var told []string
	o.FS, o.Logf = mem, func(format string, args ...any) { told = append(told, fmt.Sprintf(format, args...)) }
	st, err := Open("/v", o)
	must(t, err)
	put(t, st, 1, 4000)
	flip(t, st, mem, 1)
	must(t, st.Delete(ctx, testID(1)))
	got, err := st.ScrubNow(ctx, nil)
	must(t, err)
	if got.Bad != 1 || len(st.Repairs()) != 0 || len(told) != 1 || !strings.Contains(told[0], "no live blob") {
		t.Fatalf("%+v, %q", got, told)
	}
	must(t, st.Close())
}

// flip flips a bit in the data of blob n on disk.
func flip(t testing.TB, st *Store, mem *vfs.Mem, n int) {
	t.Helper()
	e, _, err := st.index.Get(testID(n))
	must(t, err)
	flipAt(t, mem, (*st.segments.Load())[e.Segment].Path(), e.Off()+2000)
}

func flipAt(t testing.TB, mem *vfs.Mem, path string, off int64) {
	t.Helper()
	f, err := mem.OpenReadWrite(path, "")
	must(t, err)
	b := make([]byte, 1)
	_, err = f.ReadAt(b, off)
	must(t, err)
	b[0] ^= 4
	_, err = f.WriteAt(b, off)
	must(t, err)
	must(t, f.Close())
}

// TestScrubNowListsBlobsInGaps checks that a damaged record header is reported as damage and its
// blob is immediately listed for repair, even in the active segment, which compaction never reads.
func TestScrubNowListsBlobsInGaps(t *testing.T) {
	mem := vfs.NewMem()
	st, err := Open("/v", tinyOptions(mem))
	must(t, err)
	for n := range 3 {
		put(t, st, n, 1000)
	}
	e, _, err := st.index.Get(testID(1))
	must(t, err)
	flipAt(t, mem, (*st.segments.Load())[e.Segment].Path(), e.Off()+20)
	got, err := st.ScrubNow(ctx, nil)
	must(t, err)
	if bad := st.Repairs(); got.Bad != 1 || len(st.Damage()) != 1 || len(bad) != 1 || bad[0].ID != testID(1) || bad[0].Offset != e.Off() {
		t.Fatalf("%+v, %+v, %+v", got, st.Damage(), bad)
	}
	must(t, st.Close())
}

// TestScrubNowVerifiesIndex checks that ScrubNow finds a damaged index page that no lookup has
// touched, and that the next start has an intact index.
func TestScrubNowVerifiesIndex(t *testing.T) {
	mem := vfs.NewMem()
	st, err := Open("/v", tinyOptions(mem))
	must(t, err)
	put(t, st, 1, 1000)
	must(t, st.Close())
	flipAt(t, mem, "/v/"+indexName, index.PageLen+5)
	for _, bad := range []int64{1, 0} {
		st, err = Open("/v", tinyOptions(mem))
		must(t, err)
		got, err := st.ScrubNow(ctx, nil)
		must(t, err)
		if got.Bad != bad {
			t.Fatalf("%+v, not %d bad", got, bad)
		}
		must(t, st.Close())
	}
}

// TestRepairListIsPrunedAndBounded checks that deleted and evicted blobs leave the repair list and
// its count in Stats, and that the list never exceeds badMax.
func TestRepairListIsPrunedAndBounded(t *testing.T) {
	mem := vfs.NewMem()
	st, err := Open("/v", tinyOptions(mem))
	must(t, err)
	for n := range 4 {
		put(t, st, n, 4000)
		flip(t, st, mem, n)
	}
	_, err = st.ScrubNow(ctx, nil)
	must(t, err)
	if len(st.Repairs()) != 4 || st.Stats().Bad != 4 {
		t.Fatalf("%+v", st.Repairs())
	}
	must(t, st.Delete(ctx, testID(0)))
	_, err = st.Evict(ctx, testID(1))
	must(t, err)
	if bad := st.Repairs(); len(bad) != 2 || st.Stats().Bad != 2 || len(st.bad) != 2 {
		t.Fatalf("%+v, %d are counted", bad, st.Stats().Bad)
	}
	e, _, err := st.index.Get(testID(2))
	must(t, err)
	for n := range badMax + 10 {
		e.ID = testID(1000 + n) // an ID that is not in the index
		st.noteBad(&e, errs.E("test", errs.Corrupt, "rot"))
	}
	if n := len(st.bad); n > badMax {
		t.Fatalf("%d are remembered", n)
	}
	if bad := st.Repairs(); len(bad) != 2 {
		t.Fatalf("%+v", bad)
	}
	must(t, st.Close())
}

// TestScrubPositionSurvivesRestart checks that the background scrub's position is saved across a
// restart, and that the round starts over if the file SCRUB is missing.
func TestScrubPositionSurvivesRestart(t *testing.T) {
	mem := vfs.NewMem()
	st, err := Open("/v", tinyOptions(mem))
	must(t, err)
	for n := range 100 {
		put(t, st, n, 5000)
	}
	st.scrub.next.Store(3)
	st.scrub.rounds.Store(2)
	st.saveScrub()
	if s := st.ScrubStats(); s.Done <= 0 || s.Done >= s.Total || s.ETA != 0 || s.Segment != 3 || s.Rounds != 2 {
		t.Fatalf("%+v", s)
	}
	must(t, st.Close())
	st, err = Open("/v", tinyOptions(mem))
	must(t, err)
	if st.scrub.next.Load() != 3 || st.scrub.rounds.Load() != 2 {
		t.Fatalf("%+v", st.ScrubStats())
	}
	stopped, cancel := context.WithCancel(ctx)
	cancel()
	st.scrubForever(stopped)
	if st.scrub.next.Load() != 3 {
		t.Fatal("a stopped scrub went on")
	}
	must(t, mem.Remove("/v/"+scrubName))
	st.scrub.next.Store(0)
	st.loadScrub()
	if st.scrub.next.Load() != 0 {
		t.Fatal("no file, but a position")
	}
	must(t, st.Close())
}

// TestScrubNowReportsProgress checks that the progress of ScrubNow grows up to the total, that
// canceling the context stops it, and that the time of a complete pass survives a restart.
func TestScrubNowReportsProgress(t *testing.T) {
	mem := vfs.NewMem()
	o := tinyOptions(mem)
	o.ScrubNowRate = -1
	st, err := Open("/v", o)
	must(t, err)
	for n := range 100 {
		put(t, st, n, 60000)
	}
	var last ScrubProgress
	calls := 0
	got, err := st.ScrubNow(ctx, func(p ScrubProgress) {
		if p.Done < last.Done || p.Done > p.Total || p.Segment == "" {
			t.Errorf("%+v after %+v", p, last)
		}
		last, calls = p, calls+1
	})
	must(t, err)
	if calls < 10 || got != last && got.Done != got.Total || got.Records < 100 || got.ETA != 0 {
		t.Fatalf("%d calls, %+v", calls, got)
	}
	stopped, cancel := context.WithCancel(ctx)
	_, err = st.ScrubNow(stopped, func(ScrubProgress) { cancel() })
	wantKind(t, err, errs.Canceled)
	st = reopen(t, st)
	if st.Stats().Scrub.LastRound.IsZero() {
		t.Fatal("the whole pass is forgotten")
	}
	must(t, st.Close())
	_, err = st.ScrubNow(ctx, nil)
	wantKind(t, err, errs.Unavailable)
}

// TestADamagedHeaderIsRepairedWhileTheVolumeIsOpen checks that the scrub, a deep check and Close
// each rewrite a damaged segment header. Reads of an open segment do not need the header, but the
// next Open does.
func TestADamagedHeaderIsRepairedWhileTheVolumeIsOpen(t *testing.T) {
	for name, verify := range map[string]func(*Store) error{
		"scrub":        func(st *Store) error { _, err := st.ScrubNow(t.Context(), nil); return err },
		"a deep check": func(st *Store) error { return st.RepairHeaders([]object.BlobID{testID(1)}) },
		"closing":      func(*Store) error { return nil },
	} {
		t.Run(name, func(t *testing.T) {
			mem := vfs.NewMem()
			st, err := Open("/v", tinyOptions(mem))
			must(t, err)
			put(t, st, 1, 3000)
			e, _, err := st.lookup(testID(1))
			must(t, err)
			flipAt(t, mem, (*st.segments.Load())[e.Segment].Path(), 56)
			must(t, verify(st))
			must(t, st.Close())
			st, err = Open("/v", tinyOptions(mem))
			must(t, err)
			check(t, st, 1, 3000)
			must(t, st.Close())
		})
	}
}

// TestADeepCheckRepairsTheHeadersThatNewBlobsWillNeed checks that RepairHeaders also repairs the
// active and spare segments. They may hold none of the checked blobs, but will hold the next ones.
func TestADeepCheckRepairsTheHeadersThatNewBlobsWillNeed(t *testing.T) {
	mem := vfs.NewMem()
	o := tinyOptions(mem)
	o.noSpares = false
	st, err := Open("/v", o)
	must(t, err)
	const before, after = 25, 50 // blob counts that fill over half a segment, and over a whole one
	for n := range before {
		put(t, st, n, 3000)
	}
	spare := st.small.takeSpare() // waits until the spare segment has been created
	st.small.putSpare(spare)
	flipAt(t, mem, st.small.active.Path(), 56)
	flipAt(t, mem, spare.Path(), 56)
	must(t, st.RepairHeaders(nil))
	for n := before; n < after; n++ {
		put(t, st, n, 3000)
	}
	st = reopen(t, st)
	for n := range after {
		check(t, st, n, 3000)
	}
	must(t, st.Close())
}

func TestAFileThatHasReplacedASegmentIsReportedAndNotChanged(t *testing.T) {
	for name, replace := range map[string]func(mem *vfs.Mem, path string, other []byte){
		"another segment, written in place": func(mem *vfs.Mem, path string, other []byte) {
			f, err := vfs.OpenFile(mem, path, os.O_RDWR, 0)
			must(t, err)
			_, err = f.WriteAt(other, 0)
			must(t, errors.Join(err, f.Close()))
		},
		"a damaged file, by a rename": func(mem *vfs.Mem, path string, other []byte) {
			clear(other[:segment.HeaderLen])
			must(t, vfs.AtomicWriteFile(mem, path, other, 0o600))
		},
	} {
		mem := vfs.NewMem()
		st, err := Open("/v", tinyOptions(mem))
		must(t, err)
		other, err := Open("/other", tinyOptions(mem))
		must(t, err)
		put(t, st, 1, 3000)
		put(t, other, 1, 3000)
		content, err := vfs.ReadFile(mem, other.small.active.Path(), 1<<30)
		must(t, err)
		path := st.small.active.Path()
		replace(mem, path, content)
		wantKind(t, st.RepairHeaders([]object.BlobID{testID(1)}), errs.Corrupt)
		if after, _ := vfs.ReadFile(mem, path, 1<<30); !bytes.HasPrefix(after, content[:segment.HeaderLen]) {
			t.Errorf("%s: its header was changed", name)
		}
		must(t, errors.Join(st.Close(), other.Close()))
	}
}
