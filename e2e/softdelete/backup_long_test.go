//go:build e2e && long

package softdelete

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
)

// TestBackupRestoreFailsPendingUndoJob checks that a point-in-time restore job that was unfinished
// in a metadata backup fails after that backup is restored. Otherwise the job would replace objects
// while the restored store is paused.
func TestBackupRestoreFailsPendingUndoJob(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	c, bucket, file := n.AWS(harness.Retries), n.Bucket(t), filepath.Join(t.TempDir(), "backup")
	require.NoError(t, harness.PutKey(t.Context(), c, bucket, "k", harness.Noise(1, 5000)))
	operator.Run(t, n, 0, "snapshot", "add", bucket, "large")
	require.NoError(t, harness.PutKey(t.Context(), c, bucket, "k", []byte("small")))
	// The quota blocks the job, so that it is unfinished when the backup is taken.
	operator.Run(t, n, 0, "quota", "set", bucket, "1KiB")
	operator.Run(t, n, 0, "undo", "restore", bucket, "--to", "large", "--yes", "--no-wait")
	operator.Run(t, n, 0, "backup", file)
	require.NoError(t, n.Stop())
	require.NoError(t, os.RemoveAll(filepath.Join(n.Data, "coordinator")))
	operator.Run(t, n, 0, "restore", file, "--data", n.Data)
	n.Run()
	operator.Run(t, n, 0, "quota", "set", bucket, "1GiB")
	harness.Eventually(t, time.Minute, "the end of the job", func() error {
		if out := n.Ask(t, "undo", "jobs").Out; !strings.Contains(out, "failed") {
			return errors.New(out)
		}
		return nil
	})
	require.Equal(t, "small", string(harness.Get(t, c, bucket, "k")))
}
