package minioapi

import (
	"context"
	"net/http"
	"regexp"
	"strings"

	"minikv/gateway/internal/s3port"
	"minikv/gateway/s3"
	"minikv/internal/errs"
	"minikv/sigv4"
)

// healthPaths are the paths at which MinIO tells on its S3 port whether it lives and
// serves: probes of Kubernetes and balancers made for it, and `mc ready`, ask there. An
// anonymous request for such a path is a probe, even if a bucket named minio has that key; a
// signed one means the object.
var healthPaths = map[string]bool{ // true: it must serve, not only live
	"/minio/health/live": false, "/minio/health/ready": true, "/minio/health/cluster": true, "/minio/health/cluster/read": true,
}

// Health returns the row of the health checks for the S3 port's table. ready returns an error while
// the gateway cannot serve requests.
func Health(ready func(context.Context) error) s3port.Protocol {
	return s3port.Protocol{Matches: isHealth, New: func() s3port.Handler {
		c := &healthCall{ready: ready}
		c.Probe = true
		return c
	}}
}

func isHealth(p *s3port.Port, r *http.Request) bool {
	if !strings.HasPrefix(r.URL.Path, "/minio/health/") || r.Method != http.MethodGet && r.Method != http.MethodHead {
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
	target s3.Target
}

// Handle implements request.Handler.
func (c *healthCall) Handle() (err error) {
	c.Operation, c.Quiet = "Health", true
	if c.target, err = c.Port.Target(c.HTTP); err != nil {
		return err
	}
	query, _ := s3.ParseQuery(c.target.RawQuery) // isHealth has parsed it
	if _, asks := query.Lookup("maintenance"); asks {
		return s3.Errorf(s3.CodeNotImplemented, "The maintenance check is not implemented. Use minikv status to see whether a node can be stopped.")
	}
	if healthPaths[c.target.RawPath] {
		if err := c.ready(c.HTTP.Context()); err != nil {
			return errs.WrapKind("gateway.health", errs.Unavailable, err)
		}
	}
	c.SendEmpty(http.StatusOK)
	return nil
}

// Fail implements request.Handler.
func (c *healthCall) Fail(err error) { c.FailAs(err, s3port.S3Errors) }

// Names implements request.Handler, so that the log shows which check it was.
func (c *healthCall) Names() (bucket, key string) { return c.target.Bucket, c.target.Key }

// Metrics is the row for the paths at which Prometheus scrapes MinIO. The metrics of minikv have
// other names, so dashboards and alerts for MinIO would silently show nothing.
var Metrics = s3port.Protocol{Matches: isMetrics, New: func() s3port.Handler { return new(metricsCall) }}

var metricsPaths = regexp.MustCompile(`^/minio/(v2/metrics/(cluster|node|bucket|resource)|metrics/v3(/.*)?|prometheus/metrics)$`)

// isMetrics leaves a request that is signed for S3 to the bucket named minio.
func isMetrics(p *s3port.Port, r *http.Request) bool {
	if !strings.HasPrefix(r.URL.Path, "/minio/") || r.Method != http.MethodGet || !metricsPaths.MatchString(r.URL.Path) {
		return false
	}
	if target, err := p.Target(r); err != nil || target.VirtualHost {
		return false
	}
	signed, err := p.ParseSigned(r)
	return strings.HasPrefix(r.Header.Get("Authorization"), "Bearer ") || err == nil && sigv4.Classify(signed) == sigv4.AuthAnonymous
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
