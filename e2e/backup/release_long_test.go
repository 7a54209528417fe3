//go:build e2e && long

package backup

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// The backups of 0.4.0 do not say which key ring their copy of ring.key belongs to.
func TestRepositoryOfTheFourthReleaseSuppliesALostRingKey(t *testing.T) {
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
	run(t, n, 0, "repo", "hold", first)
	n.Kill()
	require.Equal(t, want, objectsIn(t, r.serve(r.restore()), "data"))
}
