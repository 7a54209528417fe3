// Package node assembles a running node from the three roles: gateway, coordinator and volume.
// Besides the command line and the end-to-end tests, it is the only code that imports all three.
//
// Open starts a Node with any set of roles, as Options specify. Run wraps Open for a server that
// has the process to itself. Begin reading at Open, which calls Node.prepare and then Node.start.
// The unexported type backend holds the coordinator, the volumes and the connections to other
// nodes.
//
// The package maintains these invariants:
//
//   - N1: Only health checks are served until the store is ready.
//   - N2: On shutdown, the parts stop in the reverse order of their start. The listeners close
//     first, so that no new requests are accepted. Running requests get shutdown-timeout to finish
//     before the store closes, and all acknowledged writes stay safe.
//   - N3: A failure that makes it unsafe to continue is passed to Options.Fatal immediately.
//   - N4: A shutdown that hangs is logged and reported to Options.Fatal.
package node

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"

	"go.uber.org/zap"

	"minikv/gateway"
	"minikv/gateway/auth/iam"
	"minikv/gateway/ratelimit"
	"minikv/gateway/server/audit"
	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/node/datadir"
	"minikv/internal/node/process"
	"minikv/internal/node/setup"
	"minikv/internal/ops"
	"minikv/internal/telemetry"
	"minikv/internal/telemetry/monitor"
	"minikv/internal/telemetry/tracing/otlp"
	"minikv/internal/throttle"
)

// Node is a running minikv node. Open creates it, and Close stops it.
type Node struct {
	cfg            *config.Config
	opt            Options
	log            *zap.Logger
	audit          *audit.Log     // nil if no audit log is configured
	spans          *otlp.Exporter // nil if tracing is off
	rates          *ratelimit.Limits
	level          zap.AtomicLevel
	dir            *datadir.Dir
	disks          *ownDisks
	plan           *setup.Plan // the buckets, users and policies to create at the start
	users          []iam.User  // root and the configured users, as they were at the start
	newCredentials bool        // this process generated root's credentials
	tlsc           *tls.Config
	certs          *certificates

	logLines *monitor.Log
	monitor  *monitor.Monitor
	reloaded atomic.Pointer[config.Config] // nil before the first reload
	notifier notifier

	backend         *backend
	accounts        *gateway.Accounts
	gateway         *gateway.Gateway
	s3L             net.Listener // nil without the gateway role
	restL           net.Listener
	consoleL        net.Listener            // nil if the console has no port of its own
	refused         atomic.Uint64           // connections refused because of the connection limits
	startingBackend atomic.Pointer[backend] // set on a cluster node before its backend opens
	servingBackend  atomic.Pointer[backend] // set once the gateway is attached to the backend
	stopWatchdog    func()
	manager         *process.Manager // the service manager that started this process
	serving         atomic.Bool      // true from the end of the start until the last request has ended
	closers         []closer         // in the order in which the parts were started
	closing         atomic.Value     // the name of the running closer, as a string
}

type closer struct {
	name  string
	close func() error
}

// ErrStopped is returned by Open if its context is canceled before the node is ready, and the parts
// that were already open have closed cleanly.
var ErrStopped = errors.New("the node was stopped before it was ready")

// Open starts a node and returns once it serves requests. A node of a cluster waits for the
// cluster, so the founding nodes must be opened concurrently. ctx limits only the start; the node
// runs until Close.
func Open(ctx context.Context, opt Options) (*Node, error) {
	if err := opt.setDefaults(); err != nil {
		return nil, err
	}
	n := &Node{cfg: opt.Config, opt: opt, manager: new(process.Manager), stopWatchdog: func() {}}
	if err := n.openLog(); err != nil {
		return nil, err
	}
	ctx = throttle.WithRetryNotice(ctx, nil) // a server reports its failures in its log and status
	stopping, stop := context.WithCancel(ctx)
	defer stop()
	defer n.boundShutdown(stopping)()
	err := n.prepare()
	if err == nil {
		if err = n.start(ctx); err == nil {
			n.serving.Store(true)
			return n, nil
		}
		if ctx.Err() != nil {
			err = nil
		}
	}
	stop()
	return nil, cmp.Or(n.finish(err), ErrStopped)
}

// Gateway returns the node's gateway. Without the gateway role it has only the REST port.
func (n *Node) Gateway() *gateway.Gateway { return n.gateway }

// Operations runs admin operations as root, as the admin API of this node does.
func (n *Node) Operations() ops.Caller { return n.backend.operations }

// S3Addr returns the address of the S3 port, or nil without the gateway role.
func (n *Node) S3Addr() net.Addr {
	if n.s3L == nil {
		return nil
	}
	return n.s3L.Addr()
}

