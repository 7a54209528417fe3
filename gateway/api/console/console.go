// Package console serves the web console: the embedded page, sign-in, and the user's access to the
// S3 and admin APIs.
//
// The console has no permissions of its own. It authenticates a request by its session cookie and
// passes it to the handlers of the S3 or REST port, which authorize, limit and log it like any
// other. Gateways keep no session state, so any gateway of a cluster can serve any request. These
// rules apply:
//
//  1. A session needs both the cookie, which scripts cannot read, and the proof, a random value
//     that only the page's origin has. The cookie is not enough, because browsers send cookies to
//     every port of a host, including the S3 port, which serves users' own pages.
//  2. Stored objects never run in the page's origin. Their stored headers have no effect, and the
//     server chooses the content type from a fixed list.
//  3. All URLs are relative, so a reverse proxy can serve the console under any path.
//
// [Server] is the main type. Begin with Server.serve and the table of routes in console.go, then
// read session.go.
package console

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/gateway/auth/credcache"
	"minikv/gateway/auth/iam"
	"minikv/gateway/auth/oidc"
	"minikv/gateway/auth/signinlimit"
	"minikv/gateway/identity"
	"minikv/gateway/server/audit"
	"minikv/gateway/server/httpserver"
	"minikv/gateway/server/request"
	"minikv/internal/telemetry/monitor"
)

// RESTPath is the path of the console on the REST port.
const RESTPath = "/console/"

// Config configures a Server. Optional fields are marked as such.
type Config struct {
	Callers *credcache.Callers
	Root    func() *iam.Account
	Admin   http.Handler // the handler of the REST port
	Region  string

	URL       *url.URL // public URL of the page, with a trailing slash; optional
	S3URL     string   // the public URL of the S3 API; optional
	S3, REST  net.Addr // listen addresses, from which default URLs are derived; optional
	TLS       *tls.Config
	Proxies   []netip.Prefix
	Dev       bool // requests without a session act as root
	Plaintext bool // allows sign-in with an access key or a password without TLS
	LDAP      bool // offers sign-in with the LDAP directory
	Iceberg   bool // the S3 port serves the Iceberg catalog
	OIDC      OIDC // optional

	SessionDuration time.Duration // 12 hours if zero
	IdleTimeout     time.Duration // aborts a transfer that makes no progress; 1 minute if zero

	Log     *zap.Logger
	Audit   *audit.Log // optional
	Meter   *httpserver.Meter
	Monitor *monitor.Requests // optional
}

// OIDC configures single sign-on with OpenID Connect. It is disabled if Issuer is empty.
type OIDC struct {
	Issuer string
	Label  string   // the provider's name on the sign-in page
	Scopes []string // requested in addition to openid
	// Roles lists the names or ARNs of the roles to try, in order. If it is empty, all roles of root's
	// account are tried.
	Roles []string
}

// Backend holds the dependencies that are available only after the store has finished opening.
type Backend struct {
	S3         http.Handler // the S3 API alone, without the other protocols of its port
	Identities *identity.Directory
	OIDC       *oidc.Client // client of the issuer in Config.OIDC
}

// Server serves the web console. It is safe for concurrent use.
type Server struct {
	cfg      Config
	port     *httpserver.Port
	pipeline request.Pipeline
	backend  atomic.Pointer[Backend] // nil until Open
	origins  http.CrossOriginProtection
	failures signinlimit.Limiter
	files    bundle
}

// New returns a Server. Until Open is called, only the users from the settings can sign in, and
// only the admin API responds. That is enough to find out why a cluster does not start.
func New(cfg Config) *Server {
	cfg.SessionDuration = cmp.Or(cfg.SessionDuration, 12*time.Hour)
	cfg.IdleTimeout = cmp.Or(cfg.IdleTimeout, time.Minute)
	s := &Server{cfg: cfg}
	errorLog, _ := zap.NewStdLogAt(cfg.Log, zap.DebugLevel) // fails only for an unknown level
	s.port = httpserver.NewPort(&http.Server{
		Handler:           http.HandlerFunc(s.serveOwnPort),
		ReadHeaderTimeout: min(cfg.IdleTimeout, 20*time.Second),
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    httpserver.HeadMax,
		ErrorLog:          errorLog,
	}, cfg.Log, cfg.Meter).Audit(cfg.Audit)
	s.pipeline = request.Pipeline{
		Name: request.Console, Door: s.port,
		Callers: cfg.Callers, Proxies: cfg.Proxies, Region: cfg.Region, Monitor: cfg.Monitor,
	}
	return s
}

// Open provides the backend once the store is open, which enables the S3 API and single sign-on.
func (s *Server) Open(b Backend) { s.backend.Store(&b) }

// Serve serves the console at the root of a port of its own, until Shutdown.
func (s *Server) Serve(l net.Listener) error {
	return s.port.Serve(httpserver.GuardWithCookies(l, s.cfg.TLS, 0))
}

// Drain closes each connection after its next response.
func (s *Server) Drain() { s.port.Drain() }

