package kv

import (
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
)

type fullFS struct {
	vfs.FS
	full atomic.Bool
}

func (f *fullFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if f.full.Load() {
		return nil, syscall.ENOSPC
	}
	return f.FS.Create(name, c)
}

// TestFlushesBackOffOnAFullDisk checks that failed flushes are reported and retried with a delay,
// and that they succeed soon after there is space again.
func TestFlushesBackOffOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := &fullFS{FS: vfs.NewMem()}
		var failures atomic.Int64
		d, err := Open(fs, "/db", Options{OnBackgroundError: func(err error) {
			if vfs.IsNoSpaceError(err) {
				failures.Add(1)
			}
		}})
		require.NoError(t, err)
		commitBatch(t, d, 1)
		fs.full.Store(true)
		require.Error(t, d.Settle(time.Hour), "a stop does not wait for room")
		flushed := make(chan error, 1)
		go func() { flushed <- d.Flush() }()
		time.Sleep(time.Minute)
		require.Greater(t, failures.Load(), int64(10))
		require.Less(t, failures.Load(), int64(100), "in a minute")
		fs.full.Store(false)
		room := time.Now()
		require.NoError(t, <-flushed)
		require.LessOrEqual(t, time.Since(room), retryDelayMax)
		require.NoError(t, d.Close())
	})
}

// TestSettleFlushesSmallQueuedMemtables checks a store that has outgrown its first, small memtable.
// Pebble queues that memtable, but does not flush it until much more has been written.
func TestSettleFlushesSmallQueuedMemtables(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		d, err := Open(fs, "/db", Options{})
		require.NoError(t, err)
		var last uint64
		for d.p.Metrics().MemTable.Count < 2 {
			last++
			commitBatch(t, d, last)
		}
		began := time.Now()
		settled := d.Settle(time.Minute)
		require.NoError(t, d.Close())
		require.NoError(t, settled)
		require.Zero(t, time.Since(began))

		d, err = Open(fs, "/db", Options{})
		require.NoError(t, err)
		require.Equal(t, last, requireConsistent(t, d))
		require.NoError(t, d.Close())
	})
}

// TestSettleDoesNotWaitInAWriteStall checks that Settle returns on a full disk, however many
// memtables wait for their flush.
func TestSettleDoesNotWaitInAWriteStall(t *testing.T) {
	for queued := range int64(memTablesMax) {
		synctest.Test(t, func(t *testing.T) {
			fs := &fullFS{FS: vfs.NewMem()}
			d, err := Open(fs, "/db", Options{MemTableBytes: 256 << 10})
			require.NoError(t, err)
			fs.full.Store(true)
			for i := uint64(1); i == 1 || d.p.Metrics().MemTable.Count <= queued; i++ {
				commitBatch(t, d, i)
			}
			require.Error(t, d.Settle(time.Minute))
			fs.full.Store(false)
			require.NoError(t, d.Close())
		})
	}
}
