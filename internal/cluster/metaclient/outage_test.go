package metaclient

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"minikv/internal/errs"
	"minikv/proto/metapb"
)

func readLayout(c *Client, t *testing.T) error {
	_, err := c.Read(t.Context(), &metapb.Query{Q: &metapb.Query_Layout{Layout: &metapb.LayoutQuery{}}})
	return err
}

// failingFake is a fake coordinator whose reads and proposals fail with the error that down
// returns.
type failingFake struct {
	*fake
	down func() error
}

func (r *failingFake) Propose(ctx context.Context, c *metapb.Command) (*metapb.Result, error) {
	if err := r.down(); err != nil {
		return nil, err
	}
	return r.fake.Propose(ctx, c)
}

func (r *failingFake) Read(ctx context.Context, q *metapb.Query) (*metapb.Answer, error) {
	if err := r.down(); err != nil {
		return nil, err
	}
	return r.fake.Read(ctx, q)
}

// Requests that arrive while there is no leader wait for as long as a failover may take, and then
// succeed.
func TestRequestsWaitThroughFailover(t *testing.T) {
	for _, kind := range []errs.Kind{errs.NotLeader, errs.NotProposed, errs.Unavailable} {
		synctest.Test(t, func(t *testing.T) {
			var back atomic.Int64
			f := &failingFake{newFake(), func() error {
				if time.Now().UnixNano() < back.Load() {
					return errs.E("test", kind, "no leader")
				}
				return nil
			}}
			c := connect(t, f, Config{})
			defer c.Close()
			for range 3 { // each outage is timed separately
				back.Store(time.Now().Add(5 * time.Second).UnixNano())
				began := time.Now()
				if _, err := c.Do(t.Context(), tags("k")); err != nil {
					t.Fatal(err)
				}
				if took := time.Since(began); took < 5*time.Second || took > 5500*time.Millisecond {
					t.Fatalf("answered after %v", took)
				}
				back.Store(time.Now().Add(5 * time.Second).UnixNano())
				must(t, readLayout(c, t))
			}
		})
	}
}

// During a long outage, the first requests fail once it is longer than a failover, and later ones
// fail quickly. The client recovers when there is a leader again, even if no request arrives in
// between.
func TestRequestsFailFastDuringLongOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var down atomic.Bool
		f := &failingFake{newFake(), func() error {
			if down.Load() {
				return errs.E("test", errs.NotLeader, "no leader")
			}
			return nil
		}}
		c := connect(t, f, Config{})
		defer c.Close()
		timed := func(do func() error) (time.Duration, error) {
			began := time.Now()
			err := do()
			return time.Since(began), err
		}
		write := func() error { _, err := c.Do(t.Context(), tags("k")); return err }
		read := func() error { return readLayout(c, t) }
		down.Store(true)
		took, err := timed(read)
		if !errs.Is(err, errs.Unavailable) || took < 5*time.Second || took > 6*time.Second {
			t.Fatalf("%v after %v", err, took)
		}
		for range 10 {
			time.Sleep(10 * time.Second) // fake time
			for _, do := range []func() error{read, write} {
				took, err := timed(do)
				if err == nil || took > 300*time.Millisecond {
					t.Fatalf("%v after %v", err, took)
				}
			}
		}
		down.Store(false)
		for _, do := range []func() error{write, read} {
			if took, err := timed(do); err != nil || took > 300*time.Millisecond {
				t.Fatalf("%v after %v", err, took)
			}
		}
		// The probe notices the end of an outage without requests, so requests wait through the next
		// short outage.
		down.Store(true)
		_, _ = timed(read)
		down.Store(false)
		time.Sleep(time.Second)
		down.Store(true)
		time.AfterFunc(4*time.Second, func() { down.Store(false) })
		must(t, write())
	})
}

// If an attempt hangs on a dead coordinator while other attempts succeed, the outage is timed from
// the last success, not from the start of the hung attempt.
func TestOutageStartsAfterLastResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var down, hangs atomic.Bool
		f := &failingFake{newFake(), func() error {
			if hangs.CompareAndSwap(true, false) {
				time.Sleep(8 * time.Second) // fake time
				return errs.E("test", errs.Unavailable, "it does not answer")
			}
			if down.Load() {
				return errs.E("test", errs.NotLeader, "no leader")
			}
			return nil
		}}
		c := connect(t, f, Config{})
		defer c.Close()
		hangs.Store(true)
		slow := make(chan error, 1)
		go func() { slow <- readLayout(c, t) }()
		time.Sleep(8*time.Second - time.Millisecond)
		must(t, readLayout(c, t))
		down.Store(true)
		time.AfterFunc(4*time.Second, func() { down.Store(false) })
		time.Sleep(10 * time.Millisecond) // the hung attempt has failed by now
		_, err := c.Do(t.Context(), tags("k"))
		must(t, err) // the write waits through the short outage
		<-slow
	})
}

// A request that its caller cancels does not count as a response of the leader.
func TestCanceledRequestDoesNotEndOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var down atomic.Bool
		f := &failingFake{newFake(), func() error {
			if down.Load() {
				return errs.E("test", errs.NotLeader, "no leader")
			}
			return nil
		}}
		hang := &hangingFake{failingFake: f}
		c := connect(t, hang, Config{})
		defer c.Close()
		down.Store(true)
		_ = readLayout(c, t)
		time.Sleep(10 * time.Second) // fake time
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(100*time.Millisecond, cancel)
		hang.next.Store(true)
		_, err := c.Read(ctx, &metapb.Query{})
		if !errs.Is(err, errs.Canceled) {
			t.Fatal(err)
		}
		began := time.Now()
		if err := readLayout(c, t); err == nil || time.Since(began) > 300*time.Millisecond {
			t.Fatalf("%v after %v", err, time.Since(began))
		}
	})
}

// hangingFake is a fake coordinator. Once next is set, its reads block until their context ends,
// except for layout and stats queries.
type hangingFake struct {
	*failingFake
	next atomic.Bool
}

func (f *hangingFake) Read(ctx context.Context, q *metapb.Query) (*metapb.Answer, error) {
	if q.GetLayout() == nil && q.GetStats() == nil && f.next.Load() {
		<-ctx.Done()
		return nil, errs.Wrap("test", ctx.Err())
	}
	return f.failingFake.Read(ctx, q)
}

// At most one probe runs at a time, however often outages begin and end.
func TestOutagesUseOneProbeGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var probes, most atomic.Int64
		o := outage{failoverWait: func() time.Duration { return time.Second }, log: zap.NewNop(), ctx: t.Context(), base: time.Now()}
		o.probe = func(ctx context.Context) error {
			most.Store(max(most.Load(), probes.Add(1)))
			defer probes.Add(-1)
			<-ctx.Done()
			return errs.Wrap("test", ctx.Err())
		}
		for range 1000 {
			o.record(time.Now(), errs.E("test", errs.NotLeader, "no leader"))
			time.Sleep(5 * time.Millisecond) // fake time
			o.record(time.Now(), nil)
		}
		o.wg.Wait()
		if n := most.Load(); n != 1 {
			t.Errorf("%d asked at once", n)
		}
	})
}
