// Package node wires the parts of minikv into one process: coordinator, volume, gateways, REST. It
// is the only place, besides the end-to-end tests, that sees them all.
//
//	N1 Nothing but /health is answered before the store behind it answers.
//	N2 On the way down everything stops in the reverse order of its start, within shutdown-timeout: listeners first, so that
//	   what was acknowledged is safe and nothing else is promised.
//	N3 What makes going on unsafe ends the process at once, with the reason.
//	N4 A shutdown that hangs is logged, and ends the process with a failure.
package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/cmd/minikv/datadir"
	"minikv/cmd/minikv/process"
	"minikv/cmd/minikv/setup"
	"minikv/gateway"
	"minikv/gateway/audit"
	"minikv/gateway/iam"
	"minikv/gateway/rates"
	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/monitor"
	"minikv/internal/telemetry"
	"minikv/internal/tracing/otlp"
)

// Options of a Node beyond its configuration.
type Options struct {
	Out  io.Writer   // for people: where it listens, credentials made
	Log  io.Writer   // the log; nil: standard error
	Exit func(error) // ends the process on a fatal error; nil: print and exit with status 1

	// Reload reads the configuration again, when Reloads says so; nil: never.
	Reload  func() (*config.Config, error)
	Reloads <-chan struct{}
}

// Node is a running minikv.
type Node struct {
	cfg   *config.Config
	opt   Options
	log   *zap.Logger
	audit *audit.Log     // nil: none
	spans *otlp.Exporter // nil: tracing is off
	rates *rates.Limits
	level zap.AtomicLevel
	dir   *datadir.Dir
	disks *ownDisks
	plan  *setup.Plan // of what there should be
	users []iam.User  // root first, as the node started
	made  bool        // root's credentials were made by this process
	tlsc  *tls.Config
	certs *certificates

	logLines *monitor.Log
	monitor  *monitor.Monitor
	reloaded atomic.Pointer[config.Config] // nil before the first reload
	notifier notifier

	storage  backend
	accounts *gateway.Accounts
	gateway  *gateway.Gateway
	s3L      net.Listener // nil without the gateway role
	restL    net.Listener
	consoleL net.Listener  // nil if the console has no port of its own
	refused  atomic.Uint64 // connections
	entering atomic.Pointer[cluster]
	behind   atomic.Pointer[backend] // once it serves
	manager  *process.Manager        // who started this process
	serving  atomic.Bool             // from the end of the start until all requests have ended
	closers  []closer                // in the order of their start
	closing  atomic.Value            // string: the name of the closer that runs
}

type closer struct {
	name  string
	close func() error
}

// Run serves until ctx ends, then drains. nil: a clean end.
func Run(ctx context.Context, cfg *config.Config, opt Options) error {
	n := &Node{cfg: cfg, opt: opt}
	if err := n.openLog(); err != nil {
		return err
	}
	stopping, stop := context.WithCancel(ctx)
	defer n.boundShutdown(stopping)()
	err := n.prepare()
	if err == nil {
		unwatch, started := along(n.watched), along(n.starts)
		err = n.start(ctx)
		started()
		if err == nil {
			err = n.serve(ctx)
		} else if ctx.Err() != nil {
			err = nil // told to end before it was ready
		}
		unwatch()
	}
	stop()
	err = errors.Join(n.explained(err), n.close())
	if err == nil {
		n.log.Info("stopped") // without it, the process was killed
	}
	_ = n.log.Sync()
	return err
}

func (n *Node) onClose(name string, f func() error) { n.closers = append(n.closers, closer{name, f}) }

// background runs f until the node closes; its context ends then.
func (n *Node) background(name string, f func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { defer close(ended); f(ctx) }()
	n.onClose(name, func() error { cancel(); <-ended; return nil })
}

// close stops in reverse order (N2).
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

// openLog opens the log, and sets how fatal errors end the process.
func (n *Node) openLog() (err error) {
	if n.opt.Exit == nil {
		n.opt.Exit = n.exit
	}
	if n.opt.Log == nil {
		n.opt.Log = os.Stderr
	}
	if n.level, err = zap.ParseAtomicLevel(n.cfg.LogLevel); err != nil {
		return err
	}
	n.logLines = monitor.NewLog(n.opt.Log, monitor.NewLevel(n.level))
	n.log, err = telemetry.NewLogger(n.logLines, n.level, n.cfg.LogFormat)
	n.logLines.Logger = n.log
	return err
}

