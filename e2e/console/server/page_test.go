package server

import (
	"compress/gzip"
	"io"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/gateway"
)

func TestPageAndAssets(t *testing.T) {
	s := start(t)
	nonces := map[string]bool{}
	for _, page := range []string{s.page, s.own} {
		b := newBrowser(t, page)
		r := b.navigate("GET", "", "").expect("200")
		policy := r.Header.Get("Content-Security-Policy")
		nonce := regexp.MustCompile(`script-src 'nonce-(\w{22,})' 'strict-dynamic';`).FindStringSubmatch(policy)
		require.NotNil(t, nonce, policy)
		require.Contains(t, policy, "frame-ancestors 'none'")
		require.Contains(t, r.body, `nonce="`+nonce[1]+`"`)
		require.Contains(t, r.Header.Get("Cache-Control"), "no-store")
		nonces[nonce[1]] = true

		script := regexp.MustCompile(`assets/[\w-]+\.js`).FindString(r.body)
		plain := b.navigate("GET", script, "", "Accept-Encoding", "br, gzip;q=0").expect("200")
		require.Contains(t, plain.Header.Get("Cache-Control"), "immutable")
		require.Contains(t, plain.Header.Get("Content-Type"), "text/javascript")
		unzipped, err := gzip.NewReader(strings.NewReader(b.navigate("GET", script, "", "Accept-Encoding", "gzip, br").body))
		require.NoError(t, err)
		content, err := io.ReadAll(unzipped)
		require.NoError(t, err)
		require.Equal(t, plain.body, string(content))

		for _, path := range []string{"assets/", "assets/missing.js", "assets/../index.html", "source.sha256", "metrics", "admin/v1/status"} {
			b.navigate("GET", path, "").expect("404 NotFound")
		}
		b.navigate("PUT", "", "").expect("405 MethodNotAllowed")
		// Large cookies are accepted, because browsers also send the cookies of other applications on the
		// same host. Other headers keep their size limit.
		b.navigate("GET", "", "", "Cookie", "other="+strings.Repeat("x", 20<<10)).expect("200")
		b.navigate("GET", "", "", "X-Other", strings.Repeat("x", 9<<10)).expect("400 RequestHeaderSectionTooLarge")
	}
	require.Len(t, nonces, 2)
}

func TestOnlyBrowsersAreRedirected(t *testing.T) {
	s := start(t)
	b := newBrowser(t, s.page)
	for from, to := range map[string]string{s.rest + "/": s.page, s.rest + "/console": s.page, s.s3 + "/": s.own} {
		location, err := b.navigate("GET", from, "", "Accept", "text/html,*/*").Location()
		require.NoError(t, err)
		require.Equal(t, to, location.String())
		require.Empty(t, b.navigate("GET", from, "", "Accept", "*/*").Header.Get("Location"))
	}
	off := open(t, s.Store, func(o *gateway.Options) { _ = o.Console.Listener.Close(); o.Console = nil })
	b.navigate("GET", off.page, "").expect("404 ReservedPath")
	b.navigate("GET", off.rest+"/", "", "Accept", "text/html").expect("200")
	b.navigate("GET", off.s3+"/", "", "Accept", "text/html").expect("403 AccessDenied")
}

// TestPublicURL checks that the console works when the path of console.url equals one of its own
// routes, whether or not a proxy strips that path.
func TestPublicURL(t *testing.T) {
	s := start(t, func(o *gateway.Options) {
		o.Console.URL, _ = url.Parse("https://store.test/s3/")
		o.Console.S3URL = "https://s3.store.test"
	})
	require.Equal(t, "/s3/", newBrowser(t, s.own).navigate("GET", "s3", "", "Accept", "text/html").expect("302").Header.Get("Location"))
	for _, page := range []string{s.own, s.own + "s3/"} {
		b := newBrowser(t, page)
		require.Contains(t, b.navigate("GET", "", "").expect("200").body, "<!doctype html>")
		b.signIn(inproc.Root).expect("200")
		require.Contains(t, b.send("GET", "s3/", "").expect("200").body, "ListAllMyBucketsResult")
		b.send("GET", "s3/rest?list-type=2", "").expect("200")
		b.send("POST", "api/iam/ListUsers", "{}", "Origin", "https://store.test").expect("200")
		require.Equal(t, "https://s3.store.test", b.session().S3URL)
	}
}

func TestS3InTheConsolesOriginIsSandboxed(t *testing.T) {
	s := start(t, func(o *gateway.Options) { o.Console.S3URL = "https://store.test" })
	b := newBrowser(t, s.page)
	require.Contains(t, b.signIn(inproc.Root, "Referer", "https://store.test/ui/").expect("403 AccessDenied").body, "console.url")

	s = open(t, s.Store, func(o *gateway.Options) {
		o.Console.URL, _ = url.Parse("https://store.test/ui/")
		o.Console.S3URL = "https://store.test"
	})
	b = newBrowser(t, s.page)
	b.signIn(inproc.Root, "Referer", "https://store.test/ui/").expect("200")
	b.signIn(inproc.Root).expect("200") // without the HTTPS Referer, the cookie is not marked Secure
	b.send("PUT", "s3/site", "").expect("200")
	b.send("PUT", "s3/site?policy", `{"Statement":{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::site/*"}}`).expect("204")
	b.send("PUT", objectPath("site", "page"), "<script></script>", "Content-Type", "text/html").expect("200")
	for host, policy := range map[string]string{"store.test": "sandbox", "Store.test:443": "sandbox", "store.test:9000": "", "s3.test": ""} {
		require.Equal(t, policy, b.navigate("GET", s.s3+"/site/page", "", "Host", host).expect("200").Header.Get("Content-Security-Policy"), host)
	}
}
