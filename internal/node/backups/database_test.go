package backups

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/storage/backuprepo"
	"minikv/internal/vfs"
)

func TestExtractKeepsDirectoryIfBackupIsTooNew(t *testing.T) {
	fs := vfs.NewMem()
	require.NoError(t, vfs.MkdirAll(fs, "/scratch", 0o700))
	_, err := extract(t.Context(), nil, &backuprepo.Manifest{Level: meta.Level + 1}, fs, "/scratch")
	require.Equal(t, errs.Unsupported, errs.KindOf(err))
	_, err = fs.Stat("/scratch")
	require.NoError(t, err)
}