// prepare does what needs no store: data directory, sockets, credentials.
func (n *Node) prepare() (err error) {
	n.manager = process.ServiceManager(n.log)
	for _, w := range n.cfg.Warnings {
		n.log.Warn(w)
	}
	if err := n.startTracing(); err != nil {
		return err
	}
	if err := n.readSetup(); err != nil {
		return err
	}
	process.LimitMemory(n.cfg.MemoryLimit, n.log)
	if writesLogs(n.cfg) {
		process.SpareProcessor()
	}
	if err := n.openDataDirectories(); err != nil {
		return err
	}
	if err := n.staysCoordinator(); err != nil {
		return err
	}
	n.openMonitor()
	n.rates = rates.New(ratesOf(n.cfg)...)
	if err := n.openAudit(); err != nil {
		return err
	}
	if err := n.listen(); err != nil {
		return err
	}
	if n.tlsc, err = n.tls(); err != nil {
		return err
	}
	n.certs = newCertificates(n.cfg, n.log)
	n.background("certificates", n.certs.watch)
	n.users, err = n.usersOf(n.cfg)
	return err
}

// exit is for failures after which not even closing is safe (N3).
func (n *Node) exit(err error) {
	time.AfterFunc(lastLogMax, func() { os.Exit(1) })
	err = n.explained(err)
	n.log.Error("fatal", zap.Error(err))
	fmt.Fprintln(os.Stderr, "minikv: fatal:", err)
	os.Exit(1)
}

// startOver is when nothing of the start goes on any more.
const startOver = 5 * time.Second

// serve answers until ctx ends or a listener fails, then drains.
func (n *Node) serve(ctx context.Context) error {
	n.serving.Store(true)
	defer n.serving.Store(false)
	n.announce()
	n.manager.Ready(n.serves())
	forget := time.AfterFunc(startOver, process.ForgetStart)
	defer forget.Stop()
	var failed error
	select {
	case <-ctx.Done():
		if n.dir.Disks != nil {
			n.dir.Disks.Stopping()
		}
		n.manager.Stopping("waiting for requests to finish", n.shutdownMax()+3*lastLogMax)
		failed = n.retire()
		n.log.Info("shutting down", zap.Duration("within", n.cfg.ShutdownTimeout))
	case failed = <-n.gateway.Failed():
	}
	return errors.Join(failed, n.drain())
}

// drain lets running requests end, for a bounded time; what is left is broken, which is not a
// failure of the shutdown.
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

func (n *Node) announce() {
	scheme := "http"
	if n.cfg.TLS() {
		scheme = "https"
	}
	if n.s3L == nil {
		fmt.Fprintf(n.opt.Out, "REST  %s://%s\n", scheme, served(n.restL.Addr()))
		n.log.Info("ready", zap.Strings("roles", n.cfg.Roles), zap.String("rest", n.restL.Addr().String()), zap.String("data", n.dir.Path))
		return
	}
	switch {
	case n.made:
		n.printCredentials()
	case n.cfg.Dev:
		fmt.Fprintf(n.opt.Out, "Root credentials: %s with the well-known secret %s (--dev)\n", config.DevAccessKey, config.DevSecretKey)
	case n.cfg.RootUser == "":
		fmt.Fprintf(n.opt.Out, "Root credentials: %s\n", n.dir.CredentialsFile())
	}
	fmt.Fprintf(n.opt.Out, "S3    %s://%s\nREST  %s://%s\n", scheme, served(n.s3L.Addr()), scheme, served(n.restL.Addr()))
	n.announceConsole(scheme)
	n.announceSoftDelete()
	n.log.Info("ready", zap.String("s3", n.s3L.Addr().String()), zap.String("rest", n.restL.Addr().String()),
		zap.String("data", n.dir.Path), zap.String("fsync", n.cfg.Fsync))
}

// writesLogs says whether the node syncs files while requests wait for it.
func writesLogs(c *config.Config) bool {
	return c.Has(config.RoleVolume) || c.Has(config.RoleCoordinator)
}
