package door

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

	"minikv/gateway/audit"
	"minikv/gateway/rates"
	"minikv/internal/tracing"
)

// Call is one request on its way through a port: what metrics and the log tell of it. A port's own
// type embeds it and so is a Visitor. It is also the http.ResponseWriter that counts the answer.
// Not for concurrent use.
type Call struct {
	ID        string // in the answer and in the log
	Operation string // of a fixed set of names, for metrics
	Quiet     bool   // asked every few seconds: the line is for debugging only
	Probe     bool   // set before Begin: a health check or a scrape, which is never traced
	TraceID   string // of its span or its traceparent header; "": none, or tracing is off
	Status    int    // 0: no header was sent
	In, Out   int64  // bytes of bodies
	Code      string // of the error that was answered; "": none
	Cause     error  // why, for the log
	Pass      rates.Pass

	// Set by End, for Line.
	Took   time.Duration
	Broken bool  // the answer was broken off
	Alike  int64 // requests that ended alike and have no line of their own

	port     *Port
	carrier  *Port // see Port.carrier
	visitor  Visitor
	audited  bool
	span     tracing.Span
	w        http.ResponseWriter
	r        *http.Request
	start    time.Time
	writeErr error // why the answer could not be written
}

// Visitor is a request as its port sees it.
type Visitor interface {
	call() *Call
	// Panicked answers that the server failed. Nothing has been answered yet.
	Panicked()
	// Line adds what the port tells of the request to its line in the log, which begins with the
	// id, the operation and the method.
	Line(fields []zap.Field) []zap.Field
	// Audited are the request's lines in the audit log, of one that has what all ports know.
	Audited(r audit.Record) []audit.Record
}

// ClientClosed is the Code of requests whose client went away, as players of videos do at every
// seek. It is never answered.
const ClientClosed = "ClientClosed"

func (c *Call) call() *Call { return c }

// Began is when the request began.
func (c *Call) Began() time.Time { return c.start }

// Age is how long ago the request began.
func (c *Call) Age() time.Duration { return time.Since(c.start) }

// Begin begins the life of a request. End must be deferred at once.
func (p *Port) Begin(v Visitor, w http.ResponseWriter, r *http.Request) {
	c := v.call()
	c.visitor, c.port, c.w, c.r, c.start, c.ID = v, p, w, r, time.Now(), p.newID()
	c.carrier = p.carrier(r.Context())
	c.carrier.running.Add(1)
	p.meter.running.Inc()
	c.startSpan()
}

// End ends it, however it ended; only as a deferred call. A panic that is not net/http's own is
// logged, and answered if that can still be done.
func (p *Port) End(v Visitor) {
	recovered := recover()
	c := v.call()
	defer c.carrier.running.Done()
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

// answerPanic answers that the server failed. It gives the panic that a client who left may end in.
func answerPanic(v Visitor) (broken any) {
	defer func() { broken = recover() }()
	v.Panicked()
	return nil
}

// logRequest writes the request's line into the log.
func (p *Port) logRequest(v Visitor) {
	c := v.call()
	entry := p.log.Check(c.level(), "request")
	if entry == nil {
		return
	}
	if c.Code == "InsufficientStorage" { // a full disk is no news with each request
		var now bool
		if now, c.Alike = p.diskFullLog.Tell(); !now {
			return
		}
	}
	buf := logFields.Get().(*[logFieldsMax]zap.Field)
	defer func() {
		clear(buf[:]) // they hold on to the request
		logFields.Put(buf)
	}()
	fields := v.Line(append(buf[:0], zap.String("request_id", c.ID), zap.String("operation", c.Operation),
		zap.String("method", c.r.Method)))
	if c.TraceID != "" {
		fields = append(fields, zap.String("trace_id", c.TraceID))
	}
	entry.Write(fields...)
}

// mayWrite says that the request may change something.
func (c *Call) mayWrite() bool {
	return c.r.Method != http.MethodGet && c.r.Method != http.MethodHead && c.r.Method != http.MethodOptions
}

// audit writes the request's lines into the audit log, once. out is the length of the answer.
func (c *Call) audit(out int64) {
	if c.port.audit == nil || c.audited || c.Quiet {
		return
	}
	c.audited = true
	c.port.audit.Write(c.mayWrite(), c.visitor.Audited(audit.Record{Time: c.start, RequestID: c.ID, TraceID: c.TraceID, Operation: c.Operation,
		Status: c.Status, Code: c.Code, BytesIn: c.In, BytesOut: out, Seconds: audit.Since(c.start)})...)
}

func (c *Call) level() zapcore.Level {
	switch {
	case c.Quiet:
		return zap.DebugLevel
	case c.Code == ClientClosed:
	case c.Status >= 500 && c.Status != http.StatusNotImplemented || c.Broken:
		return zap.WarnLevel
	}
	return zap.InfoLevel
}

// logFieldsMax is how many fields a line of the access log has at most.
const logFieldsMax = 19

// logFields are used again: cores write or copy the fields of an entry, and keep none.
var logFields = sync.Pool{New: func() any { return new([logFieldsMax]zap.Field) }}

// Left says that the client went away. One that only takes nothing is still there.
func (c *Call) Left() bool {
	switch {
	case c.carrier.aborted.Load(): // it was the server
		return false
	case c.writeErr != nil:
		return !errors.Is(c.writeErr, os.ErrDeadlineExceeded)
	}
	return errors.Is(c.r.Context().Err(), context.Canceled)
}

// Header implements http.ResponseWriter.
func (c *Call) Header() http.Header { return c.w.Header() }

// WriteHeader implements http.ResponseWriter. Only the first one counts.
func (c *Call) WriteHeader(status int) {
	if c.Status == 0 {
		c.Status = status
		if c.mayWrite() { // which is answered after its line is written
			n, _ := strconv.ParseInt(c.w.Header().Get("Content-Length"), 10, 64) // without one the length is not told
			c.audit(n)
		}
		if c.port.Draining() {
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
			piece = piece[:min(len(piece), rates.PieceMax)]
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

// Read reads a piece of the request's body, and counts it.
func (c *Call) Read(body io.Reader, p []byte) (int, error) {
	if c.Pass.Paced() {
		p = p[:min(len(p), rates.PieceMax)]
	}
	n, err := body.Read(p)
	c.In += int64(n)
	c.Pass.Moved(c.r.Context(), n)
	return n, err
}

// Unwrap is for http.ResponseController.
func (c *Call) Unwrap() http.ResponseWriter { return c.w }
