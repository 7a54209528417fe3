package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"go.uber.org/zap"

	"minikv/internal/config"
	"minikv/internal/node/process"
	"minikv/internal/telemetry/tracing/otlp"
)

// releasePagesDelay is how long Run waits after the start before it releases the memory pages that
// only the start needed. By then, all startup work has ended.
const releasePagesDelay = 5 * time.Second

// Run opens a node that has the process to itself, and serves until ctx ends or a listener fails.
// It prints the addresses, and new credentials, to out. A clean shutdown returns nil.
func Run(ctx context.Context, opt Options, out io.Writer) error {
	opt.ownsProcess = true
	n, err := Open(ctx, opt)
	if errors.Is(err, ErrStopped) {
		return nil
	}
	if err != nil {
		return err
	}
	announced := n.boundShutdown(ctx) // announce blocks if nothing reads from out
	n.announce(out)
	announced()
	n.manager.Ready(n.statusLine())
	forget := time.AfterFunc(releasePagesDelay, process.ForgetStart)
	defer forget.Stop()
	select {
	case <-ctx.Done():
		return n.Close()
	case err := <-n.gateway.Failed():
		return n.shutdown(err)
	}
}

// setUpProcess connects to the service manager, sets the runtime's limits, and turns tracing on if
// the environment asks for it. Tracing comes before the other parts, so that their last spans are
// exported at shutdown.
func (n *Node) setUpProcess() (err error) {
	n.manager = process.ServiceManager(n.log)
	if n.spans, err = otlp.Start(otlp.Process{Node: n.cfg.Node, Roles: n.cfg.Roles}, n.log); err != nil {
		return SettingError{err}
	}
	n.onClose("tracing", func() error { n.spans.Close(); return nil })
	process.LimitMemory(n.cfg.MemoryLimit, zap.NewNop()) // main may have set the same limit already
	process.LogMemory(len(n.cfg.DataPaths()), n.cfg.Clustered(), n.log)
	process.PaceCollector()
	if writesLogs(n.cfg) {
		process.SpareProcessor()
	}
	following, stop := context.WithCancel(context.Background())
	go process.FollowResizes(following, n.cfg.MemoryLimit, n.log)
	n.onClose("limits", func() error { stop(); return nil })
	return nil
}

// writesLogs reports whether the node has a role that syncs a log file while requests wait.
func writesLogs(c *config.Config) bool {
	return c.Has(config.RoleVolume) || c.Has(config.RoleCoordinator)
}

// announce prints where the node listens, and logs that it is ready.
func (n *Node) announce(out io.Writer) {
	scheme := "http"
	if n.cfg.TLS() {
		scheme = "https"
	}
	if n.s3L == nil {
		fmt.Fprintf(out, "REST  %s://%s\n", scheme, describeAddr(n.restL.Addr()))
		n.log.Info("ready", zap.Strings("roles", n.cfg.Roles), zap.String("rest", n.restL.Addr().String()), zap.String("data", n.dir.Path))
		return
	}
	switch {
	case n.newCredentials:
		n.printCredentials(out)
	case n.cfg.Dev:
		fmt.Fprintf(out, "Root credentials: %s with the well-known secret %s (--dev)\n", config.DevAccessKey, config.DevSecretKey)
	case n.cfg.RootUser == "":
		fmt.Fprintf(out, "Root credentials: %s\n", n.dir.CredentialsFile())
	}
	s3 := scheme + "://" + describeAddr(n.s3L.Addr())
	if n.cfg.ACME.On() {
		s3 = n.acmeURL() + " (minikv status shows the certificate; plain HTTP works only on this machine)"
	}
	fmt.Fprintf(out, "S3    %s\nREST  %s://%s\n", s3, scheme, describeAddr(n.restL.Addr()))
	n.announceConsole(out, scheme)
	n.announceSoftDelete(out)
	n.log.Info("ready", zap.String("s3", n.s3L.Addr().String()), zap.String("rest", n.restL.Addr().String()),
		zap.String("data", n.dir.Path), zap.String("fsync", n.cfg.Fsync))
}