// RESTAddr returns the address of the REST port.
func (n *Node) RESTAddr() net.Addr { return n.restL.Addr() }

// Close lets the running requests finish within shutdown-timeout, and stops the node. Call it once.
func (n *Node) Close() error { return n.shutdown(nil) }

// shutdown implements Close. failed is the error of a listener whose failure causes the shutdown,
// or nil.
func (n *Node) shutdown(failed error) error {
	stopping, stop := context.WithCancel(context.Background())
	stop()
	defer n.boundShutdown(stopping)()
	if failed != nil {
		return n.drainAndFinish(failed)
	}
	if n.dir.Disks != nil {
		n.dir.Disks.Stopping()
	}
	n.manager.Stopping("waiting for requests to finish", n.shutdownMax()+3*lastLogMax)
	failed = n.awaitShutdownDelay()
	n.log.Info("shutting down", zap.Duration("within", n.cfg.ShutdownTimeout))
	return n.drainAndFinish(failed)
}

// drainAndFinish runs the steps of a shutdown that are needed even after a listener has failed.
func (n *Node) drainAndFinish(failed error) error {
	failed = errors.Join(failed, n.drain())
	n.serving.Store(false)
	return n.finish(failed)
}

// finish closes all open parts, and returns their errors joined with err.
func (n *Node) finish(err error) error {
	n.stopWatchdog()
	err = errors.Join(n.explainError(err), n.close())
	if err == nil {
		n.log.Info("stopped") // a log that lacks this line shows that the process was killed
	}
	_ = n.log.Sync()
	return err
}

func (n *Node) onClose(name string, f func() error) { n.closers = append(n.closers, closer{name, f}) }

// background runs f in a goroutine. Closing the node cancels f's context and waits for f to return.
func (n *Node) background(name string, f func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { defer close(ended); f(ctx) }()
	n.onClose(name, func() error { cancel(); <-ended; return nil })
}

// close stops the node's parts in the reverse order of their start (N2).
func (n *Node) close() error {
	var all []error
	for i := len(n.closers) - 1; i >= 0; i-- {
		n.closing.Store(n.closers[i].name)
		if err := n.closers[i].close(); err != nil {
			all = append(all, errs.Wrap("closing "+n.closers[i].name, err))
		}
	}
	n.closers = nil
	return errors.Join(all...)
}

func (n *Node) openLog() (err error) {
	if n.level, err = zap.ParseAtomicLevel(n.cfg.LogLevel); err != nil {
		return err
	}
	n.logLines = monitor.NewLog(n.opt.Log, monitor.NewLevel(n.level))
	n.log, err = telemetry.NewLogger(n.logLines, n.level, n.cfg.LogFormat)
	n.logLines.Logger = n.log
	return err
}

// prepare runs the steps of the start that do not need the store, such as opening the data
// directory and the ports, and loading the credentials.
func (n *Node) prepare() (err error) {
	for _, w := range n.cfg.Warnings {
		n.log.Warn(w)
	}
	if n.opt.ownsProcess {
		if err := n.setUpProcess(); err != nil {
			return err
		}
	}
	if err := n.readSetup(); err != nil {
		return err
	}
	if err := n.openDataDirectories(); err != nil {
		return err
	}
	if err := n.dir.CheckNotLoading(); err != nil {
		return err
	}
	if err := n.keepCoordinatorRole(); err != nil {
		return err
	}
	n.openMonitor()
	n.rates = ratelimit.New(ratesOf(n.cfg)...)
	if err := n.openAudit(); err != nil {
		return err
	}
	if err := n.listen(); err != nil {
		return err
	}
	n.certs = newCertificates(n.cfg, n.serverCertificates(), n.log)
	if n.tlsc, err = n.tls(); err != nil {
		return err
	}
	n.background("certificates", n.certs.watch)
	n.users, err = n.loadUsers(n.cfg)
	return err
}

// fatal logs a failure after which not even closing is safe, and calls Options.Fatal (N3).
func (n *Node) fatal(err error) {
	err = n.explainError(err)
	logWithTimeout(func() { n.log.Error("fatal", zap.Error(err)) })
	n.opt.Fatal(err)
}

// drain waits up to shutdown-timeout for the running requests to finish. The remaining ones are
// aborted, which does not count as a failure of the shutdown.
func (n *Node) drain() error {
	ctx, cancel := context.WithTimeout(context.Background(), n.cfg.ShutdownTimeout)
	defer cancel()
	err := n.gateway.Shutdown(ctx)
	if ctx.Err() != nil {
		n.log.Warn("requests were aborted at shutdown", zap.Error(err))
		return nil
	}
	return err
}
