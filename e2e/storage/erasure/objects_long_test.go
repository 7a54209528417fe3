//go:build e2e && long

package erasure

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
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

// TestAnOlderGatewayServesNoCodedOrCompressedBytes checks that a gateway of release 2790657
// responds with a 5xx error, and never with wrong bytes, for erasure-coded and compressed objects.
// The compression setting alone must not raise the format level.
func TestAnOlderGatewayServesNoCodedOrCompressedBytes(t *testing.T) {
	t.Parallel()
	f := harness.StartFleet(t, harness.Plan{Coordinators: 1, Volumes: 4, Gateways: 2, Release: true, ReleaseCommit: harness.SecondRelease})
	g, old := f.Gateways()[0], f.Gateways()[1]
	g.Set("--compression", "on")
	for _, n := range append(f.Volumes(), f.Coordinators()[0], g) {
		require.NoError(t, n.Stop())
		n.SetRelease(false)
		n.Run()
	}
	bucket, c, text := g.Bucket(t), g.AWS(harness.Retries), compressible(1, 100_000)
	require.NoError(t, harness.PutKey(t.Context(), c, bucket, "before", text))
	mustRun(t, g, "storage", "set", "--compress", "off")
	st, _ := harness.StatusOf(t, g)
	require.Contains(t, strings.Join(st.Notes, "\n"), "compression on has no effect")

	// The format level cannot be raised while the older gateway runs.
	require.NoError(t, old.Stop())
	harness.Eventually(t, time.Minute, "volumes that can hold pieces", func() error {
		return g.Operate("pool/add", map[string]any{"code": "2+2", "default": true, "yes": true}, new(map[string]any))
	})
	mustRun(t, g, "storage", "set", bucket, "--compress", "on")
	old.Run()
	want := map[string][]byte{"compressed replicas": text, "2+2": harness.Noise(2, 1<<20), "compressed 2+2": compressible(3, 1<<20)}
	for form, body := range want {
		harness.Eventually(t, time.Minute, form, func() error {
			require.NoError(t, harness.PutKey(t.Context(), c, bucket, form, body))
			if got := storageFormOf(t, g, bucket, form); got != form {
				return fmt.Errorf("stored as %s", got)
			}
			return nil
		})
		_, err := old.AWS().GetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: &form})
		status, _ := harness.Status(err)
		require.GreaterOrEqual(t, status, 500, "%s: %v", form, err)
	}
	require.Equal(t, text, harness.Get(t, old.AWS(harness.Retries), bucket, "before"))
	requireObjects(t, g, bucket, want)
}
