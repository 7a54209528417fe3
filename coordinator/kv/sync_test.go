package kv

import (
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/vfs"
)

// Pebble panics if it cannot sync a directory after it has moved a marker file. Open and Checkpoint
// must return an error instead.
func TestFailedSyncOfADirectoryIsAnError(t *testing.T) {
	for failing := int64(1); ; failing++ {
		var syncs atomic.Int64
		fs := vfs.NewInject(vfs.NewMem(), vfs.Hooks{Before: func(op vfs.Op) (f vfs.Fault) {
			if op.Kind == vfs.OpSyncDir && syncs.Add(1) == failing {
				f.Err = syscall.EIO
			}
			return f
		}})
		d, err := Open(fs, "/db", Options{})
		if err != nil {
			require.ErrorIs(t, err, syscall.EIO)
			d = open(t, fs, "/db")
		}
		commitBatch(t, d, 1)
		if err := d.Checkpoint("/copy"); err != nil {
			require.ErrorContains(t, err, syscall.EIO.Error())
			require.NoError(t, d.Checkpoint("/copy"))
		}
		require.NoError(t, d.Close())
		if syncs.Load() < failing {
			return
		}
		copied := open(t, fs, "/copy")
		require.EqualValues(t, 1, requireConsistent(t, copied))
		require.NoError(t, copied.Close())
	}
}
