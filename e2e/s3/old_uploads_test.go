//go:build e2e

package s3

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/internal/ops"
)

func TestAbandonedUploadsAreNotedAndExpireFromTheirLastPart(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Args: []string{"--lifecycle.day", "1s"}})
	c, bucket, ctx := n.AWS(), n.Bucket(t), t.Context()
	begin := func(key string) *s3.CreateMultipartUploadOutput {
		u, err := c.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{Bucket: &bucket, Key: &key})
		require.NoError(t, err)
		return u
	}
	sendPart := func(u *s3.CreateMultipartUploadOutput) error {
		_, err := c.UploadPart(ctx, &s3.UploadPartInput{Bucket: &bucket, Key: u.Key, UploadId: u.UploadId, PartNumber: new(int32(1)), Body: strings.NewReader("part")})
		return err
	}
	// The active upload is the older one, so an expiry by age would abort it first.
	active, abandoned := begin("active"), begin("abandoned")
	require.NoError(t, sendPart(abandoned))
	isNoted := func(st ops.StatusAnswer) bool {
		return strings.Contains(strings.Join(st.Notes, "\n"), "minikv store --upload-expiry")
	}
	harness.StatusShows(t, n, "the old uploads", isNoted)

	operator.Run(t, n, 2, "store", "--upload-expiry", "0")
	require.NoError(t, sendPart(active))
	operator.Run(t, n, 0, "store", "--upload-expiry", "20s")
	n.Restart()
	harness.Eventually(t, 2*time.Minute, "the expiry", func() error {
		require.NoError(t, sendPart(active))
		_, err := c.ListParts(ctx, &s3.ListPartsInput{Bucket: &bucket, Key: abandoned.Key, UploadId: abandoned.UploadId})
		if _, code := harness.Status(err); code != "NoSuchUpload" {
			return errors.Join(errors.New("the upload is still there"), err)
		}
		return nil
	})
	require.NoError(t, sendPart(active))
	st, _ := harness.StatusOf(t, n)
	require.False(t, isNoted(st))
}
