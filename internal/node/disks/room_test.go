package disks

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/vfs"
)

func TestInterruptedCopyIsRemovedFromADiskThatNeedsNone(t *testing.T) {
	fs, paths, _ := stoppedStore(t, 4)
	partial := "/d3/" + MetadataDir
	require.NoError(t, fs.MkdirAll(partial, 0o700))
	require.NoError(t, vfs.AtomicWriteFile(fs, partial+"/log", entry(0), 0o600)) // without its table
	mustStart(t, paths, testOptions(fs))
	eventually(t, "the copy is removed", func() bool {
		_, err := fs.Stat(partial)
		return vfs.IsNotExist(err)
	})
}
