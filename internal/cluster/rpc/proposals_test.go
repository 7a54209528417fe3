package rpc

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/cluster/rpc/coalesce"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// proposalRig is a fake coordinator whose proposals block on gate, and a client for it.
type proposalRig struct {
	t           *testing.T
	m           *memCoordinator
	c           *CoordinatorClient
	gate        chan struct{}
	fail        atomic.Pointer[func(sequence uint64) error]
	sharedCalls atomic.Int64 // number of ProposeSome calls
	// If hang is set, every command but the first breaks the connection and blocks until its context
	// ends.
	hang atomic.Bool
}

func newProposalRig(t *testing.T) *proposalRig {
	p, conns := &proposalRig{t: t, m: &memCoordinator{}, gate: make(chan struct{})}, &connCutter{}
	p.m.propose = func(ctx context.Context, c *metapb.Command) (*metapb.Result, error) {
		select {
		case <-p.gate:
		case <-ctx.Done():
			return nil, errs.WrapKind("test", errs.IndeterminateResult, ctx.Err())
		}
		if p.hang.Load() && c.Sequence > coalesce.Max {
			conns.cut()
			<-ctx.Done()
			return nil, errs.WrapKind("test", errs.IndeterminateResult, ctx.Err())
		}
		if f := p.fail.Load(); f != nil {
			if err := (*f)(c.Sequence); err != nil {
				return nil, err
			}
		}
		return &metapb.Result{Index: c.Sequence}, nil
	}
	addr := serve(t, ServerConfig{Security: node(t, nil, "c1", coordinator)}, func(s *Server) { RegisterCoordinator(s, p.m.local()) })
	pool := newPool(t, node(t, nil, "g1", gateway))
	conns.wrap(pool)
	pool.Observe = func(_, method string, _ time.Duration, _ error, _ string) {
		if method == methodPropSome {
			p.sharedCalls.Add(1)
		}
	}
	p.c = NewCoordinatorClient(pool, CoordinatorConfig{AttemptMax: time.Minute}, addr)
	return p
}

// proposeBatch proposes the sequence numbers 1 to 30, so that all but the first share a call. It
// returns the error of each command.
func (p *proposalRig) proposeBatch() map[uint64]error {
	var mu sync.Mutex
	ends := map[uint64]error{}
	var wg sync.WaitGroup
	propose := func(i uint64) {
		r, err := p.c.Propose(context.Background(), &metapb.Command{Session: []byte("s"), Sequence: i})
		if err == nil && r.Index != i {
			p.t.Errorf("command %d got the result of %d", i, r.Index)
		}
		mu.Lock()
		defer mu.Unlock()
		ends[i] = err
	}
	for i := range uint64(coalesce.Max) {
		wg.Go(func() { propose(i + 1) })
	}
	require.Eventually(p.t, func() bool { return p.m.proposed.Load() == coalesce.Max }, time.Minute, time.Millisecond)
	for i := uint64(coalesce.Max); i < 30; i++ {
		wg.Go(func() { propose(i + 1) })
	}
	require.Eventually(p.t, func() bool {
		queued, _ := p.c.proposals.Count()
		return queued == 30-coalesce.Max
	}, time.Minute, time.Millisecond)
	close(p.gate)
	wg.Wait()
	_, calls := p.c.proposals.Count()
	require.Zero(p.t, calls)
	require.Len(p.t, ends, 30)
	return ends
}

// Concurrent proposals share a call, and each receives its own result.
func TestProposalsShareCalls(t *testing.T) {
	p := newProposalRig(t)
	for i, err := range p.proposeBatch() {
		require.NoError(t, err, "command %d", i)
	}
	require.Positive(t, p.sharedCalls.Load())
	require.EqualValues(t, 30, p.m.proposed.Load(), "each was proposed once")
}

// The failure of one command does not affect the others in its call. Otherwise, deletes could not
// succeed alongside puts that a full disk refuses, and those puts would not get the right error.
func TestSharedProposalsFailIndependently(t *testing.T) {
	for kind, want := range proposalErrorKinds {
		t.Run(kind.String(), func(t *testing.T) {
			p := newProposalRig(t)
			fail := func(sequence uint64) error {
				if sequence%7 == 0 {
					return errs.E("test", kind, "not this one")
				}
				return nil
			}
			p.fail.Store(&fail)
			for i, err := range p.proposeBatch() {
				if i%7 != 0 {
					require.NoError(t, err, "command %d", i)
					continue
				}
				require.Error(t, err, "command %d", i)
				require.Equal(t, want, errs.KindOf(err), "command %d", i)
			}
			require.Positive(t, p.sharedCalls.Load())
		})
	}
}

