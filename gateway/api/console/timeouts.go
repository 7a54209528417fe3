package console

import (
	"io"
	"net/http"
	"time"
)

const (
	writePieceMax  = 256 << 10       // maximum number of bytes written under one deadline
	discardTimeout = 5 * time.Second // how long net/http may spend discarding an unread body
)

// timedExchange wraps a request's body and its http.ResponseWriter, and aborts a read or write that
// makes no progress. Unlike those of the S3 port, the console's connections have no such timeout
// themselves. Errors from setting a deadline are ignored, because they mean that the connection is
// closed, which the read or write then reports.
type timedExchange struct {
	http.ResponseWriter
	body    io.Reader
	control *http.ResponseController
	idle    time.Duration
	ended   bool // the body has been read completely, or reading it has failed
}

func newTimedExchange(w http.ResponseWriter, r *http.Request, idle time.Duration) *timedExchange {
	return &timedExchange{ResponseWriter: w, body: r.Body, control: http.NewResponseController(w), idle: idle, ended: r.ContentLength == 0}
}

func (t *timedExchange) Read(p []byte) (int, error) {
	if t.ended {
		return t.body.Read(p)
	}
	_ = t.control.SetReadDeadline(time.Now().Add(t.idle))
	n, err := t.body.Read(p)
	// Clear the deadline, which would otherwise cancel the request while it is still being handled.
	if err == io.EOF {
		_ = t.control.SetReadDeadline(time.Time{})
	}
	t.ended = err != nil
	return n, err
}

func (t *timedExchange) Write(p []byte) (n int, err error) {
	for {
		_ = t.control.SetWriteDeadline(time.Now().Add(t.idle))
		m, err := t.ResponseWriter.Write(p[n:min(len(p), n+writePieceMax)])
		if n += m; err != nil || n == len(p) {
			return n, err
		}
	}
}

// Unwrap lets http.ResponseController reach the underlying writer.
func (t *timedExchange) Unwrap() http.ResponseWriter { return t.ResponseWriter }

// finish limits the time that net/http spends discarding the rest of an unread body. Call it after
// the handler has returned.
func (t *timedExchange) finish() {
	if !t.ended {
		_ = t.control.SetReadDeadline(time.Now().Add(min(t.idle, discardTimeout)))
	}
}
