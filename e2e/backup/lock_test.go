//go:build e2e

package backup

import (
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

func targetVersions(t *testing.T, server *harness.Node, folder string) []types.ObjectVersion {
	page, err := server.AWS().ListObjectVersions(t.Context(), &s3.ListObjectVersionsInput{Bucket: new(targetBucket), Prefix: new("store/" + folder)})
	require.NoError(t, err)
	return page.Versions
}

func checkLockedBackupSurvives(t *testing.T, server *harness.Node) {
	r, c := onServer(t, server, true), server.AWS()
	n := r.newStore("--backup.lock=1h", "--backup.keep=last=1")
	putMany(t, n, "data", 3, 100_000)
	want, first := objectsIn(t, n, "data"), backUp(t, n).Backup
	require.Greater(t, time.Until(*first.LockedUntil), time.Hour)
	put(t, n, "data", "0", harness.ForVolumes("overwritten"))
	backUp(t, n) // the first backup expires
	for _, v := range targetVersions(t, server, "") {
		_, err := c.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: new(targetBucket), Key: v.Key, VersionId: v.VersionId, BypassGovernanceRetention: new(true)})
		require.Error(t, err, *v.Key)
		require.NoError(t, harness.PutKey(t.Context(), c, targetBucket, *v.Key, make([]byte, *v.Size)))
		remove(t, server, targetBucket, *v.Key)
	}
	require.Empty(t, harness.ListKeys(t, c, targetBucket))
	r.offline(0, "repo", "verify", "--deep")
	require.Zero(t, backUp(t, n).CopiedBlobs)
	require.Equal(t, first.ID, r.list("--all")[0].ID)
	require.NoError(t, harness.PutKey(t.Context(), c, targetBucket, "store/heads/0000009999", []byte("not a head")))
	require.Equal(t, want, objectsIn(t, r.serve(r.restore("--backup", first.ID)), "data"))
}

func TestLockedBackupSurvivesDeletionOfEverything(t *testing.T) {
	t.Parallel()
	checkLockedBackupSurvives(t, startServer(t))
}

func TestMovedRepositoryIsLockedAgain(t *testing.T) {
	t.Parallel()
	from, to := startServer(t), startServer(t)
	old, moved := onServer(t, from, true), onServer(t, to, true)
	n := old.newStore("--backup.lock=1h")
	putMany(t, n, "data", 3, 100_000)
	backUp(t, n)
	require.NoError(t, n.Stop())
	for _, v := range targetVersions(t, from, "") {
		require.NoError(t, harness.PutKey(t.Context(), to.AWS(), targetBucket, *v.Key, harness.Get(t, from.AWS(), targetBucket, *v.Key)))
	}
	require.NotNil(t, old.list()[0].LockedUntil)
	require.Nil(t, moved.list()[0].LockedUntil)

	locked := backUp(t, moved.serve(n.Data, "--backup.lock=1h")).Backup
	for _, v := range targetVersions(t, to, "") {
		// The server refuses this for the locked files.
		_, _ = to.AWS().DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: new(targetBucket), Key: v.Key, VersionId: v.VersionId})
	}
	moved.offline(0, "repo", "verify", "--deep", "--backup", locked.ID)
}

func checkDefaultGovernance(t *testing.T, server *harness.Node) {
	r, c := onServer(t, server, true), server.AWS()
	setDefault := func(days int32) {
		rule := &types.ObjectLockRule{DefaultRetention: &types.DefaultRetention{Mode: "GOVERNANCE", Days: &days}}
		succeeds(t)(c.PutObjectLockConfiguration(t.Context(), &s3.PutObjectLockConfigurationInput{
			Bucket: new(targetBucket), ObjectLockConfiguration: &types.ObjectLockConfiguration{ObjectLockEnabled: "Enabled", Rule: rule},
		}))
	}
	n := r.serve("", "--backup.lock=1h")
	setDefault(3650)
	require.Regexp(t, "default GOVERNANCE retention.*raise backup.lock", run(t, n, 1, "repo", "init").Err)
	setDefault(1)
	run(t, n, 0, "repo", "init")
	putMany(t, n, "data", 1, 100_000)
	require.NotNil(t, backUp(t, n).Backup.LockedUntil)
	backUp(t, n)
	pack := targetVersions(t, server, "packs/")[0]
	has, err := c.GetObjectRetention(t.Context(), &s3.GetObjectRetentionInput{Bucket: new(targetBucket), Key: pack.Key})
	require.NoError(t, err)
	require.Equal(t, types.ObjectLockRetentionModeCompliance, has.Retention.Mode)
	require.Greater(t, time.Until(*has.Retention.RetainUntilDate), 23*time.Hour)
	setDefault(3650)
	require.Regexp(t, "default GOVERNANCE retention.*raise backup.lock", run(t, n, 1, "repo", "backup").Err)
}

func TestLocksKeepADefaultGovernanceRetention(t *testing.T) {
	t.Parallel()
	checkDefaultGovernance(t, startServer(t))
}
