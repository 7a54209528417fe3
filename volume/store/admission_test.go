package store

import (
	"math/rand/v2"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/space"
	"minikv/internal/vfs"
)

type fakeSurroundings struct {
	missingBallast atomic.Int64
	freeing        atomic.Int64
	elsewhere      atomic.Bool
}

func (s *fakeSurroundings) Freeing() int64        { return s.freeing.Load() }
func (s *fakeSurroundings) RoomElsewhere() bool   { return s.elsewhere.Load() }
func (s *fakeSurroundings) MissingBallast() int64 { return s.missingBallast.Load() }

func (s *fakeSurroundings) Reserve(int64) int64 { return 0 }

// openOnDisk opens a store with the default sizes on a disk in memory.
func openOnDisk(t *testing.T, size int64, holes bool) (*Store, *fakeSurroundings, *vfs.Mem) {
	mem, leader := vfs.NewMem(), new(fakeSurroundings)
	mem.SetCapacity(size)
	st, err := Open("/v", Options{FS: mem, Space: leader, Holes: func() bool { return holes }})
	must(t, err)
	t.Cleanup(func() { st.Close() })
	return st, leader, mem
}

func TestPrepareWaitsOnlyForSpaceThatIsComing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st, leader, _ := openOnDisk(t, 40*mib, true)
		n := fillUp(t, st, 1<<20)
		try := func() (time.Duration, error) {
			began := time.Now()
			_, err := st.Prepare(ctx, testID(n), object.Epochs{}, [][]byte{testData(n, 1<<20)})
			return time.Since(began), err
		}
		time.Sleep(abortTime)
		took, err := try()
		wantKind(t, err, errs.StorageFull)
		require.ErrorContains(t, err, "volume.reserve")
		require.Zero(t, took, "nothing can be freed")

		leader.freeing.Store(10 * mib)
		took, err = try()
		wantKind(t, err, errs.SlowDown)
		require.InDelta(t, space.WaitMax, took, float64(time.Second))

		leader.elsewhere.Store(true)
		took, err = try()
		wantKind(t, err, errs.StorageFull)
		require.Zero(t, took, "other volumes have room")

		leader.elsewhere.Store(false)
		time.AfterFunc(time.Second, func() { must(t, st.Delete(ctx, testID(0), testID(1), testID(2), testID(3))) })
		took, err = try()
		must(t, err)
		require.Less(t, took, 2*time.Second)
	})
}

// TestPrepareWaitsUntilTheLeaderKnowsOfAShortage has a coordinator on the same disk take and free
// space. The leader promises some only after a delay.
func TestPrepareWaitsUntilTheLeaderKnowsOfAShortage(t *testing.T) {
	const size, delay = 40 * mib, space.NoticeTime - time.Second
	for name, rooms := range map[string][]int64{
		"the reserve is in use": {-mib},
		"repeated shortages":    {mib / 2, mib / 2, mib / 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				st, leader, mem := openOnDisk(t, size, true)
				for n, room := range rooms {
					must(t, st.Tidy(ctx))
					mem.SetCapacity(size - st.lastDisk().room + room)
					must(t, st.Tidy(ctx))
					time.AfterFunc(delay, func() { leader.freeing.Store(10 * mib) })
					time.AfterFunc(delay+time.Second/2, func() { mem.SetCapacity(size) })
					put(t, st, n, 1<<20)
					leader.freeing.Store(0)
				}
			})
		})
	}
}

func TestOnlyTheFirstPrepareOnAFullDiskWaitsForTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st, _, _ := openOnDisk(t, 5*mib, true)
		for _, wait := range []time.Duration{space.NoticeTime, 0, 0} {
			began := time.Now()
			_, err := st.Prepare(ctx, testID(0), object.Epochs{}, [][]byte{testData(0, 1<<20)})
			wantKind(t, err, errs.StorageFull)
			require.InDelta(t, wait, time.Since(began), float64(admissionPoll))
			time.Sleep(time.Minute)
		}
	})
}

func TestShortfallIsExact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 5 * mib
		st, _, mem := openOnDisk(t, size, true)
		synctest.Wait() // the scrub writes its file
		must(t, st.Tidy(ctx))
		lacking := st.Stats().Lacking
		for _, more := range []int64{lacking - 4096, lacking} {
			mem.SetCapacity(size + more)
			must(t, st.Tidy(ctx))
			require.Equal(t, more < lacking, st.Stats().Full)
		}
	})
}

