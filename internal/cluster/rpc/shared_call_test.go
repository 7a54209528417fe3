package rpc

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// sharedCallRig drives one kind of request that can share calls: prepares, reads or proposals.
type sharedCallRig struct {
	t       *testing.T
	gate    chan struct{}
	running *atomic.Int64               // requests that are running in the server
	ran     *atomic.Int64               // requests that have ever started in the server
	count   func() (waiting, calls int) // the client's coalesce.Turns.Count
	call    func(ctx context.Context, i int) error
	observe func(context.Context) // if not nil, called in the server for each request
}

// blockInPeer runs in the server's handler. It counts the request, and blocks until the gate
// releases it or ctx ends.
func (c *sharedCallRig) blockInPeer(ctx context.Context) error {
	if c.observe != nil {
		c.observe(ctx)
	}
	c.ran.Add(1)
	c.running.Add(1)
	defer c.running.Add(-1)
	select {
	case <-c.gate:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (c *sharedCallRig) queued() int {
	n, _ := c.count()
	return n
}

func (c *sharedCallRig) calls() int {
	_, n := c.count()
	return n
}

func (c *sharedCallRig) eventually(what string, is func() bool) {
	c.t.Helper()
	require.Eventually(c.t, is, time.Minute, time.Millisecond, what)
}

// forEachSharedCall runs test for each kind of request that can share calls. The first request
// blocks in the server until c.gate releases it, so that later requests queue up in the client.
func forEachSharedCall(t *testing.T, test func(t *testing.T, c *sharedCallRig)) {
	some := func(t *testing.T) *sharedCallRig {
		return &sharedCallRig{t: t, gate: make(chan struct{}), running: new(atomic.Int64), ran: new(atomic.Int64)}
	}
	t.Run("prepares", func(t *testing.T) {
		c, p := some(t), newSmallPair(t)
		p.v.before = c.blockInPeer
		c.count = p.c.small.Count
		c.call = func(ctx context.Context, i int) error {
			_, err := p.c.Prepare(ctx, blobID(byte(i)), object.Epochs{}, splitUnevenly(randomBytes(100)))
			return err
		}
		test(t, c)
	})
	t.Run("reads", func(t *testing.T) {
		c, r := some(t), newReadRig(t)
		r.m.read = func(ctx context.Context, _ *metapb.Query) (*metapb.Answer, error) {
			return &metapb.Answer{}, c.blockInPeer(ctx)
		}
		c.count = r.c.reads.Count
		c.call = func(ctx context.Context, _ int) error {
			_, err := r.c.Read(ctx, bucketQuery("b"))
			return err
		}
		test(t, c)
	})
	t.Run("proposals", func(t *testing.T) {
		c, p := some(t), newProposalRig(t)
		p.m.propose = func(ctx context.Context, _ *metapb.Command) (*metapb.Result, error) {
			if err := c.blockInPeer(ctx); err != nil {
				return nil, errs.WrapKind("test", errs.IndeterminateResult, err)
			}
			return &metapb.Result{Index: 1}, nil
		}
		c.count = p.c.proposals.Count
		c.call = func(ctx context.Context, i int) error {
			_, err := p.c.Propose(ctx, &metapb.Command{Session: []byte("s"), Sequence: uint64(i) + 1})
			return err
		}
		test(t, c)
	})
}

// startSharedCall starts n requests and waits until they run in one shared call, which the first of
// them makes. It returns the cancel function and the result channel of each request.
func (c *sharedCallRig) startSharedCall(n int) (cancels []context.CancelFunc, ends []chan error) {
	c.t.Helper()
	before := make(chan error, 1)
	go func() { before <- c.call(context.Background(), 0) }()
	c.eventually("the first call", func() bool { return c.running.Load() == 1 })
	for i := range n {
		ctx, cancel := context.WithCancel(context.Background())
		end := make(chan error, 1)
		cancels, ends = append(cancels, cancel), append(ends, end)
		go func() { end <- c.call(ctx, i+1) }()
		c.eventually("it gathers", func() bool { return c.queued() == i+1 })
	}
	c.gate <- struct{}{}
	require.NoError(c.t, <-before)
	c.eventually("the shared call", func() bool { return c.running.Load() == int64(n) })
	return cancels, ends
}

// A canceled request returns immediately, whether or not it made the shared call. The call
// continues for the other requests, and none of them runs twice.
func TestSharedCallSurvivesOneCancellation(t *testing.T) {
	forEachSharedCall(t, func(t *testing.T, c *sharedCallRig) {
		const n = 10
		for round, who := range []int{0, 4, n - 1} {
			c.ran.Store(0)
			cancels, ends := c.startSharedCall(n)
			cancels[who]()
			require.ErrorIs(t, <-ends[who], context.Canceled, "while the call is on its way")
			require.EqualValues(t, n, c.running.Load())
			for range n {
				c.gate <- struct{}{}
			}
			for i, end := range ends {
				if i != who {
					require.NoError(t, <-end, "%d, in round %d", i, round)
				}
				cancels[i]()
			}
			require.EqualValues(t, 1+n, c.ran.Load())
			require.Zero(t, c.calls())
		}
	})
}

// When all requests of a shared call are canceled, the call ends, in the server too.
func TestSharedCallEndsWhenAllCallersCancel(t *testing.T) {
	forEachSharedCall(t, func(t *testing.T, c *sharedCallRig) {
		cancels, ends := c.startSharedCall(5)
		for i := range cancels {
			require.EqualValues(t, 5, c.running.Load())
			cancels[i]()
			require.ErrorIs(t, <-ends[i], context.Canceled)
		}
		c.eventually("nothing runs", func() bool { return c.running.Load() == 0 && c.calls() == 0 })
	})
}
