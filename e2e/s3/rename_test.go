//go:build !e2e

package s3

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
)

func TestS3APIRenameObject(t *testing.T) {
	t.Parallel()
	p := inproc.Start(t)
	c, b := p.Bucket()
	body := noise(1, 5<<20+17)
	put := func(key string, body []byte) *s3.PutObjectOutput {
		t.Helper()
		out, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: b, Key: &key, Body: bytes.NewReader(body), ContentType: aws.String("text/x"),
			Metadata: map[string]string{"color": "blue"}, Tagging: aws.String("a=1"), ChecksumAlgorithm: types.ChecksumAlgorithmCrc32})
		require.NoError(t, err)
		return out
	}
	head := func(key string) (*s3.HeadObjectOutput, error) {
		out, err := c.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: b, Key: &key, ChecksumMode: types.ChecksumModeEnabled})
		if err == nil {
			out.ResultMetadata = (&s3.HeadObjectOutput{}).ResultMetadata
		}
		return out, err
	}
	rename := func(from, to string, change ...func(*s3.RenameObjectInput)) error {
		in := &s3.RenameObjectInput{Bucket: b, Key: &to, RenameSource: &from}
		for _, f := range change {
			f(in)
		}
		_, err := c.RenameObject(t.Context(), in)
		return err
	}
	first := put("old name+", body)
	before, err := head("old name+")
	require.NoError(t, err)
	written := p.Blobs.Prepared.Load()
	require.NoError(t, rename("old%20name%2B", "new"))
	require.Equal(t, written, p.Blobs.Prepared.Load(), "no bytes move")
	after, err := head("new")
	require.NoError(t, err)
	require.Equal(t, before, after, "Last-Modified, too")
	_, err = head("old name+")
	requireStatus(t, err, 404, "NotFound")
	require.True(t, bytes.Equal(body, get(t, c, *b, "new")))

	// The SDK retries a request with the same client token if the response was lost. The retry must
	// have no effect, even if the source key exists again.
	again := func(in *s3.RenameObjectInput) { in.ClientToken = aws.String("token") }
	require.NoError(t, rename("new", "newer", again))
	put("new", []byte("next"))
	require.NoError(t, rename("new", "newer", again))
	require.Equal(t, "next", string(get(t, c, *b, "new")))
	requireStatus(t, rename("new", "other", again), 400, "IdempotencyParameterMismatch")

	hourAgo, now := aws.Time(time.Now().Add(-time.Hour)), aws.Time(time.Now())
	for i, change := range []func(*s3.RenameObjectInput){
		func(in *s3.RenameObjectInput) { in.SourceIfMatch = first.ETag },
		func(in *s3.RenameObjectInput) { in.SourceIfNoneMatch = aws.String("*") },
		func(in *s3.RenameObjectInput) { in.SourceIfModifiedSince = now },
		func(in *s3.RenameObjectInput) { in.SourceIfUnmodifiedSince = hourAgo },
		func(in *s3.RenameObjectInput) { in.DestinationIfNoneMatch = aws.String("*") },
		func(in *s3.RenameObjectInput) {
			in.DestinationIfMatch = aws.String(`"00000000000000000000000000000000"`)
		},
		func(in *s3.RenameObjectInput) { in.DestinationIfModifiedSince = now },
		func(in *s3.RenameObjectInput) { in.DestinationIfUnmodifiedSince = hourAgo },
	} {
		err := rename("new", "newer", change)
		require.Error(t, err, "condition %d", i)
		requireStatus(t, err, 412, "PreconditionFailed")
	}
	requireStatus(t, rename("none", "newer"), 404, "NoSuchKey")
	requireStatus(t, rename("new", "none", func(in *s3.RenameObjectInput) { in.DestinationIfMatch = first.ETag }), 404, "NoSuchKey")
	require.NoError(t, rename(*b+"/new", "newer", func(in *s3.RenameObjectInput) { in.DestinationIfMatch = first.ETag }), "with the bucket, as AWS's examples have it")
	require.Equal(t, "next", string(get(t, c, *b, "newer")))
	_, err = head("new")
	requireStatus(t, err, 404, "NotFound")

	// A rename source can have two readings: with or without the bucket name, and with "+" as a space
	// or a plus. A repeated rename must not fall back to the second reading and overwrite the
	// destination with another object.
	for source, other := range map[string]string{*b + "/x": "x", "x+y": "x+y"} {
		put(strings.ReplaceAll(source, "+", " "), []byte("meant"))
		put(other, []byte("other"))
		require.NoError(t, rename(source, "to"))
		again := rename(source, "to")
		requireStatus(t, again, 404, "NoSuchKey")
		require.ErrorContains(t, again, `can also mean the key "`+other+`"`)
		require.Equal(t, "meant", string(get(t, c, *b, "to")))
		require.Equal(t, "other", string(get(t, c, *b, other)))
	}
	require.NoError(t, rename("x+y", "free"), "a plus that was not encoded")
}
