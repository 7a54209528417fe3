//go:build e2e && long

package backup

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

func TestLockedBackupSurvivesOnMinIO(t *testing.T) {
	t.Parallel()
	checkLockedBackupSurvives(t, harness.StartMinIO(t))
}

func TestExpiredFilesAreDeletedWhenTheirLockEnds(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*testing.T) *harness.Node{"minikv": startServer, "MinIO": func(t *testing.T) *harness.Node { return harness.StartMinIO(t) }} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := start(t)
			r := onServer(t, server, true)
			n := r.newStore("--backup.lock=3s", "--backup.keep=last=1", "--soft-delete.period=off")
			putMany(t, n, "data", 1, 100_000)
			backUp(t, n)
			require.Len(t, targetVersions(t, server, "packs/"), 1)
			remove(t, n, "data", "0")
			until := backUp(t, n).Backup.LockedUntil.Add(3 * time.Second)
			await(t, "the end of the lock", func() bool { return time.Now().After(until) })
			harness.Eventually(t, patience, "the pack is deleted", func() error {
				backUp(t, n)
				if len(targetVersions(t, server, "packs/")) > 0 {
					return errors.New("it exists")
				}
				return nil
			})
			r.offline(0, "repo", "verify", "--deep")
		})
	}
}

func TestLocksKeepADefaultGovernanceRetentionOnMinIO(t *testing.T) {
	t.Parallel()
	checkDefaultGovernance(t, harness.StartMinIO(t))
}
