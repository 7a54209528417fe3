package node

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"

	"go.uber.org/zap"

	"minikv/gateway/server/httpserver"
	"minikv/internal/certs"
	"minikv/internal/config"
	"minikv/internal/node/process"
)

// listen opens the S3, REST and console ports, so that a port in use is detected before the store
// is opened. No connections are accepted yet (N1).
func (n *Node) listen() error {
	s3Max, restMax := process.ConnectionShares(process.Descriptors())
	isGateway := n.cfg.Has(config.RoleGateway)
	for _, l := range []struct {
		key, addr string
		max       int
		into      *net.Listener
		wanted    bool
	}{
		{"s3", n.cfg.S3, s3Max, &n.s3L, isGateway},
		{"rest", n.cfg.REST, restMax, &n.restL, true},
		{"console.address", n.cfg.Console.Address, restMax, &n.consoleL, isGateway && n.cfg.Console.HasPort()},
	} {
		if !l.wanted {
			continue
		}
		inner, err := n.opt.Listen(context.Background(), "tcp", l.addr)
		if err != nil {
			return config.PortError(l.key, err)
		}
		limits := httpserver.Limits{Total: l.max, PerAddress: n.cfg.ConnectionsPerAddress, Exempt: n.cfg.ConnectionsExempt,
			Log: n.log.With(zap.String("port", l.key)), Refused: &n.refused}
		if l.key == "rest" {
			limits.Spare = process.SpareConnections
		}
		ln := httpserver.Limit(inner, limits)
		*l.into = ln
		if n.cfg.ACME.On() {
			*l.into = httpserver.AllowLocalPlaintext(ln)
		}
		n.onClose("listener "+l.key, func() error {
			if err := ln.Close(); !errors.Is(err, net.ErrClosed) {
				return err
			}
			return nil
		})
	}
	return nil
}

func (n *Node) tls() (*tls.Config, error) {
	if n.cfg.ACME.On() {
		return n.startACME()
	}
	if !n.cfg.TLS() {
		return nil, nil
	}
	var all []*certs.Reloader
	for _, files := range n.serverCertificates() {
		log := n.log.With(zap.String("file", files.Cert))
		pair, err := certs.OpenReloader(files.Cert, files.Key, func(leaf *x509.Certificate, err error) {
			if err != nil {
				log.Error("cannot load the changed TLS certificate; keeping the previous one", zap.Error(err))
				return
			}
			log.Info("loaded a new TLS certificate", zap.Stringer("serial", leaf.SerialNumber), zap.Time("not_after", leaf.NotAfter))
		})
		if err != nil {
			return nil, badSetting("tls-cert %q and tls-key %q: %w", files.Cert, files.Key, err)
		}
		all = append(all, pair)
	}
	return &tls.Config{GetCertificate: certs.ByName(all), MinVersion: tls.VersionTLS12}, nil
}

// serverCertificates returns the certificates of the HTTP ports, the default one first.
func (n *Node) serverCertificates() []certs.Files {
	if !n.cfg.TLS() {
		return nil
	}
	return append([]certs.Files{{Cert: n.cfg.TLSCert, Key: n.cfg.TLSKey}}, n.opt.MoreCertificates...)
}
