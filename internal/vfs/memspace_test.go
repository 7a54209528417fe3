package vfs

import (
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func usedBlocks(t *testing.T, m *Mem) int {
	t.Helper()
	usage, err := m.GetDiskUsage("/")
	require.NoError(t, err)
	require.Equal(t, usage.TotalBytes, usage.UsedBytes+usage.AvailBytes)
	return int(usage.UsedBytes / memBlock)
}

func writeBlocks(f File, first, count int) error {
	_, err := f.WriteAt(make([]byte, count*memBlock), int64(first)*memBlock)
	return err
}

func TestMemSnapshotRetainsSpaceUntilItIsRemoved(t *testing.T) {
	for name, tt := range map[string]struct {
		change        func(*Mem, File) error
		with, without int // the used blocks with the snapshot and after its removal
	}{
		"remove":    {func(m *Mem, _ File) error { return m.Remove("/file") }, 8, 0},
		"truncate":  {func(_ *Mem, f File) error { return Truncate(f, 2*memBlock) }, 8, 2},
		"punch":     {func(_ *Mem, f File) error { return Punch(f, 0, 3*memBlock) }, 8, 5},
		"overwrite": {func(_ *Mem, f File) error { return writeBlocks(f, 0, 3) }, 11, 8},
		"append":    {func(_ *Mem, f File) error { return writeBlocks(f, 8, 1) }, 9, 9},
		"replace":   {func(m *Mem, _ File) error { return AtomicWriteFile(m, "/file", []byte{1}, 0o600) }, 9, 1},
		"open with O_TRUNC": {func(m *Mem, _ File) error {
			_, err := m.OpenFile("/file", os.O_RDWR|os.O_TRUNC, 0)
			return err
		}, 8, 0},
	} {
		t.Run(name, func(t *testing.T) {
			m := NewMem()
			f, _ := filledFile(t, m, "/file", 8*memBlock)
			m.TakeSnapshot()
			require.NoError(t, tt.change(m, f))
			for _, fs := range []*Mem{m.Clone(), m.CrashClone(Survival{Percent: 100}), m} {
				require.Equal(t, tt.with, usedBlocks(t, fs))
				fs.RemoveSnapshots()
				require.Equal(t, tt.without, usedBlocks(t, fs))
			}
		})
	}
}

func TestMemFreesBlocksThatAreNewerThanTheSnapshot(t *testing.T) {
	m := NewMem()
	f, _ := filledFile(t, m, "/file", 4*memBlock)
	m.TakeSnapshot()
	require.NoError(t, writeBlocks(f, 0, 6))
	require.NoError(t, writeBlocks(f, 0, 6))
	require.Equal(t, 10, usedBlocks(t, m))
	require.NoError(t, m.Remove("/file"))
	require.Equal(t, 4, usedBlocks(t, m))
}

func TestMemCannotOverwriteASnapshotOnAFullDisk(t *testing.T) {
	m := NewMem()
	m.SetCapacity(4 * memBlock)
	f, _ := filledFile(t, m, "/file", 2*memBlock)
	require.NoError(t, Preallocate(f, 4*memBlock))
	m.TakeSnapshot()
	require.ErrorIs(t, writeBlocks(f, 0, 1), syscall.ENOSPC)
	require.ErrorIs(t, writeBlocks(f, 3, 1), syscall.ENOSPC)
	m.RemoveSnapshots()
	require.NoError(t, writeBlocks(f, 0, 4))
}

func TestMemCountsASnapshotOnceIfACrashUndoesARemoval(t *testing.T) {
	m := NewMem()
	filledFile(t, m, "/file", 4*memBlock)
	m.TakeSnapshot()
	require.NoError(t, m.Remove("/file"))
	crashed := m.CrashClone(Survival{})
	require.Equal(t, 4, usedBlocks(t, crashed))
	require.NoError(t, crashed.Remove("/file"))
	require.Equal(t, 4, usedBlocks(t, crashed))

	m.RemoveSnapshots()
	crashed = m.CrashClone(Survival{})
	require.NoError(t, crashed.Remove("/file"))
	require.Zero(t, usedBlocks(t, crashed))
}

func TestMemQuotaFailsAllocationsAndIsNotReported(t *testing.T) {
	m := NewMem()
	f, _ := filledFile(t, m, "/file", 4*memBlock)
	before, err := m.GetDiskUsage("/")
	require.NoError(t, err)
	m.SetQuota(4 * memBlock)
	after, err := m.GetDiskUsage("/")
	require.NoError(t, err)
	require.Equal(t, before, after)

	require.NoError(t, writeBlocks(f, 0, 4))
	cloned := AtomicWriteFile(m.CrashClone(Survival{}), "/other", []byte{1}, 0o600)
	for _, err := range []error{writeBlocks(f, 4, 1), Preallocate(f, 5*memBlock), cloned} {
		require.True(t, IsQuota(err), "%v", err)
		require.True(t, IsNoSpace(err))
	}
	require.False(t, IsQuota(syscall.ENOSPC))

	require.NoError(t, Punch(f, 0, memBlock))
	m.SetNeighbor(100 * memBlock)
	require.NoError(t, writeBlocks(f, 4, 1))
	m.SetQuota(0)
	require.NoError(t, writeBlocks(f, 5, 10))
}

func TestMemNeighborTakesAndReturnsFreeSpace(t *testing.T) {
	m := NewMem()
	m.SetCapacity(10 * memBlock)
	f, _ := filledFile(t, m, "/file", 4*memBlock)
	require.EqualValues(t, 6*memBlock, m.SetNeighbor(100*memBlock))
	require.Equal(t, 10, usedBlocks(t, m.CrashClone(Survival{})))
	require.ErrorIs(t, writeBlocks(f, 4, 1), syscall.ENOSPC)
	m.SetNeighbor(5 * memBlock)
	require.NoError(t, writeBlocks(f, 4, 1))
	m.SetNeighbor(0)
	require.Equal(t, 5, usedBlocks(t, m))
}
