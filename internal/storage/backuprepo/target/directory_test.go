package target

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

func TestListedFolderStillNeedsSyncAfterDisappearing(t *testing.T) {
	fs := vfs.NewMem()
	d := &directory{fs: fs, root: "/repo"}
	require.NoError(t, d.Create(t.Context(), "heads/1", []byte("1")))
	_, err := d.List(t.Context(), "heads")
	require.NoError(t, err)

	require.NoError(t, fs.RemoveAll("/repo/heads"))
	err = d.Create(t.Context(), "heads/2", []byte("2"))
	require.Equal(t, errs.Unavailable, errs.KindOf(err))
	_, needsSync := d.listed.Load("heads")
	require.True(t, needsSync)
}
