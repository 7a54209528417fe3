package objectcmd

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMoveNeverReplacesItsOwnDownload(t *testing.T) {
	root, err := os.OpenRoot(t.TempDir())
	require.NoError(t, err)
	defer root.Close()
	for _, name := range []string{"first", "second", "target"} {
		require.NoError(t, root.WriteFile(name, []byte(name), 0o600))
	}
	var moved movedFiles
	require.NoError(t, moved.publish(&Copy{}, root, "first", "target"))
	require.ErrorContains(t, moved.publish(&Copy{}, root, "second", "target"), "same file")
}
