package httpserver

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"runtime/debug"
	"strconv"
	"sync"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"minikv/gateway/ratelimit"
	"minikv/gateway/server/audit"
	"minikv/internal/telemetry/tracing"
)

// Call holds the state of one HTTP request that metrics and logs report. It is also the request's
// http.ResponseWriter, which counts the bytes of the response. Each port embeds Call in its own
// request type, which implements Visitor. A Call is not safe for concurrent use.
type Call struct {
	ID        string // the request ID, sent in the response and logged
	Operation string // the operation's name; a metric label, so from a fixed set
	// Quiet marks a frequent request such as a health check. It is logged at debug level and not
	// audited.
	Quiet bool
	// Probe marks a health check or a metrics scrape, which is never traced. It must be set before
	// Begin.
	Probe bool
	// TraceID comes from the request's span or its traceparent header. It is empty if there is
	// neither, or if tracing is off.
	TraceID string
	Status  int            // the HTTP status; 0 until the response header is sent
	In, Out int64          // body bytes received and sent
	Code    string         // the error code of the response; empty on success
	Message string         // the error message of the response
	Cause   error          // the error behind Code, for the log
	Pass    ratelimit.Pass // the rate limits that apply to the request

	// End sets Took, Broken and Alike before it calls Visitor.Line.
	Took   time.Duration
	Broken bool // the response was aborted before it was complete
	// Alike is the number of earlier requests with the same disk-full error whose log lines were
	// suppressed.
	Alike int64

	port     *Port
	carrier  *Port // the port that owns the connection; see Port.carrier
	visitor  Visitor
	audited  bool
	span     tracing.Span
	w        http.ResponseWriter
	r        *http.Request
	start    time.Time
	writeErr error // the error from writing the response, if any
}

// Visitor is a port's own type for one request. It embeds a Call, and supplies the parts of error
// handling and logging that differ between ports.
type Visitor interface {
	call() *Call
	// Panicked sends an internal error response after the handler has panicked. It is called only if
	// no response has begun.
	Panicked()
	// Line appends the port's own fields to the request's log line. fields already holds the request
	// ID, the operation and the method.
	Line(fields []zap.Field) []zap.Field
	// Audited returns the request's audit records. It builds them from r, in which the fields that all
	// ports share are filled in.
	Audited(r audit.Record) []audit.Record
}

// ClientClosed is the Call.Code of a request whose client disconnected, as video players do on
// every seek. It appears in logs and metrics, but never in a response.
const ClientClosed = "ClientClosed"

func (c *Call) call() *Call { return c }

// Began returns the time at which the request began.
func (c *Call) Began() time.Time { return c.start }

// Age returns the time since the request began.
func (c *Call) Age() time.Duration { return time.Since(c.start) }

// Begin starts tracking a request: it assigns the ID, counts the request as running and starts its
// trace span. The caller must defer End immediately afterward.
func (p *Port) Begin(v Visitor, w http.ResponseWriter, r *http.Request) {
	c := v.call()
	c.visitor = v
	c.port = p
	c.w, c.r = w, r
	c.start = time.Now()
	c.ID = p.newID()
	c.carrier = p.carrier(r.Context())
	c.carrier.running.Add(1)
	p.meter.running.Inc()
	c.startSpan()
}

// End records a finished request in the metrics, the trace, the log and the audit log. It must be
// deferred directly, because it recovers from panics. A panic other than http.ErrAbortHandler is
// logged, and gets an error response if no response has begun. If the response cannot be completed,
// End panics with http.ErrAbortHandler to abort the connection.
func (p *Port) End(v Visitor) {
	recovered := recover()
	c := v.call()
	defer c.carrier.running.Add(-1)
	if recovered != nil && recovered != http.ErrAbortHandler {
		p.log.Error("panic", zap.String("request_id", c.ID), zap.Any("panic", recovered), zap.ByteString("stack", debug.Stack()))
		recovered = http.ErrAbortHandler
		if c.Status == 0 {
			recovered = answerPanic(v)
		}
	}
	c.Pass.Ended(c.Status)
	if recovered != nil && c.Left() {
		c.Code = ClientClosed
	}
	c.Took, c.Broken = time.Since(c.start), recovered != nil
	p.meter.observe(c.Operation, c.Status, c.Code, c.Took, c.In, c.Out, c.exemplar())
	c.endSpan()
	p.logRequest(v)
	c.audit(c.Out)
	if recovered != nil {
		panic(recovered)
	}
}

// answerPanic sends the error response for a handler that panicked. Writing it can panic again if
// the client has disconnected; answerPanic then returns the value of that second panic.
func answerPanic(v Visitor) (broken any) {
	defer func() { broken = recover() }()
	v.Panicked()
	return nil
}

