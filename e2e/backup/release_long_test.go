//go:build e2e && long

package backup

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

func TestFourthReleaseSharesARepositoryUntilABackupIsHeld(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	n := harness.Start(t, harness.Options{Release: true, ReleaseCommit: harness.FourthRelease, Args: r.serveFlags("--encrypt")})
	run(t, n, 0, "repo", "init")
	putMany(t, n, "data", 1, 100_000)
	want := objectsIn(t, n, "data")
	first := backUp(t, n).Backup.ID

	require.NoError(t, n.Stop())
	require.NoError(t, os.Remove(filepath.Join(n.Data, "ring.key")))
	n.SetRelease(false)
	n.Run()
	backUp(t, n) // takes the key from the first backup
	require.Contains(t, run(t, n, 1, "repo", "hold", first).Err, "format raise")

	data := t.TempDir()
	restore := r.command("restore", "--data", data)
	restore.Path = harness.BinaryOfRelease(t, harness.FourthRelease)
	require.NoError(t, restore.Run())
	old := harness.Start(t, harness.Options{Release: true, ReleaseCommit: harness.FourthRelease, Data: data, Args: r.serveFlags("--backup.keep=last=2")})
	require.Equal(t, want, objectsIn(t, old, "data"))
	run(t, old, 0, "repo", "adopt")
	last := backUp(t, old).Backup.ID

	run(t, n, 0, "format", "raise")
	run(t, n, 0, "repo", "adopt", "--force")
	run(t, n, 0, "repo", "hold", last)
	for _, args := range [][]string{{"repo", "adopt", "--force"}, {"repo", "backup"}} {
		require.Contains(t, old.CLI(t, args...).Err, "use a newer minikv")
	}
}
