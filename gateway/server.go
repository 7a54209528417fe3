package gateway

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"minikv/gateway/accesslog"
	"minikv/gateway/audit"
	"minikv/gateway/callers"
	"minikv/gateway/documents"
	"minikv/gateway/door"
	"minikv/gateway/iam"
	"minikv/gateway/identity"
	"minikv/gateway/internal/notify"
	"minikv/gateway/internal/replication"
	"minikv/gateway/internal/s3port"
	"minikv/gateway/internal/watch"
	"minikv/gateway/metadata"
	"minikv/gateway/objects"
	"minikv/gateway/rates"
	"minikv/internal/monitor"
	"minikv/internal/ops"
	"minikv/sigv4"
)

// Config of a Server. Objects and Directory are required.
type Config struct {
	Objects   *objects.Objects
	Directory *iam.Directory
	Callers   *callers.Callers    // nil: those of Directory
	Identity  *identity.Directory // nil: IAM is not implemented
	Region    string              // that requests must be signed for; if empty, any, and buckets are in us-east-1 unless made for another
	Domains   []string            // for virtual-host style: bucket.<domain>
	Websites  []string            // domains below which buckets are websites
	CORS      []string            // origins whose pages may use what has no CORS rules of its own, with one '*' each; nil: none
	Log       *zap.Logger
	Audit     *audit.Log            // nil: none
	Rates     *rates.Limits         // nil: none
	Metrics   prometheus.Registerer // nil: none
	Now       func() time.Time      // for signatures; time.Now if nil

	// IdleTimeout ends a body or an answer of which not one byte has moved for so long. 60 s if zero.
	IdleTimeout time.Duration
	// TrustedProxies may say in X-Forwarded-Host which Host the client signed.
	TrustedProxies []netip.Prefix
	// AccessLog takes lines about requests for buckets that want some. nil: none do.
	AccessLog *accesslog.Log
	// Bound names a bucket that can't be deleted, since the native API shows it. "": none.
	Bound string
	// Ready says whether requests are served, for who asks after health. nil: as long as the server
	// runs.
	Ready func(context.Context) error
	// ComesBack is a sentence, after a space, on which room comes back and when, for clients that are
	// refused for want of it. nil, "": none.
	ComesBack func() string
	// Encrypts: the store seals objects of buckets that say nothing about it.
	Encrypts bool
	// CustomerKeysPlain: clients may send keys of their own without TLS.
	CustomerKeysPlain bool
	// DefaultMaster is the ARN that clients are told of the store's own key.
	DefaultMaster string
	// TLS, if set, is what Serve speaks. Its NextProtos are replaced.
	TLS *tls.Config

	consoleURL          func(host string) string // where browsers are sent; may be nil
	sharesConsoleOrigin func(*http.Request) bool // may be nil

	replication *replication.Service // set by Open; nil: buckets cannot be replicated

	// Set by Open, for live streams.
	requests   *monitor.Requests
	operations ops.Caller
	watches    *watch.Port

	notify *notify.Service // set by Open; nil: there are no notification targets
	meta   metadata.Store  // for the requests of primaries; nil: they are not served
}

// Server is the S3 port alone, over parts that the caller has built. Most programs want Open, which
// builds them. Safe for concurrent use.
type Server struct {
	port  *s3port.Port
	api   s3port.Protocol // S3 itself
	tls   *tls.Config
	ready func(context.Context) error // may be nil
}

// New makes a Server; call Serve, or use it as an http.Handler.
func New(cfg Config) (*Server, error) {
	if cfg.Objects == nil || cfg.Directory == nil {
		return nil, errors.New("gateway: Objects and Directory are required")
	}
	port := s3port.Config{
		Objects: cfg.Objects, Directory: cfg.Directory, Callers: cfg.Callers, Identities: cfg.Identity, Replication: cfg.replication,
		Verifier: sigv4.NewVerifier(sigv4.Options{Keys: cfg.Directory, Region: cfg.Region, Clock: cfg.Now, PresignedV2: true, HeaderV2: true}),
		Region:   cmp.Or(cfg.Region, "us-east-1"), Domains: normalizeDomains(cfg.Domains), CORS: documents.OpenTo(cfg.CORS),
		TrustedProxies: cfg.TrustedProxies, IdleTimeout: cfg.IdleTimeout, ComesBack: cfg.ComesBack, SharesConsoleOrigin: cfg.sharesConsoleOrigin,
		Log: cmp.Or(cfg.Log, zap.NewNop()), Audit: cfg.Audit, AccessLog: cfg.AccessLog, Rates: cfg.Rates, Metrics: cfg.Metrics,
		Requests: cfg.requests, Operations: cfg.operations, Notify: cfg.notify,
	}
	if port.Callers == nil {
		port.Callers = callers.New(cfg.Directory)
	}
	if port.Identities == nil {
		port.Identities = identity.New(nil, nil, cfg.Directory)
	}
	if port.IdleTimeout <= 0 {
		port.IdleTimeout = time.Minute
	}
	s := &Server{tls: cfg.TLS, ready: cfg.Ready}
	s.port = s3port.New(port, s.protocols(cfg, port))
	return s, nil
}

func normalizeDomains(domains []string) (out []string) {
	for _, d := range domains {
		out = append(out, strings.ToLower(strings.Trim(d, ".")))
	}
	return out
}

// Serve answers on the listener until Shutdown, and then returns http.ErrServerClosed.
func (s *Server) Serve(l net.Listener) error {
	return s.port.Door.Serve(door.Guard(l, s.tls, s.port.IdleTimeout))
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) { s.port.ServeHTTP(w, r) }

// serveAPI serves a request as one of S3, whatever other protocol its host or path would select.
func (s *Server) serveAPI(w http.ResponseWriter, r *http.Request) { s.port.ServeProtocol(s.api, w, r) }

// Drain fails readiness checks and closes each connection after its next response, so that load
// balancers and clients move elsewhere. Requests are served until Shutdown.
func (s *Server) Drain() { s.port.Door.Drain() }

// Shutdown stops accepting connections and waits for the running requests. When ctx ends, it aborts
// them.
func (s *Server) Shutdown(ctx context.Context) error { return s.port.Door.Shutdown(ctx) }

func (s *Server) checkReady(ctx context.Context) error {
	switch {
	case s.port.Door.Draining():
		return errors.New("shutting down")
	case s.ready == nil:
		return nil
	}
	return s.ready(ctx)
}
