package gateway

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"minikv/gateway/api/adminapi"
	"minikv/gateway/api/console"
	"minikv/gateway/api/rest"
	"minikv/gateway/auth/credcache"
	"minikv/gateway/auth/oidc"
	"minikv/gateway/events/feed"
	"minikv/gateway/events/notify"
	"minikv/gateway/identity"
	"minikv/gateway/keyring"
	"minikv/gateway/kms"
	"minikv/gateway/objects"
	"minikv/gateway/objects/convert"
	"minikv/gateway/origin"
	"minikv/gateway/replication"
	"minikv/gateway/server/accesslog"
	"minikv/gateway/server/watch"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/throttle"
)

// Gateway is a running gateway: the S3 and REST servers, the components behind them and the
// background workers. It is safe for concurrent use.
type Gateway struct {
	// The components are exported for the operations of the admin API and for tests. The Gateway
	// closes them. All except Callers are nil on a node without the gateway role.
	Objects    *objects.Objects
	Origins    *origin.Store
	Ring       *keyring.Ring
	Keys       *kms.Keys
	Callers    *credcache.Callers
	Identities *identity.Directory
	AccessLogs *accesslog.Log

	opt     Options
	log     *zap.Logger
	s3      *Server // nil without the gateway role
	lobby   *lobby  // owns the S3 port on a node of a cluster; otherwise nil
	rest    *rest.Server
	console *console.Server // nil if the console is disabled
	issuers *oidc.Verifier
	notify  *notify.Service
	feed    *feed.Hub

	s3Watches, restWatches *watch.Port // nil without the gateway role

	replication *replication.Service
	converter   *convert.Converter
	operations  ops.Caller // runs the operations of the admin API; may be nil

	serving sync.WaitGroup // counts the accept loops
	failed  chan error
	started chan struct{} // nil unless the S3 port opens during the start; closed at its end

	closers   []func() // in the order of opening; Close runs them in reverse
	closeOnce sync.Once

	settingsMu    throttle.Mutex // serializes the changes of the store's settings
	provisioner   atomic.Pointer[Provisioner]
	soundPolicies sync.Map // the revision of each bucket whose policy has no ignored restriction

	storeID              atomic.Value // a string, once the store is open
	restBucketLacksSpace atomic.Bool  // a full disk has prevented creating the REST bucket
	setupLacksSpace      atomic.Bool  // the same for Options.Provision
}

// Open starts a gateway and returns once it serves requests. The REST port, and in a cluster the
// S3 port, serves health checks while Open is still running. ctx limits only the startup; the
// gateway runs until Close.
func Open(ctx context.Context, opt Options) (*Gateway, error) {
	if opt.Accounts == nil || opt.Connect == nil {
		return nil, errors.New("gateway.Open: Options.Accounts and Options.Connect are required")
	}
	opt.Region = cmp.Or(opt.Region, "us-east-1")
	opt.LogInterval = cmp.Or(opt.LogInterval, 5*time.Minute)
	if opt.Now == nil {
		opt.Now = time.Now
	}
	g := &Gateway{opt: opt, log: cmp.Or(opt.Log, zap.NewNop()), failed: make(chan error, 3)}
	g.Callers = credcache.New(opt.Accounts.directory)
	g.Callers.LocalSecret = opt.LocalSecret
	if err := g.open(ctx); err != nil {
		g.Close()
		return nil, err
	}
	return g, nil
}

func (g *Gateway) open(ctx context.Context) error {
	g.serveREST()
	if !g.opt.Alone && g.opt.S3 != nil && g.opt.MinIOFolder == nil {
		g.serveLobby()
	}
	backend, err := g.opt.Connect(ctx)
	if err != nil {
		return err
	}
	if g.operations = backend.Operations; g.operations != nil {
		g.rest.Admin(adminapi.New(backend.Operations))
	}
	meta, err := backend.Metadata(ctx)
	if err != nil {
		return err
	}
	if meta == nil {
		g.rest.Open(rest.Backend{Store: noGateway{}, Bucket: object.Bucket(g.opt.RESTBucket), Ready: backend.Ready, Status: backend.Status})
		return nil
	}
	if err := g.openParts(meta, backend); err != nil {
		return err
	}
	if backend.Attach != nil {
		backend.Attach(g)
	}

	// Start the background workers. Close stops them in reverse order, before it closes the
	// components.
	g.startWorker(g.maintainKeyRing)
	g.startWorker(func(ctx context.Context) { g.Callers.RecordUses(ctx, g.opt.Alone) })
	g.startWorker(g.feed.Run)
	g.startWorker(g.runWorkers)
	g.onClose(g.deliverAuditLog())

	ready := g.readiness(meta, backend.Ready)
	if err := g.openMinIOFolder(ctx, ready); err != nil {
		return err
	}
	g.applyMinIOSettings(ctx)
	restBucket, err := g.openRESTBucket(ctx)
	if err != nil {
		return err
	}
	g.provision(ctx)
	g.rest.Open(rest.Backend{
		Store: g.restStore(), Bucket: object.Bucket(restBucket), Ready: ready, Status: backend.Status,
		Identities: g.Identities, Objects: g.Objects, AccessLog: g.AccessLogs, Watches: g.restWatches,
	})
	g.serveS3(restBucket, ready)
	return nil
}

// startWorker runs work in the background. Close cancels its context and waits for it.
func (g *Gateway) startWorker(work func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); work(ctx) }()
	g.onClose(func() { cancel(); <-done })
}

func (g *Gateway) onClose(f func()) { g.closers = append(g.closers, f) }

// S3 returns the handler of the S3 port, or nil on a node without the gateway role.
func (g *Gateway) S3() http.Handler {
	if g.s3 == nil {
		return nil
	}
	return g.s3
}

// Failed returns a channel that receives the error of any listener that stops accepting connections
// before Shutdown.
func (g *Gateway) Failed() <-chan error { return g.failed }

// Drain fails readiness checks and closes each connection after its next response, so that load
// balancers and clients move to other gateways. Requests are still served until Shutdown.
func (g *Gateway) Drain() {
	g.rest.Drain()
	if g.s3 != nil {
		g.s3.Drain()
	}
	if g.console != nil {
		g.console.Drain()
	}
}

// Shutdown stops accepting connections and waits for the running requests. When ctx ends, it aborts
// them and returns an error. The workers run until Close.
func (g *Gateway) Shutdown(ctx context.Context) error {
	if g.opt.Requests != nil {
		g.opt.Requests.EndStreams()
	}
	if g.s3Watches != nil {
		g.s3Watches.End()
		g.restWatches.End()
	}
	var ports errgroup.Group
	if g.lobby != nil {
		g.lobby.open(nil)
		ports.Go(func() error { return g.lobby.port.Door.Shutdown(ctx) })
	} else if g.s3 != nil {
		ports.Go(func() error { return g.s3.Shutdown(ctx) })
	}
	if g.console != nil {
		ports.Go(func() error { return g.console.Shutdown(ctx) })
	}
	ports.Go(func() error { return g.rest.Shutdown(ctx) })
	err := ports.Wait()
	g.serving.Wait()
	return err
}

// Close aborts the requests that still run, stops the workers and waits for them. Pending logs are
// delivered first, so the store must still be open. Further calls do nothing.
func (g *Gateway) Close() {
	g.closeOnce.Do(func() {
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		_ = g.Shutdown(ctx) // its only error is that requests were aborted
		for _, f := range slices.Backward(g.closers) {
			f()
		}
	})
}