// logRequest writes the request's log line.
func (p *Port) logRequest(v Visitor) {
	c := v.call()
	entry := p.log.Check(c.level(), "request")
	if entry == nil {
		return
	}
	// A full disk fails every write, so these log lines are rate-limited.
	if c.Code == "InsufficientStorage" {
		var now bool
		if now, c.Alike = p.diskFullLog.Tell(); !now {
			return
		}
	}
	buf := logFields.Get().(*[logFieldsMax]zap.Field)
	defer func() {
		clear(buf[:]) // the fields would keep the request's memory alive
		logFields.Put(buf)
	}()
	fields := v.Line(append(buf[:0], zap.String("request_id", c.ID), zap.String("operation", c.Operation),
		zap.String("method", c.r.Method)))
	if c.TraceID != "" {
		fields = append(fields, zap.String("trace_id", c.TraceID))
	}
	entry.Write(fields...)
}

// mayWrite reports whether the request's method can change data.
func (c *Call) mayWrite() bool {
	return c.r.Method != http.MethodGet && c.r.Method != http.MethodHead && c.r.Method != http.MethodOptions
}

// audit writes the request's audit records, unless they have already been written. out is the
// length of the response body.
func (c *Call) audit(out int64) {
	if c.port.audit == nil || c.audited || c.Quiet {
		return
	}
	c.audited = true
	c.port.audit.Write(c.mayWrite(), c.visitor.Audited(audit.Record{Time: c.start, RequestID: c.ID, TraceID: c.TraceID, Operation: c.Operation,
		Status: c.Status, Code: c.Code, BytesIn: c.In, BytesOut: out, Seconds: audit.Since(c.start)})...)
}

func (c *Call) level() zapcore.Level {
	serverFault := c.Status >= 500 && c.Status != http.StatusNotImplemented
	switch {
	case c.Quiet:
		return zap.DebugLevel
	case c.Code == ClientClosed:
	case serverFault || c.Broken:
		return zap.WarnLevel
	}
	return zap.InfoLevel
}

// logFieldsMax is the largest number of fields in a request's log line.
const logFieldsMax = 19

// logFields pools the field arrays of log lines. Reusing them is safe because zap's cores encode or
// copy the fields of an entry and do not retain the slice.
var logFields = sync.Pool{New: func() any { return new([logFieldsMax]zap.Field) }}

// Left reports whether the client has disconnected. A client that has only stopped reading, so that
// a write timed out, does not count as disconnected.
func (c *Call) Left() bool {
	switch {
	case c.carrier.aborted.Load(): // Shutdown closed the connection, not the client
		return false
	case c.writeErr != nil:
		return !errors.Is(c.writeErr, os.ErrDeadlineExceeded)
	}
	return errors.Is(c.r.Context().Err(), context.Canceled)
}

// Header implements http.ResponseWriter.
func (c *Call) Header() http.Header { return c.w.Header() }

// WriteHeader implements http.ResponseWriter. Calls after the first are ignored.
func (c *Call) WriteHeader(status int) {
	if c.Status == 0 {
		c.Status = status
		// A request that may change data is audited before its response is sent.
		if c.mayWrite() {
			n, _ := strconv.ParseInt(c.w.Header().Get("Content-Length"), 10, 64) // 0 if there is no Content-Length
			c.audit(n)
		}
		if c.port.Draining() || crowded(c.r.Context()) {
			c.w.Header()["Connection"] = []string{"close"}
		}
		c.w.WriteHeader(status)
	}
}

// Write implements http.ResponseWriter.
func (c *Call) Write(b []byte) (n int, err error) {
	if c.Status == 0 {
		c.WriteHeader(http.StatusOK)
	}
	for {
		piece := b[n:]
		if c.Pass.Paced() {
			piece = piece[:min(len(piece), ratelimit.PieceMax)]
		}
		m, err := c.w.Write(piece)
		n += m
		c.Out += int64(m)
		if err != nil {
			c.writeErr = err
			return n, err
		}
		c.Pass.Moved(c.r.Context(), m)
		if n == len(b) {
			return n, nil
		}
	}
}

// Read reads from body, the request's body, into p. It counts the bytes and applies the request's
// bandwidth limit.
func (c *Call) Read(body io.Reader, p []byte) (int, error) {
	if c.Pass.Paced() {
		p = p[:min(len(p), ratelimit.PieceMax)]
	}
	n, err := body.Read(p)
	c.In += int64(n)
	c.Pass.Moved(c.r.Context(), n)
	return n, err
}

// Unwrap returns the underlying ResponseWriter, for http.ResponseController.
func (c *Call) Unwrap() http.ResponseWriter { return c.w }
