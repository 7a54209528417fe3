package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"go.uber.org/zap"

	"minikv/gateway/server/httpserver"
	"minikv/internal/certs"
	"minikv/internal/config"
	"minikv/internal/node/acme"
	"minikv/internal/node/clusterops"
	"minikv/internal/telemetry"
)

// A CA validates a name with a few connections. These limits keep other visitors of the challenge
// port from taking the file descriptors of the APIs.
const (
	challengeConnectionsMax           = 64
	challengeConnectionsPerAddressMax = 16
)

// startACME opens the challenge port, and gets certificates in the background. The start does not
// wait for the CA, so that minikv status can tell why a certificate is missing.
func (n *Node) startACME() (*tls.Config, error) {
	c, log := &n.cfg.ACME, n.log.Named("acme")
	roots, err := certs.SystemPoolWith(c.CA)
	if err != nil {
		return nil, badSetting("acme.ca %q: %w", c.CA, err)
	}
	if n.dir.ExposesFiles() {
		return nil, badSetting("acme.domain: the file system of the data would let other users read the private key; " +
			"mount it with private file modes, or use tls-cert")
	}
	port, err := n.listenForChallenges(log)
	if err != nil {
		return nil, err
	}
	m := acme.Open(acme.Options{Domains: c.Domains, Directory: c.Directory, Roots: roots, Address: c.Address, Storage: n.dir, Log: log})
	n.certs.acme = m
	n.background("acme challenges", func(ctx context.Context) { m.ServeChallenges(ctx, port) })
	n.background("acme", m.Run)
	if n.cfg.S3URL == "" { // Links must have a name that the certificate has.
		n.cfg.S3URL = n.acmeURL()
	}
	return &tls.Config{GetCertificate: m.GetCertificate, MinVersion: tls.VersionTLS12}, nil
}

func (n *Node) listenForChallenges(log *zap.Logger) (net.Listener, error) {
	l, err := n.opt.Listen(context.Background(), "tcp", n.cfg.ACME.Address)
	if errors.Is(err, os.ErrPermission) {
		return nil, fmt.Errorf("acme.address: %w; grant CAP_NET_BIND_SERVICE, as the systemd service does, "+
			"or forward port 80 to another port and name that with --acme.address", err)
	}
	if err != nil {
		return nil, config.PortError("acme.address", err)
	}
	limits := httpserver.Limits{Total: challengeConnectionsMax, PerAddress: challengeConnectionsPerAddressMax, Log: log, Refused: &n.refused}
	return httpserver.Limit(l, limits), nil
}

// acmeURL returns the URL of the S3 port under the first name of the certificate.
func (n *Node) acmeURL() string {
	_, port, _ := net.SplitHostPort(n.s3L.Addr().String()) // the address of a TCP listener has a port
	return strings.TrimSuffix("https://"+net.JoinHostPort(n.cfg.ACME.Domains[0], port), ":443")
}

var _ clusterops.ACMEReporter = (*backend)(nil)

// ACME returns the state of the automatic certificate, or nil if there is none.
func (b *backend) ACME() *acme.Status {
	if b.info.certs.acme == nil {
		return nil
	}
	return b.info.certs.acme.Status()
}

// acmeSamples does not use minikv_certificate_expiry_seconds, because the alert for that metric
// would fire before the renewal of a short-lived certificate is due.
func acmeSamples(s *acme.Status) []telemetry.Sample {
	var failing, left float64
	if s.Failing(time.Now()) {
		failing = 1
	}
	if !s.NotAfter.IsZero() {
		left = time.Until(s.NotAfter).Seconds()
	}
	return []telemetry.Sample{telemetry.ACMEFailing.Sample(failing), telemetry.ACMEExpirySeconds.Sample(left)}
}
