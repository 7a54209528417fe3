// Package s3port is the HTTP server of the S3 port, which several protocols share. It picks the
// protocol of a request from an ordered table, and gives all protocols the same response headers,
// timeouts, CORS headers and handling of signed bodies.
//
// [Port] is the server, [Protocol] is an entry in its table, and [Call] is the per-request state
// that each protocol's handler embeds. Start reading at [Port.ServeHTTP]. The table itself is in
// gateway/protocols.go.
package s3port

import (
	"crypto/rand"
	"encoding/base64"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"minikv/gateway/auth/credcache"
	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/gateway/events/notify"
	"minikv/gateway/identity"
	"minikv/gateway/objects"
	"minikv/gateway/ratelimit"
	"minikv/gateway/replication"
	"minikv/gateway/s3"
	"minikv/gateway/server/accesslog"
	"minikv/gateway/server/audit"
	"minikv/gateway/server/httpserver"
	"minikv/gateway/server/request"
	"minikv/internal/digest/hashlanes"
	"minikv/internal/ops"
	"minikv/internal/telemetry/monitor"
	"minikv/sigv4"
)

// Timeouts of connections.
const (
	headTimeout      = 30 * time.Second
	keepAliveTimeout = 3 * time.Minute
)

// Protocol is an entry in a Port's table of protocols, such as S3, IAM or MinIO's admin API.
type Protocol struct {
	// Matches reports whether a request belongs to the protocol. It runs for every request that no
	// earlier entry matches, so it must reject S3 requests without allocating. A nil Matches matches
	// all requests.
	Matches func(*Port, *http.Request) bool
	// New returns the handler for one request.
	New func() Handler
}

// Handler is a request.Handler that embeds a Call.
type Handler interface {
	request.Handler
	call() *Call
}

// Config holds the services and settings that the protocols of a Port share. Fields are required
// unless they are marked optional.
type Config struct {
	Objects    *objects.Objects
	Directory  *iam.Directory
	Callers    *credcache.Callers
	Identities *identity.Directory
	Verifier   *sigv4.Verifier // for signatures that name a region

	Replication *replication.Service // optional

	Region         string            // the default region of requests and buckets
	Domains        []string          // for virtual-hosted-style requests, in lower case; optional
	CORS           bucketconfig.CORS // applies where no bucket has CORS rules; optional
	TrustedProxies []netip.Prefix    // optional
	// SharesConsoleOrigin reports whether a proxy serves a request in the web console's origin.
	SharesConsoleOrigin func(*http.Request) bool // optional

	IdleTimeout time.Duration // aborts a body or response that stalls for this long
	// ComesBack, which is optional, returns a suffix for 507 messages that says when disk space will
	// be reclaimed.
	ComesBack func() string

	Log       *zap.Logger
	Audit     *audit.Log            // optional
	AccessLog *accesslog.Log        // optional
	Notify    *notify.Service       // optional
	Rates     *ratelimit.Limits     // optional
	Metrics   prometheus.Registerer // optional

	Requests   *monitor.Requests // optional
	Operations ops.Caller        // runs the operations of the admin API; optional

	// Successor, which is optional, is asked for each request. If it returns a handler, that serves
	// the request in place of the port's protocols.
	Successor func(*http.Request) http.Handler
}

// Port serves the S3 port. Safe for concurrent use.
type Port struct {
	Config
	Door *httpserver.Port

	protocols []Protocol
	pipeline  request.Pipeline
	hostID    []string             // the value of x-amz-id-2, which identifies this process
	sha256    *hashlanes.Scheduler // nil if the processor gains nothing from lanes
}

// New returns a Port that passes each request to the first protocol that matches it. The last
// protocol must match all requests.
func New(cfg Config, protocols []Protocol) *Port {
	var id [48]byte
	rand.Read(id[:]) // never fails
	p := &Port{Config: cfg, protocols: protocols, hostID: []string{base64.StdEncoding.EncodeToString(id[:])}}
	p.sha256 = hashlanes.NewSHA256Scheduler()
	errorLog, _ := zap.NewStdLogAt(cfg.Log, zap.DebugLevel) // fails only for an unknown level
	p.Door = httpserver.NewPort(&http.Server{
		Handler:                      p,
		ReadHeaderTimeout:            headTimeout,
		IdleTimeout:                  keepAliveTimeout,
		MaxHeaderBytes:               httpserver.HeadMax,
		DisableGeneralOptionsHandler: true,
		ErrorLog:                     errorLog,
	}, cfg.Log, httpserver.NewMeter(cfg.Metrics, "s3")).Audit(cfg.Audit)
	p.pipeline = request.Pipeline{
		Name: request.S3, Door: p.Door, Callers: cfg.Callers, Rates: cfg.Rates,
		Proxies: cfg.TrustedProxies, Region: cfg.Region, Monitor: cfg.Requests,
	}
	return p
}

// ServeHTTP implements http.Handler.
func (p *Port) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if p.Successor != nil {
		if next := p.Successor(r); next != nil {
			next.ServeHTTP(w, r)
			return
		}
	}
	for _, protocol := range p.protocols {
		if protocol.Matches == nil || protocol.Matches(p, r) {
			p.ServeProtocol(protocol, w, r)
			return
		}
	}
	panic("s3port: the last protocol must match all requests")
}

// ServeProtocol serves a request with a protocol that the caller has chosen.
func (p *Port) ServeProtocol(protocol Protocol, w http.ResponseWriter, r *http.Request) {
	h := protocol.New()
	h.call().Port = p
	p.pipeline.Serve(h, w, r)
}

// HostID returns the value of the x-amz-id-2 header.
func (p *Port) HostID() string { return p.hostID[0] }

// Audits reports whether the port has an audit log. If so, handlers must record their authorization
// decisions for it.
func (p *Port) Audits() bool { return p.Audit != nil }

// Target returns the bucket and key that a request would address in S3.
func (p *Port) Target(r *http.Request) (s3.Target, error) {
	return s3.ParseTarget(r.RequestURI, p.Host(r), p.Domains)
}

// Host returns the host name that the client signed: X-Forwarded-Host if the request comes from a
// trusted proxy, and the Host header otherwise.
func (p *Port) Host(r *http.Request) string {
	forwarded := r.Header["X-Forwarded-Host"]
	if len(forwarded) != 1 || len(p.TrustedProxies) == 0 {
		return r.Host
	}
	peer, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		return r.Host
	}
	addr, err := netip.ParseAddr(peer)
	if err != nil {
		return r.Host
	}
	for _, proxy := range p.TrustedProxies {
		if proxy.Contains(addr.Unmap()) {
			first, _, _ := strings.Cut(forwarded[0], ",")
			return strings.TrimSpace(first)
		}
	}
	return r.Host
}
