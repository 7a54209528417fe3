//go:build e2e && long

package erasure

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

func TestCodedAndCompressedObjectsAreImportedAndRestored(t *testing.T) {
	t.Parallel()
	source, n := harness.Start(t, harness.Options{}), harness.Start(t, harness.Options{Disks: 4, Args: []string{"--compression", "on", "--reach.allow", "127.0.0.0/8"}})
	want := map[string][]byte{"text": compressible(1, 2<<20), "noise": harness.Noise(2, 5<<20)}
	from := source.Bucket(t)
	for key, body := range want {
		require.NoError(t, harness.PutKey(t.Context(), source.AWS(), from, key, body))
	}
	bucket := n.Bucket(t)
	require.NoError(t, n.Operate("origin/set", ops.OriginRequest{
		Origin: ops.Origin{Bucket: bucket, Endpoint: source.S3, From: from}, AccessKey: harness.RootUser, SecretKey: harness.RootPassword,
	}, new(map[string]any)))
	requireObjects(t, n, bucket, want)
	mustRun(t, n, "origin", "copy", bucket)
	mustRun(t, n, "origin", "end", bucket)
	source.Kill()
	requireStorageForm(t, n, bucket, "text", "compressed 2+2")
	requireStorageForm(t, n, bucket, "noise", "2+2")

	file := filepath.Join(t.TempDir(), "backup")
	mustRun(t, n, "backup", file)
	require.NoError(t, n.Stop())
	restore := []string{"restore", file}
	for _, disk := range n.Disks {
		require.NoError(t, os.RemoveAll(filepath.Join(disk, "coordinator")))
		restore = append(restore, "--data", disk)
	}
	r := harness.Command(t, nil, restore...)
	require.Zero(t, r.Code, r.Err)
	n.Run()
	requireObjects(t, n, bucket, want)
	_, problems, code := harness.Verify(t, n, "--deep")
	require.Zero(t, code, problems)
}
