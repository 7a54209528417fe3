// Package server tests the web console's server over HTTP, without a real browser. Most
// tests start a site and send it requests through a simulated browser; begin with these two types
// in browser_test.go. The tests of the user interface are in e2e/console.
package server

import (
	"crypto/rand"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"minikv/e2e/harness"
	"minikv/e2e/internal/inproc"
	"minikv/gateway"
	"minikv/gateway/server/audit"
	"minikv/internal/argon"
)

func TestMain(m *testing.M) {
	argon.LowerCostForTests() // no password hash passes between this process and the real binary
	harness.Main(m)
}

const notSignedIn = "401 NotSignedIn"

// site is a gateway that serves the console for an in-process store.
type site struct {
	*inproc.Store
	t        *testing.T
	s3, rest string // URLs without a final slash
	own      string // the URL of the console's own port
	page     string // the URL of the console on the REST port
}

// start marks the test as parallel, and returns a site with a new store.
func start(t *testing.T, change ...func(*gateway.Options)) *site {
	t.Parallel()
	return open(t, inproc.Start(t), change...)
}

// open adds a gateway with a console to an existing store.
func open(t *testing.T, store *inproc.Store, change ...func(*gateway.Options)) *site {
	s := &site{Store: store, t: t}
	listen := func(url *string) net.Listener {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		*url = "http://" + l.Addr().String()
		return l
	}
	store.OpenGateway(append([]func(*gateway.Options){func(o *gateway.Options) {
		o.S3, o.REST, o.RESTBucket = listen(&s.s3), listen(&s.rest), "rest"
		o.Console = &gateway.ConsoleOptions{Listener: listen(&s.own)}
	}}, change...)...)
	s.own, s.page = s.own+"/", s.rest+"/console/"
	return s
}

// withAudit returns an option for an audit log, and a function that reads its records.
func withAudit(t *testing.T) (func(*gateway.Options), func() []audit.Record) {
	file := filepath.Join(t.TempDir(), "audit")
	log, err := audit.Open(audit.Options{File: file, Log: zap.NewNop()})
	require.NoError(t, err)
	t.Cleanup(func() { _ = log.Close() })
	return func(o *gateway.Options) { o.Audit = log }, func() (records []audit.Record) {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		for line := range strings.Lines(string(text)) {
			var r audit.Record
			if json.Unmarshal([]byte(line), &r) == nil { // the last line may be incomplete
				records = append(records, r)
			}
		}
		return records
	}
}

// browser is an HTTP client with a cookie jar that sends the same requests as the console's page.
type browser struct {
	t *testing.T
	// page is the console's base URL.
	page string
	// proof is the random value that a request must send in addition to the session cookie.
	proof  string
	client *http.Client
}

func newBrowser(t *testing.T, page string) *browser {
	jar, err := cookiejar.New(nil)
	require.NoError(t, err)
	transport := &http.Transport{DisableCompression: true}
	t.Cleanup(transport.CloseIdleConnections)
	return &browser{t: t, page: page, proof: rand.Text() + rand.Text(), client: &http.Client{
		Jar: jar, Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

func (s *site) signedIn(who inproc.Caller) *browser {
	b := newBrowser(s.t, s.page)
	b.signIn(who).expect("200")
	return b
}

func (b *browser) signIn(who inproc.Caller, header ...string) *response {
	return b.send("POST", "session", jsonOf(map[string]string{"access_key": who.Key, "secret_key": who.Secret}), header...)
}

func jsonOf(v any) string {
	text, _ := json.Marshal(v) // the tests pass only maps and strings
	return string(text)
}

type response struct {
	*http.Response
	t    *testing.T
	body string
}

// send makes a request as the page's script does, with the session's proof header. The header
// arguments are alternating names and values, and an empty value removes the header.
func (b *browser) send(method, target, body string, header ...string) *response {
	b.t.Helper()
	return b.navigate(method, target, body, append([]string{"X-Minikv-Proof", b.proof}, header...)...)
}

// navigate makes a request without the session's proof header, as a browser does for a link or an
// image. The target is an absolute URL or is relative to the console's page.
func (b *browser) navigate(method, target, body string, header ...string) *response {
	b.t.Helper()
	if !strings.HasPrefix(target, "http") {
		target = b.page + target
	}
	r, err := http.NewRequestWithContext(b.t.Context(), method, target, strings.NewReader(body))
	require.NoError(b.t, err)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
		if header[i+1] == "" {
			r.Header.Del(header[i])
		}
	}
	if host := r.Header.Get("Host"); host != "" {
		r.Host = host
	}
	res, err := b.client.Do(r)
	require.NoError(b.t, err)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	require.NoError(b.t, err)
	return &response{res, b.t, string(text)}
}

// outcome returns the HTTP status, followed by the error code if there is one, such as "403
// AccessDenied".
func (r *response) outcome() string {
	var e struct{ Code string }
	if r.StatusCode >= 400 && json.Unmarshal([]byte(r.body), &e) != nil {
		_ = xml.Unmarshal([]byte(r.body), &e) // an empty body leaves the code empty
	}
	return strings.TrimSpace(fmt.Sprint(r.StatusCode, " ", e.Code))
}

func (r *response) expect(outcome string) *response {
	r.t.Helper()
	require.Equal(r.t, outcome, r.outcome(), "%s %s: %s", r.Request.Method, r.Request.URL, r.body)
	return r
}

func decode[T any](r *response) (v T) {
	r.t.Helper()
	require.NoError(r.t, json.Unmarshal([]byte(r.expect("200").body), &v))
	return v
}

type sessionInfo struct {
	User *struct {
		Name, ARN, Kind, Expires string
		Root                     bool
	}
	KeySignIn bool `json:"key_sign_in"`
	Plaintext bool
	S3URL     string `json:"s3_url"`
	RESTURL   string `json:"rest_url"`
}

func (b *browser) session(header ...string) sessionInfo {
	b.t.Helper()
	return decode[sessionInfo](b.send("GET", "session", "", header...))
}

// cookies returns the cookies that the browser would send to path, which is relative to the
// console's page.
func (b *browser) cookies(path string) []*http.Cookie {
	u, err := url.Parse(b.page + path)
	require.NoError(b.t, err)
	return b.client.Jar.Cookies(u)
}

// objectPath returns the console's relative URL for an object. The key is in the query, where
// browsers and proxies do not normalize it.
func objectPath(bucket, key string) string {
	return "s3/" + bucket + "?x-key=" + strings.ReplaceAll(url.QueryEscape(key), "+", "%20")
}
