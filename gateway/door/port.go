package door

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/gateway/audit"
	"minikv/internal/telemetry"
)

// afterAbortTimeout is how long requests may take to notice that their connections are closed.
const afterAbortTimeout = 5 * time.Second

// Port is an HTTP server behind the door. Each of its requests begins with Begin and ends with End.
// Safe for concurrent use.
type Port struct {
	http        *http.Server
	log         *zap.Logger
	audit       *audit.Log // nil: none
	meter       *Meter
	diskFullLog telemetry.Seldom // tells of refusals for want of space
	idSeed      uint64
	idsMade     atomic.Uint64
	running     sync.WaitGroup // requests, which may outlive their connections
	draining    atomic.Bool
	aborted     atomic.Bool // connections were closed while requests ran
}

// NewPort puts an HTTP server behind the door. Its Handler calls Begin and End.
func NewPort(server *http.Server, log *zap.Logger, meter *Meter) *Port {
	server.ConnContext = ConnContext
	var seed [8]byte
	rand.Read(seed[:]) // never fails
	p := &Port{http: server, log: log, meter: meter, idSeed: binary.BigEndian.Uint64(seed[:])}
	server.BaseContext = func(net.Listener) context.Context { return context.WithValue(context.Background(), portKey{}, p) }
	return p
}

type portKey struct{}

// carrier returns the port whose connection carries a request, and whose Shutdown waits for it.
// That is not p if another port has passed the request on.
func (p *Port) carrier(ctx context.Context) *Port {
	if carrier, ok := ctx.Value(portKey{}).(*Port); ok {
		return carrier
	}
	return p
}

// Audit has each request's lines written into a log. Only before Serve.
func (p *Port) Audit(l *audit.Log) *Port {
	p.audit = l
	return p
}

// Serve answers on a listener of Guard until Shutdown, and then gives http.ErrServerClosed.
func (p *Port) Serve(l net.Listener) error { return p.http.Serve(l) }

// Drain ends connections with their next answer, so that clients and balancers look elsewhere.
// Requests are served until Shutdown.
func (p *Port) Drain() { p.draining.Store(true) }

// Draining says that Drain was called.
func (p *Port) Draining() bool { return p.draining.Load() }

// Shutdown stops accepting and waits for the requests that run. When ctx ends it cuts them off.
func (p *Port) Shutdown(ctx context.Context) error {
	err := p.http.Shutdown(ctx)
	if err != nil {
		p.aborted.Store(true)
		_ = p.http.Close() // the first error says it
	}
	p.waitForRequests(afterAbortTimeout) // also without an error: net/http waits for connections only
	return err
}

// waitForRequests waits for the requests that lost their connections to notice it.
func (p *Port) waitForRequests(timeout time.Duration) {
	ended := make(chan struct{})
	go func() { p.running.Wait(); close(ended) }()
	select {
	case <-ended:
	case <-time.After(timeout):
		p.log.Warn("requests are still running after their connections were closed")
	}
}

// newID makes 16 characters, different for every request of every process.
func (p *Port) newID() string {
	const digits = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"
	x := (p.idSeed + p.idsMade.Add(1)) * 0x9E3779B97F4A7C15 // a bijection, so that ids differ
	var b [16]byte
	for i := range b {
		b[i] = digits[x&31]
		x = x>>4 | x<<60
	}
	return string(b[:])
}
