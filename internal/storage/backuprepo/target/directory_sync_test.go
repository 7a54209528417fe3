package target

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/vfs"
)

// A head may retain the manifest of a writer that ended before it synced the folder (I36).
func TestListedFileIsDurableBeforeTheNextFile(t *testing.T) {
	ctx, disk := t.Context(), vfs.NewMem()
	unsynced := vfs.FailFrom(1, vfs.OnPath("manifests", vfs.Kinds(vfs.OpSyncDir)), syscall.EIO)
	first := &directory{fs: vfs.NewInject(disk, vfs.Hooks{Before: unsynced}), root: "/repo"}
	require.Error(t, first.Create(ctx, "manifests/2", []byte("manifest")))

	second := &directory{fs: disk, root: "/repo"}
	files, err := second.List(ctx, "")
	require.NoError(t, err)
	require.Contains(t, files, "manifests/2")
	require.NoError(t, second.CreateExclusive(ctx, "heads/2", []byte("head")))

	_, err = disk.CrashClone(vfs.Survival{}).Stat("/repo/manifests/2")
	require.NoError(t, err)
}
