package rest

import (
	"crypto/sha256"
	"crypto/subtle"
	"net/http"

	"minikv/internal/buildinfo"
	"minikv/internal/ops"
)

func index(c *call) error {
	return c.json(http.StatusOK, map[string]string{"service": "minikv"})
}

func live(c *call) error {
	c.nameS3Port()
	return c.json(http.StatusOK, map[string]string{"status": "live"})
}

// ready serves the readiness check. It needs no credentials, so the reason for a failure is only
// logged and not sent to the client.
func ready(c *call) error {
	if c.s.port.Draining() {
		return newError(http.StatusServiceUnavailable, "ServiceUnavailable", "Shutting down.")
	}
	if c.s.cfg.Ready != nil {
		if err := c.s.cfg.Ready(c.ctx()); err != nil {
			c.Cause = err
			return newError(http.StatusServiceUnavailable, "ServiceUnavailable", "Not ready.")
		}
	}
	return c.json(http.StatusOK, map[string]string{"status": "ready"})
}

func metrics(c *call) error {
	if c.s.cfg.Metrics == nil {
		return newError(http.StatusNotFound, "NotFound", "There are no metrics.")
	}
	if !c.s.cfg.PublicMetrics && !c.IsLocal() && !c.hasMetricsToken() {
		if err := c.requireRootOr(ops.RightPrometheus); err != nil {
			return err
		}
	}
	c.s.cfg.Metrics.ServeHTTP(c.w, c.HTTP)
	c.Quiet = c.Status == http.StatusOK
	return nil
}

func (c *call) hasMetricsToken() bool {
	given, want := sha256.Sum256([]byte(c.HTTP.Header.Get("Authorization"))), sha256.Sum256([]byte("Bearer "+c.s.cfg.MetricsToken))
	return c.s.cfg.MetricsToken != "" && subtle.ConstantTimeCompare(given[:], want[:]) == 1
}

func profiles(c *call) error {
	if err := c.requireRoot(); err != nil {
		return err
	}
	c.s.cfg.Pprof.ServeHTTP(c.w, c.HTTP)
	return nil
}

func status(c *call) error {
	if err := c.requireRootOr(ops.RightServerInfo); err != nil {
		return err
	}
	version, commit := buildinfo.Get()
	out := map[string]any{"version": version, "commit": commit, "bucket": c.s.cfg.Bucket}
	if c.s.cfg.Status != nil {
		st, err := c.s.cfg.Status(c.ctx())
		if err != nil {
			return err
		}
		out["store"] = st
	}
	return c.json(http.StatusOK, out)
}
