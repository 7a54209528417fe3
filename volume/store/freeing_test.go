package store

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/vfs"
)

// freeingTest is a volume in simulated time, with 60 MiB of blobs in segments of 2 MiB.
type freeingTest struct {
	*Store
	t      *testing.T
	mem    *vfs.Mem
	fs     *vfs.Inject
	leader *fakeSurroundings
	pauses atomic.Int64 // that the volume has logged
}

const (
	freeingBlobs  = 240
	freeingLength = 250 << 10
)

func runFreeingTest(t *testing.T, holes bool, test func(*testing.T, *freeingTest)) {
	synctest.Test(t, func(t *testing.T) {
		v := &freeingTest{t: t, mem: vfs.NewMem(), leader: new(fakeSurroundings)}
		v.mem.SetCapacity(128 * mib)
		v.fs = vfs.NewInject(v.mem, vfs.Hooks{})
		logf := func(format string, _ ...any) {
			if strings.HasPrefix(format, "compaction is paused") {
				v.pauses.Add(1)
			}
		}
		var err error
		v.Store, err = Open("/v", Options{FS: v.fs, Space: v.leader, Holes: func() bool { return holes }, ScrubRate: -1, Logf: logf})
		must(t, err)
		defer v.Close()
		for n := range freeingBlobs {
			put(t, v.Store, n, freeingLength)
		}
		v.pass(5 * time.Second)
		test(t, v)
	})
}

// pass lets simulated time pass, and the background work finish.
func (v *freeingTest) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// thinOut deletes three of every four blobs in a range of numbers.
func (v *freeingTest) thinOut(from, to int) {
	var ids []object.BlobID
	for n := from; n < to; n++ {
		if n%4 != 0 {
			ids = append(ids, testID(n))
		}
	}
	must(v.t, v.Delete(ctx, ids...))
}

// pause takes a snapshot, and deletes blobs until compaction is paused.
func (v *freeingTest) pause() {
	v.mem.TakeSnapshot()
	v.thinOut(0, freeingBlobs)
	v.pass(freeingDelayMax + 5*time.Second)
	require.True(v.t, v.Stats().CompactionPaused)
}

// leaveRoom has the neighbor take all but the given room.
func (v *freeingTest) leaveRoom(room int64) {
	v.mem.SetNeighbor(v.lastDisk().room - room)
	v.pass(2 * time.Second)
}

// hideRemovals has the neighbor write as much as a segment holds whenever one is removed.
func (v *freeingTest) hideRemovals(taken int64) {
	var total atomic.Int64
	total.Store(taken)
	v.fs.SetHooks(vfs.Hooks{Before: func(op vfs.Op) vfs.Fault {
		if op.Kind == vfs.OpRemove && strings.HasSuffix(op.Path, ".seg") {
			v.mem.SetNeighbor(total.Add(2 * mib))
		}
		return vfs.Fault{}
	}})
}

// delayFreeing lets time pass on a file system that frees space only every 30 seconds.
func (v *freeingTest) delayFreeing(rounds int, during func()) {
	for range rounds {
		v.mem.TakeSnapshot()
		during()
		v.pass(30 * time.Second)
		v.mem.RemoveSnapshots()
		v.pass(time.Second / 2)
	}
}

func (v *freeingTest) requireCompacted() {
	s := v.Stats()
	require.False(v.t, s.CompactionPaused || s.FreeingOverdue)
	require.Less(v.t, s.SegmentBytes, 2*s.Bytes)
}

func TestSnapshotPausesCompactionUntilItIsRemoved(t *testing.T) {
	for _, holes := range []bool{false, true} {
		runFreeingTest(t, holes, func(t *testing.T, v *freeingTest) {
			before := v.Stats()
			v.pause()
			s := v.Stats()
			require.Greater(t, s.Room, before.Room*3/4)
			require.True(t, s.FreeingOverdue)
			require.Zero(t, s.Reclaiming)

			v.mem.RemoveSnapshots()
			v.pass(5 * time.Second)
			v.requireCompacted()
			require.EqualValues(t, 1, v.pauses.Load())
		})
	}
}

func TestProbesUnderSnapshotTakeLittleRoom(t *testing.T) {
	runFreeingTest(t, false, func(t *testing.T, v *freeingTest) {
		v.leaveRoom(8 * mib)
		v.pause()
		before := v.Stats()
		v.pass(4 * time.Minute)
		require.Equal(t, before.Compacted+2, v.Stats().Compacted)
		v.pass(4 * time.Hour)
		require.Greater(t, v.Stats().Room, before.Room/3)
		require.True(t, v.Stats().CompactionPaused)
		require.EqualValues(t, 1, v.pauses.Load())
	})
}

