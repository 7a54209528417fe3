//go:build !e2e

package s3

import (
	"bytes"
	"fmt"
	"io"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/inproc"
)

// TestPartCopiesOfFragmentedObjects checks that UploadPartCopy succeeds when the source range has
// more fragments than a part may reference. The part then gets its own copy of the data.
func TestPartCopiesOfFragmentedObjects(t *testing.T) {
	t.Parallel()
	c, b := inproc.Start(t).Bucket()
	u := harness.NewUpload(t, c, b, "src")
	u.Must(1, make([]byte, harness.PartMin))
	u.Must(2, []byte("ab"))
	_, err := u.Complete()
	require.NoError(t, err)
	size := harness.PartMin + 2
	copyTail := func(number int32, from int, ifMatch *string) error {
		out, err := c.UploadPartCopy(t.Context(), &s3.UploadPartCopyInput{
			Bucket: b, Key: &u.Key, UploadId: u.ID, PartNumber: &number, CopySource: aws.String(*b + "/src"),
			CopySourceRange: aws.String(fmt.Sprintf("bytes=%d-%d", from, size-1)), CopySourceIfMatch: ifMatch,
		})
		if err == nil {
			u.Parts = append(u.Parts, types.CompletedPart{PartNumber: &number, ETag: out.CopyPartResult.ETag})
		}
		return err
	}
	for range 3 { // Each round doubles the number of fragments at the object's end.
		u = harness.NewUpload(t, c, b, "src")
		require.NoError(t, copyTail(1, 0, nil))
		require.NoError(t, copyTail(2, harness.PartMin, nil))
		_, err = u.Complete()
		require.NoError(t, err)
		size += size - harness.PartMin
	}
	u = harness.NewUpload(t, c, b, "dst")
	require.ErrorContains(t, copyTail(10000, harness.PartMin, aws.String(`"other"`)), "PreconditionFailed")
	require.NoError(t, copyTail(10000, harness.PartMin, nil)) // The range has 8 fragments, but this part may reference only 3.
	_, err = u.Complete()
	require.NoError(t, err)
	out, err := c.GetObject(t.Context(), &s3.GetObjectInput{Bucket: b, Key: &u.Key})
	require.NoError(t, err)
	defer out.Body.Close()
	got, err := io.ReadAll(out.Body)
	require.NoError(t, err)
	require.Equal(t, bytes.Repeat([]byte("ab"), 8), got)
}
