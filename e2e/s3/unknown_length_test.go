//go:build e2e

package s3

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"testing"
	"testing/iotest"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/testutil/testenv"
)

// TestUploadsOfUnknownLength checks that a body without a Content-Length, such as one piped into
// curl, is stored completely or not at all, on both the S3 and REST ports.
func TestUploadsOfUnknownLength(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "curl")
	const blob = 4 << 20
	n := harness.Start(t, harness.Options{})
	c, bucket := n.AWS(), n.Bucket(t)
	rest := "minikv" // the bucket that the REST port serves
	curl := func(body []byte, args ...string) {
		t.Helper()
		cmd := exec.Command("curl", append(args, "-sS", "--fail-with-body", "-H", "Expect: 100-continue", "-T", "-")...)
		cmd.Stdin = bytes.NewReader(body)
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%q: %s", args, out)
	}
	who := harness.RootUser + ":" + harness.RootPassword
	sizes := []int{0, 1, 1000, blob, 2*blob + 7}
	for _, size := range sizes {
		key, body := fmt.Sprint(size), harness.Noise(uint64(size), size)
		curl(body, n.S3+"/"+bucket+"/"+key, "-u", who, "--aws-sigv4", "aws:amz:us-east-1:s3", "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD")
		curl(body, n.REST+"/"+key, "-u", who)
	}
	p := s3.NewPresignClient(c)
	u := harness.NewUpload(t, c, &bucket, "parts")
	part, err := p.PresignUploadPart(t.Context(), &s3.UploadPartInput{Bucket: &bucket, Key: &u.Key, UploadId: u.ID, PartNumber: aws.Int32(1)})
	require.NoError(t, err)
	curl(harness.Noise(1, harness.PartMin+1), part.URL)
	listed, err := c.ListParts(t.Context(), &s3.ListPartsInput{Bucket: &bucket, Key: &u.Key, UploadId: u.ID})
	require.NoError(t, err)
	require.Len(t, listed.Parts, 1)
	u.Parts = []types.CompletedPart{{PartNumber: aws.Int32(1), ETag: listed.Parts[0].ETag}}
	_, err = u.Complete()
	require.NoError(t, err)

	cut, err := p.PresignPutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: aws.String("cut")})
	require.NoError(t, err)
	gone := errors.New("the program that writes has died")
	for _, url := range []string{cut.URL, n.REST + "/cut"} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, url, io.MultiReader(bytes.NewReader(harness.Noise(1, blob+1)), iotest.ErrReader(gone)))
		require.NoError(t, err)
		if url != cut.URL {
			req.SetBasicAuth(harness.RootUser, harness.RootPassword)
		}
		_, err = n.HTTPClient().Do(req)
		require.ErrorIs(t, err, gone)
	}
	n.Restart()
	for _, size := range sizes {
		for _, b := range []string{bucket, rest} {
			require.True(t, bytes.Equal(harness.Noise(uint64(size), size), harness.Get(t, c, b, fmt.Sprint(size))), "%s, %d bytes", b, size)
		}
	}
	require.True(t, bytes.Equal(harness.Noise(1, harness.PartMin+1), harness.Get(t, c, bucket, u.Key)))
	require.Len(t, harness.ListKeys(t, c, bucket), len(sizes)+1)
	require.Len(t, harness.ListKeys(t, c, rest), len(sizes))
}
