//go:build e2e

package migration

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// TestReadThrough follows docs/guides/migrate-from-minio.md to switch clients to minikv first and
// copy their objects afterwards. The server is restarted during the migration.
func TestReadThrough(t *testing.T) {
	t.Parallel()
	there := harness.Start(t, harness.Options{})
	here := harness.Start(t, harness.Options{Args: []string{"--reach.allow", "127.0.0.1"}})
	old, now, ctx, photos := there.AWS(), here.AWS(harness.Retries), t.Context(), aws.String("photos")
	put := func(keys ...string) {
		t.Helper()
		for _, key := range keys {
			_, err := old.PutObject(ctx, &s3.PutObjectInput{Bucket: photos, Key: &key, Body: strings.NewReader("old " + key)})
			require.NoError(t, err)
		}
	}
	_, err := old.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: photos})
	require.NoError(t, err)
	put("a", "b", "c")
	run := func(code int, args ...string) string {
		t.Helper()
		r := harness.Command(t, map[string]string{
			"MINIKV_ENDPOINT": here.REST, "MINIKV_S3_ENDPOINT": here.S3, "MINIKV_ACCESS_KEY": harness.RootUser, "MINIKV_SECRET_KEY": harness.RootPassword,
			"AWS_ACCESS_KEY_ID": harness.RootUser, "AWS_SECRET_ACCESS_KEY": harness.RootPassword,
		}, args...)
		require.Equal(t, code, r.Code, "%s%s", r.Out, r.Err)
		return r.Out + r.Err
	}
	require.Contains(t, run(0, "import", "--read-through", "--from", there.S3, "--bucket", "photos"), "3 objects copied")
	require.Contains(t, run(0, "origin", "list"), "photos  "+there.S3)
	require.Contains(t, run(0, "status"), "minikv origin end")
	_, err = now.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: photos, Key: aws.String("b")})
	require.NoError(t, err)
	put("d", "e")
	require.Equal(t, "old d", string(harness.Get(t, now, "photos", "d")))
	here.Restart()
	list := func() (all string) {
		l, err := now.ListObjectsV2(ctx, &s3.ListObjectsV2Input{Bucket: photos})
		require.NoError(t, err)
		for _, o := range l.Contents {
			all += *o.Key
		}
		return all
	}
	require.Equal(t, "acde", list())
	require.Contains(t, run(1, "origin", "end", "photos"), "only at the origin")
	require.Contains(t, run(0, "origin", "copy", "photos"), "2 objects copied")
	run(0, "origin", "end", "photos")
	there.Kill()
	require.Equal(t, "acde", list())
	require.Equal(t, "old e", string(harness.Get(t, now, "photos", "e")))
}