// TestSnapshotOfFullDiskLeavesTheReserve checks I11 where there is no room for repeated evidence.
func TestSnapshotOfFullDiskLeavesTheReserve(t *testing.T) {
	runFreeingTest(t, false, func(t *testing.T, v *freeingTest) {
		v.leaveRoom(-mib)
		before := v.Stats()
		v.mem.TakeSnapshot()
		v.thinOut(0, freeingBlobs)
		v.pass(5 * time.Second)
		s := v.Stats()
		require.True(t, s.FreeingOverdue, "the leader is told early")
		require.False(t, s.CompactionPaused)
		require.Greater(t, s.SegmentRemoved, before.SegmentRemoved)
		require.LessOrEqual(t, s.Compacted, before.Compacted+1, "a segment without live blobs needs no compaction")

		v.pass(freeingDelayMax)
		v.leader.freeing.Store(100 * mib)
		began := time.Now()
		_, err := v.Prepare(ctx, testID(freeingBlobs), object.Epochs{}, [][]byte{testData(0, 1<<20)})
		wantKind(t, err, errs.StorageFull)
		require.Zero(t, time.Since(began), "no space is coming")
	})
}

func TestCompactNowIsRefusedUnderSnapshot(t *testing.T) {
	runFreeingTest(t, false, func(t *testing.T, v *freeingTest) {
		v.mem.TakeSnapshot()
		v.thinOut(0, freeingBlobs)
		_, err := v.CompactNow(ctx, 0.1, nil)
		require.ErrorContains(t, err, "snapshots of the file system")
		require.True(t, v.Stats().CompactionPaused, "it waits for the verdict")
		require.Less(t, v.Stats().CopiedBytes, 4*mib)
	})
}

func TestErasureGoesOnAndDoesNotEndThePause(t *testing.T) {
	runFreeingTest(t, false, func(t *testing.T, v *freeingTest) {
		v.pause()
		erase := func() {
			left, err := v.Erase(ctx)
			must(t, err)
			require.Empty(t, left)
		}
		erase()
		// Each further erasure frees the copies of the one before, which the snapshot does not keep.
		for round := range 3 {
			for n := 4 * round; n < freeingBlobs; n += 24 {
				must(t, v.Delete(ctx, testID(n)))
			}
			erase()
		}
		v.pass(2 * time.Second)
		require.True(t, v.Stats().CompactionPaused)
	})
}

func TestDelayedFreeingCausesNoPause(t *testing.T) {
	runFreeingTest(t, false, func(t *testing.T, v *freeingTest) {
		v.thinOut(0, freeingBlobs)
		v.delayFreeing(8, func() {})
		v.requireCompacted()
		require.Zero(t, v.pauses.Load())
	})
}

func TestOwnWritesDoNotHideFreeing(t *testing.T) {
	runFreeingTest(t, false, func(t *testing.T, v *freeingTest) {
		v.mem.TakeSnapshot()
		v.thinOut(0, freeingBlobs)
		v.pass(5 * time.Second)
		require.True(t, v.Stats().FreeingOverdue)
		v.freeing.mu.Lock() // the writes take the space before the volume has seen it
		v.mem.RemoveSnapshots()
		for n := range 40 {
			put(t, v.Store, freeingBlobs+n, freeingLength)
		}
		v.freeing.mu.Unlock()
		v.pass(5 * time.Second)
		v.requireCompacted()
	})
}

// A coordinator on a full disk takes freed space for its ballast as soon as it sees it.
func TestCoordinatorsBallastDoesNotHideFreeing(t *testing.T) {
	runFreeingTest(t, false, func(t *testing.T, v *freeingTest) {
		const ballast = 16 * mib
		v.leader.missingBallast.Store(ballast)
		v.fs.SetHooks(vfs.Hooks{Before: func(op vfs.Op) vfs.Fault {
			if op.Kind == vfs.OpRemove && strings.HasSuffix(op.Path, ".seg") {
				v.mem.SetNeighbor(ballast - v.leader.missingBallast.Add(-2*mib))
			}
			return vfs.Fault{}
		}})
		v.thinOut(0, freeingBlobs/4)
		v.pass(10 * time.Second)
		require.Less(t, v.leader.missingBallast.Load(), int64(ballast))
		v.requireCompacted()
	})
}

func TestOwnBallastDoesNotHideFreeing(t *testing.T) {
	runFreeingTest(t, false, func(t *testing.T, v *freeingTest) {
		level := func() int64 {
			v.freeing.mu.Lock()
			defer v.freeing.mu.Unlock()
			bytes, _ := v.measureLevel()
			return bytes
		}
		before := level()
		require.Positive(t, v.disk.ballast.Size())
		require.NoError(t, v.disk.ballast.Release())
		require.Equal(t, before, level())
	})
}

