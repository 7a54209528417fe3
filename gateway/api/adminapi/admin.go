package adminapi

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"minikv/internal/errs"
	"minikv/internal/ops"
)

// Prefix is the path prefix of all admin operations.
const Prefix = "/admin/v1/"

// runningMax bounds the number of admin operations that run concurrently through one node.
const runningMax = 32

// heartbeatInterval is how often an empty line is written to the response of a job, so that the
// client and the server can each detect a dead connection.
const heartbeatInterval = 10 * time.Second

// Handler serves admin operations over HTTP.
type Handler struct {
	caller  ops.Caller
	running chan struct{} // a semaphore with one element per running operation
}

// New returns a Handler that runs operations through c.
func New(c ops.Caller) *Handler {
	return &Handler{caller: c, running: make(chan struct{}, runningMax)}
}

// Error is an HTTP-level error in a request, such as an unknown operation or a wrong method. Other
// failures are errors from internal/errs.
type Error struct {
	Status  int
	Code    string
	Message string
	Allow   string // the value of the Allow header, with status 405
}

func (e *Error) Error() string { return fmt.Sprintf("%s (%d): %s", e.Code, e.Status, e.Message) }

// Serve runs the operation name, which is the request's path after Prefix. The request must already
// be authorized. If Serve returns an error, the caller must send the error response, or abort the
// connection if a response has already begun.
func (h *Handler) Serve(w http.ResponseWriter, r *http.Request, name string, body io.Reader) error {
	spec, ok := ops.Find(name)
	if !ok {
		return &Error{Status: http.StatusNotFound, Code: "NoSuchOperation", Message: "There is no operation " + strconv.Quote(name) + "."}
	}
	request, err := h.readRequest(r, spec, body)
	if err != nil {
		return err
	}
	// Live streams have their own limit, and must not take the slots of other operations.
	if spec.Stream {
		return h.serveJob(w, r, spec, request)
	}
	select {
	case h.running <- struct{}{}:
		defer func() { <-h.running }()
	default:
		return errs.E(name, errs.SlowDown, "%d operations are running; try again", runningMax)
	}
	switch spec.Kind {
	case ops.Job:
		return h.serveJob(w, r, spec, request)
	case ops.Bytes:
		return h.serveBytes(w, r, spec, request)
	}
	answer, err := h.caller.Operate(r.Context(), spec, request, discardSink{})
	if err != nil {
		return err
	}
	setHeaders(w, "application/json")
	w.Header()["Content-Length"] = []string{strconv.Itoa(len(answer) + 1)}
	w.WriteHeader(http.StatusOK)
	_, err = w.Write(append(answer, '\n'))
	return err
}

// readRequest checks the request's method and query, and returns its JSON body. It returns nil for
// a GET.
func (h *Handler) readRequest(r *http.Request, spec ops.Spec, body io.Reader) ([]byte, error) {
	if r.URL.RawQuery != "" && r.URL.Query().Get("X-Amz-Signature") == "" {
		return nil, &Error{Status: http.StatusBadRequest, Code: "InvalidArgument", Message: "Operations take their parameters as JSON in the body."}
	}
	switch {
	case r.Method == http.MethodPost:
	case r.Method == http.MethodGet && (spec.Kind == ops.Ask || spec.Kind == ops.Bytes):
		return nil, nil
	case spec.Kind == ops.Ask || spec.Kind == ops.Bytes:
		return nil, methodNotAllowed("GET, POST")
	default:
		return nil, methodNotAllowed("POST")
	}
	b, err := io.ReadAll(io.LimitReader(body, ops.RequestMax+1))
	if err != nil {
		return nil, err
	}
	if len(b) > ops.RequestMax {
		return nil, errs.E(spec.Name, errs.LimitExceeded, "the request has more than %d bytes", ops.RequestMax)
	}
	return b, nil
}

func methodNotAllowed(allow string) *Error {
	return &Error{Status: http.StatusMethodNotAllowed, Code: "MethodNotAllowed", Message: "This operation takes " + allow + ".", Allow: allow}
}

func setHeaders(w http.ResponseWriter, contentType string) {
	w.Header()["Content-Type"] = []string{contentType}
	w.Header()["Cache-Control"] = []string{"no-store"}
}

