package node

import (
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	"minikv/internal/certs"
	"minikv/internal/config"
	"minikv/internal/node/acme"
	"minikv/internal/telemetry"
	"minikv/proto/coordpb"
)

// The intervals of the certificate expiry checks.
const (
	certReadInterval  = 5 * time.Second // minimum time between reads of the files
	certCheckInterval = time.Minute
	// expiringLogInterval is the time between the warnings for a certificate that expires soon.
	expiringLogInterval = 24 * time.Hour
	// expiredLogInterval is the time between the errors that are logged for an expired certificate.
	expiredLogInterval = 10 * time.Minute
)

// certificates tracks when this node's TLS certificates expire, for the log, the metrics and the
// status.
type certificates struct {
	cfg    *config.Config
	served []certs.Files
	log    *zap.Logger
	acme   *acme.Manager // nil if ACME is off

	mu     sync.Mutex // guards readAt and all
	readAt time.Time
	all    []certs.Expiry
	// loggedAt is the time of the last log message about each file. Only watch uses it.
	loggedAt map[string]time.Time
}

func newCertificates(cfg *config.Config, served []certs.Files, log *zap.Logger) *certificates {
	return &certificates{cfg: cfg, served: served, log: log, loggedAt: map[string]time.Time{}}
}

// expiries returns the expiry dates of the certificates, reading their files at most once per
// certReadInterval. A file that cannot be read keeps its previous date, because the previous
// certificate stays in use.
func (c *certificates) expiries() []certs.Expiry {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.readAt) < certReadInterval {
		return c.all
	}
	c.readAt = time.Now()
	var found []certs.Expiry
	for _, files := range c.served {
		if e, err := certs.ServerExpiry(files.Cert, files.Key); err == nil {
			found = append(found, e)
		}
	}
	if c.cfg.ClusterTLS != "" && c.cfg.ClusterTLS != config.ClusterTLSAuto {
		all, _ := certs.NodeExpiries(c.cfg.ClusterTLS, c.cfg.Node)
		found = append(found, all...)
	}
	read := map[string]bool{}
	for _, e := range found {
		read[e.File] = true
	}
	for _, old := range c.all {
		if !read[old.File] {
			found = append(found, old)
		}
	}
	c.all = found
	return found
}

// watch periodically logs the certificates that have expired or expire soon, until ctx is canceled.
func (c *certificates) watch(ctx context.Context) {
	t := time.NewTicker(certCheckInterval)
	defer t.Stop()
	for {
		c.logExpiring(time.Now())
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
	}
}

func (c *certificates) logExpiring(now time.Time) {
	for _, e := range c.expiries() {
		log := c.log.With(zap.String("file", e.File), zap.Time("not_after", e.NotAfter))
		since := now.Sub(c.loggedAt[e.File])
		switch {
		case now.Before(e.Soon):
			delete(c.loggedAt, e.File)
			continue
		case now.After(e.NotAfter) && since >= expiredLogInterval:
			log.Error("a certificate has expired, and connections that need it are refused; replace the file (no restart is needed)")
		case now.Before(e.NotAfter) && since >= expiringLogInterval:
			log.Warn("a certificate expires soon; replace the file (no restart is needed)",
				zap.String("in", certs.Left(e.NotAfter.Sub(now))))
		default:
			continue
		}
		c.loggedAt[e.File] = now
	}
}

func (c *certificates) samples() (out []telemetry.Sample) {
	if c.acme != nil {
		out = acmeSamples(c.acme.Status())
	}
	for _, e := range c.expiries() {
		out = append(out, telemetry.CertificateExpirySeconds.Sample(time.Until(e.NotAfter).Seconds(), e.File))
	}
	return out
}

// toProto returns the expiry dates in the form that is sent to other nodes.
func (c *certificates) toProto() (out []*coordpb.Certificate) {
	for _, e := range c.expiries() {
		out = append(out, &coordpb.Certificate{File: e.File, NotAfter: e.NotAfter.Unix(), Soon: e.Soon.Unix()})
	}
	return out
}
