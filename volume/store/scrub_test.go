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

// TestScrubFindsCorruption: every flipped bit in a living blob is found, and nothing in a sound
// volume.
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

// TestScrubNowLogsDamagedDeadRecords: they count as found, so who asked hears where they are,
// though no blob is bad.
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

// flip changes a bit of a blob on disk.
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

// TestScrubNowListsBlobsInGaps: a record whose header fails is a piece that does not
// parse, and its blob is bad at once, also in a segment that is being written to, which no
// compaction looks at.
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

// TestScrubNowVerifiesIndex: a page of it that nobody asks for may be damaged too. The next
// start has a good one.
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

// TestRepairListIsPrunedAndBounded when their blobs are deleted or have moved, also by who only
// counts, and are bounded.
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
		e.ID = testID(1000 + n) // of no blob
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

// TestScrubPositionSurvivesRestart: the position outlives a restart, and a damaged one begins
// again.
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

// TestScrubNowReportsProgress: progress only grows up to the whole, an ended context ends it, and a
// whole pass is remembered.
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

// Reads do not need the header of an open segment, but the next Open does.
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

// A segment that holds none of the verified blobs may hold the next ones that are written.
func TestADeepCheckRepairsTheHeadersThatNewBlobsWillNeed(t *testing.T) {
	mem := vfs.NewMem()
	o := tinyOptions(mem)
	o.noSpares = false
	st, err := Open("/v", o)
	must(t, err)
	const before, after = 25, 50 // more than half of a segment, and more than a whole one
	for n := range before {
		put(t, st, n, 3000)
	}
	spare := st.small.takeSpare() // waits until it is made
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
