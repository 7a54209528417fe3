package rest

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"strconv"
	"time"

	"minikv/gateway/door"
	"minikv/gateway/objects"
	"minikv/internal/errs"
	"minikv/sigv4"
)

// response is the answer: it renews the deadline at every write, so that a slow client lives and
// a dead one does not.
type response struct {
	*door.Call
	control *http.ResponseController
	idle    time.Duration
	renewed time.Time
	terms   *objects.Terms
}

// writeMax is how much one deadline covers.
const writeMax = 256 << 10

// WriteHeader sends the header.
func (w *response) WriteHeader(status int) {
	if w.terms.Charged && status < http.StatusBadRequest {
		w.Header()["x-amz-request-charged"] = []string{"requester"}
	}
	w.Call.WriteHeader(status)
}

func (w *response) Write(p []byte) (n int, err error) {
	for {
		if now := time.Now(); now.Sub(w.renewed) > w.idle/8 {
			_ = w.control.SetWriteDeadline(now.Add(w.idle)) // unsupported only in tests
			w.renewed = now
		}
		m, err := w.Call.Write(p[n:min(len(p), n+writeMax)])
		n += m
		if err != nil || n == len(p) {
			return n, err
		}
	}
}

// interrupt makes a write that waits time out.
func (w *response) interrupt() {
	_ = w.control.SetWriteDeadline(time.Unix(1, 0)) // unsupported only in tests
}

// requestBody reads a request's body with a deadline on progress.
type requestBody struct {
	call        *door.Call
	src         io.Reader
	control     *http.ResponseController
	idle        time.Duration
	renewed     time.Time
	deadlineSet bool
	ended       bool
}

func (b *requestBody) Read(p []byte) (int, error) {
	if now := time.Now(); now.Sub(b.renewed) > b.idle/8 {
		_ = b.control.SetReadDeadline(now.Add(b.idle)) // unsupported only in tests
		b.renewed, b.deadlineSet = now, true
	}
	n, err := b.call.Read(b.src, p)
	switch {
	case err == io.EOF:
		b.ended = true
		if b.deadlineSet { // the deadline would end the request while it is being decided
			_ = b.control.SetReadDeadline(time.Time{})
		}
	case errors.Is(err, os.ErrDeadlineExceeded):
		// The deadline stays, so that net/http does not wait for the rest.
		return n, newError(http.StatusBadRequest, "RequestTimeout", "Timed out waiting for the request body.")
	case errors.Is(err, io.ErrUnexpectedEOF):
		return n, newError(http.StatusBadRequest, "IncompleteBody", "The connection closed before the whole body was received.")
	case err != nil && !isKnownError(err): // the transfer coding, or the connection
		return n, &Error{Code: "IncompleteBody", Message: "The body could not be read: " + err.Error() + ".", status: http.StatusBadRequest}
	}
	return n, err
}

// interrupt makes a read that waits time out.
func (b *requestBody) interrupt() {
	_ = b.control.SetReadDeadline(time.Unix(1, 0)) // unsupported only in tests
}

// isKnownError says that errorOf knows what to answer.
func isKnownError(err error) bool {
	var (
		own   *Error
		sig   *sigv4.Error
		large *http.MaxBytesError
	)
	return errors.As(err, &own) || errors.As(err, &sig) || errors.As(err, &large) || errs.KindOf(err) != errs.Other
}

// release bounds the time that net/http spends on what was not read.
func (b *requestBody) release() {
	if !b.ended && !b.deadlineSet {
		_ = b.control.SetReadDeadline(time.Now().Add(min(b.idle, 5*time.Second)))
	}
}

// json answers a value.
func (c *call) json(status int, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	b = append(b, '\n')
	h := c.w.Header()
	h["Content-Type"] = []string{"application/json"}
	h["Content-Length"] = []string{strconv.Itoa(len(b))}
	if h["Cache-Control"] == nil {
		h["Cache-Control"] = []string{"no-store"}
	}
	c.w.WriteHeader(status)
	if c.HTTP.Method != http.MethodHead {
		if _, err := c.w.Write(b); err != nil && c.Cause == nil { // of an error's answer the error is the cause
			c.Cause = err
		}
	}
	return nil
}
