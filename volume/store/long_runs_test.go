package store

import (
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/volume/record"
)

// prefetchingFS records the ranges that are prefetched from its files. Nothing is cached.
type prefetchingFS struct {
	*vfs.Mem
	ranges *[][2]int64
}

type prefetchingFile struct {
	vfs.File
	ranges *[][2]int64
}

func (fs prefetchingFS) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return prefetchingFile{f, fs.ranges}, nil
}

func (fs prefetchingFS) Open(name string, _ ...vfs.OpenOption) (vfs.File, error) {
	return fs.wrap(fs.Mem.Open(name))
}

func (fs prefetchingFS) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	return fs.wrap(fs.Mem.OpenFile(name, flag, perm))
}

func (f prefetchingFile) Prefetch(off, length int64) error {
	*f.ranges = append(*f.ranges, [2]int64{off, off + length})
	return nil
}

func TestColdReadsRequestWhatTheCallerWillRead(t *testing.T) {
	const length, header = 4 << 20, 4096
	var ranges [][2]int64
	o := tinyOptions(prefetchingFS{vfs.NewMem(), &ranges})
	o.BlobMax, o.LargeSegment = length, 2*length
	st, err := Open("/v", o)
	require.NoError(t, err)
	defer func() { require.NoError(t, st.Close()) }()
	data := slices.Repeat(testData(1, length/8), 8)
	_, err = st.Prepare(ctx, testID(1), object.Epochs{Cluster: 5, Shard: 1}, [][]byte{data})
	require.NoError(t, err)
	for name, tc := range map[string]struct{ off, n, end, want int64 }{
		"a whole blob":         {0, 1 << 20, length, header + length},
		"its rest":             {1 << 20, 64 << 10, length, 3 << 20},
		"an end beyond it":     {3 << 20, 64 << 10, 2 * length, 1 << 20},
		"a range":              {1<<20 + 100, 1 << 20, 0, 1<<20 + record.BlockLen},
		"a small range":        {1<<20 + 100, 4000, 0, 0},
		"the first few bytes":  {0, 4000, 0, header + record.BlockLen},
		"an end in the middle": {0, 256 << 10, 2 << 20, header + 2<<20},
	} {
		ranges = nil
		got := make([]byte, tc.n)
		_, err := st.ReadAt(object.WithReadEnd(ctx, tc.end), testID(1), got, tc.off)
		require.NoError(t, err)
		require.True(t, slices.Equal(data[tc.off:][:tc.n], got), name)
		var total int64
		for i, r := range ranges {
			require.True(t, i == 0 || ranges[i-1][1] == r[0], "%s: the requests have a gap", name)
			total += r[1] - r[0]
		}
		require.Equal(t, tc.want, total, name)
	}
}

const longGroupBlob = 128 << 10

// groupRun is a volume on which 16 writers store large blobs at once.
type groupRun struct {
	mem *vfs.Mem
	o   Options

	mu           sync.Mutex
	acknowledged []int
}

// run calls afterWrite after each write to a segment, and returns the open volume.
func (r *groupRun) run(t *testing.T, syncTime time.Duration, ballast int64, afterWrite func()) *Store {
	isSegment := func(op vfs.Op, kind vfs.OpKind) bool { return op.Kind == kind && strings.Contains(op.Path, ".seg") }
	r.mem = vfs.NewMem()
	r.o = tinyOptions(vfs.NewInject(r.mem, vfs.Hooks{
		Before: func(op vfs.Op) (f vfs.Fault) {
			if isSegment(op, vfs.OpSync) {
				f.Delay = syncTime
			}
			return f
		},
		After: func(op vfs.Op, _ error) {
			if isSegment(op, vfs.OpWrite) {
				afterWrite()
			}
		},
	}))
	r.o.BlobMax, r.o.LargeSegment = 2*longGroupBlob, 8<<20
	r.o.Ballast, r.o.Certify = ballast, time.Second
	r.o.OverlayMax = 1000
	st, err := Open("/v", r.o)
	require.NoError(t, err)
	for round := range 6 {
		var writers sync.WaitGroup
		for i := range 16 {
			writers.Go(func() {
				n := 16*round + i
				_, err := st.Prepare(ctx, testID(n), object.Epochs{Cluster: 5, Shard: 1}, [][]byte{testData(n, longGroupBlob)})
				assert.NoError(t, err)
				r.mu.Lock()
				defer r.mu.Unlock()
				r.acknowledged = append(r.acknowledged, n)
			})
		}
		writers.Wait()
		require.NoError(t, st.checkSpace())
	}
	return st
}

func TestOnlyASlowDiskWithBallastGetsLongGroups(t *testing.T) {
	for name, tc := range map[string]struct {
		syncTime time.Duration
		ballast  int64
		long     bool
	}{
		"fast disk":      {slowGroupTime / 4, 0, false},
		"slow disk":      {5 * slowGroupTime, 0, true},
		"little ballast": {5 * slowGroupTime, 2 * longGroupBlob, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			st := new(groupRun).run(t, tc.syncTime, tc.ballast, func() {})
			defer func() { require.NoError(t, st.Close()) }()
			l := st.large
			require.Equal(t, tc.long, l.groupMax() > l.size, name)
			require.Equal(t, tc.long, st.counters.groups.Load() < 40, "%s: %d groups", name, st.counters.groups.Load())
			require.LessOrEqual(t, int64(l.groupMax()), max(int64(l.size), st.lastDisk().ballastFile/2))

			time.Sleep(longBatchesKept)
			require.NoError(t, st.tidy(ctx))
			l.mu.Lock()
			defer l.mu.Unlock()
			for _, b := range []*batch{l.filling, l.idleBatch} {
				require.True(t, b == nil || len(b.buf) <= l.size, "an idle volume keeps a long buffer")
			}
		})
	}
}

// I12: a crash in a long group loses no acknowledged blob, and is not mistaken for damage.
func TestCrashInALongGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type crash struct {
			fs           *vfs.Mem
			acknowledged []int
		}
		var crashes []crash
		r, writes := new(groupRun), 0
		st := r.run(t, 5*slowGroupTime, 0, func() {
			r.mu.Lock()
			defer r.mu.Unlock()
			writes++
			if len(r.acknowledged) >= 64 {
				survival := vfs.Survivals[writes%len(vfs.Survivals)]
				survival.Seed = uint64(writes)
				crashes = append(crashes, crash{r.mem.CrashClone(survival), slices.Clone(r.acknowledged)})
			}
		})
		require.Greater(t, st.large.groupMax(), st.large.size)
		require.NoError(t, st.Close())
		require.NotEmpty(t, crashes)
		for _, c := range crashes {
			r.o.FS = c.fs
			again, err := Open("/v", r.o)
			require.NoError(t, err)
			for _, n := range c.acknowledged {
				check(t, again, n, longGroupBlob)
			}
			require.Empty(t, again.Damage())
			require.Empty(t, again.Repairs())
			require.NoError(t, again.Close())
		}
	})
}
