package console

import (
	"io"
	"net/http"
	"time"
)

const (
	writePieceMax  = 256 << 10       // how many bytes one write deadline covers
	discardTimeout = 5 * time.Second // how long net/http may read a body that the handler has left
)

// timedExchange is the body of a request and its response. It ends a read or write that makes no
// progress: the console's connections do not, unlike those of the S3 port. Errors of deadlines are
// ignored, since they mean that the connection is closed, which the read or write reports.
type timedExchange struct {
	http.ResponseWriter
	body    io.Reader
	control *http.ResponseController
	idle    time.Duration
	ended   bool // the body has been read, or has failed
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
	if err == io.EOF { // the deadline would cancel the request while it is being handled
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

// Unwrap is for http.ResponseController.
func (t *timedExchange) Unwrap() http.ResponseWriter { return t.ResponseWriter }

// finish is called after the handler.
func (t *timedExchange) finish() {
	if !t.ended {
		_ = t.control.SetReadDeadline(time.Now().Add(min(t.idle, discardTimeout)))
	}
}
