package index

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/object"
	"minikv/internal/vfs"
)

// preparedEntries returns all results of ScanPrepared, which it calls for pages of the given size.
func preparedEntries(t interface{ Fatal(...any) }, x *Index, page int) (all []Entry) {
	for from := (object.BlobID{}); ; {
		n := 0
		err := x.ScanPrepared(from, new(atomic.Bool), func(e *Entry) bool {
			all, from, n = append(all, *e), e.ID, n+1
			return n < page
		})
		if err != nil {
			t.Fatal(err)
		}
		if n < page {
			return all
		}
	}
}

// committedIndex returns a reopened index of 10,000 entries, of which only the first is prepared.
func committedIndex(t *testing.T) *Index {
	x := New(nil)
	x.Put(MakeEntry(testID(1), 1, 0, 5, Prepared, 1))
	for n := range uint64(9999) {
		x.Put(MakeEntry(testID(2+n), 1, 0, 5, Committed, 1))
	}
	merge(t, vfs.NewMem(), "/base", x)
	return New(x.Base())
}

func TestOnlyTheFirstScanOfPreparedEntriesReadsTheIndex(t *testing.T) {
	x := committedIndex(t)
	var stop atomic.Bool
	stop.Store(true)
	require.NoError(t, x.ScanPrepared(object.BlobID{}, &stop, func(*Entry) bool { panic("visited after the stop") }))
	require.Len(t, preparedEntries(t, x, 10), 1, "the interrupted scan is repeated")

	// Only a scan of the whole index would find an entry that bypasses the set.
	x.levels.Load().overlay.Put(MakeEntry(testID(20000), 1, 0, 5, Prepared, 1))
	require.Len(t, preparedEntries(t, x, 10), 1)

	_, err := x.Update(testID(1), func(e *Entry) { e.SetState(Committed) })
	require.NoError(t, err)
	require.Zero(t, x.prepared.ids.Len(), "a commit leaves nothing in the set")
}

func TestPreparedEntriesOfARebuiltIndexAreFound(t *testing.T) {
	x := committedIndex(t)
	require.Len(t, preparedEntries(t, x, 10), 1)
	rebuilt, e := new(Table), MakeEntry(testID(2), 1, 0, 5, Prepared, 1) // its commit hint was lost
	rebuilt.Put(e)
	m := x.Freeze()
	m.Rebuilt(rebuilt)
	m.Replace(writeBase(t, vfs.NewMem(), "/base", m.Entries(), m.Visit))
	require.Equal(t, []Entry{e}, preparedEntries(t, x, 10))
}

func TestForgetUncoversAPreparedEntry(t *testing.T) {
	x := committedIndex(t)
	x.Put(MakeEntry(testID(1), 2, 0, 5, Committed, 1))
	require.Empty(t, preparedEntries(t, x, 10))
	require.True(t, x.Forget(testID(1), 2))
	require.Len(t, preparedEntries(t, x, 10), 1)
}

func TestScanDoesNotLoseAnEntryThatIsPreparedAgain(t *testing.T) {
	x := New(nil)
	for range 2000 {
		x.Put(MakeEntry(testID(1), 1, 0, 5, Evicted, 1))
		x.prepared.add(testID(1))
		var wg sync.WaitGroup
		wg.Go(func() { preparedEntries(t, x, 10) })
		x.Put(MakeEntry(testID(1), 1, 0, 5, Prepared, 1))
		wg.Wait()
		require.Len(t, preparedEntries(t, x, 10), 1)
	}
}

// BenchmarkFindPrepared finds 100 prepared entries among a million, with and without the set.
func BenchmarkFindPrepared(b *testing.B) {
	x := New(nil)
	for n := range uint64(1_000_000) {
		state := Committed
		if n < 100 {
			state = Prepared
		}
		x.Put(MakeEntry(testID(n), 1, 0, 5, state, 1))
	}
	merge(b, vfs.NewMem(), "/base", x)
	require.Len(b, preparedEntries(b, x, 1024), 100)
	b.Run("set", func(b *testing.B) {
		for b.Loop() {
			preparedEntries(b, x, 1024)
		}
	})
	b.Run("scan", func(b *testing.B) {
		for b.Loop() {
			require.NoError(b, x.Scan(object.BlobID{}, func(*Entry) bool { return true }))
		}
	})
}
