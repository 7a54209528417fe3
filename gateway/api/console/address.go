package console

import (
	"cmp"
	"net"
	"net/http"
	"net/url"
	"strings"

	"minikv/gateway/auth/condkeys"
	"minikv/gateway/server/request"
)

// pageURL returns the URL of the console's page as the browser sees it, with a trailing slash. It
// prefers the Referer and Origin headers, because only the browser knows the URL before a proxy has
// rewritten it. These headers are untrusted, but a client that forges them affects only its own
// session.
func (c *call) pageURL() *url.URL {
	r := c.HTTP
	page := &url.URL{Scheme: "http", Host: r.Host, Path: strings.TrimSuffix(r.URL.Path, c.path)}
	if c.client().Secure() {
		page.Scheme = "https"
	}
	if u := httpURL(r.Referer()); u != nil {
		return u.ResolveReference(&url.URL{Path: "./"})
	}
	if u := httpURL(r.Header.Get("Origin")); u != nil {
		page.Scheme, page.Host = u.Scheme, u.Host
	}
	return page
}

func httpURL(text string) *url.URL {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" {
		return nil
	}
	if u.Scheme != "http" && u.Scheme != "https" {
		return nil
	}
	return u
}

var defaultPorts = map[string]string{"http": ":80", "https": ":443"}

// originOf returns the origin of a URL in the form of a browser's Origin header.
func originOf(u *url.URL) string {
	return u.Scheme + "://" + strings.TrimSuffix(strings.ToLower(u.Host), defaultPorts[u.Scheme])
}

func (c *call) client() *condkeys.Request {
	return &condkeys.Request{Request: c.HTTP, Proxies: c.s.cfg.Proxies}
}

// isPlaintext reports whether the browser's requests cross a network without TLS.
func (c *call) isPlaintext() bool {
	page := c.pageURL()
	return page.Scheme != "https" && !request.IsLoopbackHost(page.Host)
}

// checkOrigin refuses cross-origin requests. Without TLS, browsers send no Sec-Fetch-Site header,
// so Origin must match the Host header or, behind a proxy, X-Forwarded-Host. A foreign page cannot
// set X-Forwarded-Host, because the console allows no CORS preflight.
func (c *call) checkOrigin() error {
	r := *c.HTTP
	forwarded, _, _ := strings.Cut(r.Header.Get("X-Forwarded-Host"), ",")
	if c.s.cfg.URL != nil && r.Header.Get("Origin") == originOf(c.s.cfg.URL) {
		return nil
	}
	for _, r.Host = range []string{r.Host, cmp.Or(forwarded, r.Host)} {
		if c.s.origins.Check(&r) == nil {
			return nil
		}
	}
	return fail(http.StatusForbidden, "AccessDenied", "Cross-origin requests are refused: the page is at %q, and the request went to %q. "+
		"Behind a reverse proxy, pass the Host header with its port, or set console.url.", r.Header.Get("Origin"), c.HTTP.Host)
}

// portURL returns the URL of one of this gateway's listeners, for a client that reached the gateway
// under the given host name.
func (s *Server) portURL(listener net.Addr, host string) string {
	if listener == nil {
		return ""
	}
	own, port, _ := net.SplitHostPort(listener.String()) // a TCP listener's address always has a port
	name := (&url.URL{Host: host}).Hostname()
	if request.IsLoopbackHost(listener.String()) && name != "localhost" {
		name = own
	}
	if s.cfg.TLS != nil {
		return "https://" + net.JoinHostPort(name, port)
	}
	return "http://" + net.JoinHostPort(name, port)
}

// restURL returns the URL of the REST API. If the console is served on the REST port, the result is
// derived from the page's URL, so that it reflects any proxy or container port mapping.
func (c *call) restURL(page *url.URL) string {
	if base, ok := strings.CutSuffix(page.String(), RESTPath); ok && c.HTTP.URL.Path == RESTPath+c.path && page.Path == RESTPath {
		return base
	}
	return c.s.portURL(c.s.cfg.REST, page.Host)
}

// URLFor returns the URL of the console's own port for a client that uses the given host.
func (s *Server) URLFor(listener net.Addr, host string) string {
	if s.cfg.URL != nil {
		return s.cfg.URL.String()
	}
	return s.portURL(listener, host) + "/"
}

// HasPublicHost reports whether a request was sent to the host and port of Config.URL, which must
// be set.
func (s *Server) HasPublicHost(r *http.Request) bool {
	forwarded, _, _ := strings.Cut(r.Header.Get("X-Forwarded-Host"), ",")
	return sameHost(s.cfg.URL, r.Host) || sameHost(s.cfg.URL, forwarded)
}

func sameHost(u *url.URL, host string) bool {
	port := defaultPorts[u.Scheme]
	return strings.EqualFold(strings.TrimSuffix(u.Host, port), strings.TrimSuffix(host, port))
}

// checkOwnOrigin refuses a sign-in if the S3 API is known to share the console's origin without
// sandboxing its responses. An HTML object in a bucket could then act as the signed-in user.
func (c *call) checkOwnOrigin() error {
	cfg, origin := &c.s.cfg, originOf(c.pageURL())
	s3 := httpURL(cfg.S3URL)
	shared := s3 != nil && originOf(s3) == origin
	sandboxed := cfg.URL != nil && originOf(cfg.URL) == origin
	if !shared || sandboxed {
		return nil
	}
	return fail(http.StatusForbidden, "AccessDenied", "The console and the S3 API (s3-url) share the origin %s, so stored pages could act as "+
		"the user who signs in. Set console.url to the console's address, or give the console a host name of its own.", origin)
}
