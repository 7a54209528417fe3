//go:build e2e

package backup

import (
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

func flipByte(name string) error {
	content, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	content[len(content)/2] ^= 1
	return os.WriteFile(name, content, 0o600)
}

// largestIn returns the name of the largest file in a folder of the repository.
func (r repository) largestIn(folder string) string {
	files := filesIn(r.t, filepath.Join(r.url, folder))
	return path.Join(folder, slices.MaxFunc(slices.Collect(maps.Keys(files)), func(a, b string) int { return len(files[a]) - len(files[b]) }))
}

// checkDamage damages one file in a folder, and follows the damage until a backup has healed it.
func checkDamage(t *testing.T, folder string, damage func(name string) error) {
	t.Parallel()
	r := inDirectory(t)
	n := r.newStore()
	putMany(t, n, "data", 1, 100_000)
	put(t, n, "data", "inline", []byte("needs no pack"))
	want := objectsIn(t, n, "data")
	first := backUp(t, n).Backup
	name := r.largestIn(folder)
	require.NoError(t, damage(filepath.Join(r.url, name)))

	before, data := filesIn(t, r.url), filepath.Join(t.TempDir(), "data")
	report := r.offline(8, "repo", "verify", "--deep").Out
	require.Contains(t, report, folder+"/")
	switch folder {
	case "packs":
		for _, text := range []string{report, r.offline(8, "restore", "--data", data).Err} {
			require.Contains(t, text, `"0" of bucket data`)
			require.NotContains(t, text, `"inline" of bucket data`)
		}
		restored := r.serve(data)
		awaitProblem(t, restored, ops.ProblemDataLost)
		require.Equal(t, want["inline"], describeObject(t, restored.AWS(), "data", "inline", nil))
	case "manifests", "metadata":
		require.Contains(t, report, "cannot be restored")
		require.Contains(t, r.offline(1, "restore", "--data", data).Err, name)
		require.NoDirExists(t, data)
	default:
		require.Equal(t, want, objectsIn(t, r.serve(r.restore()), "data"))
	}
	require.True(t, maps.Equal(before, filesIn(t, r.url)))

	if folder == "heads" {
		require.Contains(t, run(t, n, 1, "repo", "backup").Err, "minikv repo adopt")
		run(t, n, 0, "repo", "adopt")
	}
	out := run(t, n, 0, "repo", "backup", "--drop-damaged", "--yes").Out
	if folder == "packs" {
		require.NotContains(t, out, "deleted")
		require.Equal(t, want, objectsIn(t, r.serve(r.restore("--backup", first.ID)), "data"))
	}
	if folder == "manifests" {
		require.Contains(t, out, "deleted the damaged backup "+first.ID)
	}
	r.offline(0, "repo", "verify", "--deep")
	run(t, n, 0, "status")
}

func TestDamagedPackIsReportedAndHealed(t *testing.T) { checkDamage(t, "packs", flipByte) }

func TestRefusedRestoreNamesTheNewestBackupThatWorks(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	n := r.newStore()
	backUp(t, n)
	intact, damaged := backUp(t, n).Backup, backUp(t, n).Backup
	require.NoError(t, flipByte(filepath.Join(r.url, "manifests", damaged.ID)))
	require.Contains(t, r.offline(1, "restore", "--data", t.TempDir()).Err, "with intact metadata is "+intact.ID)
}

func TestBackupHasTheKeyRingAfterItsFileWasLost(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	n := r.newStore("--encrypt")
	putMany(t, n, "data", 1, 100_000)
	want := objectsIn(t, n, "data")
	require.NoError(t, os.Remove(filepath.Join(n.Data, "ring.key")))
	backUp(t, n)
	require.Equal(t, want, objectsIn(t, r.serve(r.restore()), "data"))
}

func TestStatusChecksTheRepository(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	n := r.newStore()
	putMany(t, n, "data", 1, 100_000)
	good := "the last good one is " + backUp(t, n).Backup.ID
	for _, folder := range []string{"", "keys", "packs", "manifests"} {
		name, aside := filepath.Join(r.url, folder), filepath.Join(t.TempDir(), "aside")
		require.NoError(t, os.Rename(name, aside))
		require.NotContains(t, run(t, n, 8, "status").Out, good, folder)
		require.NoError(t, os.Rename(aside, name))
		require.Contains(t, run(t, n, 0, "status").Out, good, folder)
	}
	run(t, r.serve(r.restore()), 0, "repo", "adopt")
	require.Contains(t, run(t, n, 8, "status").Out, "belongs to another store")
}

func TestCheckNamesWhatOnlyDamagedBackupsHave(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	n := r.newStore("--soft-delete.period=off")
	putMany(t, n, "data", 3, 100_000)
	backUp(t, n)
	require.NoError(t, flipByte(filepath.Join(r.url, r.largestIn("packs"))))
	remove(t, n, "data", "0")
	remove(t, n, "data", "1")
	for _, ran := range []harness.Ran{
		run(t, n, 8, "repo", "backup", "--check"), run(t, n, 2, "repo", "backup", "--drop-damaged"),
		run(t, n, 0, "repo", "backup", "--drop-damaged", "--yes"),
	} {
		require.Contains(t, ran.Out, "has 2 objects that no intact backup has")
		require.Contains(t, ran.Out, `"0" of bucket data`)
	}
}
