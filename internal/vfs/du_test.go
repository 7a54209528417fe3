package vfs

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWalkAllocatedCountsHardLinksOnce(t *testing.T) {
	for dir, fs := range map[string]FS{t.TempDir(): OS(), "/mem": NewMem()} {
		for _, sub := range []string{"/a", "/skipped"} {
			require.NoError(t, fs.MkdirAll(dir+sub, 0o700))
			require.NoError(t, AtomicWriteFile(fs, dir+sub+"/file", []byte("data"), 0o600))
		}
		require.NoError(t, fs.Link(dir+"/a/file", dir+"/file"))
		var visited []string
		require.NoError(t, WalkAllocated(fs, dir, func(path string, _ int64) bool {
			visited = append(visited, fs.PathBase(path))
			return path != dir+"/skipped"
		}))
		require.ElementsMatch(t, []string{"a", "skipped", "file"}, visited)
	}
}
