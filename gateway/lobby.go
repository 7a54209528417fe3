package gateway

import (
	"net/http"
	"sync"
	"time"

	"minikv/gateway/api/minioapi"
	"minikv/gateway/server/httpserver"
	"minikv/gateway/server/s3port"
)

// lobbyHoldMax is how long a request waits for the store to open before it gets 503. That covers an
// ordinary start with an election, and frees the connections of clients that have given up.
const lobbyHoldMax = 20 * time.Second

// lobby accepts the connections of the S3 port on a node of a cluster. Its store opens only once a
// quorum runs, but liveness must not depend on other nodes. The lobby therefore answers the health
// checks until then, and afterward passes all requests on.
type lobby struct {
	port   *s3port.Port
	next   http.Handler  // valid once opened is closed; nil if the start has failed
	opened chan struct{} // closed at the end of the start
	once   sync.Once
}

// serveLobby begins to accept connections on the S3 port.
func (g *Gateway) serveLobby() {
	opt := &g.opt
	l := &lobby{opened: make(chan struct{})}
	cfg := s3port.Config{
		Callers: g.Callers, Domains: normalizeDomains(opt.Domains), TrustedProxies: opt.TrustedProxies,
		IdleTimeout: idleTimeoutOrDefault(opt.IdleTimeout), Log: g.log.Named("s3"), Successor: l.successor,
	}
	l.port = s3port.New(cfg, []s3port.Protocol{s3port.Malformed, minioapi.WaitingForCluster})
	g.lobby = l
	g.accept(l.port.Door.Serve, httpserver.Guard(opt.S3, opt.TLS, cfg.IdleTimeout))
}

// open ends the wait of all requests. Calls after the first do nothing.
func (l *lobby) open(next http.Handler) {
	l.once.Do(func() {
		l.next = next
		close(l.opened)
	})
}

// successor returns the handler of the open store, or nil if the lobby is to answer r itself.
func (l *lobby) successor(r *http.Request) http.Handler {
	select {
	case <-l.opened:
		return l.next
	default:
	}
	if minioapi.IsHealth(l.port, r) {
		return nil
	}
	select {
	case <-l.opened:
		return l.next
	case <-r.Context().Done():
	case <-time.After(lobbyHoldMax):
	}
	return nil
}
