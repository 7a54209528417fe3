// Package request is the request pipeline that all protocols of a gateway share: S3, IAM and STS,
// MinIO's admin API and the REST API.
//
// A protocol has one value per request, which embeds [Request] and implements [Handler], and passes
// it to [Pipeline.Serve], which is where to begin reading. A request then takes these steps:
//
//  1. It gets an ID and is counted as running.
//  2. The protocol's Handle parses it, calls [Request.Authenticate] and [Request.LimitRate], has it
//     authorized with [Request.ConditionKey], and responds. Handle makes these calls because the
//     protocol decides what is signed and which errors come first.
//  3. If Handle returns an error or panics, the protocol's Fail writes the error in its format.
//  4. The request is counted in the metrics and written to the log, the audit log and the access
//     log. A request that may change something is audited earlier, before its response is sent.
package request

import (
	"net/http"
	"net/netip"
	"sync"
	"time"

	"minikv/gateway/auth/credcache"
	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/gateway/payload"
	"minikv/gateway/ratelimit"
	"minikv/gateway/s3"
	"minikv/gateway/server/audit"
	"minikv/gateway/server/authzlog"
	"minikv/gateway/server/httpserver"
	"minikv/internal/telemetry/monitor"
	"minikv/sigv4"
)

// PortName names a port in audit records. It also selects the fields of the log line.
type PortName string

// The ports of a gateway.
const (
	S3   PortName = "s3"
	REST PortName = "rest"
	// Console also labels the requests that the web console forwards to the S3 and REST ports.
	Console PortName = "console"
)

// Pipeline holds the configuration that all requests of one port share. It must not be modified
// after the first call to Serve.
type Pipeline struct {
	Name    PortName
	Door    *httpserver.Port
	Callers *credcache.Callers
	Rates   *ratelimit.Limits // may be nil
	Proxies []netip.Prefix    // proxies trusted to forward the client's address
	Region  string            // the region of requests that are not signed for one
	Monitor *monitor.Requests // may be nil

	budgetOnce sync.Once
	budget     *payload.Budget // see memory
}

// Handler handles one request in one protocol. An implementation embeds a Request, which provides
// defaults for all methods except Handle and Fail.
type Handler interface {
	request() *Request
	// Handle responds to the request, or returns the error to respond with.
	Handle() error
	// Fail responds with an error, or aborts the connection if the response has begun.
	Fail(error)
	// Finish is called after Handle and Fail, also after a panic, and before the request is logged.
	Finish()
	// Names returns the bucket and the key that the request addresses, as far as they are known.
	Names() (bucket, key string)
	// Describe adds protocol-specific fields, such as the IAM action, to an audit record.
	Describe(audit.Record) audit.Record
	// LogAccess adds the request to the access logs of its buckets; see Request.AccessEntry. It is
	// called last, and only if a response was sent.
	LogAccess()
}

// Request is the per-request state that all protocols share. It is not safe for concurrent use.
type Request struct {
	httpserver.Call
	HTTP *http.Request
	// Headers are the headers from which policy condition keys are read. The protocol sets them, and
	// includes those that arrived in a presigned URL or a form.
	Headers http.Header

	// Console is true if the request came through the web console, which has authenticated it.
	Console bool

	Account *iam.Account     // the caller; nil until it is known
	Found   *credcache.Found // the caller's access key; nil if there is none
	Auth    *sigv4.Result    // the verified signature; nil for HTTP Basic

	// FirstByte is the time from the start of the request to the start of the response. It is zero
	// unless the protocol measures it.
	FirstByte time.Duration

	Trail       authzlog.Trail // the authorization decisions
	Terms       objects.Terms  // the bucket's owner, logging and Requester Pays state
	SourceTerms objects.Terms  // like Terms, for the source bucket of a copy

	pipeline *Pipeline
	handler  Handler
	client   http.ResponseWriter
	running  monitor.Running
	reserved *payload.Held // see Reserve; may be nil
	claimed  string        // the access key that the request names, whether or not it is valid
	stream   bool          // the request is for a live stream
}

// ErrPanic is passed to Handler.Fail after a panic. It must not be modified.
var ErrPanic error = s3.NewError(s3.CodeInternalError, "")

// Serve handles one request by running the steps listed in the package comment.
func (p *Pipeline) Serve(h Handler, w http.ResponseWriter, hr *http.Request) {
	r := h.request()
	r.handler, r.HTTP = h, hr
	p.Attach(r, w)
	r.Console = consoleUser(hr.Context()) != nil
	defer r.logAccess()
	p.Door.Begin(r, w, hr)
	r.monitorBegin()
	defer r.monitorEnd()
	defer p.Door.End(r)
	if r.HTTP = r.Traced(); r.HTTP != hr {
		defer func() { r.DescribeSpan(h.Names()) }()
	}
	defer r.ReleaseMemory()
	defer h.Finish()
	if err := h.Handle(); err != nil {
		h.Fail(err)
	}
}

func (r *Request) request() *Request { return r }

// Panicked implements httpserver.Visitor.
func (r *Request) Panicked() { r.handler.Fail(ErrPanic) }

// Finish implements Handler and does nothing.
func (*Request) Finish() {}

// Names implements Handler for a request that addresses no bucket.
func (*Request) Names() (bucket, key string) { return "", "" }

// Describe implements Handler and adds nothing.
func (*Request) Describe(record audit.Record) audit.Record { return record }

// LogAccess implements Handler for a request that belongs in no access log.
func (*Request) LogAccess() {}
