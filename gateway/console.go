package gateway

import (
	"net"
	"net/http"
	"net/url"
	"time"

	"minikv/gateway/api/console"
	"minikv/gateway/server/httpserver"
)

// ConsoleOptions configure the web console. The zero value serves it at /console/ on the REST port.
type ConsoleOptions struct {
	// Listener, if set, is an additional port that serves only the console.
	Listener net.Listener
	// URL is the public URL of the console, with a final slash, and S3URL is the public URL of the S3
	// API. By default, both are derived from the host name that the browser uses.
	URL   *url.URL
	S3URL string
	// Plaintext allows sign-in by access key without TLS from other machines.
	Plaintext bool
	// NoRedirect stops the S3 port from redirecting browsers to the console on Listener.
	NoRedirect bool
	// SessionDuration is how long a sign-in lasts. The default is 12 hours.
	SessionDuration time.Duration
	OIDC            ConsoleOIDC
}

// ConsoleOIDC configures sign-in by OpenID Connect, which is off without an Issuer.
type ConsoleOIDC struct {
	Issuer, ClientID, ClientSecret string
	Label                          string   // the provider's name on the sign-in page
	Scopes                         []string // requested in addition to openid
	// Roles are the names or ARNs of the roles to try, in order. If it is empty, all roles of root's
	// account are tried.
	Roles []string
}

// newConsole builds the console, which shares the metrics of the REST port.
func (g *Gateway) newConsole(meter *httpserver.Meter) *console.Server {
	opt, own := &g.opt, g.opt.Console
	address := func(l net.Listener) net.Addr {
		if l == nil {
			return nil
		}
		return l.Addr()
	}
	return console.New(console.Config{
		Callers: g.Callers, Root: opt.Accounts.Root, Region: opt.Region,
		Admin: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { g.rest.ServeHTTP(w, r) }),
		URL:   own.URL, S3URL: own.S3URL, S3: address(opt.S3), REST: address(opt.REST), TLS: opt.TLS, Proxies: opt.TrustedProxies,
		Dev: opt.RESTAnonymousRoot, Plaintext: own.Plaintext, LDAP: opt.LDAP.Enabled(), OIDC: console.OIDC{
			Issuer: own.OIDC.Issuer, Label: own.OIDC.Label, Scopes: own.OIDC.Scopes, Roles: own.OIDC.Roles,
		},
		SessionDuration: own.SessionDuration, IdleTimeout: opt.IdleTimeout, Iceberg: opt.Iceberg,
		Log: g.log.Named("console"), Audit: opt.Audit, Meter: meter, Monitor: opt.Requests,
	})
}

// openConsole connects the console to the services that are available only once the store is open.
func (g *Gateway) openConsole() {
	provider := &g.opt.Console.OIDC
	g.console.Open(console.Backend{
		S3: http.HandlerFunc(g.s3.serveAPI), Identities: g.Identities,
		OIDC: g.issuers.NewClient(provider.Issuer, provider.ClientID, provider.ClientSecret),
	})
}

// consoleURL returns the function that gives the URL to which the S3 port redirects browsers. It
// returns nil if the console has no port of its own, because S3 clients often cannot reach the REST
// port.
func (g *Gateway) consoleURL() func(host string) string {
	if g.console == nil || g.opt.Console.Listener == nil || g.opt.Console.NoRedirect {
		return nil
	}
	return func(host string) string { return g.console.URLFor(g.opt.Console.Listener.Addr(), host) }
}

// sharesConsoleOrigin returns a function that reports whether a request is for the console's public
// host. It returns nil unless the console's public URL is configured.
func (g *Gateway) sharesConsoleOrigin() func(*http.Request) bool {
	if g.console == nil || g.opt.Console.URL == nil {
		return nil
	}
	return g.console.HasPublicHost
}
