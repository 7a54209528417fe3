package gateway

import (
	"context"
	"errors"
	"net"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"

	"minikv/gateway/api/rest"
	"minikv/gateway/kms"
	"minikv/gateway/server/httpserver"
	"minikv/internal/object"
	"minikv/internal/telemetry"
	"minikv/sigv4"
)

// serveREST starts the REST port. Until the store is open, the port serves only health checks,
// metrics and admin operations.
func (g *Gateway) serveREST() {
	opt, directory := &g.opt, g.opt.Accounts.directory
	cfg := rest.Config{
		Bucket: object.Bucket(opt.RESTBucket), Region: opt.Region, Directory: directory, Callers: g.Callers,
		Verifier: sigv4.NewVerifier(sigv4.Options{Keys: directory, Region: opt.RequiredRegion, Clock: opt.Now}),
		Open:     opt.RESTAnonymousRoot, Root: opt.Accounts.Root(),
		PlaintextBasic: opt.PlaintextBasic, PublicMetrics: opt.PublicMetrics, MetricsToken: opt.MetricsToken, TrustedProxies: opt.TrustedProxies,
		Waiting: opt.Waiting, ComesBack: opt.ComesBack, IdleTimeout: opt.IdleTimeout, Pprof: opt.Pprof,
		Log: g.log.Named("rest"), Audit: opt.Audit, Rates: opt.Rates, Requests: httpserver.NewMeterWithoutCodes(g.registerer(), "rest"),
		Monitor: opt.Requests,
	}
	if opt.Metrics != nil {
		cfg.Metrics = telemetry.MetricsHandler(opt.Metrics)
	}
	if opt.S3 != nil {
		// If the address has no port number, S3Port stays empty and error messages omit it.
		_, cfg.S3Port, _ = net.SplitHostPort(opt.S3.Addr().String())
		cfg.S3URL = opt.S3URL
		cfg.StoreID = func() string {
			id, _ := g.storeID.Load().(string)
			return id
		}
	}
	guard := httpserver.Guard
	if opt.Console != nil {
		g.console = g.newConsole(cfg.Requests)
		cfg.Console, guard = g.console, httpserver.GuardWithCookies
	}
	g.rest = rest.New(cfg)
	if opt.REST != nil {
		g.accept(g.rest.Serve, guard(opt.REST, opt.TLS, 0))
	}
	if g.console != nil && opt.Console.Listener != nil {
		g.accept(g.console.Serve, opt.Console.Listener)
	}
}

// serveS3WhileStarting opens the S3 port for the liveness check. Other requests get 503 until
// serveS3 is called.
func (g *Gateway) serveS3WhileStarting(ctx context.Context, ready func(context.Context) error) error {
	if g.opt.S3 == nil {
		return nil
	}
	restBucket, err := g.StoredBucketName(ctx, g.opt.RESTBucket)
	if err != nil {
		return err
	}
	g.started = make(chan struct{})
	g.newS3(restBucket, ready)
	g.accept(g.s3.Serve, g.opt.S3)
	return nil
}

// serveS3 begins to serve clients on the S3 port and in the console.
func (g *Gateway) serveS3(restBucket string, ready func(context.Context) error) {
	if g.s3 == nil {
		g.newS3(restBucket, ready)
	}
	if g.console != nil {
		g.openConsole()
	}
	switch {
	case g.lobby != nil:
		g.lobby.open(g.s3)
	case g.started != nil:
		close(g.started)
	case g.opt.S3 != nil:
		g.accept(g.s3.Serve, g.opt.S3)
	}
}

func (g *Gateway) newS3(restBucket string, ready func(context.Context) error) {
	opt := &g.opt
	g.s3 = New(Config{
		Objects: g.Objects, Directory: opt.Accounts.directory, Callers: g.Callers, Identity: g.Identities, replication: g.replication,
		Region: opt.RequiredRegion, Domains: opt.Domains, Websites: opt.Websites, CORS: opt.CORS,
		Log: g.log.Named("s3"), Audit: opt.Audit, AccessLog: g.AccessLogs, Rates: opt.Rates, Metrics: g.registerer(),
		IdleTimeout: opt.IdleTimeout, TrustedProxies: opt.TrustedProxies, TLS: opt.TLS, Now: opt.Now,
		requests: opt.Requests, operations: g.operations, watches: g.s3Watches, notify: g.notify, meta: g.Origins,
		Bound: restBucket, Ready: ready, ComesBack: opt.ComesBack, started: g.started,
		Encrypts: opt.Encrypt, CustomerKeysPlain: opt.CustomerKeysPlain, asMinIO: opt.AsMinIO, dev: opt.RESTAnonymousRoot,
		DefaultMaster: kms.ARN(opt.Region, opt.Accounts.Root().AccountID, "alias", kms.DefaultAlias),
		consoleURL:    g.consoleURL(), sharesConsoleOrigin: g.sharesConsoleOrigin(),
		iceberg: opt.Iceberg, plaintextBasic: opt.PlaintextBasic,
	})
}

// accept runs the accept loop of a port in the background until Shutdown. If the loop fails
// earlier, its error is sent to the Failed channel.
func (g *Gateway) accept(serve func(net.Listener) error, l net.Listener) {
	g.serving.Go(func() {
		if err := serve(l); err != nil && !errors.Is(err, http.ErrServerClosed) {
			g.failed <- err // never blocks, since the buffer has room for all ports
		}
	})
}

// registerer returns Options.Metrics as a prometheus.Registerer. For a nil registry it returns a
// nil interface, not one that holds a nil pointer.
func (g *Gateway) registerer() prometheus.Registerer {
	if g.opt.Metrics == nil {
		return nil
	}
	return g.opt.Metrics
}