// Shutdown closes the console's own port and waits for its requests. When ctx ends, it aborts them.
func (s *Server) Shutdown(ctx context.Context) error { return s.port.Shutdown(ctx) }

// ServeHTTP serves a request to the REST port whose path begins with RESTPath.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.serve(w, r, strings.TrimPrefix(r.URL.EscapedPath(), RESTPath))
}

// serveOwnPort handles a request to the console's own port. It also accepts the path of Config.URL
// as a prefix, for proxies that do not strip it.
func (s *Server) serveOwnPort(w http.ResponseWriter, r *http.Request) {
	path := r.URL.EscapedPath()
	if health := minioHealth[path]; health != "" {
		r = r.Clone(r.Context())
		r.URL, r.RequestURI = &url.URL{Path: health}, health
		s.cfg.Admin.ServeHTTP(w, r)
		return
	}
	if s.cfg.URL != nil {
		if path+"/" == s.cfg.URL.EscapedPath() && request.IsNavigation(r) {
			http.Redirect(w, r, path+"/", http.StatusFound)
			return
		}
		// The prefix may itself be /s3/ or /api/, which makes the path ambiguous. The proof header tells
		// the cases apart: API requests carry it, and requests for the page do not.
		rest, ok := strings.CutPrefix(path, s.cfg.URL.EscapedPath())
		if route := findRoute(rest); ok && route != nil && route.needsProof == (r.Header.Get(proofHeader) != "") {
			path = "/" + rest
		}
	}
	if minioPages.MatchString(path) && r.Method == http.MethodGet {
		w.Header().Set("Location", "./"+strings.Repeat("../", strings.Count(path, "/")-1)) // a relative URL works behind proxies
		w.WriteHeader(http.StatusFound)
		return
	}
	s.serve(w, r, strings.TrimPrefix(path, "/"))
}

// minioHealth maps the health check paths of MinIO's console port to the paths of the REST port.
var minioHealth = map[string]string{
	"/minio/health/live": "/health/live", "/minio/health/ready": "/health/ready",
	"/minio/health/cluster": "/health/ready", "/minio/health/cluster/read": "/health/ready",
}

// minioPages matches the pages of MinIO's console, to which READMEs and bookmarks link.
var minioPages = regexp.MustCompile(`^/(minio|login|browser|buckets|access-keys|identity|policies|tools|settings|dashboard)(/|$)`)

// route is an entry of the console's routing table.
type route struct {
	path       string // a prefix if it ends with a slash
	needsProof bool
	// methods holds the handlers, by HTTP method, of a route that the console serves itself.
	methods map[string]func(*call) error
	// forward passes a request to the S3 or admin API. It returns an error only if it has not
	// forwarded the request.
	forward func(*call) error
}

var fileMethods = map[string]func(*call) error{http.MethodGet: (*call).serveFile, http.MethodHead: (*call).serveFile}

var routes = []route{
	{path: "", methods: fileMethods},
	{path: "index.html", methods: fileMethods},
	{path: "licenses.txt", methods: fileMethods},
	{path: "assets/", methods: fileMethods},
	{path: "session", needsProof: true, methods: map[string]func(*call) error{
		http.MethodGet: (*call).getSession, http.MethodPost: (*call).signIn, http.MethodDelete: (*call).signOut}},
	{path: "oidc/start", needsProof: true, methods: map[string]func(*call) error{http.MethodPost: (*call).startOIDC}},
	{path: callbackPath, methods: map[string]func(*call) error{http.MethodGet: (*call).finishOIDC}},
	{path: "ticket", needsProof: true, methods: map[string]func(*call) error{http.MethodPost: (*call).issueTicket}},
	{path: downloadPath, forward: (*call).download},
	{path: "api/", needsProof: true, forward: (*call).forwardAdmin},
	{path: "s3/", needsProof: true, forward: (*call).forwardS3},
}

// Routes lists the console's routes. A forwarding route is listed as "/PATH", and any other as
// "METHOD /PATH" for each of its methods.
func Routes() (names []string) {
	for _, r := range routes {
		if r.forward != nil {
			names = append(names, "/"+r.path)
		}
		for method := range r.methods {
			names = append(names, method+" /"+r.path)
		}
	}
	return names
}

func findRoute(path string) *route {
	for i := range routes {
		r := &routes[i]
		inSubtree := strings.HasSuffix(r.path, "/") && strings.HasPrefix(path, r.path)
		if r.path == path || inSubtree {
			return r
		}
	}
	return nil
}

// serve handles a request for a path below the console. A forwarded request is logged and counted
// by the API that handles it, and every other one by the console.
func (s *Server) serve(w http.ResponseWriter, r *http.Request, path string) {
	timed := newTimedExchange(w, r, s.cfg.IdleTimeout)
	defer timed.finish()
	c := &call{s: s, path: path, route: findRoute(path), exchange: timed}
	c.HTTP, c.Headers = r, r.Header
	c.Operation = "console"
	if c.refusal = c.check(); c.refusal == nil && c.route.forward != nil {
		if c.refusal = c.route.forward(c); c.refusal == nil {
			return
		}
	}
	s.pipeline.Serve(c, timed, r)
}
