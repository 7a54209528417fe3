package kv

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func open(t testing.TB, fs vfs.FS, dir string) *DB {
	t.Helper()
	d, err := Open(fs, dir, Options{MemTableBytes: 1 << 20})
	require.NoError(t, err)
	return d
}

// commitBatch commits batch number i, which sets a key of its own, a counter, and the applied
// index.
func commitBatch(t testing.TB, d *DB, i uint64) {
	t.Helper()
	b := d.NewBatch()
	require.NoError(t, b.Set(fmt.Appendf(nil, "key%06d", i), make([]byte, 500)))
	require.NoError(t, b.Set([]byte("last"), binary.BigEndian.AppendUint64(nil, i)))
	require.NoError(t, b.SetApplied(i, 7))
	require.NoError(t, b.Commit())
}

// requireConsistent checks that the store is in the state after some batch, and returns that
// batch's number.
func requireConsistent(t testing.TB, d *DB) uint64 {
	t.Helper()
	index, _, err := d.Applied()
	require.NoError(t, err)
	v, found, err := d.Get(nil, []byte("last"))
	require.NoError(t, err)
	require.Equal(t, index > 0, found)
	if found {
		require.Equal(t, index, binary.BigEndian.Uint64(v), "K1")
	}
	it, err := d.Iter([]byte("key"), []byte("kez"))
	require.NoError(t, err)
	n := uint64(0)
	for ok := it.First(); ok; ok = it.Next() {
		n++
		if want := fmt.Sprintf("key%06d", n); string(it.Key()) != want {
			t.Fatalf("K2: got the key %q, want %q", it.Key(), want)
		}
	}
	require.NoError(t, it.Close())
	require.Equal(t, index, n, "K2")
	return index
}

func TestBatchReadsItsOwnChanges(t *testing.T) {
	d := open(t, vfs.NewMem(), "db")
	b := d.NewBatch()
	require.NoError(t, b.Set([]byte("a"), []byte("1")))
	require.NoError(t, b.Set([]byte("b"), []byte("2")))
	require.NoError(t, b.Commit())
	b = d.NewBatch()
	require.NoError(t, b.Delete([]byte("a")))
	require.NoError(t, b.Set([]byte("c"), nil))
	_, found, err := b.Get(nil, []byte("a"))
	require.NoError(t, err)
	require.False(t, found)
	v, found, err := b.Get([]byte("x"), []byte("b"))
	require.NoError(t, err)
	require.Equal(t, []any{true, "x2"}, []any{found, string(v)})
	it, err := b.Iter([]byte("a"), nil)
	require.NoError(t, err)
	var keys []string
	for ok := it.First(); ok; ok = it.Next() {
		keys = append(keys, string(it.Key()))
	}
	require.NoError(t, it.Close())
	require.Equal(t, []string{"b", "c"}, keys)

	s := d.Snapshot()
	require.NoError(t, b.DeleteRange([]byte("b"), []byte("c")))
	require.NoError(t, b.Commit())
	_, found, err = s.Get(nil, []byte("a"))
	require.NoError(t, err)
	require.True(t, found, "a snapshot does not move")
	require.NoError(t, s.Close())
	_, found, err = d.Get(nil, []byte("b"))
	require.NoError(t, err)
	require.False(t, found)
	require.NoError(t, d.Close())
}

func TestAppliedAndLocal(t *testing.T) {
	fs := vfs.NewMem()
	d := open(t, fs, "db")
	index, term, err := d.Applied()
	require.NoError(t, err)
	require.Zero(t, index+term)
	b := d.NewBatch()
	require.NoError(t, b.SetApplied(5, 3))
	require.NoError(t, b.SetLocal("snapshot", []byte("x")))
	require.NoError(t, b.Commit())
	require.NoError(t, d.Flush())
	require.NoError(t, d.Close())
	d = open(t, fs, "db")
	index, term, err = d.Applied()
	require.NoError(t, err)
	require.Equal(t, []uint64{5, 3}, []uint64{index, term})
	v, err := d.Local("snapshot")
	require.NoError(t, err)
	require.Equal(t, "x", string(v))
	require.NotZero(t, d.Metrics().Flushes)
	require.NoError(t, d.Close())
}

