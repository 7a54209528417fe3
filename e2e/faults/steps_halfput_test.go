//go:build e2e

package faults

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/s3test"
)

// halfPut is a PUT that has sent half of its body and waits to send the rest.
type halfPut struct {
	v    content
	rest chan struct{} // closed to send the rest of the body
	done chan error
}

var errTestEnded = errors.New("the test has ended")

// pausingReader returns the first half of a body immediately, and the second half after rest is
// closed.
type pausingReader struct {
	r        io.Reader
	mid      int
	read     int
	rest     <-chan struct{}
	end      <-chan struct{}
	halfRead chan struct{} // closed when the first half has been read
}

func (h *pausingReader) Read(p []byte) (int, error) {
	if h.read >= h.mid && h.halfRead != nil {
		close(h.halfRead)
		h.halfRead = nil
		select {
		case <-h.rest:
		case <-h.end:
			return 0, errTestEnded
		}
	}
	if h.halfRead != nil {
		p = p[:min(len(p), h.mid-h.read)]
	}
	n, err := h.r.Read(p)
	h.read += n
	return n, err
}

func (r *faultRun) beginPut(key string, size int, at *harness.Node) {
	r.t.Helper()
	v := content{seed: uint64(len(key)) + 77, size: size}
	p := &halfPut{v: v, rest: make(chan struct{}), done: make(chan error, 1)}
	h := &pausingReader{r: bytes.NewReader(v.bytes()), mid: size / 2, rest: p.rest, end: r.t.Context().Done(), halfRead: make(chan struct{})}
	halfRead := h.halfRead
	r.mayContain(key, v)
	r.puts[key] = p
	go func() { p.done <- s3test.PutStream(r.t.Context(), at, r.bucket, key, h, int64(size)) }()
	select {
	case <-halfRead:
	case err := <-p.done:
		require.NoError(r.t, err, "the put ended before half of it was sent")
	}
}

func (r *faultRun) finishPut(key string, mayFail bool) error {
	p := r.puts[key]
	if p == nil {
		return fmt.Errorf("no put of %s was begun", key)
	}
	close(p.rest)
	select {
	case err := <-p.done:
		if err == nil {
			r.setContent(key, p.v)
			return nil
		}
		r.t.Logf("    put of %s: %v", key, err)
		if mayFail {
			return nil
		}
		return err
	case <-time.After(3 * faultResponseMax):
		return errors.New("the put was not answered")
	}
}
