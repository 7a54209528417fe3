package rpc

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/cluster/rpc/coalesce"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

func bucketQuery(name string) *metapb.Query {
	return &metapb.Query{Q: &metapb.Query_GetBucket{GetBucket: &metapb.GetBucketQuery{Name: name}}}
}

// readRig is a fake coordinator whose reads block on gate, and a client for it.
type readRig struct {
	t           *testing.T
	m           *memCoordinator
	c           *CoordinatorClient
	gate        chan struct{}
	mu          sync.Mutex
	sharedCalls int // number of ReadSome calls
}

func newReadRig(t *testing.T) *readRig {
	r := &readRig{t: t, m: &memCoordinator{}, gate: make(chan struct{})}
	r.m.read = func(ctx context.Context, q *metapb.Query) (*metapb.Answer, error) {
		select {
		case <-r.gate:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		name := q.GetGetBucket().Name
		if name == "none" {
			return nil, errs.E("test", errs.NoSuchBucket, "none")
		}
		return &metapb.Answer{A: &metapb.Answer_Bucket{Bucket: &metapb.BucketRow{Name: name}}}, nil
	}
	addr := serve(t, ServerConfig{Security: node(t, nil, "c1", coordinator)}, func(s *Server) { RegisterCoordinator(s, r.m.local()) })
	pool := newPool(t, node(t, nil, "g1", gateway))
	pool.Observe = func(_, method string, _ time.Duration, _ error, _ string) {
		r.mu.Lock()
		defer r.mu.Unlock()
		if method == methodReadSome {
			r.sharedCalls++
		}
	}
	r.c = NewCoordinatorClient(pool, CoordinatorConfig{AttemptMax: time.Minute}, addr)
	return r
}

func (r *readRig) awaitQueued(n int) {
	r.t.Helper()
	require.Eventually(r.t, func() bool {
		queued, _ := r.c.reads.Count()
		return queued == n
	}, time.Minute, time.Millisecond)
}

// Concurrent reads share a call, and each receives its own result. A read that fails does not make
// the others fail.
func TestReadsShareCalls(t *testing.T) {
	for _, bad := range []int{-1, 17} {
		r := newReadRig(t)
		var wg sync.WaitGroup
		read := func(i int) {
			name := fmt.Sprint(i)
			if i == bad {
				name = "none"
			}
			a, err := r.c.Read(context.Background(), bucketQuery(name))
			switch {
			case i == bad && !errs.Is(err, errs.NoSuchBucket), i != bad && (err != nil || a.GetBucket().GetName() != name):
				t.Errorf("%d: %v, %v", i, a, err)
			}
		}
		for i := range coalesce.Max {
			wg.Go(func() { read(i) })
		}
		require.Eventually(t, func() bool { return r.m.calls.Load() >= coalesce.Max }, time.Minute, time.Millisecond)
		for i := coalesce.Max; i < 30; i++ {
			wg.Go(func() { read(i) })
		}
		r.awaitQueued(30 - coalesce.Max)
		close(r.gate)
		wg.Wait()
		require.Positive(t, r.sharedCalls)
		_, calls := r.c.reads.Count()
		require.Zero(t, calls)
	}
}

// A read that is queued for a shared call returns when its context is canceled.
func TestQueuedReadCanBeCanceled(t *testing.T) {
	r := newReadRig(t)
	var wg sync.WaitGroup
	for range coalesce.Max {
		wg.Go(func() { _, _ = r.c.Read(context.Background(), bucketQuery("b")) })
	}
	require.Eventually(t, func() bool { return r.m.calls.Load() >= coalesce.Max }, time.Minute, time.Millisecond)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() {
		_, err := r.c.Read(ctx, bucketQuery("b"))
		done <- err
	}()
	r.awaitQueued(1)
	cancel()
	require.Equal(t, errs.Canceled, errs.KindOf(<-done))
	r.awaitQueued(0)
	close(r.gate)
	wg.Wait()
	_, calls := r.c.reads.Count()
	require.Zero(t, calls)
}

// A shared read that fails updates the cached leader, as a single read does.
func TestSharedReadsFindTheNextLeader(t *testing.T) {
	trio := newTrio(t)
	c := NewCoordinatorClient(newPool(t, node(t, nil, "g1", gateway)), CoordinatorConfig{AttemptMax: time.Minute}, trio.addrs[:]...)
	var wg sync.WaitGroup
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for w := range 16 {
		wg.Go(func() {
			for i := range 60 {
				if w == 0 && i%10 == 0 {
					trio.terms[(i/10)%3].Add(10)
					trio.leads.Store(int64((i / 10) % 3))
				}
				for {
					_, err := c.Read(ctx, bucketQuery("b"))
					if err == nil {
						break
					}
					if ctx.Err() != nil {
						t.Errorf("no leader was found: %v", err)
						return
					}
				}
			}
		})
	}
	wg.Wait()
}
