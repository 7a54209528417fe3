package target

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/vfs"
)

func TestDirectoryDoesNotListFilesOfThePlatform(t *testing.T) {
	fs := vfs.NewMem()
	for _, dir := range []string{"/repo/@eaDir", "/repo/#recycle", "/repo/.zfs", "/repo/packs/@eaDir", "/repo/packs"} {
		require.NoError(t, fs.MkdirAll(dir, 0o700))
		require.NoError(t, vfs.AtomicWriteFile(fs, dir+"/file", []byte("x"), 0o600))
	}
	files, err := (&directory{fs: fs, root: "/repo"}).List(t.Context(), "")
	require.NoError(t, err)
	require.Equal(t, map[string]int64{"packs/file": 1}, files)
}