// discardSink is an ops.Sink that discards all output.
type discardSink struct{}

func (discardSink) Event([]byte) error { return nil }
func (discardSink) Chunk([]byte) error { return nil }

// line is one JSON line in the response of a job. Only one of its fields is set.
type line struct {
	Event  json.RawMessage `json:"event,omitempty"`
	Result json.RawMessage `json:"result,omitempty"`
	Error  *Failure        `json:"error,omitempty"`
}

// Failure describes the error of an operation. It is the last line of the response of a job that
// fails after its response has begun.
type Failure struct {
	Status  int    `json:"status"`
	Code    string `json:"code"`
	Message string `json:"message"`
}

// serveJob runs a job, and streams its events and its result as JSON lines. If the job fails before
// the first line, serveJob returns the error so that the client gets an ordinary error response.
func (h *Handler) serveJob(w http.ResponseWriter, r *http.Request, spec ops.Spec, request []byte) error {
	type step struct {
		line
		wrote chan error
	}
	ctx := r.Context()
	steps := make(chan step)
	send := func(l line) error {
		s := step{l, make(chan error, 1)}
		select {
		case steps <- s:
			return <-s.wrote
		case <-ctx.Done():
			return errs.Wrap(spec.Name, ctx.Err())
		}
	}
	type end struct {
		answer []byte
		err    error
	}
	ended := make(chan end, 1)
	go func() {
		answer, err := h.caller.Operate(ctx, spec, request, sinkFunc(func(event []byte) error { return send(line{Event: event}) }))
		ended <- end{answer, err}
	}()
	out := lineWriter{w: w}
	beat := time.NewTicker(heartbeatInterval)
	defer beat.Stop()
	for {
		select {
		case s := <-steps:
			s.wrote <- out.write(s.line)
		case <-beat.C:
			out.heartbeat()
		case e := <-ended:
			if e.err == nil {
				return out.write(line{Result: e.answer})
			}
			if !out.begun {
				return e.err
			}
			f := FailureOf(e.err)
			return out.write(line{Error: &f})
		}
	}
}

type sinkFunc func(event []byte) error

func (f sinkFunc) Event(b []byte) error { return f(b) }
func (sinkFunc) Chunk([]byte) error     { return nil }

// lineWriter writes JSON lines to a response and flushes each one.
type lineWriter struct {
	w     http.ResponseWriter
	begun bool
}

func (l *lineWriter) write(v line) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return l.writeRaw(append(b, '\n'))
}

// heartbeat writes an empty line. It ignores errors, because writing the next real line reports
// them.
func (l *lineWriter) heartbeat() { _ = l.writeRaw([]byte("\n")) }

func (l *lineWriter) writeRaw(b []byte) error {
	if !l.begun {
		setHeaders(l.w, "application/x-ndjson")
		l.w.Header()["X-Accel-Buffering"] = []string{"no"} // disables response buffering in nginx
		l.w.WriteHeader(http.StatusOK)
		l.begun = true
	}
	if _, err := l.w.Write(b); err != nil {
		return err
	}
	return http.NewResponseController(l.w).Flush()
}

// serveBytes runs an operation that produces a byte stream, and copies the stream to the response.
// If the operation fails midway, the caller of Serve aborts the connection, so the client sees that
// the response is incomplete (H2).
func (h *Handler) serveBytes(w http.ResponseWriter, r *http.Request, spec ops.Spec, request []byte) error {
	out := &byteSink{w: w}
	if _, err := h.caller.Operate(r.Context(), spec, request, out); err != nil {
		return err
	}
	return out.Chunk(nil)
}

// byteSink is an ops.Sink that writes chunks to an HTTP response.
type byteSink struct {
	w     http.ResponseWriter
	begun bool
}

func (*byteSink) Event([]byte) error { return nil }

func (o *byteSink) Chunk(b []byte) error {
	if !o.begun {
		setHeaders(o.w, "application/octet-stream")
		o.w.WriteHeader(http.StatusOK)
		o.begun = true
	}
	if len(b) == 0 {
		return nil
	}
	_, err := o.w.Write(b)
	return err
}
