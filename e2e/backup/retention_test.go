//go:build e2e

package backup

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyAnExplicitSettingLowersTheRetention(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	n := r.newStore("--backup.keep=last=100")
	backUp(t, n)
	require.NoError(t, n.Stop())
	n = r.serve(n.Data)
	for range 9 {
		require.Empty(t, backUp(t, n).Expired)
	}
	before := r.list()
	require.Len(t, before, 10)
	require.NoError(t, n.Stop())
	n = r.serve(n.Data, "--backup.keep=last=1")
	out := run(t, n, 0, "repo", "backup").Out
	for _, b := range before {
		require.Contains(t, out, "deleted the expired backup "+b.ID)
	}
}

func TestHeldBackupStaysUntilItIsReleased(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	n := r.newStore("--backup.keep=last=1", "--soft-delete.period=off")
	putMany(t, n, "data", 2, 100_000)
	held := backUp(t, n).Backup.ID
	run(t, n, 0, "repo", "hold", held)
	remove(t, n, "data", "0")
	remove(t, n, "data", "1")
	n.Restart()
	require.Empty(t, backUp(t, n).Expired)
	r.offline(0, "repo", "verify", "--deep", "--backup", held)

	require.NoError(t, flipByte(filepath.Join(r.url, r.largestIn("packs"))))
	run(t, n, 8, "repo", "backup", "--drop-damaged")
	require.Len(t, filesIn(t, filepath.Join(r.url, "packs")), 1)
	run(t, n, 0, "repo", "hold", held, "--release")
	require.Contains(t, backUp(t, n).Expired, held)
}
