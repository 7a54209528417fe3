package transfer

import (
	"context"
	"io"

	"minikv/internal/client/s3client"
)

// resumingReader reads a byte range of an object. If the connection breaks, it opens the rest of
// the range and continues.
type resumingReader struct {
	ctx        context.Context
	open       Reader
	body       io.ReadCloser
	from, left int64
	failed     int   // failed attempts since the last successful read
	err        error // the error that made the reader give up
}

// Resuming returns a reader of an object of the given size. It reads body, and calls open for the
// rest of the object if the connection breaks.
func Resuming(ctx context.Context, body io.ReadCloser, size int64, open Reader) io.ReadCloser {
	return &resumingReader{ctx: ctx, open: open, body: body, left: size}
}

// cause returns the underlying reason for err, the error of a request whose body was r. If reading
// the source failed, it returns that error instead, marked as not retryable.
func (r *resumingReader) cause(err error) error {
	if err != nil && r.err != nil {
		return s3client.Final{Err: r.err}
	}
	return err
}

func (r *resumingReader) Read(b []byte) (int, error) {
	for r.left > 0 {
		if r.body == nil {
			body, err := r.open(r.from, r.left)
			if err != nil {
				r.err = err
				return 0, err
			}
			r.body = body
		}
		n, err := r.body.Read(b[:min(int64(len(b)), r.left)])
		r.from, r.left = r.from+int64(n), r.left-int64(n)
		if n > 0 {
			r.failed = 0
			return n, nil
		}
		if err == nil {
			continue
		}
		r.Close()
		if err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
		if r.failed++; r.failed == s3client.AttemptsMax || !s3client.PauseAfter(r.ctx, r.failed, err) {
			r.err = err
			return 0, err
		}
	}
	return 0, io.EOF
}

func (r *resumingReader) Close() error {
	if r.body == nil {
		return nil
	}
	body := r.body
	r.body = nil
	return body.Close()
}