// After a power failure that loses all, some or none of the unsynced writes, the store is in the
// state after some batch, which is at least the last flushed one (K1, K2).
func TestPowerCuts(t *testing.T) {
	fs := vfs.NewCrashableMem()
	d := open(t, fs, "db")
	r := rand.New(rand.NewPCG(1, 2))
	flushed := uint64(0)
	seen := make(map[uint64]bool)
	for i := uint64(1); i <= 6000; i++ { // fills about three memtables
		commitBatch(t, d, i)
		if i == 1500 {
			require.NoError(t, d.Flush())
			flushed = i
		}
		if i%150 != 0 {
			continue
		}
		for _, percent := range []int{0, 50, 100} {
			cut := open(t, fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: r}), "db")
			at := requireConsistent(t, cut)
			require.GreaterOrEqual(t, at, flushed)
			require.LessOrEqual(t, at, i)
			seen[at] = true
			require.NoError(t, cut.Close())
		}
	}
	require.NoError(t, d.Close())
	require.Greater(t, len(seen), 2, "the cuts found too few states to mean anything")
}

// A checkpoint holds every batch that was committed before it, even if the power fails as soon as
// Checkpoint returns (K3).
func TestCheckpoint(t *testing.T) {
	fs := vfs.NewCrashableMem()
	d := open(t, fs, "db")
	for i := uint64(1); i <= 300; i++ {
		commitBatch(t, d, i)
		if i%100 != 0 {
			continue
		}
		dir := fmt.Sprintf("checkpoints/%d", i)
		require.NoError(t, d.Checkpoint(dir))
		for _, fs := range []vfs.FS{fs, fs.CrashClone(vfs.CrashCloneCfg{})} {
			c := open(t, fs, dir)
			require.Equal(t, i, requireConsistent(t, c))
			require.NoError(t, c.Close())
		}
	}
	require.Error(t, d.Checkpoint("checkpoints/100"), "it exists")
	require.Equal(t, uint64(300), requireConsistent(t, d))
	require.NoError(t, d.Close())
}

// Checkpoints may be taken while batches are committed.
func TestCheckpointDuringWrites(t *testing.T) {
	fs := vfs.NewMem()
	d := open(t, fs, "db")
	commitBatch(t, d, 1)
	done := make(chan error)
	go func() { done <- d.Checkpoint("copy") }()
	last := uint64(1)
	for running := true; running; {
		select {
		case err := <-done:
			require.NoError(t, err)
			running = false
		default:
			last++
			commitBatch(t, d, last)
		}
	}
	c := open(t, fs, "copy")
	require.LessOrEqual(t, requireConsistent(t, c), last)
	require.NoError(t, c.Close())
	require.NoError(t, d.Close())
}

func TestOpenTwiceIsRefused(t *testing.T) {
	fs := vfs.NewMem()
	d := open(t, fs, "db")
	_, err := Open(fs, "db", Options{})
	require.Error(t, err, "it is locked")
	require.NoError(t, d.Close())
}

// TestBatchesReadWhatTheyChange checks that Get reflects each change of a batch, with and without
// Bloom filters.
func TestBatchesReadWhatTheyChange(t *testing.T) {
	for _, large := range []bool{false, true} {
		testBatchReads(t, large)
	}
}

func testBatchReads(t *testing.T, large bool) {
	d := open(t, vfs.NewMem(), "d")
	begin := func() *Batch {
		b := d.NewBatch()
		b.seeks = large
		return b
	}
	b := begin()
	has := func(want string, present bool) {
		t.Helper()
		v, found, err := b.Get(nil, []byte("k"))
		require.NoError(t, err)
		require.Equal(t, present, found)
		require.Equal(t, want, string(v))
	}
	has("", false)
	require.NoError(t, b.Set([]byte("k"), []byte("1")))
	has("1", true)
	require.NoError(t, b.Commit())
	b = begin()
	has("1", true)
	require.NoError(t, b.Set([]byte("k"), []byte("2")))
	has("2", true)
	require.NoError(t, b.DeleteRange([]byte("k"), []byte("l")))
	has("", false)
	require.NoError(t, b.Set([]byte("k"), []byte("3")))
	has("3", true)
	require.NoError(t, b.Delete([]byte("k")))
	has("", false)
	require.NoError(t, b.Close())
	require.NoError(t, d.Close())
}

// TestHotKeysDoNotSlowIterations checks that an iteration that skips many old values of a key
// triggers one flush, which removes them. In simulated time, no pause between the writes starts an
// earlier flush.
func TestHotKeysDoNotSlowIterations(t *testing.T) { withStore(t, testHotKeys) }

