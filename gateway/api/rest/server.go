package rest

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/gateway/api/adminapi"
	"minikv/gateway/auth/credcache"
	"minikv/gateway/auth/iam"
	"minikv/gateway/identity"
	"minikv/gateway/objects"
	"minikv/gateway/ratelimit"
	"minikv/gateway/server/accesslog"
	"minikv/gateway/server/audit"
	"minikv/gateway/server/httpserver"
	"minikv/gateway/server/request"
	"minikv/gateway/server/watch"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/telemetry/monitor"
	"minikv/proto/metapb"
	"minikv/sigv4"
)

// Store is the part of objects.Objects that the REST API uses; see that type for the methods. Over
// returns the real implementation.
type Store interface {
	Allow(ctx context.Context, ask objects.Ask) (objects.Permit, error)
	Put(ctx context.Context, req objects.PutRequest) (*metapb.PutResult, error)
	Stat(ctx context.Context, ask objects.Ask, req objects.GetRequest) (*objects.Object, error)
	Open(ctx context.Context, ask objects.Ask, req objects.GetRequest, choose func(*objects.Object) (off, n uint64, err error)) (*objects.Object, Body, error)
	OpenRow(ctx context.Context, ask objects.Ask, bucket *metapb.BucketRow, e objects.ListEntry) (Body, error)
	Delete(ctx context.Context, p objects.Permit, keys []*metapb.DeleteKey) (*metapb.DeleteResults, error)
	List(ctx context.Context, ask objects.Ask, q *metapb.ListObjectsQuery) (*objects.ListPage, error)
	ListVersions(ctx context.Context, ask objects.Ask, q *metapb.ListVersionsQuery) (*metapb.ListVersionsAnswer, error)
	Batch(ctx context.Context, ask objects.Ask, ops []objects.BatchOp) (*objects.BatchResult, error)
	// Reading keeps the data of objects that are looked up after this call readable until leave is
	// first called, even if they are deleted.
	Reading() (leave func())
	// Hold reserves n bytes of the body memory budget for a request body or a listing that is in
	// memory as a whole.
	Hold(ctx context.Context, account string, interrupt func(), n int64) (Held, error)
}

// Held is a reservation of memory for a request body or a listing; see payload.Held.
type Held interface {
	Got(n int)
	Whole()
	Release()
}

// Body reads an object's data and verifies its checksums; see payload.Reader.
type Body interface {
	io.ReadCloser
	io.WriterTo
}

// Config configures a Server. Bucket, Directory and Verifier are required.
type Config struct {
	// Store may be nil. Until Open provides one, the server then serves only liveness checks, metrics
	// and admin operations.
	Store  Store
	Bucket object.Bucket // the bucket of requests that name none
	// S3Port, if not empty, is named in the error for S3 clients that connect to the REST port by
	// mistake.
	S3Port string
	// S3URL is the public URL of the S3 API. It may be empty.
	S3URL string
	// StoreID, if not nil, returns the ID of the store, or "" while it is opening.
	StoreID func() string
	// Region is the region that policies see for requests that are not signed for one. The default is
	// us-east-1.
	Region    string
	Directory *iam.Directory
	Callers   *credcache.Callers // if nil, only the accounts of Directory can authenticate
	Verifier  *sigv4.Verifier

	// Open lets requests without credentials act as Root. It must be set only for a server that
	// listens on loopback.
	Open bool
	Root *iam.Account
	// PlaintextBasic accepts HTTP Basic without TLS from other machines.
	PlaintextBasic bool
	// TrustedProxies are the proxies whose forwarded client address and protocol are used in policy
	// conditions.
	TrustedProxies []netip.Prefix
	// PublicMetrics serves /metrics to other machines without authentication.
	PublicMetrics bool
	// MetricsToken, if not empty, is a bearer token for /metrics.
	MetricsToken string

	// Waiting, if not nil, returns what the startup is waiting for. Before Open, root and loopback
	// clients see that in the 503 message.
	Waiting func() []string
	// ComesBack, if not nil, returns a suffix for 507 messages that says when disk space will be
	// reclaimed. The suffix is empty or begins with a space.
	ComesBack func() string

	Ready   func(ctx context.Context) error        // the readiness check; nil means always ready
	Status  func(ctx context.Context) (any, error) // returns the "store" field of /admin/status; may be nil
	Metrics http.Handler                           // serves /metrics; may be nil
	Console http.Handler                           // serves the paths under /console/; may be nil
	Pprof   http.Handler                           // serves /debug/pprof/; may be nil

	accessLog *accesslog.Log // set from Backend; nil disables access logs
	watches   *watch.Port    // set from Backend; nil disables /watch

	Log      *zap.Logger       // may be nil
	Audit    *audit.Log        // may be nil
	Rates    *ratelimit.Limits // may be nil
	Requests *httpserver.Meter // the request metrics; if nil, they are not exported
	Monitor  *monitor.Requests // nil disables live streams
	// IdleTimeout aborts a request body or response that stalls for this long. The default is one
	// minute.
	IdleTimeout time.Duration
}