// A shared call continues when the request that made it is canceled. Otherwise, one client's
// disconnect would leave the outcomes of all other commands unknown.
func TestSharedProposalSurvivesCancellationOfSender(t *testing.T) {
	p := newProposalRig(t)
	inCall := make(chan struct{}, 64)
	propose := p.m.propose
	p.m.propose = func(ctx context.Context, c *metapb.Command) (*metapb.Result, error) {
		inCall <- struct{}{}
		return propose(ctx, c)
	}
	var wg sync.WaitGroup
	ask := func(ctx context.Context, i uint64) {
		r, err := p.c.Propose(ctx, &metapb.Command{Session: []byte("s"), Sequence: i})
		if err != nil || r.Index != i {
			t.Errorf("command %d: %v, %v", i, r, err)
		}
	}
	queued := func(n int) {
		require.Eventually(t, func() bool {
			queued, _ := p.c.proposals.Count()
			return queued == n
		}, time.Minute, time.Millisecond)
	}
	first := make(chan struct{})
	wg.Go(func() { defer close(first); ask(context.Background(), 1) })
	<-inCall
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	second := make(chan error, 1)
	go func() {
		_, err := p.c.Propose(ctx, &metapb.Command{Session: []byte("s"), Sequence: 2})
		second <- err
	}()
	queued(1)
	for i := range uint64(10) {
		wg.Go(func() { ask(context.Background(), 3+i) })
	}
	queued(11)
	p.gate <- struct{}{} // the first command ends, and the second batches the others
	<-first
	for range 11 {
		<-inCall
	}
	cancel()
	require.Equal(t, errs.IndeterminateResult, errs.KindOf(<-second), "at once")
	close(p.gate)
	wg.Wait()
	require.EqualValues(t, 12, p.m.proposed.Load(), "each was proposed once")
}

// If the response to a shared call is lost, none of its commands may be reported as not proposed.
func TestLostSharedProposalResponseIsIndeterminate(t *testing.T) {
	p := newProposalRig(t)
	p.hang.Store(true)
	doubtful := 0
	for i, err := range p.proposeBatch() {
		if i > coalesce.Max {
			require.Equal(t, errs.IndeterminateResult, errs.KindOf(err), "command %d", i)
			doubtful++
		}
	}
	require.GreaterOrEqual(t, doubtful, 20, "all of the shared call")
}

// If a shared call proposes nothing, each command is retried in a call of its own and gets that
// call's error.
func TestRefusedSharedProposalIsRetriedAlone(t *testing.T) {
	p := newProposalRig(t)
	fail := func(uint64) error { return errs.E("test", errs.StorageFull, "full") }
	p.fail.Store(&fail)
	for i, err := range p.proposeBatch() {
		require.Equal(t, errs.StorageFull, errs.KindOf(err), "command %d", i)
	}
}

// A proposal whose connection breaks may have run. A later failed handshake with the peer does not
// change that, so the error must remain errs.IndeterminateResult.
func TestBrokenProposalIsIndeterminateDespiteAuthError(t *testing.T) {
	m := &memCoordinator{}
	entered := make(chan struct{})
	m.propose = func(ctx context.Context, _ *metapb.Command) (*metapb.Result, error) {
		if m.proposed.Load() > 1 {
			return nil, errs.E("test", errs.NotProposed, "asked again")
		}
		close(entered)
		<-ctx.Done()
		return nil, errs.WrapKind("test", errs.IndeterminateResult, ctx.Err())
	}
	addr := serve(t, ServerConfig{Security: node(t, nil, "c1", coordinator)}, func(s *Server) { RegisterCoordinator(s, m.local()) })
	pool := newPool(t, node(t, nil, "g1", gateway))
	conns, dial := make(chan net.Conn, 1), pool.dial
	pool.dial = func(ctx context.Context, addr string) (net.Conn, error) {
		c, err := dial(ctx, addr)
		if err == nil {
			conns <- c
		}
		return c, err
	}
	c := NewCoordinatorClient(pool, CoordinatorConfig{AttemptMax: time.Minute}, addr)
	var wg sync.WaitGroup
	wg.Go(func() {
		<-entered
		peer, err := c.peer(addr)
		if err != nil {
			t.Error(err)
			return
		}
		refused := errs.E("test", errs.AccessDenied, "another cluster's")
		peer.authErr.Store(&refused)
		if err := (<-conns).Close(); err != nil {
			t.Error(err)
		}
	})
	_, err := c.Propose(t.Context(), &metapb.Command{Session: []byte("s"), Sequence: 1})
	wg.Wait()
	require.Equal(t, errs.IndeterminateResult, errs.KindOf(err), "%v", err)
}