func TestNeighborThatWritesCausesNoPause(t *testing.T) {
	runFreeingTest(t, false, func(t *testing.T, v *freeingTest) {
		const step = 8
		for n := 0; n < freeingBlobs; n += step {
			v.mem.SetNeighbor(int64(n/step) * 2 * mib) // faster than the volume frees
			v.thinOut(n, n+step)
			v.pass(10 * time.Second)
		}
		require.Zero(t, v.pauses.Load())
		v.requireCompacted()
	})
}

func TestProbeEndsPauseThatNeighborHasCaused(t *testing.T) {
	for _, delayed := range []bool{false, true} {
		runFreeingTest(t, false, func(t *testing.T, v *freeingTest) {
			v.hideRemovals(0)
			v.thinOut(0, freeingBlobs)
			v.pass(freeingDelayMax + 5*time.Second)
			require.True(t, v.Stats().CompactionPaused)
			v.fs.SetHooks(vfs.Hooks{})
			if delayed {
				v.delayFreeing(2, func() {})
			}
			v.pass(probeEveryMin)
			v.requireCompacted()
		})
	}
}

func TestFullVolumeProbesToo(t *testing.T) {
	runFreeingTest(t, false, func(t *testing.T, v *freeingTest) {
		v.hideRemovals(v.mem.SetNeighbor(v.lastDisk().room))
		v.pass(2 * time.Second)
		v.thinOut(0, freeingBlobs)
		v.pass(freeingDelayMax + 5*time.Second)
		require.True(t, v.Stats().CompactionPaused)
		require.True(t, v.Stats().Full)
		v.fs.SetHooks(vfs.Hooks{})
		v.pass(probeEveryMin)
		v.requireCompacted()
	})
}

func TestPauseWithNothingToCompactEnds(t *testing.T) {
	for _, freesOldSegment := range []bool{false, true} {
		runFreeingTest(t, false, func(t *testing.T, v *freeingTest) {
			deleteAll := func(from, to int) {
				for n := from; n < to; n++ {
					must(t, v.Delete(ctx, testID(n)))
				}
			}
			perSegment := int(v.lastDisk().segment / (freeingLength + 8192))
			v.hideRemovals(0)
			deleteAll(perSegment, 9*perSegment)
			v.pass(5 * time.Minute)
			require.True(t, v.Stats().CompactionPaused)
			v.fs.SetHooks(vfs.Hooks{})
			if freesOldSegment {
				deleteAll(0, perSegment)
				v.pass(2 * time.Second)
			} else {
				v.pass(probeEveryMax)
			}
			require.False(t, v.Stats().CompactionPaused)
		})
	}
}

// constantUsage is a file system that always reports the same free space, as some FUSE drivers do.
type constantUsage struct{ vfs.FS }

func (constantUsage) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{TotalBytes: 32 << 20, AvailBytes: 32 << 20}, nil
}

func TestConstantFreeSpaceIsNoEvidence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st, err := Open("/v", Options{FS: constantUsage{vfs.NewMem()}, ScrubRate: -1})
		must(t, err)
		defer st.Close()
		for n := range 60 {
			put(t, st, n, freeingLength)
			must(t, st.Delete(ctx, testID(n)))
		}
		time.Sleep(freeingDelayMax + 5*time.Second)
		require.False(t, st.Stats().CompactionPaused)
	})
}

// lateUsage is a file system that, like btrfs, may report an old usage until it is settled.
type lateUsage struct {
	vfs.FS
	old atomic.Pointer[vfs.DiskUsage]
}

func (fs *lateUsage) SettleUsage(string) { fs.old.Store(nil) }

func (fs *lateUsage) GetDiskUsage(dir string) (vfs.DiskUsage, error) {
	if u := fs.old.Load(); u != nil {
		return *u, nil
	}
	return fs.FS.GetDiskUsage(dir)
}

func TestWritesThatAreCountedLateDoNotEndThePause(t *testing.T) {
	runFreeingTest(t, false, func(t *testing.T, v *freeingTest) {
		late, o := &lateUsage{FS: v.mem}, v.o
		must(t, v.Close())
		o.FS = late
		var err error
		v.Store, err = Open("/v", o)
		must(t, err)
		defer v.Close()
		v.pause()
		u, err := v.mem.GetDiskUsage("/v")
		must(t, err)
		late.old.Store(&u)
		for n := range 24 {
			put(t, v.Store, freeingBlobs+n, freeingLength)
		}
		v.pass(2 * time.Second)
		require.True(t, v.Stats().CompactionPaused)
	})
}
