//go:build e2e && long

package backup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

func TestDamageOfEachKindOfFileIsReportedAndHealed(t *testing.T) {
	t.Parallel()
	for _, folder := range []string{"keys", "heads", "manifests", "catalog", "metadata", "packs"} {
		for kind, damage := range map[string]func(string) error{
			"flipped": flipByte, "deleted": os.Remove, "emptied": func(name string) error { return os.Truncate(name, 0) },
		} {
			t.Run(folder+" "+kind, func(t *testing.T) { checkDamage(t, folder, damage) })
		}
	}
}

func TestUnreadableBlobMakesBackupIncomplete(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	n := r.newStore()
	putMany(t, n, "data", 3, 100_000)
	require.NoError(t, n.Stop())
	sample := string(harness.Noise(1, 100_000)[50_000:50_016])
	for name, content := range filesIn(t, n.Data) {
		if strings.Contains(content, sample) {
			require.NoError(t, os.WriteFile(filepath.Join(n.Data, name), []byte(strings.Replace(content, sample, strings.Repeat("x", 16), 1)), 0o600))
		}
	}
	n.Run()
	require.Contains(t, run(t, n, 8, "repo", "backup").Err, `"1" of bucket data`)
	awaitProblem(t, n, ops.ProblemBackupIncomplete)
	require.Contains(t, r.offline(8, "repo", "verify").Out, `"1" of bucket data`)
	data := t.TempDir()
	require.Contains(t, r.offline(8, "restore", "--data", data).Err, `"1" of bucket data`)
	require.Equal(t, harness.Noise(2, 100_000), harness.Get(t, r.serve(data).AWS(), "data", "2"))
}

func TestAnyBackupSuppliesAKeyOfTheRing(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	n := r.newStore("--encrypt")
	putMany(t, n, "data", 1, 100_000)
	want := objectsIn(t, n, "data")
	key, aside := filepath.Join(n.Data, "ring.key"), filepath.Join(t.TempDir(), "ring.key")
	move := func(from, to string) {
		require.NoError(t, n.Stop())
		require.NoError(t, os.Rename(from, to))
		n.Run()
	}
	move(key, aside)
	require.Contains(t, run(t, n, 8, "repo", "backup").Err, "1 keys of the key ring")
	move(aside, key)
	backUp(t, n)
	move(key, aside)
	backUp(t, n)
	for _, b := range r.list() {
		require.Equal(t, want, objectsIn(t, r.serve(r.restore("--backup", b.ID)), "data"))
	}
	r.offline(0, "repo", "verify")
}
