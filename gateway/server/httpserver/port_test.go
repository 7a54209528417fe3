package httpserver

import (
	"bufio"
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"minikv/gateway/server/audit"
)

// visit is a minimal Visitor, with only the methods that a new port must implement.
type visit struct{ Call }

func (v *visit) Panicked() { http.Error(v, "It is our fault: "+v.ID, http.StatusInternalServerError) }

func (v *visit) Line(fields []zap.Field) []zap.Field {
	return append(fields, zap.Int("status", v.Status), zap.String("code", v.Code), zap.Error(v.Cause))
}

func (v *visit) Audited(r audit.Record) []audit.Record { return []audit.Record{r} }

// A port that is neither S3 nor REST gets connection handling, request IDs, metrics, logging and
// shutdown from this package.
func TestCustomPortGetsIDsMetricsAndLog(t *testing.T) {
	core, logs := observer.New(zapcore.InfoLevel)
	registry := prometheus.NewRegistry()

	var port *Port
	port = NewPort(&http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		v := &visit{Call{Operation: "greet"}}
		port.Begin(v, w, r)
		defer port.End(v)
		if refusal := Refused(r); refusal != nil {
			http.Error(v, refusal.Message, http.StatusBadRequest)
			return
		}
		if r.URL.Path == "/fail" {
			panic("no greeting")
		}
		_, _ = io.WriteString(v, "hello")
	})}, zap.New(core), NewMeter(registry, "third"))
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	done := make(chan error, 1)
	go func() { done <- port.Serve(Guard(Limit(l, Limits{Total: 100}), nil, time.Minute)) }()

	ask := func(head string) (*http.Response, string) {
		t.Helper()
		c, err := net.Dial("tcp", l.Addr().String())
		require.NoError(t, err)
		defer c.Close()
		_, err = io.WriteString(c, head)
		require.NoError(t, err)
		resp, err := http.ReadResponse(bufio.NewReader(c), nil)
		require.NoError(t, err)
		body, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		return resp, string(body)
	}
	resp, body := ask("GET / HTTP/1.1\r\nHost: h\r\n\r\n")
	require.Equal(t, 200, resp.StatusCode)
	require.Equal(t, "hello", body)
	resp, _ = ask("GET / HTTP/1.1\nHost: h\n\n")
	require.Equal(t, 400, resp.StatusCode)
	resp, body = ask("GET /fail HTTP/1.1\r\nHost: h\r\n\r\n")
	require.Equal(t, 500, resp.StatusCode)
	require.NotEmpty(t, logs.FilterMessage("panic").FilterField(zap.String("request_id", strings.Fields(body)[4])).All())
	port.Drain()
	resp, _ = ask("GET / HTTP/1.1\r\nHost: h\r\n\r\n")
	require.True(t, resp.Close)

	require.NoError(t, port.Shutdown(t.Context()))
	require.ErrorIs(t, <-done, http.ErrServerClosed)
	lines := logs.FilterMessage("request").All()
	require.Len(t, lines, 4)
	require.Equal(t, "greet", lines[0].ContextMap()["operation"])
	require.Equal(t, zapcore.WarnLevel, lines[2].Level)
	metrics, err := registry.Gather()
	require.NoError(t, err)
	counted := map[string]float64{}
	for _, family := range metrics {
		for _, m := range family.GetMetric() {
			if family.GetName() == "minikv_third_requests_total" {
				counted[m.GetLabel()[2].GetValue()] = m.GetCounter().GetValue()
			}
		}
	}
	require.Equal(t, map[string]float64{"200": 2, "400": 1, "500": 1}, counted)
}

// abortingVisit is a visit whose client disconnects before the error response to a panic can be
// written.
type abortingVisit struct{ visit }

func (*abortingVisit) Panicked() { panic(http.ErrAbortHandler) }

func TestPanicIsLoggedAfterClientDisconnects(t *testing.T) {
	core, logs := observer.New(zapcore.InfoLevel)
	port := NewPort(&http.Server{}, zap.New(core), NewMeter(nil, "test"))
	require.PanicsWithValue(t, http.ErrAbortHandler, func() {
		v := &abortingVisit{visit{Call{Operation: "greet"}}}
		port.Begin(v, httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil))
		defer port.End(v)
		panic("no greeting")
	})
	require.Equal(t, 1, logs.FilterMessage("request").Len())
}

// An HTTP/2 request keeps running briefly after its client disconnects. Shutdown must wait for it,
// because the resources that it uses are closed afterward.
func TestShutdownWaitsForRequestsWithoutConnections(t *testing.T) {
	certified := httptest.NewTLSServer(nil)
	certified.Close()
	begun, served := make(chan struct{}), make(chan error, 1)
	var ended atomic.Bool
	var port *Port
	port = NewPort(&http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		v := &visit{Call{Operation: "linger"}}
		port.Begin(v, w, r)
		defer port.End(v)
		close(begun)
		<-served
		for range 10000 {
			runtime.Gosched()
		}
		ended.Store(true)
	})}, zap.NewNop(), NewMeter(nil, "test"))
	gone := make(chan struct{})
	port.http.ConnState = func(_ net.Conn, s http.ConnState) {
		if s == http.StateClosed {
			close(gone)
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go func() { served <- port.Serve(Guard(l, certified.TLS, time.Minute)) }()

	c, err := tls.Dial("tcp", l.Addr().String(), &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}})
	require.NoError(t, err)
	tr := &http.Transport{Protocols: new(http.Protocols), DialTLSContext: func(context.Context, string, string) (net.Conn, error) { return c, nil }}
	tr.Protocols.SetHTTP2(true)
	go func() {
		<-begun
		_ = c.Close()
	}()
	_, err = tr.RoundTrip(httptest.NewRequest("GET", "https://h/", nil))
	require.Error(t, err)
	<-gone
	require.NoError(t, port.Shutdown(t.Context()))
	require.True(t, ended.Load())
}

func TestRequestIDsDiffer(t *testing.T) {
	port := NewPort(&http.Server{}, zap.NewNop(), NewMeter(nil, "test"))
	seen := map[string]bool{}
	for range 10000 {
		id := port.newID()
		require.Len(t, id, 16)
		require.False(t, seen[id])
		seen[id] = true
	}
}

// A request that was read just before its connection was closed begins while Shutdown is waiting.
func TestShutdownWaitsForARequestThatBeginsLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		port := NewPort(&http.Server{}, zap.NewNop(), NewMeter(prometheus.NewRegistry(), "late"))
		w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil)
		early, late := &visit{}, &visit{}
		port.Begin(early, w, r)
		done := make(chan error, 1)
		go func() { done <- port.Shutdown(t.Context()) }()
		synctest.Wait()
		port.End(early)
		port.Begin(late, w, r)
		time.Sleep(afterAbortTimeout / 2)
		require.Empty(t, done)
		port.End(late)
		ended := time.Now()
		require.NoError(t, <-done)
		require.Less(t, time.Since(ended), afterAbortTimeout/10)
	})
}