func testHotKeys(t *testing.T, d *DB) {
	for i := range 3 * skippedRowsMax {
		b := d.NewBatch()
		require.NoError(t, b.Set([]byte("hot"), binary.BigEndian.AppendUint64(nil, uint64(i))))
		require.NoError(t, b.Commit())
	}
	passed := func() int {
		s := d.Snapshot()
		defer func() { require.NoError(t, s.Close()) }()
		it, err := s.Iter(nil, nil)
		require.NoError(t, err)
		for ok := it.First(); ok; ok = it.Next() {
		}
		n := it.it.Stats().ForwardStepCount[pebble.InternalIterCall]
		require.NoError(t, it.Close())
		return n
	}
	require.Greater(t, passed(), 2*skippedRowsMax)
	<-d.tidyDone
	require.Less(t, passed(), 10)
	flushes := d.Metrics().Flushes
	passed()
	require.Equal(t, flushes, d.Metrics().Flushes, "once is enough")
}

// TestNewestIsNotKeptForLong checks that the shared snapshot is replaced even without writes, so
// that files that compactions have replaced can be deleted.
func TestNewestIsNotKeptForLong(t *testing.T) {
	d := open(t, vfs.NewMem(), "d")
	a, err := d.Newest()
	require.NoError(t, err)
	a.created = a.created.Add(-2 * newestAgeMax)
	b, err := d.Newest()
	require.NoError(t, err)
	require.NotSame(t, a, b)
	for _, n := range []*Newest{a, b} {
		_, found, err := n.Get(nil, []byte("x"))
		require.NoError(t, err)
		require.False(t, found)
		require.NoError(t, n.Close())
	}
	require.NoError(t, d.Close())
}

// TestNewestIsSharedUntilTheNextBatch checks that readers between two batches share a snapshot.
// Readers after a commit see the new state, and earlier readers keep the old one.
func TestNewestIsSharedUntilTheNextBatch(t *testing.T) {
	d := open(t, vfs.NewMem(), "d")
	commitBatch(t, d, 1)
	a, err := d.Newest()
	require.NoError(t, err)
	b, err := d.Newest()
	require.NoError(t, err)
	require.Same(t, a, b)
	a.Memo.Store("derived")
	commitBatch(t, d, 2)
	c, err := d.Newest()
	require.NoError(t, err)
	require.EqualValues(t, 1, b.Index)
	require.EqualValues(t, 2, c.Index)
	require.Nil(t, c.Memo.Load())
	require.NoError(t, a.Close())
	for n, want := range map[*Newest]uint64{b: 1, c: 2} {
		v, found, err := n.Get(nil, []byte("last"))
		require.NoError(t, err)
		require.True(t, found)
		require.Equal(t, want, binary.BigEndian.Uint64(v))
		require.NoError(t, n.Close())
	}
	require.NoError(t, d.Close()) // fails if a snapshot was left open
}

// Readers take the shared snapshot without a lock, and commits do not wait for them.
func TestNewestHasEveryBatchThatWasCommittedBefore(t *testing.T) {
	const batches = 2000
	d := open(t, vfs.NewMem(), "d")
	var committed atomic.Uint64
	var readers sync.WaitGroup
	for range 3 {
		readers.Go(func() {
			for least := uint64(0); least < batches; runtime.Gosched() {
				least = max(least, committed.Load())
				n, err := d.Newest()
				if !assert.NoError(t, err) {
					return
				}
				assert.GreaterOrEqual(t, n.Index, least)
				least = n.Index
				assert.NoError(t, n.Close())
			}
		})
	}
	for committed.Load() < batches {
		commitBatch(t, d, committed.Load()+1)
		committed.Add(1)
	}
	readers.Wait()
	require.NoError(t, d.Close()) // fails if a snapshot was left open
}

// Raft's snapshot goroutine writes a local row while the state machine applies entries. The race
// detector checks this test.
func TestLocalRowIsWrittenConcurrentlyWithBatches(t *testing.T) {
	d := open(t, vfs.NewMem(), "d")
	var wg sync.WaitGroup
	wg.Go(func() {
		b := d.NewBatch()
		assert.NoError(t, b.SetLocal("row", []byte("value")))
		assert.NoError(t, b.Commit())
	})
	commitBatch(t, d, 1)
	wg.Wait()
	value, err := d.Local("row")
	require.NoError(t, err)
	require.Equal(t, "value", string(value))
	require.EqualValues(t, 1, requireConsistent(t, d))
	require.NoError(t, d.Close())
}