// Server is the HTTP server of the REST API.
type Server struct {
	cfg        Config
	actions    map[string]iam.Action // the IAM action of each operation that accesses objects
	admin      atomic.Pointer[adminapi.Handler]
	identities atomic.Pointer[identity.Directory]
	objects    atomic.Pointer[objects.Objects]
	port       *httpserver.Port
	handler    http.Handler
	pipeline   *request.Pipeline
	origin     *http.CrossOriginProtection
	started    atomic.Bool // the store is open, and cfg no longer changes
	memory     memoryLimits
}

// New returns a Server. Call Serve to start it and Shutdown to stop it.
func New(cfg Config) *Server {
	if cfg.Log == nil {
		cfg.Log = zap.NewNop()
	}
	if cfg.IdleTimeout <= 0 {
		cfg.IdleTimeout = time.Minute
	}
	s := &Server{cfg: cfg, actions: make(map[string]iam.Action), origin: http.NewCrossOriginProtection(), memory: newMemoryLimits()}
	s.started.Store(cfg.Store != nil)
	if cfg.Callers == nil {
		s.cfg.Callers = credcache.New(cfg.Directory)
	}

	if cfg.Requests == nil {
		s.cfg.Requests = httpserver.NewMeterWithoutCodes(nil, "rest")
	}
	s.handler = s.withConsole(s.router())
	headMax := requestHeadMax
	if cfg.Console != nil {
		headMax = httpserver.HeadMax
	}
	s.port = httpserver.NewPort(&http.Server{
		Handler:           s.handler,
		ReadHeaderTimeout: min(cfg.IdleTimeout, 20*time.Second),
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    headMax,
		ErrorLog:          zap.NewStdLog(cfg.Log.Named("http")),
	}, cfg.Log, s.cfg.Requests).Audit(cfg.Audit)
	s.pipeline = &request.Pipeline{
		Name: request.REST, Door: s.port, Callers: s.cfg.Callers, Rates: cfg.Rates,
		Proxies: cfg.TrustedProxies, Region: cmp.Or(cfg.Region, "us-east-1"), Monitor: cfg.Monitor,
	}
	return s
}

// Backend holds the dependencies of a Server that are available only once the store is open.
type Backend struct {
	Store      Store
	Bucket     object.Bucket
	Ready      func(ctx context.Context) error        // the readiness check; nil means always ready
	Status     func(ctx context.Context) (any, error) // returns the "store" field of /admin/status; may be nil
	Identities *identity.Directory                    // for the IAM, STS and KMS routes; may be nil
	Objects    *objects.Objects                       // for find, zip, leading slashes and faster batches of gets; may be nil
	AccessLog  *accesslog.Log                         // may be nil
	Watches    *watch.Port                            // for /watch; only gateway.Open can create one
}

// Open gives a server that was created without a Store its backend, so that it serves all requests.
// The server may already be running. Open must be called at most once.
func (s *Server) Open(b Backend) {
	s.cfg.Store, s.cfg.Bucket = b.Store, b.Bucket
	s.cfg.Ready, s.cfg.Status = b.Ready, b.Status
	s.cfg.accessLog, s.cfg.watches = b.AccessLog, b.Watches
	s.identities.Store(b.Identities)
	s.objects.Store(b.Objects)
	s.started.Store(true)
}

// spareOperations are the operations that are served on spare connections, beyond the port's
// connection limit.
var spareOperations = map[string]bool{"live": true, "ready": true, "metrics": true}

// Serve serves requests on l, a listener from httpserver.Guard. After Shutdown it returns nil.
func (s *Server) Serve(l net.Listener) error {
	if err := s.port.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return errs.Wrap("rest.Serve", err)
	}
	return nil
}

// Drain makes /health/ready respond with 503 and closes each connection after its next response, so
// that load balancers and clients move to other gateways.
func (s *Server) Drain() { s.port.Drain() }

// Shutdown stops accepting connections and waits for the running requests. If ctx ends first, it
// aborts them.
func (s *Server) Shutdown(ctx context.Context) error {
	s.Drain()
	return errs.Wrap("rest.Shutdown", s.port.Shutdown(ctx))
}

// handlerFunc responds to a request, or returns the error to respond with.
type handlerFunc func(c *call) error
