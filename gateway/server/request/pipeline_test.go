package request

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"minikv/gateway/auth/credcache"
	"minikv/gateway/auth/iam"
	"minikv/gateway/ratelimit"
	"minikv/gateway/s3"
	"minikv/gateway/server/audit"
	"minikv/gateway/server/httpserver"
	"minikv/internal/telemetry"
	"minikv/sigv4"
)

var directory = iam.NewDirectory([]iam.User{
	{Account: iam.Account{AccessKey: "AKANN", CanonicalID: "ann", AccountID: "111111111111"}, SecretKey: "secret"},
})

// hello is a minimal protocol for testing the pipeline.
type hello struct{ Request }

func (h *hello) Handle() error {
	signed, err := sigv4.NewRequest(h.HTTP)
	if err != nil {
		return err
	}
	if err := h.Authenticate(sigv4.NewVerifier(sigv4.Options{Keys: directory}), signed, "hello"); err != nil {
		return s3.NewError(s3.CodeAccessDenied, "")
	}
	if err := h.LimitRate(); err != nil {
		return err
	}
	if h.HTTP.URL.Path == "/panic" {
		panic("a bug")
	}
	_, err = io.WriteString(h, h.ConditionKey("aws:requestedregion")[0])
	return err
}

func (h *hello) Fail(err error) {
	e := s3.ErrorOf(err)
	h.Code, h.Cause = string(e.Code), err
	h.WriteHeader(e.Status)
}

func newPipeline(name PortName, log *zap.Logger) *Pipeline {
	return &Pipeline{Name: name, Door: httpserver.NewPort(&http.Server{}, log, httpserver.NewMeter(nil, "test")), Callers: credcache.New(directory)}
}

func send(t *testing.T, p *Pipeline, path, secret string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodGet, path, nil)
	_, err := sigv4.Signer{AccessKey: "AKANN", SecretKey: secret, Region: "eu-test-1", Service: "hello"}.Sign(r, sigv4.EmptySHA256, time.Now())
	require.NoError(t, err)
	w := httptest.NewRecorder()
	p.Serve(&hello{}, w, r)
	return w
}

func TestNewProtocolIsAuthenticatedAndLimited(t *testing.T) {
	p := newPipeline(S3, zap.NewNop())
	require.Equal(t, "eu-test-1", send(t, p, "/", "secret").Body.String())
	require.Equal(t, http.StatusForbidden, send(t, p, "/", "wrong").Code)
	require.Equal(t, http.StatusInternalServerError, send(t, p, "/panic", "secret").Code)
	p.Rates = ratelimit.New(ratelimit.Rate{Name: "AKANN", Requests: 1})
	var statuses []int
	for range 20 {
		statuses = append(statuses, send(t, p, "/", "secret").Code)
	}
	require.Equal(t, http.StatusOK, statuses[0])
	require.Contains(t, statuses, http.StatusServiceUnavailable)
}

func TestNewProtocolIsAudited(t *testing.T) {
	file := filepath.Join(t.TempDir(), "audit")
	log, err := audit.Open(audit.Options{File: file, Log: zap.NewNop()})
	require.NoError(t, err)
	p := newPipeline(S3, zap.NewNop())
	p.Door.Audit(log)
	send(t, p, "/", "secret")
	require.NoError(t, log.Close())
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	var record audit.Record
	require.NoError(t, json.Unmarshal(text, &record))
	require.Equal(t, []any{"s3", "AKANN", true}, []any{record.Port, record.AccessKey, record.Allowed})
}

func TestLogFieldsOfEachPort(t *testing.T) {
	for name, want := range map[PortName][]string{
		S3:   {"remote", "bucket", "key", "status", "took", "took_ms", "in", "out", "access_key"},
		REST: {"path", "status", "took", "took_ms", "remote", "access_key", "in", "out", "broken"},
	} {
		core, logs := observer.New(zap.InfoLevel)
		send(t, newPipeline(name, zap.New(core)), "/", "secret")
		var got []string
		for _, f := range logs.All()[0].Context {
			got = append(got, f.Key)
		}
		require.Equal(t, append([]string{"request_id", "operation", "method"}, want...), got, name)
	}
}

func TestOnlyKnownAuthenticationTypesAreAccepted(t *testing.T) {
	unsigned := []sigv4.AuthType{sigv4.AuthAnonymous, sigv4.AuthPostForm}
	signed := []sigv4.AuthType{sigv4.AuthHeaderV4, sigv4.AuthPresignedV4, sigv4.AuthHeaderV2, sigv4.AuthPresignedV2, sigv4.AuthPostForm}
	for _, kind := range sigv4.AuthTypes() {
		require.Equal(t, slices.Contains(unsigned, kind), accepted(kind, false), kind)
		require.Equal(t, slices.Contains(signed, kind), accepted(kind, true), kind)
	}
}

// successfulPut is a Handler that imitates a successful PutObject request.
type successfulPut struct{ Request }

func (*successfulPut) Handle() error               { return nil }
func (*successfulPut) Fail(error)                  {}
func (*successfulPut) Names() (bucket, key string) { return "bench", "s1024/00001" }

// BenchmarkLogLine measures one request through the pipeline, including its log line, with the
// logger that the server uses.
func BenchmarkLogLine(b *testing.B) {
	log, err := telemetry.NewLogger(io.Discard, zap.InfoLevel, "console")
	require.NoError(b, err)
	p := newPipeline(S3, log)
	r := &http.Request{Method: "PUT", RemoteAddr: "127.0.0.1:12345"}
	c := &successfulPut{}
	c.Account, c.Operation, c.Status, c.In = &iam.Account{AccessKey: "benchkey"}, "PutObject", 200, 1024
	b.ReportAllocs()
	for b.Loop() {
		p.Serve(c, nil, r)
	}
}
