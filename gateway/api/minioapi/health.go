package minioapi

import (
	"context"
	"net/http"
	"strings"

	"minikv/gateway/s3"
	"minikv/gateway/server/s3port"
	"minikv/internal/errs"
	"minikv/internal/lazyregexp"
	"minikv/internal/ops"
	"minikv/sigv4"
)

// healthPaths holds the paths of MinIO's health checks on the S3 port, which Kubernetes probes,
// load balancers and `mc ready` use. The value is true for readiness checks and false for the
// liveness check. An anonymous request for such a path is a probe, even if a bucket named minio has
// that key. A signed request addresses the object.
var healthPaths = map[string]bool{
	"/minio/health/live": false, "/minio/health/ready": true, "/minio/health/cluster": true, "/minio/health/cluster/read": true,
}

// Health returns the entry for MinIO's health checks in the S3 port's table of protocols. ready
// returns an error while the gateway cannot serve requests. dev is true in development mode.
func Health(ready func(context.Context) error, dev bool) s3port.Protocol {
	return s3port.Protocol{Matches: IsHealth, New: func() s3port.Handler {
		c := &healthCall{ready: ready, dev: dev}
		c.Probe = true
		return c
	}}
}

// IsHealth reports whether r is one of MinIO's health checks.
func IsHealth(p *s3port.Port, r *http.Request) bool {
	reads := r.Method == http.MethodGet || r.Method == http.MethodHead
	if !reads || !strings.HasPrefix(r.URL.Path, "/minio/health/") {
		return false
	}
	target, err := p.Target(r)
	if _, known := healthPaths[target.RawPath]; err != nil || !known || target.VirtualHost {
		return false
	}
	signed, err := p.ParseSigned(r)
	return err == nil && sigv4.Classify(signed) == sigv4.AuthAnonymous
}

// healthCall is one health check.
type healthCall struct {
	s3port.Call
	ready  func(context.Context) error
	dev    bool
	target s3.Target
}

// Handle implements request.Handler.
func (c *healthCall) Handle() (err error) {
	c.Operation, c.Quiet = "Health", true
	if c.target, err = c.Port.Target(c.HTTP); err != nil {
		return err
	}
	query, _ := s3.ParseQuery(c.target.RawQuery) // IsHealth has already validated the query.
	if _, asks := query.Lookup("maintenance"); asks {
		return s3.Errorf(s3.CodeNotImplemented, "The maintenance check is not implemented. Use minikv status to see whether a node can be stopped.")
	}
	if healthPaths[c.target.RawPath] {
		if err := c.ready(c.HTTP.Context()); err != nil {
			return errs.WrapKind("gateway.health", errs.Unavailable, err)
		}
	}
	c.Header().Set(ops.StoreHeader, c.Port.Notify.DeploymentID())
	if c.dev {
		c.Header().Set(ops.DevHeader, "true")
	}
	c.SendEmpty(http.StatusOK)
	return nil
}

// Fail implements request.Handler.
func (c *healthCall) Fail(err error) { c.FailAs(err, s3port.S3Errors) }

// Names implements request.Handler, so that the log shows which check it was.
func (c *healthCall) Names() (bucket, key string) { return c.target.Bucket, c.target.Key }

// Metrics is the protocol that refuses requests to MinIO's Prometheus paths with an explanation.
// The metrics of minikv have other names, so serving them there would leave dashboards and alerts
// for MinIO silently empty.
var Metrics = s3port.Protocol{Matches: isMetrics, New: func() s3port.Handler { return new(metricsCall) }}

var metricsPaths = lazyregexp.New(`^/minio/(v2/metrics/(cluster|node|bucket|resource)|metrics/v3(/.*)?|prometheus/metrics)$`)

// isMetrics reports whether r scrapes one of MinIO's metrics paths. A request with an S3 signature
// addresses the bucket named minio instead.
func isMetrics(p *s3port.Port, r *http.Request) bool {
	if !strings.HasPrefix(r.URL.Path, "/minio/") || r.Method != http.MethodGet || !metricsPaths.MatchString(r.URL.Path) {
		return false
	}
	if target, err := p.Target(r); err != nil || target.VirtualHost {
		return false
	}
	if strings.HasPrefix(r.Header.Get("Authorization"), "Bearer ") {
		return true
	}
	signed, err := p.ParseSigned(r)
	return err == nil && sigv4.Classify(signed) == sigv4.AuthAnonymous
}

type metricsCall struct{ s3port.Call }

// Handle implements request.Handler.
func (c *metricsCall) Handle() error {
	c.Operation = "MinIOMetrics"
	return s3.NewError(s3.CodeNotImplemented, "MinIO's metrics are not implemented. Scrape /metrics on the REST port, whose address is the setting "+
		"MINIKV_REST. The metrics there have other names; see docs/guides/monitoring.md.")
}

// Fail implements request.Handler.
func (c *metricsCall) Fail(err error) { c.FailAs(err, s3port.S3Errors) }
