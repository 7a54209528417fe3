package rpc

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"minikv/proto/volumepb"
)

// On a thin link, a prepare can take minutes, and its sender learns nothing until it ends: buffers
// in kernels and proxies hide whether bytes arrive. A sender that waits therefore probes the
// volume. The volume makes progress if it responds, and its disk either has no blob to store or has
// stored one since the previous probe. So it does while blobs wait for space to be freed.

const (
	probeEvery = 200 * time.Millisecond // the least time between two probes on one connection
	// probeTimeout is long, so that a probe behind blobs does not open the circuit breaker.
	probeTimeout = 30 * time.Second
)

// progress holds the results of the probes of one volume.
type progress struct {
	mu       sync.Mutex
	signs    uint64 // the number of probes that showed progress
	prepares uint64 // StatsReply.Prepares of the latest response
	// A probe on the shared connection may wait behind blobs, and the dedicated connection takes
	// several round trips to open, so both are used.
	shared, dedicated probeState
}

type probeState struct {
	running bool
	began   time.Time
}

// begin reports whether the next probe is due, and then marks it as running.
func (p *probeState) begin() bool {
	if p.running || time.Since(p.began) < probeEvery {
		return false
	}
	p.running, p.began = true, time.Now()
	return true
}

// Progress returns a number that keeps rising while the volume responds and its disk works. It
// never blocks: it starts probes in the background, and later calls see their results.
func (c *VolumeClient) Progress() uint64 {
	p := &c.progress
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.shared.begin() {
		go c.probe(c.peer, &p.shared)
	}
	if p.dedicated.begin() {
		go c.probe(c.probePeer, &p.dedicated)
	}
	return p.signs
}

// probe asks the volume for its state. It ends at the latest when the Pool is closed.
func (c *VolumeClient) probe(peer *Peer, state *probeState) {
	ctx, cancel := context.WithTimeout(c.ref.outgoing(context.Background()), probeTimeout)
	defer cancel()
	var reply volumepb.StatsReply
	_, err := peer.unary(ctx, methodStats, &volumepb.StatsRequest{}, &reply)

	p := &c.progress
	p.mu.Lock()
	defer p.mu.Unlock()
	state.running = false
	if err != nil {
		return
	}
	if !reply.Storing || reply.AwaitsRoom || reply.Prepares != p.prepares {
		p.signs++
	}
	p.prepares = reply.Prepares
}

// beginStoring records that blobs have arrived and wait for the disk of v, until end is called. The
// returned context limits that wait, because the caller's deadline also allows for the transfer.
func (s *volumeServer) beginStoring(ctx context.Context, v *LocalVolume) (_ context.Context, end func()) {
	ctx, cancel := withMethodTimeout(ctx, methodPrepare)
	calls := s.storingCalls(v)
	calls.Add(1)
	return ctx, func() {
		calls.Add(-1)
		cancel()
	}
}

// storingCalls returns the counter of the calls that wait for the disk of v.
func (s *volumeServer) storingCalls(v *LocalVolume) *atomic.Int64 {
	calls, ok := s.storing.Load(v.Incarnation)
	if !ok {
		calls, _ = s.storing.LoadOrStore(v.Incarnation, new(atomic.Int64))
	}
	return calls.(*atomic.Int64)
}

// withMethodTimeout limits ctx to the timeout of a method, unless it ends sooner anyway.
func withMethodTimeout(ctx context.Context, method string) (context.Context, context.CancelFunc) {
	timeout := timeoutOf(method)
	if end, ok := ctx.Deadline(); ok && time.Until(end) <= timeout {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, timeout)
}
