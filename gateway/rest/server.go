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
	"golang.org/x/sync/semaphore"

	"minikv/gateway/accesslog"
	"minikv/gateway/admin"
	"minikv/gateway/audit"
	"minikv/gateway/callers"
	"minikv/gateway/door"
	"minikv/gateway/iam"
	"minikv/gateway/identity"
	"minikv/gateway/internal/request"
	"minikv/gateway/internal/watch"
	"minikv/gateway/objects"
	"minikv/gateway/rates"
	"minikv/internal/errs"
	"minikv/internal/monitor"
	"minikv/internal/object"
	"minikv/proto/metapb"
	"minikv/sigv4"
)

// Store is what the API does with objects; see the methods of objects.Objects, and Over.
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
	// Reading keeps the bytes of rows that are read from now on, until leave is called;
	// see objects.Objects.
	Reading() (leave func())
	// Hold takes memory for a document that is read as a whole; see objects.Objects.
	Hold(ctx context.Context, account string, interrupt func(), n int64) (Held, error)
}

// Held is memory for a document; see payload.Held.
type Held interface {
	Got(n int)
	Whole()
	Release()
}

// Body is verified bytes of an object; see payload.Reader.
type Body interface {
	io.ReadCloser
	io.WriterTo
}

// Config of a Server. Bucket, Directory and Verifier are required.
type Config struct {
	Store     Store         // nil: until Open, only health answers
	Bucket    object.Bucket // that the API shows
	S3Port    string        // where S3 is served, for clients that were given this port. "": not told
	Region    string        // of requests that are not signed for one, for policies. "": us-east-1
	Directory *iam.Directory
	Callers   *callers.Callers // nil: those of Directory
	Verifier  *sigv4.Verifier

	// Open lets requests without credentials act as Root. Only for loopback.
	Open bool
	Root *iam.Account
	// PlaintextBasic accepts HTTP Basic without TLS from other machines.
	PlaintextBasic bool
	// TrustedProxies say for which address they speak, and whether by TLS, to policies.
	TrustedProxies []netip.Prefix
	// PublicMetrics serves /metrics to other machines without authentication.
	PublicMetrics bool

	// Waiting is what the start waits for, told to root and to this machine before Open.
	// nil: nothing is told.
	Waiting func() []string
	// ComesBack is a sentence, after a space, on which room comes back and when, for clients that are
	// refused for want of it. nil, "": none.
	ComesBack func() string

	Ready   func(ctx context.Context) error        // nil: always ready
	Status  func(ctx context.Context) (any, error) // JSON of /admin/status; nil: none
	Metrics http.Handler                           // nil: none
	Console http.Handler                           // serves the paths below /console/; nil: none
	Pprof   http.Handler                           // nil: none

	accessLog *accesslog.Log // nil: nobody wants lines; see Backend
	region    string         // in access logs, if it is not Region
	watches   *watch.Port    // nil: none; see Backend

	Log         *zap.Logger       // nil: silent
	Audit       *audit.Log        // nil: none
	Rates       *rates.Limits     // nil: none
	Requests    *door.Meter       // nil: nobody sees the counts
	Monitor     *monitor.Requests // nil: no live streams
	IdleTimeout time.Duration     // no byte for this long ends a request; 0: 60 s
}

// Server answers the native API.
type Server struct {
	cfg        Config
	actions    map[string]iam.Action // of the operations on objects, by name
	admin      atomic.Pointer[admin.Handler]
	identities atomic.Pointer[identity.Directory]
	objects    atomic.Pointer[objects.Objects]
	archives   *semaphore.Weighted // bytes
	port       *door.Port
	handler    http.Handler
	pipeline   *request.Pipeline
	origin     *http.CrossOriginProtection
	started    atomic.Bool         // cfg does not change any more
	batches    *semaphore.Weighted // bytes
	rows       *semaphore.Weighted // bytes; taken after batches
	responses  *semaphore.Weighted // bytes; taken after rows
}

