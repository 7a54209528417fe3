package vfs

import (
	"bytes"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// refusingFile fails every write and every mapping.
type refusingFile struct {
	File
	err    error
	writes int
}

func (f *refusingFile) WriteAt([]byte, int64) (int, error) {
	f.writes++
	return 0, f.err
}

func (f *refusingFile) Map(int64) ([]byte, func() error, error) { return nil, nil, f.err }

func TestRefusedDirectWritesAndMappingsFallBack(t *testing.T) {
	buffered, err := NewMem().Create("/file", CategoryUnspecified)
	require.NoError(t, err)
	refusing := &refusingFile{File: buffered, err: syscall.EIO}
	f := &directFile{File: buffered, direct: refusing}
	page := AlignedBuffer(DirectAlign)
	copy(page, "abc")
	_, err = f.WriteAt(page, 0)
	require.ErrorIs(t, err, syscall.EIO, "a failure of the disk is not retried")

	refusing.err, refusing.writes = syscall.EINVAL, 0
	_, err = WriteVAt(f, [][]byte{page, page}, 0)
	require.NoError(t, err)
	_, err = f.WriteAt(page, 2*DirectAlign)
	require.NoError(t, err)
	require.Equal(t, 1, refusing.writes)

	refusing.err = syscall.ENODEV
	b, unmap, err := Map(refusing, 3*DirectAlign)
	require.NoError(t, err)
	require.Equal(t, bytes.Repeat(page, 3), b)
	require.NoError(t, unmap())
}

func TestProbeLeavesNoFile(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, probeName), []byte("left by a crash"), 0o600))
	_, err := Probe(dir)
	require.NoError(t, err)
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, entries)
}
