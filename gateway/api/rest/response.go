package rest

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"strconv"
	"time"

	"minikv/gateway/objects"
	"minikv/gateway/server/httpserver"
	"minikv/internal/errs"
	"minikv/sigv4"
)

// response is the http.ResponseWriter of a REST request. It renews the write deadline as the
// response progresses, so that a slow client is served and a stalled one times out.
type response struct {
	*httpserver.Call
	body    io.Writer // writes to Call, and reports the progress to the port's budget
	control *http.ResponseController
	idle    time.Duration
	renewed time.Time
	terms   *objects.Terms
	held    Held // the memory of a listing, or nil
}

// writeMax is the most bytes that are written in one call before the deadline can be renewed.
const writeMax = 256 << 10

// WriteHeader implements http.ResponseWriter. It adds the Requester Pays header if the caller is
// charged.
func (w *response) WriteHeader(status int) {
	if w.terms.Charged && status < http.StatusBadRequest {
		w.Header()["x-amz-request-charged"] = []string{"requester"}
	}
	w.Call.WriteHeader(status)
}

func (w *response) Write(p []byte) (n int, err error) {
	for {
		if now := time.Now(); now.Sub(w.renewed) > w.idle/8 {
			_ = w.control.SetWriteDeadline(now.Add(w.idle)) // only test writers lack deadlines
			w.renewed = now
		}
		m, err := w.body.Write(p[n:min(len(p), n+writeMax)])
		n += m
		if w.held != nil {
			w.held.Got(m)
		}
		if err != nil || n == len(p) {
			return n, err
		}
	}
}

// interrupt makes a blocked write of the response time out.
func (w *response) interrupt() {
	_ = w.control.SetWriteDeadline(time.Unix(1, 0)) // only test writers lack deadlines
}

// requestBody reads a request's body. It renews the read deadline as bytes arrive, and converts
// read errors to error responses.
type requestBody struct {
	call        *httpserver.Call
	src         io.Reader
	control     *http.ResponseController
	idle        time.Duration
	renewed     time.Time
	deadlineSet bool
	ended       bool
}

func (b *requestBody) Read(p []byte) (int, error) {
	if now := time.Now(); now.Sub(b.renewed) > b.idle/8 {
		_ = b.control.SetReadDeadline(now.Add(b.idle)) // only test writers lack deadlines
		b.renewed, b.deadlineSet = now, true
	}
	n, err := b.call.Read(b.src, p)
	switch {
	case err == io.EOF:
		b.ended = true
		// Clear the deadline, which would otherwise cancel the request while its write is being
		// committed.
		if b.deadlineSet {
			_ = b.control.SetReadDeadline(time.Time{})
		}
	case errors.Is(err, os.ErrDeadlineExceeded):
		// The expired deadline stays in place, so that net/http does not wait for the rest of the body.
		return n, newError(http.StatusBadRequest, "RequestTimeout", "Timed out waiting for the request body.")
	case errors.Is(err, io.ErrUnexpectedEOF):
		return n, newError(http.StatusBadRequest, "IncompleteBody", "The connection closed before the whole body was received.")
	case err != nil && !isKnownError(err): // malformed chunks or a failed connection
		return n, &Error{Code: "IncompleteBody", Message: "The body could not be read: " + err.Error() + ".", status: http.StatusBadRequest}
	}
	return n, err
}

// interrupt makes a blocked read of the body time out.
func (b *requestBody) interrupt() {
	_ = b.control.SetReadDeadline(time.Unix(1, 0)) // only test writers lack deadlines
}

// isKnownError reports whether errorOf has a specific response for err, as opposed to a generic
// internal error.
func isKnownError(err error) bool {
	var (
		own   *Error
		sig   *sigv4.Error
		large *http.MaxBytesError
	)
	return errors.As(err, &own) || errors.As(err, &sig) || errors.As(err, &large) || errs.KindOf(err) != errs.Other
}

// release sets a short read deadline if the handler never read the body, to bound the time that
// net/http spends discarding it.
func (b *requestBody) release() {
	if !b.ended && !b.deadlineSet {
		_ = b.control.SetReadDeadline(time.Now().Add(min(b.idle, 5*time.Second)))
	}
}

// json writes a response with the given status and v as its JSON body.
func (c *call) json(status int, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	c.sendJSON(status, append(b, '\n'))
	return nil
}

// sendJSON writes a response with the given status and the encoded JSON body b.
func (c *call) sendJSON(status int, b []byte) {
	c.writeJSONHeader(status, len(b))
	if c.HTTP.Method != http.MethodHead {
		if _, err := c.w.Write(b); err != nil && c.Cause == nil { // keep an earlier cause, such as the error being sent
			c.Cause = err
		}
	}
}

func (c *call) writeJSONHeader(status, length int) {
	h := c.w.Header()
	h["Content-Type"] = []string{"application/json"}
	h["Content-Length"] = []string{strconv.Itoa(length)}
	if h["Cache-Control"] == nil {
		h["Cache-Control"] = []string{"no-store"}
	}
	c.w.WriteHeader(status)
}
