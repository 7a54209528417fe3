//go:build e2e && long

package migration

import (
	"fmt"
	"os/exec"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// TestImportAfterAKill checks that an import that was killed resumes without copying the same
// objects again.
func TestImportAfterAKill(t *testing.T) {
	t.Parallel()
	s := startStores(t)
	there, here := s.from.AWS(harness.Retries), s.to.AWS(harness.Retries)
	bucket := s.from.Bucket(t)
	fill(t, there, bucket, 300)

	cmd := exec.Command(harness.Binary(t), "import", "--from", s.from.S3, "--bucket", bucket, "--parallel", "1")
	for k, v := range s.env() {
		cmd.Env = append(cmd.Env, k+"="+v)
	}
	require.NoError(t, cmd.Start())
	copied := int32(0)
	harness.Eventually(t, time.Minute, "some objects", func() error {
		out, err := here.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: &bucket})
		if err == nil && aws.ToInt32(out.KeyCount) < 50 {
			err = fmt.Errorf("only %d", aws.ToInt32(out.KeyCount))
		}
		return err
	})
	require.NoError(t, cmd.Process.Kill())
	_ = cmd.Wait()
	out, err := here.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: &bucket})
	require.NoError(t, err)
	copied = aws.ToInt32(out.KeyCount)

	want := visibleProperties(t, there, bucket)
	require.Less(t, int(copied), len(want))
	m := s.report(t, 0, "import", "--from", s.from.S3, "--bucket", bucket)
	require.LessOrEqual(t, m.Buckets[0].Copied, int64(len(want))-int64(copied))
	require.Equal(t, want, visibleProperties(t, here, bucket))
}
