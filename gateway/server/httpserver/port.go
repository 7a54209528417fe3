package httpserver

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/gateway/server/audit"
	"minikv/internal/telemetry"
)

// afterAbortTimeout is how long Shutdown waits for requests to return after their connections were
// closed.
const afterAbortTimeout = 5 * time.Second

// Port wraps an http.Server with request IDs, metrics, logging and graceful shutdown. The server's
// handler must call Begin and End for each request. A Port is safe for concurrent use.
type Port struct {
	http        *http.Server
	log         *zap.Logger
	audit       *audit.Log // may be nil
	meter       *Meter
	diskFullLog telemetry.Seldom // rate-limits the log lines of disk-full errors
	idSeed      uint64
	idsMade     atomic.Uint64
	running     atomic.Int64 // counts requests, which may outlive their connections
	draining    atomic.Bool
	aborted     atomic.Bool // Shutdown has closed connections with running requests
}

// NewPort returns a Port for server, whose Handler must call Begin and End. It replaces the
// server's ConnContext and BaseContext.
func NewPort(server *http.Server, log *zap.Logger, meter *Meter) *Port {
	server.ConnContext = ConnContext
	var seed [8]byte
	rand.Read(seed[:]) // never fails
	p := &Port{http: server, log: log, meter: meter, idSeed: binary.BigEndian.Uint64(seed[:])}
	server.BaseContext = func(net.Listener) context.Context { return context.WithValue(context.Background(), portKey{}, p) }
	return p
}

type portKey struct{}

// carrier returns the port that owns a request's connection, and whose Shutdown therefore waits for
// the request. It differs from p if another port, such as the console's, has passed the request on.
func (p *Port) carrier(ctx context.Context) *Port {
	if carrier, ok := ctx.Value(portKey{}).(*Port); ok {
		return carrier
	}
	return p
}

// Audit makes the port write audit records for each request to l, and returns p. It must be called
// before Serve.
func (p *Port) Audit(l *audit.Log) *Port {
	p.audit = l
	return p
}

// Serve serves requests on l, a listener from Guard. After Shutdown it returns
// http.ErrServerClosed.
func (p *Port) Serve(l net.Listener) error { return p.http.Serve(l) }

// Drain makes the port close each connection after its next response, so that clients and load
// balancers move to other gateways. Requests are still served until Shutdown.
func (p *Port) Drain() { p.draining.Store(true) }

// Draining reports whether Drain was called.
func (p *Port) Draining() bool { return p.draining.Load() }

// Shutdown stops accepting connections and waits for the running requests. If ctx ends first, it
// closes their connections and returns an error.
func (p *Port) Shutdown(ctx context.Context) error {
	err := p.http.Shutdown(ctx)
	if err != nil {
		p.aborted.Store(true)
		_ = p.http.Close() // the error from Shutdown is returned instead
	}
	// Wait even after a clean shutdown, because net/http waits only for connections and a request can
	// outlive its connection.
	p.waitForRequests(afterAbortTimeout)
	return err
}

// waitForRequests waits until all requests have returned, and logs a warning if that takes longer
// than timeout. It polls, because a request can begin during the wait, which a WaitGroup forbids.
func (p *Port) waitForRequests(timeout time.Duration) {
	deadline := time.Now().Add(timeout)
	for p.running.Load() > 0 {
		if time.Now().After(deadline) {
			p.log.Warn("requests are still running after their connections were closed")
			return
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// newID returns a request ID of 16 characters. IDs never repeat within a Port, and the random seed
// makes collisions between processes unlikely.
func (p *Port) newID() string {
	const digits = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"
	// Multiplying by an odd number is a bijection, so distinct counts give distinct IDs.
	x := (p.idSeed + p.idsMade.Add(1)) * 0x9E3779B97F4A7C15
	var b [16]byte
	for i := range b {
		b[i] = digits[x&31]
		x = x>>4 | x<<60
	}
	return string(b[:])
}
