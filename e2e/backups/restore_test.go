//go:build e2e

package backups

import (
	"encoding/json"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

func TestRestoreNeedsOnlyTheRepositoryAndItsPassphrase(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	n := harness.Start(t, harness.Options{Disks: 4, Args: r.serveFlags("--code", "2+2", "--encrypt")})
	bucket, sizes := n.Bucket(t), []int{0, 100, 2000, 70_000, 9 << 20}
	for _, size := range sizes {
		require.NoError(t, harness.PutKey(t.Context(), n.AWS(), bucket, strconv.Itoa(size), harness.Noise(1, size)))
	}
	var key struct{ AccessKeyID, SecretAccessKey string }
	require.NoError(t, json.Unmarshal([]byte(run(t, n, 0, "user", "add", "app", "--policy", "readwrite", "--json").Out), &key))
	run(t, n, 0, "repo", "init")
	run(t, n, 0, "repo", "backup")
	n.Kill()

	r.offline(0, "repo", "verify", "--deep")
	data := t.TempDir()
	r.offline(0, "restore", "--data", data)
	n = harness.Start(t, harness.Options{Data: data, Args: r.serveFlags()})
	for _, size := range sizes {
		require.Equal(t, harness.Noise(1, size), harness.Get(t, n.AWSAs(key.AccessKeyID, key.SecretAccessKey), bucket, strconv.Itoa(size)))
	}
	run(t, n, 0, "verify", "--deep")
	require.Contains(t, run(t, n, 1, "repo", "backup").Err, "minikv repo adopt")
	run(t, n, 8, "status")
	run(t, n, 0, "repo", "adopt")
	run(t, n, 0, "repo", "backup")
	run(t, n, 0, "status")
}
