package harness

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"
	"github.com/stretchr/testify/require"

	"minikv/internal/throttle"
)

// Noise returns n incompressible pseudo-random bytes, which depend only on the seed.
func Noise(seed uint64, n int) []byte {
	b := make([]byte, n)
	r := rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8), byte(seed >> 16), byte(seed >> 24)})
	_, _ = r.Read(b)
	return b
}

// Get reads an object.
func Get(t *testing.T, c *s3.Client, bucket, key string) []byte {
	t.Helper()
	out, err := c.GetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: &key})
	require.NoError(t, err, "get %q", key)
	defer func() { _ = out.Body.Close() }()
	// Allocate the whole buffer up front, because growing it is slow under the race detector.
	b := bytes.NewBuffer(make([]byte, 0, aws.ToInt64(out.ContentLength)+bytes.MinRead))
	_, err = b.ReadFrom(out.Body)
	require.NoError(t, err, "read %q", key)
	require.Equal(t, int64(b.Len()), aws.ToInt64(out.ContentLength))
	return b.Bytes()
}

// Status returns the HTTP status and the S3 error code of an SDK error.
func Status(err error) (int, string) {
	var re interface{ HTTPStatusCode() int }
	var ae smithy.APIError
	st, code := 0, ""
	if errors.As(err, &re) {
		st = re.HTTPStatusCode()
	}
	if errors.As(err, &ae) {
		code = ae.ErrorCode()
	}
	return st, code
}

// RequireStatus fails the test unless err is an SDK error with the HTTP status want and, if code is
// not empty, with that S3 error code.
func RequireStatus(t *testing.T, err error, want int, code string) {
	t.Helper()
	require.Error(t, err)
	st, c := Status(err)
	require.Equal(t, want, st, "%v", err)
	if code != "" {
		require.Equal(t, code, c, "%v", err)
	}
}

// Pause sleeps for d, or until ctx is done.
func Pause(ctx context.Context, d time.Duration) { _ = throttle.Sleep(ctx, d) }

// Repeat returns a reader of n bytes that repeats block. It is seekable, so that the SDK can sign
// it.
func Repeat(block []byte, n int64) io.ReadSeeker { return &repeatReader{block: block, n: n} }

type repeatReader struct {
	block  []byte
	n, off int64
}

func (r *repeatReader) Read(p []byte) (int, error) {
	if r.off >= r.n {
		return 0, io.EOF
	}
	at := r.off % int64(len(r.block))
	m := copy(p[:min(int64(len(p)), r.n-r.off)], r.block[at:])
	r.off += int64(m)
	return m, nil
}

func (r *repeatReader) Seek(off int64, whence int) (int64, error) {
	switch whence {
	case io.SeekStart:
		r.off = off
	case io.SeekCurrent:
		r.off += off
	case io.SeekEnd:
		r.off = r.n + off
	}
	return r.off, nil
}
