package vfs

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestIsSymlink(t *testing.T) {
	file, link := filepath.Join(t.TempDir(), "file"), filepath.Join(t.TempDir(), "link")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	require.NoError(t, os.Symlink(file, link))
	require.True(t, IsSymlink(OS(), link))
	require.False(t, IsSymlink(OS(), file))
}

func TestAtomicWriteFileNamesATemporaryFileThatRemains(t *testing.T) {
	renamed := false
	fs := NewInject(NewMem(), Hooks{Before: func(op Op) Fault {
		renamed = renamed || op.Kind == OpRename
		if renamed && (op.Kind == OpRename || op.Kind == OpRemove) {
			return Fault{Err: syscall.EPERM}
		}
		return Fault{}
	}})
	err := AtomicWriteFile(fs, "/key", []byte("secret"), 0o600)
	require.ErrorIs(t, err, syscall.EPERM)
	require.ErrorContains(t, err, "/key.tmp could not be removed")
}