// New makes a server. Serve it, then Shutdown.
func New(cfg Config) *Server {
	if cfg.Log == nil {
		cfg.Log = zap.NewNop()
	}
	if cfg.IdleTimeout <= 0 {
		cfg.IdleTimeout = time.Minute
	}
	s := &Server{cfg: cfg, actions: make(map[string]iam.Action), origin: http.NewCrossOriginProtection(), batches: semaphore.NewWeighted(batchMemoryMax),
		rows: semaphore.NewWeighted(rowMemoryMax), responses: semaphore.NewWeighted(responseMemoryMax), archives: semaphore.NewWeighted(2 * zipMemoryMax)}
	s.started.Store(cfg.Store != nil)
	if cfg.Callers == nil {
		s.cfg.Callers = callers.New(cfg.Directory)
	}

	if cfg.Requests == nil {
		s.cfg.Requests = door.NewMeterWithoutCodes(nil, "rest")
	}
	s.handler = s.withConsole(s.router())
	headMax := requestHeadMax
	if cfg.Console != nil {
		headMax = door.HeadMax
	}
	s.port = door.NewPort(&http.Server{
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

// Backend is what a Server needs from a store that has finished opening.
type Backend struct {
	Store      Store
	Bucket     object.Bucket
	Ready      func(ctx context.Context) error        // nil: always ready
	Status     func(ctx context.Context) (any, error) // JSON of /admin/status; may be nil
	Identities *identity.Directory                    // for the IAM, STS and KMS routes; may be nil
	Objects    *objects.Objects                       // for find and zip, which name their bucket; may be nil
	AccessLog  *accesslog.Log                         // may be nil
	Watches    *watch.Port                            // for /watch; only gateway.Open can make one
}

// Open makes a server that was created without a Store answer all requests. It may be serving
// already. Call it once.
func (s *Server) Open(b Backend) {
	s.cfg.Store, s.cfg.Bucket, s.cfg.Ready, s.cfg.Status = b.Store, b.Bucket, b.Ready, b.Status
	s.cfg.accessLog, s.cfg.watches = b.AccessLog, b.Watches
	s.identities.Store(b.Identities)
	s.objects.Store(b.Objects)
	s.started.Store(true)
}

// Start opens a server that was made without a Store to all requests. It may be serving already.
//
// Deprecated: Use Open.
func (s *Server) Start(store Store, ready func(context.Context) error, status func(context.Context) (any, error)) {
	s.cfg.Store, s.cfg.Ready, s.cfg.Status = store, ready, status
	s.started.Store(true)
}

// Bind sets the bucket that the API shows. Only before Start.
//
// Deprecated: Pass Backend.Bucket to Open.
func (s *Server) Bind(b object.Bucket) { s.cfg.Bucket = b }

// spareOperations are the operations that are answered on spare connections.
var spareOperations = map[string]bool{"live": true, "ready": true, "metrics": true}

// Root sets the account that requests without credentials act as, on an open server.
//
// Deprecated: Set Config.Root.
func (s *Server) Root(a *iam.Account) *Server {
	s.cfg.Root = a
	return s
}

// Serve answers on l, which is one of door.Guard, until Shutdown; it then returns nil.
func (s *Server) Serve(l net.Listener) error {
	if err := s.port.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return errs.Wrap("rest.Serve", err)
	}
	return nil
}

// Drain makes /health/ready answer 503 and ends connections with their next answer, so that
// balancers and clients look elsewhere.
func (s *Server) Drain() { s.port.Drain() }

// Shutdown stops accepting and waits for running requests, until ctx ends; then it breaks them.
func (s *Server) Shutdown(ctx context.Context) error {
	s.Drain()
	return errs.Wrap("rest.Shutdown", s.port.Shutdown(ctx))
}

// handlerFunc answers a request, or gives the error to answer.
type handlerFunc func(c *call) error
