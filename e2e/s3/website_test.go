//go:build !e2e

package s3

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/gateway"
)

// TestWebsite sends a browser's requests to a bucket's website endpoint, and checks index and error
// documents, redirects and invalid configurations.
func TestWebsite(t *testing.T) {
	p := inproc.Start(t, func(c *gateway.Options) { c.Websites = []string{"web.test"} })
	x := &inproc.Sender{Store: p, T: t}
	owner := inproc.Callers[0]
	x.Reset()
	site := func(method, path string) (*http.Response, string) {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), method, p.URL+path, nil)
		require.NoError(t, err)
		req.Host = "bkt.web.test:9000"
		a, err := inproc.Transport.RoundTrip(req)
		require.NoError(t, err)
		defer a.Body.Close()
		body, err := io.ReadAll(a.Body)
		require.NoError(t, err)
		return a, string(body)
	}
	put := func(key, body string, header ...string) {
		t.Helper()
		require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt/"+key, body, header...))
	}
	configure := func(inner string) string {
		return x.Send(x.URL, owner, "PUT", "/bkt?website", "<WebsiteConfiguration>"+inner+"</WebsiteConfiguration>")
	}
	a, body := site("GET", "/")
	require.Equal(t, 404, a.StatusCode)
	require.Contains(t, body, "<li>Code: NoSuchWebsiteConfiguration</li>")

	put("index.html", "<p>home", "Content-Type", "text/html")
	put("docs/index.html", "docs")
	put("error.html", "sorry", "Content-Type", "text/html")
	put("moved", "", "x-amz-website-redirect-location", "/docs/")
	put("a b/index.html", "space")
	require.Equal(t, "200", configure("<IndexDocument><Suffix>index.html</Suffix></IndexDocument>"))
	a, body = site("GET", "/")
	require.Equal(t, 403, a.StatusCode, "a website shows what everybody may read")
	require.Contains(t, body, "<li>Code: AccessDenied</li>")
	require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt/index.html?acl", "", "x-amz-acl", "public-read"))
	a, _ = site("GET", "/")
	require.Equal(t, 200, a.StatusCode)

	policy := `{"Statement":{"Effect":"Allow","Principal":"*","Action":["s3:GetObject","s3:ListBucket"],"Resource":["arn:aws:s3:::bkt","arn:aws:s3:::bkt/*"]}}`
	require.Equal(t, "204", x.Send(x.URL, owner, "PUT", "/bkt?policy", policy))
	rule := func(condition, redirect string) string {
		if condition != "" {
			condition = "<Condition>" + condition + "</Condition>"
		}
		return "<RoutingRule>" + condition + "<Redirect>" + redirect + "</Redirect></RoutingRule>"
	}
	rules := "<IndexDocument><Suffix>index.html</Suffix></IndexDocument><ErrorDocument><Key>error.html</Key></ErrorDocument><RoutingRules>" +
		rule("<KeyPrefixEquals>old/</KeyPrefixEquals>", "<ReplaceKeyPrefixWith>docs/</ReplaceKeyPrefixWith>") +
		rule("<KeyPrefixEquals>lost/</KeyPrefixEquals><HttpErrorCodeReturnedEquals>404</HttpErrorCodeReturnedEquals>",
			"<HostName>example.org</HostName><Protocol>https</Protocol><HttpRedirectCode>302</HttpRedirectCode><ReplaceKeyWith>found</ReplaceKeyWith>") +
		rule("<KeyPrefixEquals>app/</KeyPrefixEquals>", "<ReplaceKeyPrefixWith>#!/</ReplaceKeyPrefixWith>") +
		rule("<KeyPrefixEquals>small/</KeyPrefixEquals>", "<ReplaceKeyWith>resize?to=a b&amp;c=\r\n</ReplaceKeyWith>") +
		"</RoutingRules>"
	require.Equal(t, "200", configure(rules))
	_, stored := x.Do(x.URL, owner, "GET", "/bkt?website", "")
	require.Contains(t, string(stored), "<KeyPrefixEquals>lost/</KeyPrefixEquals><HttpErrorCodeReturnedEquals>404</HttpErrorCodeReturnedEquals>")

	for _, c := range []struct {
		method, path string
		status       int
		body, to     string
	}{
		{"GET", "/", 200, "<p>home", ""},
		{"HEAD", "/", 200, "", ""},
		{"GET", "/docs/", 200, "docs", ""},
		{"GET", "/docs", 302, "", "/docs/"},
		{"GET", "/a%20b", 302, "", "/a%20b/"},
		{"GET", "/moved", 301, "", "/docs/"},
		{"GET", "/old/x%3Fy", 301, "", "http://bkt.web.test:9000/docs/x%3Fy"},
		{"GET", "/app/x%3Fy", 301, "", "http://bkt.web.test:9000/#!/x%3Fy"},
		{"GET", "/small/x", 301, "", "http://bkt.web.test:9000/resize?to=a%20b&c=%0A"},
		{"GET", "/small/x?d=1", 301, "", "http://bkt.web.test:9000/resize?to=a%20b&c=%0A&d=1"},
		{"GET", "/old/x?y=%20|", 301, "", "http://bkt.web.test:9000/docs/x?y=%20%7C"},
		{"GET", "/docs?y", 302, "", "/docs/"},
		{"GET", "/lost/x", 302, "", "https://example.org/found"},
		{"GET", "/none", 404, "sorry", ""},
		{"GET", "//other.example/..", 404, "sorry", ""},
		{"GET", "/?acl", 200, "<p>home", ""}, // The website endpoint does not serve the S3 API.
		{"PUT", "/k", 405, "", ""},
		{"POST", "/?delete", 405, "", ""},
	} {
		a, body := site(c.method, c.path)
		require.Equal(t, c.status, a.StatusCode, c)
		require.Equal(t, c.to, a.Header.Get("Location"), c)
		if c.body != "" {
			require.Equal(t, c.body, body, c)
		}
	}
	// Links may encode a space as '+', so anonymous requests also find a key that way. In a signed
	// request, '+' never means a space.
	put("a b/x%2By", "plus")
	for path, want := range map[string]string{"/a+b/": "space", "/a+b/index.html": "space", "/a+b/x%2By": "plus", "/a%20b/x+y": "plus", "/a%2Bb/": "sorry"} {
		_, body := site("GET", path)
		require.Equal(t, want, body, path)
	}
	_, text := x.Do(x.URL, inproc.Caller{}, "GET", "/bkt/a+b/index.html", "")
	require.Equal(t, "space", string(text))
	require.Equal(t, "404 NoSuchKey", x.Send(x.URL, inproc.Caller{}, "GET", "/bkt/a%2Bb/index.html", ""))
	require.Equal(t, "404 NoSuchKey", x.Send(x.URL, owner, "GET", "/bkt/a+b/index.html", ""))

	a, _ = site("HEAD", "/")
	require.Equal(t, "7", a.Header.Get("Content-Length"))
	require.Equal(t, "text/html", a.Header.Get("Content-Type"))

	put("error.html", "sorry", "x-amz-website-redirect-location", "/")
	a, _ = site("GET", "/none")
	require.Equal(t, 301, a.StatusCode, "an error document can be a redirect")
	put("error.html", "sorry")

	require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt/copy", "", "x-amz-copy-source", "/bkt/moved"))
	a, _ = x.Do(x.URL, owner, "HEAD", "/bkt/copy", "")
	require.Empty(t, a.Header.Get("x-amz-website-redirect-location"), "copies redirect nobody")
	a, _ = x.Do(x.URL, owner, "HEAD", "/bkt/moved", "")
	require.Equal(t, "/docs/", a.Header.Get("x-amz-website-redirect-location"))

	require.Equal(t, "200", configure("<RedirectAllRequestsTo><HostName>example.org</HostName></RedirectAllRequestsTo>"))
	a, _ = site("GET", "/docs/?from=here")
	require.Equal(t, "http://example.org/docs/?from=here", a.Header.Get("Location"))

	for inner, want := range map[string]string{
		"": "400 InvalidArgument",
		"<IndexDocument><Suffix>a/b</Suffix></IndexDocument>": "400 InvalidArgument",
		"<IndexDocument><Suffix/></IndexDocument>":            "400 InvalidArgument",
		"<RedirectAllRequestsTo><HostName>a</HostName></RedirectAllRequestsTo><IndexDocument><Suffix>i</Suffix></IndexDocument>": "400 InvalidArgument",
		"<RedirectAllRequestsTo><HostName>a</HostName><Protocol>ftp</Protocol></RedirectAllRequestsTo>":                          "400 InvalidRequest",
		"<RedirectAllRequestsTo><HostName>a/b</HostName></RedirectAllRequestsTo>":                                                "400 InvalidArgument",
		strings.Replace(rules, "<KeyPrefixEquals>old/</KeyPrefixEquals>", "", 1):                                                 "400 InvalidRequest",
		strings.Replace(rules, "<ReplaceKeyWith>", "<ReplaceKeyPrefixWith>x</ReplaceKeyPrefixWith><ReplaceKeyWith>", 1):          "400 InvalidRequest",
		strings.Replace(rules, ">404<", ">200<", 1):                                                                              "400 InvalidRequest",
		"<Index/>": "400 MalformedXML",
	} {
		require.Equal(t, want, configure(inner), inner)
	}
	require.Equal(t, "400 InvalidRedirectLocation", x.Send(x.URL, owner, "PUT", "/bkt/k", "", "x-amz-website-redirect-location", "docs/"))
	require.Equal(t, "204", x.Send(x.URL, owner, "DELETE", "/bkt?website", ""))
	a, _ = site("GET", "/docs/")
	require.Equal(t, 404, a.StatusCode)
}

// TestNestedWebsiteAndAPIDomains checks that requests reach the right endpoint when the S3 API's
// domain is a subdomain of a website domain, and the other way around.
func TestNestedWebsiteAndAPIDomains(t *testing.T) {
	p := inproc.Start(t, func(c *gateway.Options) {
		c.Domains, c.Websites = []string{"s3.lan.test", "example.test"}, []string{"lan.test", "web.example.test"}
	})
	for host, kind := range map[string]string{
		"s3.lan.test": "application/xml", "bkt.s3.lan.test": "application/xml", "bkt.lan.test": "text/html; charset=utf-8",
		"bkt.example.test": "application/xml", "bkt.web.example.test": "text/html; charset=utf-8",
	} {
		req, err := http.NewRequestWithContext(t.Context(), "GET", p.URL+"/", nil)
		require.NoError(t, err)
		req.Host = host
		a, err := inproc.Transport.RoundTrip(req)
		require.NoError(t, err)
		require.NoError(t, a.Body.Close())
		require.Equal(t, kind, a.Header.Get("Content-Type"), host)
	}
}
