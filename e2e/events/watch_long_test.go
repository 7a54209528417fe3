//go:build e2e && long

package events

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/s3test"
)

// TestWatchWithMinIOClient checks that MinIO's real mc can watch a bucket, and keep a mirror of it
// up to date.
func TestWatchWithMinIOClient(t *testing.T) {
	mc, err := exec.LookPath("mc")
	require.NoError(t, err)
	n, config := harness.Start(t, harness.Options{}), t.TempDir()
	aliases := fmt.Sprintf(`{"version":"10","aliases":{"s":{"url":%q,"accessKey":%q,"secretKey":%q,"api":"S3v4","path":"auto"}}}`, n.S3, harness.RootUser, harness.RootPassword)
	require.NoError(t, os.WriteFile(filepath.Join(config, "config.json"), []byte(aliases), 0o600))
	c := n.AWS()
	for _, bucket := range []string{"photos", "copy"} {
		_, err := c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &bucket})
		require.NoError(t, err)
	}
	next := startLineReader(t, nil, mc, "--config-dir", config, "--json", "watch", "s/photos")
	startLineReader(t, nil, mc, "--config-dir", config, "mirror", "--watch", "--remove", "s/photos", "s/copy")
	harness.AwaitMetric(t, n, "minikv_watch_streams", 2)
	mirrored := func(want error) {
		harness.Eventually(t, time.Minute, "mc mirror", func() error {
			_, err := c.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: new("copy"), Key: new("dir/a b+c")})
			if (err == nil) != (want == nil) {
				return errors.Join(err, want)
			}
			return nil
		})
	}
	s3test.PutAll(t, c, "photos", map[string]string{"dir/a b+c": "cat"})
	require.Contains(t, next(), `"size":3,"path":"`+n.S3+`/photos/dir/a b+c","type":"s3:ObjectCreated:Put"`)
	mirrored(nil)
	s3test.DeleteAll(t, c, "photos", "dir/a b+c")
	require.Contains(t, next(), `"type":"s3:ObjectRemoved:Delete"`)
	mirrored(io.EOF)
}
