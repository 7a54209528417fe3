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
