package vfs

import (
	"bytes"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func filledFile(t *testing.T, fs FS, name string, size int) (File, []byte) {
	t.Helper()
	f, err := OpenFile(fs, name, os.O_RDWR|os.O_CREATE, 0o600)
	require.NoError(t, err)
	t.Cleanup(func() { f.Close() })
	data := bytes.Repeat([]byte{7}, size)
	_, err = f.WriteAt(data, 0)
	require.NoError(t, err)
	require.NoError(t, f.Sync())
	require.NoError(t, SyncDir(fs, fs.PathDir(name)))
	return f, data
}

func TestMemPunchesAndTruncatesLikeTheSystem(t *testing.T) {
	for dir, fs := range map[string]FS{"/": NewInject(NewMem(), Hooks{}), t.TempDir(): OS()} {
		can, err := CanPunch(fs, dir)
		require.NoError(t, err)
		name := fs.PathJoin(dir, "file")
		f, want := filledFile(t, fs, name, 16*memBlock)
		if can || dir == "/" {
			require.NoError(t, Punch(f, 100, 4*memBlock))
			clear(want[100:][:4*memBlock])
		}
		require.NoError(t, Truncate(f, 10*memBlock-5))
		require.NoError(t, Truncate(f, 16*memBlock))
		clear(want[10*memBlock-5:])
		got, err := ReadFile(fs, name, 1<<20)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

func TestPowerCutKeepsAnyPartOfAHole(t *testing.T) {
	const blocks = 64
	mem := NewMem()
	f, _ := filledFile(t, mem, "/file", blocks*memBlock)
	require.NoError(t, Punch(f, 0, blocks*memBlock))
	usedBlocks := func(s Survival) int {
		u, err := mem.CrashClone(s).GetDiskUsage("/")
		require.NoError(t, err)
		return int(u.UsedBytes / memBlock)
	}
	require.Equal(t, blocks, usedBlocks(Survival{}))
	require.InDelta(t, blocks/2, usedBlocks(Survival{Percent: 50, Torn: true}), blocks/4)
	require.Zero(t, usedBlocks(Survival{Percent: 100}))
	require.NoError(t, f.Sync())
	require.Zero(t, usedBlocks(Survival{}))
}

func TestBallastTakesSpaceWithoutPreallocation(t *testing.T) {
	mem := NewMem()
	mem.SetCapacity(4 << 20)
	fs := NewInject(mem, Hooks{Before: FailFrom(1, Kinds(OpPreallocate), syscall.EOPNOTSUPP)})
	sparse, _ := filledFile(t, fs, "/ballast", 0)
	require.NoError(t, Truncate(sparse, 2<<20))
	b := OpenBallast(fs, "/ballast")
	require.Zero(t, b.Size())
	for _, size := range []int64{2 << 20, 3 << 20, 1 << 20} {
		require.NoError(t, b.Resize(size))
		data, err := ReadFile(mem.CrashClone(Survival{}), "/ballast", size)
		require.NoError(t, err)
		require.Len(t, data, int(size))
		require.False(t, bytes.Contains(data, make([]byte, 16)), "zeros would be compressed")
	}
	require.True(t, IsNoSpace(b.Resize(5<<20)))
	require.GreaterOrEqual(t, OpenBallast(fs, "/ballast").Size(), int64(1<<20))
}
