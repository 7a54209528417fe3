package gateway

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/xml"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest/observer"

	"go.uber.org/zap"

	"minikv/gateway/auth/iam"
	"minikv/sigv4"
)

// testGateway is a Gateway on a loopback port, backed by a fake store.
type testGateway struct {
	t      *testing.T
	store  *fakeStore
	server *Gateway
	addr   string
	logs   *observer.ObservedLogs

	connect   func() (net.Conn, error)
	transport *http.Transport
}

const (
	aliceKey, aliceSecret = "AKALICE", "alice-secret"
	bobKey, bobSecret     = "AKBOB", "bob-secret"
)

var testUsers = []iam.User{
	{Account: iam.Account{AccessKey: aliceKey, CanonicalID: "alice-id", AccountID: "111111111111", DisplayName: "alice"}, SecretKey: aliceSecret},
	{Account: iam.Account{AccessKey: bobKey, CanonicalID: "bob-id", AccountID: "222222222222", DisplayName: "bob"}, SecretKey: bobSecret},
}

func newTestGateway(t *testing.T, change ...func(*Options)) *testGateway {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	f := serveTestGateway(t, l, change...)
	f.connect = func() (net.Conn, error) { return net.Dial("tcp", f.addr) }
	f.transport = transport
	return f
}

// serveTestGateway is like newTestGateway, but serves on l. The caller must set the connect and
// transport fields.
func serveTestGateway(t *testing.T, l net.Listener, change ...func(*Options)) *testGateway {
	t.Helper()
	core, logs := observer.New(zap.DebugLevel)
	f := &testGateway{t: t, store: newFakeStore(), logs: logs}
	opt := Options{
		Accounts: NewAccounts(testUsers, nil), Connect: Connected(f.store, f.store), S3: l,
		Log: zap.New(core), Domains: []string{"s3.test"},
	}
	for _, c := range change {
		c(&opt)
	}
	var err error
	f.server, err = Open(t.Context(), opt)
	require.NoError(t, err)
	f.addr = l.Addr().String()
	t.Cleanup(func() {
		f.server.Close()
		require.Empty(t, f.server.Failed(), "the listener failed")
	})
	return f
}

// testResponse is an HTTP response with its body read into memory.
type testResponse struct {
	*http.Response
	body []byte
}

type errorDoc struct {
	XMLName   xml.Name `xml:"Error"`
	Code      string
	Message   string
	Resource  string
	RequestID string `xml:"RequestId"`
	Header    string
	Region    string
	Condition string
}

func (a *testResponse) err(t *testing.T) errorDoc {
	t.Helper()
	var e errorDoc
	require.NoError(t, xml.Unmarshal(a.body, &e), "%s: %s", a.Status, a.body)
	return e
}

func (f *testGateway) request(method, target string, body []byte, header ...string) *http.Request {
	f.t.Helper()
	req, err := http.NewRequest(method, "http://"+f.addr+target, bytes.NewReader(body))
	require.NoError(f.t, err)
	for i := 0; i < len(header); i += 2 {
		req.Header[http.CanonicalHeaderKey(header[i])] = append(req.Header[http.CanonicalHeaderKey(header[i])], header[i+1])
	}
	return req
}

// transport is an HTTP transport that neither requests nor decodes gzip compression.
var transport = &http.Transport{DisableCompression: true}

func (f *testGateway) send(req *http.Request) *testResponse {
	f.t.Helper()
	resp, err := f.transport.RoundTrip(req)
	require.NoError(f.t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	require.NoError(f.t, err)
	return &testResponse{resp, body}
}

func sign(t *testing.T, req *http.Request, key, secret string, body []byte) *http.Request {
	t.Helper()
	sum := sha256.Sum256(body)
	_, err := sigv4.Signer{AccessKey: key, SecretKey: secret, Region: "us-east-1", Service: "s3"}.Sign(req, hex.EncodeToString(sum[:]), time.Now())
	require.NoError(t, err)
	return req
}

// do sends a request that is signed as alice.
func (f *testGateway) do(method, target string, body []byte, header ...string) *testResponse {
	f.t.Helper()
	return f.send(sign(f.t, f.request(method, target, body, header...), aliceKey, aliceSecret, body))
}

// doBob sends a request that is signed as bob.
func (f *testGateway) doBob(method, target string, body []byte, header ...string) *testResponse {
	f.t.Helper()
	return f.send(sign(f.t, f.request(method, target, body, header...), bobKey, bobSecret, body))
}

// expect sends a request as alice, and requires the given status and, unless code is empty, the
// given S3 error code.
func (f *testGateway) expect(status int, code, method, target string, body []byte, header ...string) *testResponse {
	f.t.Helper()
	return f.want(f.do(method, target, body, header...), status, code)
}

func (f *testGateway) want(a *testResponse, status int, code string) *testResponse {
	f.t.Helper()
	require.Equal(f.t, status, a.StatusCode, "%s", a.body)
	if code != "" && a.Request.Method != http.MethodHead && status != http.StatusNotModified {
		e := a.err(f.t)
		require.Equal(f.t, code, e.Code, "%s", a.body)
		require.Equal(f.t, a.Header.Get("x-amz-request-id"), e.RequestID)
	}
	require.NotEmpty(f.t, a.Header.Get("x-amz-request-id"))
	require.NotEmpty(f.t, a.Header.Get("x-amz-id-2"))
	require.NotEmpty(f.t, a.Header.Get("Date"))
	require.Equal(f.t, "minikv", a.Header.Get("Server"))
	return a
}
