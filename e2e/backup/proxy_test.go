//go:build e2e

package backup

import (
	"bytes"
	"context"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// proxy forwards requests to an S3 server and counts them. It can hold some back, or close their
// connections.
type proxy struct {
	url      string
	requests atomic.Int64
	gate     atomic.Pointer[gate]
	hangUp   atomic.Pointer[hangUp]
	// intercept, if set, answers the requests.
	intercept atomic.Pointer[func(w http.ResponseWriter, r *http.Request, forward http.Handler)]
}

// hangUp closes the connection of each write and delete once, without a response.
type hangUp struct {
	afterForwarding bool     // the server executes the request, so only the response is lost
	seen            sync.Map // the methods and URLs of the requests so far
}

func (h *hangUp) appliesTo(r *http.Request) bool {
	_, repeated := h.seen.LoadOrStore(r.Method+" "+r.URL.String(), true)
	return !repeated && r.Method != http.MethodGet && r.Method != http.MethodHead
}

// gate holds requests back until it is opened. They then reach the server even if their sender has
// died, as requests in a network do.
type gate struct {
	matches func(*http.Request) bool
	passes  atomic.Int64  // how many more matching requests pass
	reached chan struct{} // closed when the first request is held
	opened  context.Context
	open    func()
}

func startProxy(t *testing.T, server *harness.Node) *proxy {
	to, err := url.Parse(server.S3)
	require.NoError(t, err)
	p, forward := new(proxy), httputil.NewSingleHostReverseProxy(to)
	forward.ErrorLog = log.New(io.Discard, "", 0)
	listener := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.requests.Add(1)
		body, err := io.ReadAll(r.Body)
		if err != nil {
			panic(http.ErrAbortHandler)
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		if g := p.gate.Load(); g != nil && g.matches(r) {
			g.wait()
		}
		if h := p.hangUp.Load(); h != nil && h.appliesTo(r) {
			if h.afterForwarding {
				forward.ServeHTTP(httptest.NewRecorder(), r)
			}
			panic(http.ErrAbortHandler)
		}
		if intercept := p.intercept.Load(); intercept != nil {
			(*intercept)(w, r, forward)
			return
		}
		forward.ServeHTTP(w, r.WithContext(t.Context()))
	}))
	t.Cleanup(listener.Close)
	p.url = listener.URL
	return p
}

// behindProxy returns a repository on a second minikv, which is reached through a proxy.
func behindProxy(t *testing.T) (repository, *proxy) {
	server := startServer(t)
	r, p := onServer(t, server, false), startProxy(t, server)
	r.url = strings.Replace(r.url, server.S3, p.url, 1)
	return r, p
}

// holdAfter lets a number of matching requests pass, and holds back the following ones.
func (p *proxy) holdAfter(t *testing.T, passes int, matches func(*http.Request) bool) *gate {
	g := &gate{matches: matches, reached: make(chan struct{})}
	g.opened, g.open = context.WithCancel(t.Context())
	g.passes.Store(int64(passes))
	p.gate.Store(g)
	return g
}

func (g *gate) wait() {
	left := g.passes.Add(-1)
	if left == -1 {
		close(g.reached)
	}
	if left < 0 {
		<-g.opened.Done()
	}
}

func (g *gate) awaitRequest(t *testing.T) {
	t.Helper()
	select {
	case <-g.reached:
	case <-time.After(patience):
		t.Fatal("no request has reached the gate")
	}
}

func readsPack(r *http.Request) bool {
	return r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/packs/")
}