// TestChurnOnNearlyFullDisk overwrites all data twice. The blobs have the worst padding.
func TestChurnOnNearlyFullDisk(t *testing.T) {
	for holes, live := range map[bool]int64{true: 44 * mib, false: 40 * mib} {
		synctest.Test(t, func(t *testing.T) {
			const length = 65<<10 + 1
			st, _, _ := openOnDisk(t, 64*mib, holes) // the reserve and the ballast take 16 MiB
			blobs := make([]int, live/length)
			for n := range blobs {
				put(t, st, n, length)
				blobs[n] = n
			}
			r := rand.New(rand.NewPCG(1, 2))
			for n := len(blobs); n < 3*len(blobs); n++ {
				put(t, st, n, length)
				i := r.IntN(len(blobs))
				must(t, st.Delete(ctx, testID(blobs[i])))
				blobs[i] = n
			}
			for _, n := range blobs {
				check(t, st, n, length)
			}
			require.Equal(t, holes, st.Stats().Punched > 0)
		})
	}
}

// TestDefaultBallastSufficesAtEverySize checks I11: another program fills the disk after a crash
// that left the largest blob to be copied.
func TestDefaultBallastSufficesAtEverySize(t *testing.T) {
	for _, policy := range []Policy{Always, Never} {
		mem := vfs.NewMem()
		mem.SetCapacity(100 * gib)
		o := Options{FS: mem, Fsync: policy, Certify: -1, Tidy: -1}
		st, err := Open("/v", o)
		must(t, err)
		for n := range 12 {
			_, err := st.Prepare(ctx, testID(n), object.Epochs{}, [][]byte{make([]byte, 4<<20)})
			must(t, err)
			crashed := mem.CrashClone(vfs.Survival{Percent: 100})
			u, err := crashed.GetDiskUsage("/")
			must(t, err)
			crashed.SetCapacity(int64(u.UsedBytes))
			o.FS = crashed
			again, err := Open("/v", o)
			require.NoError(t, err, "fsync %v, %d blobs", policy, n+1)
			require.EqualValues(t, n+1, again.Stats().Blobs)
			must(t, again.Delete(ctx, testID(0)))
			must(t, again.Close())
		}
		must(t, st.Close())
	}
}

// TestDeletesFreeSpaceWithoutHolesOrFreeSpace checks I11 after another program has filled the disk.
func TestDeletesFreeSpaceWithoutHolesOrFreeSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st, _, mem := openOnDisk(t, 2*gib, false)
		const blobs = 90
		for n := range blobs {
			put(t, st, n, 1<<20)
		}
		synctest.Wait()
		u, err := mem.GetDiskUsage("/")
		must(t, err)
		mem.SetCapacity(int64(u.UsedBytes))
		for n := 0; n < blobs; n += 2 {
			must(t, st.Delete(ctx, testID(n)))
		}
		time.Sleep(time.Minute)
		put(t, st, blobs, 1<<20)
	})
}

func TestEmptiedVolumeShrinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st, _, mem := openOnDisk(t, 100*gib, true)
		ids := make([]object.BlobID, 1000)
		for n := range ids {
			put(t, st, n, 60_000)
			ids[n] = testID(n)
		}
		must(t, st.Delete(ctx, ids[10:]...))
		time.Sleep(time.Minute)
		u, err := mem.GetDiskUsage("/")
		must(t, err)
		require.Less(t, int64(u.UsedBytes), 20*mib, "%+v", st.Space())
	})
}

func TestSegmentsOfLargeDiskAreFew(t *testing.T) {
	st, _, _ := openOnDisk(t, 0, true)
	d, files := &diskState{total: 20e12}, 0
	for ; d.data < d.total; files++ {
		d.Reserve = st.reserveFor(d.total, d.data)
		d.data += st.segmentLimit(d)
	}
	require.Less(t, files, 8000)
	require.Equal(t, 16*gib, d.Reserve)
}

func TestFailingWritesAreReportedUntilTheyWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewInject(vfs.NewMem(), vfs.Hooks{Before: vfs.FailFrom(1, vfs.OnPath("*.large.*", vfs.Kinds(vfs.OpWrite)), syscall.EINVAL)})
		st, err := Open("/v", Options{FS: fs})
		must(t, err)
		defer st.Close()
		for n := range failuresInARow {
			_, err := st.Prepare(ctx, testID(n), object.Epochs{}, [][]byte{testData(n, 1<<20)})
			wantKind(t, err, errs.Unavailable)
		}
		put(t, st, 9, 100)
		time.Sleep(3 * retryFailingEvery)
		require.Contains(t, st.Stats().WriteError, "invalid argument")
		fs.SetHooks(vfs.Hooks{})
		time.Sleep(2 * retryFailingEvery)
		require.Empty(t, st.Stats().WriteError)
	})
}
