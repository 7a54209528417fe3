//go:build e2e && long

package migration

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

func TestFolderImportCopiesOnceIntoACluster(t *testing.T) {
	t.Parallel()
	_, followers := harness.StartCluster(t, 3, nil, harness.StableLeader).Roles()
	run := folderImporter(t, sampleFolder(), followers[0])
	for _, flag := range []string{"--follow", "--delete", "--overwrite", "--read-through", "--versions=false", "--from-profile=p"} {
		require.Contains(t, run(2, flag), "MinIO's data folder")
	}
	require.Contains(t, run(0, "--dry-run"), "the copy needs 293")
	require.Contains(t, run(8, "--verify"), "missing: minikv/k")
	run(0, "--prefix", "k")
	require.Equal(t, []string{"k"}, harness.ListKeys(t, followers[1].AWS(), "minikv"))
	require.Empty(t, harness.ListKeys(t, followers[1].AWS(), "photos"))
	run(0, "--users")
	requireSample(t, followers[1])
	run(0, "--users", "--verify")

	client := followers[1].AWS()
	require.NoError(t, harness.PutKey(t.Context(), client, "minikv", "k", []byte("newer")))
	require.Contains(t, run(8), "changed here: minikv/k")
	require.Equal(t, "newer", string(harness.Get(t, client, "minikv", "k")))

	unversioned := followers[1].Bucket(t)
	require.NoError(t, harness.PutKey(t.Context(), client, unversioned, "own", nil))
	require.Contains(t, run(1, "--bucket", "photos="+unversioned, "--accept-loss", "versioning"), "already in use without it")
	require.Equal(t, []string{"own"}, harness.ListKeys(t, client, unversioned))
}
