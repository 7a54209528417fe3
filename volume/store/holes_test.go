package store

import (
	"bytes"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/volume/segment"
)

const holeBlob = 32 << 10 // the length of the blobs in these tests

// openForHoles opens a store that frees space only by holes.
func openForHoles(t *testing.T, fs vfs.FS) *Store {
	t.Helper()
	o := tinyOptions(fs)
	o.LargeSegment, o.BlobMax = 1<<20, 256<<10
	o.CompactDead, o.OverlayMax = -1, 10_000
	st, err := Open("/v", o)
	must(t, err)
	t.Cleanup(func() { st.Close() })
	return st
}

// putGroup stores the blobs 0 to 2 in one group.
func putGroup(t *testing.T, st *Store) {
	t.Helper()
	release, err := st.large.pause()
	must(t, err)
	var g *group
	for n := range 3 {
		it, _, err := st.admit(ctx, testID(n), object.Epochs{}, [][]byte{testData(n, holeBlob)}, new([]uint32))
		must(t, err)
		g, err = st.large.append(ctx, it)
		must(t, err)
	}
	release()
	must(t, g.wait(ctx))
}

func sealLarge(t *testing.T, st *Store) *seg {
	t.Helper()
	st.janitor.tidyMu.Lock()
	defer st.janitor.tidyMu.Unlock()
	s := st.large.active
	must(t, st.large.sealEarly(s))
	return s
}

func TestHolesAreNoDamageToReadersAndScrub(t *testing.T) {
	const blobs = 120
	mem := vfs.NewMem()
	st := openForHoles(t, mem)
	for n := range blobs {
		put(t, st, n, holeBlob)
	}
	sealLarge(t, st)
	var victim atomic.Int64
	var readers sync.WaitGroup
	for range 2 {
		readers.Go(func() {
			got := make([]byte, holeBlob)
			for n := 0; n < blobs; n = int(victim.Load()) {
				_, err := st.ReadAt(ctx, testID(n), got, 0)
				intact := err == nil && bytes.Equal(got, testData(n, holeBlob))
				if !intact && !errs.Is(err, errs.BlobMissing) {
					t.Errorf("blob %d: wrong bytes, or %v", n, err)
				}
				runtime.Gosched()
			}
		})
	}
	for n := 0; n < blobs; n = int(victim.Add(2)) {
		must(t, st.Delete(ctx, testID(n)))
		must(t, st.Tidy(ctx))
	}
	readers.Wait()
	before := st.Stats()
	require.EqualValues(t, blobs/2*holeBlob, before.Punched)
	require.Zero(t, before.Bad+before.CopiedBytes)

	st = openForHoles(t, mem.CrashClone(vfs.Survival{Percent: 100}))
	found, err := st.ScrubNow(ctx, nil)
	must(t, err)
	require.Zero(t, found.Bad)
	require.InDelta(t, before.Compaction.Dead, st.Stats().Compaction.Dead, holeBlob, "old holes are not garbage")
	for n := 1; n < blobs; n += 2 {
		check(t, st, n, holeBlob)
	}
}

// TestHoleInLastGroupLosesNothing checks rules 2 and 3 of holes.go (I9). After the crash, the
// segment has no seal, so its end is found by the torn-tail rule.
func TestHoleInLastGroupLosesNothing(t *testing.T) {
	for name, c := range map[string]struct {
		sealed, marked bool
		punched        int64
	}{
		"active":                {},
		"sealed without a mark": {sealed: true},
		"sealed with a mark":    {sealed: true, marked: true, punched: holeBlob},
	} {
		t.Run(name, func(t *testing.T) {
			mem := vfs.NewMem()
			st := openForHoles(t, mem)
			putGroup(t, st)
			if c.sealed {
				st.noHoles.Store(!c.marked)
				sealLarge(t, st)
				st.noHoles.Store(false)
			}
			must(t, st.Delete(ctx, testID(1)))
			must(t, st.Tidy(ctx))
			require.Equal(t, c.punched, st.Stats().Punched)
			crashed := mem.CrashClone(vfs.Survival{Percent: 100})
			if c.sealed {
				must(t, crashed.Remove(st.large.active.Path()))
			}
			check(t, openForHoles(t, crashed), 2, holeBlob)
		})
	}
}

func TestHolesSpareDataThatMayBeNeeded(t *testing.T) {
	deleteBlob := func(st *Store) error { return st.Delete(ctx, testID(1)) }
	for name, drop := range map[string]func(*Store, *seg) error{
		"aborted": func(st *Store, _ *seg) error { return st.Abort(ctx, testID(1)) },
		"evicted": func(st *Store, _ *seg) error {
			_, err := st.Evict(ctx, testID(1))
			return err
		},
		"below the format level": func(st *Store, _ *seg) error {
			st.o.Holes = func() bool { return false }
			return deleteBlob(st)
		},
		"hard link": func(st *Store, s *seg) error {
			must(t, st.o.FS.Link(s.Path(), "/copy"))
			return deleteBlob(st)
		},
		"tombstone not synced": func(st *Store, _ *seg) error {
			fs := st.o.FS.(*vfs.Inject)
			fs.SetHooks(vfs.Hooks{Before: vfs.FailFrom(1, vfs.Kinds(vfs.OpSync), syscall.EIO)})
			wantKind(t, deleteBlob(st), errs.Unavailable)
			fs.SetHooks(vfs.Hooks{})
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			st := openForHoles(t, vfs.NewInject(vfs.NewMem(), vfs.Hooks{}))
			put(t, st, 9, 100)
			putGroup(t, st)
			s := sealLarge(t, st)
			e, _, err := st.lookup(testID(1))
			must(t, err)
			must(t, drop(st, s))
			must(t, st.Tidy(ctx))
			s.missedHoles = true
			_, err = st.searchHoles(ctx, 0)
			must(t, err)
			_, _, err = s.ReadRecord(e.Off())
			require.NoError(t, err)
		})
	}
}

func TestOldGarbageBecomesHoles(t *testing.T) {
	st := openForHoles(t, vfs.NewMem())
	putGroup(t, st)
	sealLarge(t, st)
	must(t, st.Delete(ctx, testID(1)))
	st = reopen(t, st)
	defer st.Close()
	_, err := st.searchHoles(ctx, lowSpaceDeadRatio)
	must(t, err)
	require.EqualValues(t, holeBlob, st.Stats().Punched)
}

func TestCrashesStrandNoSpace(t *testing.T) {
	mem := vfs.NewMem()
	mem.SetCapacity(100 * gib)
	const crashes = 5
	for n := range crashes {
		st, err := Open("/v", Options{FS: mem, Tidy: -1})
		must(t, err)
		put(t, st, 2*n, 1<<20)
		put(t, st, 2*n+1, 1<<20)
		must(t, st.Tidy(ctx))
		u, err := mem.GetDiskUsage("/")
		must(t, err)
		s := st.Space()
		require.EqualValues(t, u.UsedBytes, s.Live+s.Reclaimable+s.Index+s.Preallocated)
		require.Less(t, s.Reclaimable, int64(crashes*4*segment.HeaderLen))
		require.Less(t, s.Preallocated, 16*mib)
		mem = mem.CrashClone(vfs.Survival{})
		must(t, st.Close())
	}
}
