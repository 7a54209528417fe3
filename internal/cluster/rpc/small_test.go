package rpc

import (
	"bytes"
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/certs"
	"minikv/internal/cluster/rpc/coalesce"
	"minikv/internal/errs"
	"minikv/internal/object"
)

// smallPair is a volume whose prepares block on gate, and a client for it. It counts the finished
// calls of each method.
type smallPair struct {
	t    *testing.T
	v    *memVolume
	c    *VolumeClient
	gate chan struct{}

	mu    sync.Mutex
	calls map[string]int
}

func newSmallPair(t *testing.T) *smallPair {
	p := &smallPair{t: t, v: newMemVolume(), gate: make(chan struct{}), calls: map[string]int{}}
	p.v.before = func(ctx context.Context) error {
		select {
		case <-p.gate:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	addr := serve(t, ServerConfig{Security: node(t, nil, "v1", volume)}, func(s *Server) { RegisterVolumes(s, p.v.local()) })
	pool := newPool(t, node(t, nil, "g1", certs.AllRoles))
	pool.Observe = func(_, method string, _ time.Duration, _ error, _ string) {
		p.mu.Lock()
		p.calls[method]++
		p.mu.Unlock()
	}
	var err error
	p.c, err = NewVolumeClient(pool, addr, "", VolumeRef{Number: 1, Incarnation: "aa"})
	require.NoError(t, err)
	return p
}

func (p *smallPair) awaitQueued(n int) {
	p.t.Helper()
	require.Eventually(p.t, func() bool {
		queued, _ := p.c.small.Count()
		return queued == n
	}, time.Minute, time.Millisecond)
}

// start prepares the blobs from to to-1 concurrently. The returned function waits for all of them.
func (p *smallPair) start(from, to int, each func(i int, durable bool, err error)) (end func()) {
	var wg sync.WaitGroup
	for i := from; i < to; i++ {
		wg.Go(func() {
			durable, err := p.c.Prepare(context.Background(), blobID(byte(i)), object.Epochs{Cluster: uint64(i)}, splitUnevenly(randomBytes(i*100)))
			each(i, durable, err)
		})
	}
	return wg.Wait
}

// Small blobs that arrive while a call is in flight are sent together in the next call.
func TestSmallBlobsShareCalls(t *testing.T) {
	p := newSmallPair(t)
	good := func(i int, durable bool, err error) {
		if !durable || err != nil {
			t.Errorf("blob %d: %v, %v", i, durable, err)
		}
	}
	first := p.start(0, coalesce.Max, good)
	require.Eventually(t, func() bool { return p.v.calls.Load() == coalesce.Max }, time.Minute, time.Millisecond)
	rest := p.start(coalesce.Max, 40, good)
	p.awaitQueued(40 - coalesce.Max)
	close(p.gate)
	first()
	rest()
	for i := range 40 {
		require.True(t, bytes.Equal(randomBytes(i*100), p.v.blobs[blobID(byte(i))]), "blob %d", i)
		require.Equal(t, uint64(i), p.v.infos[blobID(byte(i))].Epochs.Cluster)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	require.LessOrEqual(t, p.calls[methodPrepare]+p.calls[methodSmall], 2*coalesce.Max, "40 blobs: one call each, and what gathered meanwhile")
	require.Positive(t, p.calls[methodSmall])
	_, calls := p.c.small.Count()
	require.Zero(t, calls)
}

// When a shared call fails, each of its blobs is prepared in a call of its own and gets its own
// result.
func TestFailedSharedPrepareIsRetriedPerBlob(t *testing.T) {
	p := newSmallPair(t)
	var mu sync.Mutex
	got := map[int]error{}
	note := func(i int, _ bool, err error) {
		mu.Lock()
		defer mu.Unlock()
		got[i] = err
	}
	first := p.start(0, coalesce.Max, note)
	require.Eventually(t, func() bool { return p.v.calls.Load() == coalesce.Max }, time.Minute, time.Millisecond)
	rest := p.start(coalesce.Max, 20, note)
	p.awaitQueued(20 - coalesce.Max)
	p.v.mu.Lock()
	p.v.refuse = map[object.BlobID]error{blobID(7): errs.E("mem", errs.StaleShardEpoch, "old")}
	p.v.mu.Unlock()
	close(p.gate)
	first()
	rest()
	for i, err := range got {
		if i == 7 {
			require.Equal(t, errs.StaleShardEpoch, errs.KindOf(err))
			continue
		}
		require.NoError(t, err, "blob %d", i)
	}
	require.Len(t, got, 20)
}

// A prepare that is queued for a shared call returns when its context is canceled, and its data is
// not sent (R6). The other prepares succeed.
func TestQueuedPrepareCanBeCanceled(t *testing.T) {
	p := newSmallPair(t)
	good := func(i int, _ bool, err error) {
		if err != nil {
			t.Errorf("blob %d: %v", i, err)
		}
	}
	first := p.start(0, coalesce.Max, good)
	require.Eventually(t, func() bool { return p.v.calls.Load() == coalesce.Max }, time.Minute, time.Millisecond)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() {
		_, err := p.c.Prepare(ctx, blobID(100), object.Epochs{}, [][]byte{randomBytes(10)})
		done <- err
	}()
	p.awaitQueued(1)
	rest := p.start(coalesce.Max, 10, good)
	p.awaitQueued(1 + 10 - coalesce.Max)
	cancel()
	require.Equal(t, errs.Canceled, errs.KindOf(<-done))
	p.awaitQueued(10 - coalesce.Max)
	close(p.gate)
	first()
	rest()
	require.NotContains(t, p.v.blobs, blobID(100))
	_, calls := p.c.small.Count()
	require.Zero(t, calls)
}

// However cancellations are timed, no waiter and no call slot is leaked.
func TestSharedCallsUnderCancellation(t *testing.T) {
	p := newSmallPair(t)
	close(p.gate)
	var wg sync.WaitGroup
	for w := range 16 {
		wg.Go(func() {
			data := randomBytes(2000)
			for i := range 50 {
				ctx, cancel := context.WithTimeout(context.Background(), time.Duration((w*50+i)%17)*100*time.Microsecond)
				_, _ = p.c.Prepare(ctx, blobID(byte(w)), object.Epochs{}, [][]byte{data})
				data[0]++ // the caller may modify its buffer after Prepare returns
				cancel()
			}
		})
	}
	wg.Wait()
	require.Eventually(t, func() bool { // the last shared call may end after its callers
		waiting, calls := p.c.small.Count()
		return calls == 0 && waiting == 0
	}, time.Minute, time.Millisecond)
}

func FuzzFrames(f *testing.F) {
	two := make([]byte, 2*frameHeaderLen+5)
	b := smallBlob{h: frameHeader{id: blobID(1), total: 3}, data: [][]byte{{1, 2, 3}}}
	n := b.putTo(two)
	b = smallBlob{h: frameHeader{id: blobID(2), total: 2}, data: [][]byte{{4}, {5}}}
	b.putTo(two[n:])
	f.Add(two, 7)
	f.Add(two[:n], 1000)
	f.Fuzz(func(t *testing.T, b []byte, n int) {
		var in inFrames
		if in.unmarshal(buffersOf(b, max(n, 1))) != nil {
			return
		}
		var again []byte
		for _, w := range in.frames {
			var h [frameHeaderLen]byte
			w.put(h[:])
			again = append(append(again, h[:]...), w.data...)
		}
		in.free()
		if !bytes.Equal(again, b) {
			t.Fatalf("%x was read as %x", b, again)
		}
	})
}
