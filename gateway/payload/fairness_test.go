package payload

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
)

func holderOf(account string) *holder { return &holder{account: account} }

// One account cannot take the whole budget, and waiting accounts are served round-robin (P6).
func TestBudgetIsFairBetweenAccounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(100, 0, time.Minute)
		ctx, cancel := context.WithCancel(context.Background())
		crowd := mustAcquire(t, b, holderOf("a"), 25, 25, 25)
		var order []string
		var mu sync.Mutex
		ask := func(account, name string) {
			go func() {
				if _, err := b.acquire(ctx, holderOf(account), 25); err != nil {
					return
				}
				mu.Lock()
				order = append(order, name)
				mu.Unlock()
			}()
			synctest.Wait()
		}
		for i := range 3 {
			ask("a", fmt.Sprint("a", i))
		}
		require.Empty(t, order, "the rest is for others")
		ask("b", "b0")
		require.Equal(t, []string{"b0"}, order, "nobody waits behind another account's crowd")
		ask("b", "b1")
		ask("c", "c0")
		for _, g := range crowd {
			g.release()
			synctest.Wait()
		}
		require.Equal(t, []string{"b0", "c0", "a0"}, order, "those with less come first")
		require.Len(t, b.shares["a"].waiting, 2)
		cancel()
		synctest.Wait()
		require.Empty(t, b.queue)
	})
}

// stallingBody returns n bytes, and then blocks until it is interrupted.
type stallingBody struct {
	n     int
	ended chan struct{}
	once  sync.Once
}

func newStallingBody(n int) *stallingBody { return &stallingBody{n: n, ended: make(chan struct{})} }

func (s *stallingBody) Read(p []byte) (int, error) {
	if s.n > 0 {
		n := min(s.n, len(p))
		s.n -= n
		return n, nil
	}
	<-s.ended
	return 0, errs.E("test", errs.Timeout, "interrupted")
}

func (s *stallingBody) interrupt() { s.once.Do(func() { close(s.ended) }) }

// While hundreds of stalled uploads hold the memory, a small upload does not wait at all, and a
// large one waits only until some of them are interrupted (P6).
func TestStalledUploadsAreInterruptedToFreeMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(1, 1, 8, 4<<20)
		s := NewStore(c, Options{BudgetBytes: 64 << 20})
		var crowd sync.WaitGroup
		var bodies []*stallingBody
		failed := 0
		var mu sync.Mutex
		for i := range 400 {
			r := newStallingBody(1 << 20)
			bodies = append(bodies, r)
			crowd.Go(func() {
				_, err := s.Write(context.Background(), r, WriteOptions{Size: 100 << 20, Digests: md5Only, Account: fmt.Sprint("crowd", i%2), Interrupt: r.interrupt})
				require.Error(t, err)
				mu.Lock()
				failed++
				mu.Unlock()
			})
		}
		synctest.Wait()
		start := time.Now()
		small := body(64 << 10)
		_, err := s.Write(context.Background(), bytes.NewReader(small), WriteOptions{Size: int64(len(small)), Digests: md5Only, Account: "crowd1"})
		require.NoError(t, err)
		_, err = s.Write(context.Background(), bytes.NewReader(small[1:]), WriteOptions{Size: -1, SizeMax: uint64(len(small) - 1), Digests: md5Only, Account: "crowd1"})
		require.NoError(t, err)
		_, err = s.Write(context.Background(), bytes.NewReader(small[:1000]), WriteOptions{Size: -1, Digests: md5Only, Account: "crowd1"})
		require.NoError(t, err)
		require.Zero(t, time.Since(start), "a small body does not wait")
		large := body(9 << 20)
		_, err = s.Write(context.Background(), bytes.NewReader(large), WriteOptions{Size: int64(len(large)), Digests: md5Only, Account: "other"})
		require.NoError(t, err)
		require.LessOrEqual(t, time.Since(start), stallAfter+2*sweepEvery)
		time.Sleep(time.Minute) // on synctest's fake clock
		// The remaining uploads have their memory and no request is waiting, so the store does not
		// interrupt them.
		for _, r := range bodies {
			r.interrupt()
		}
		crowd.Wait()
		require.Equal(t, 400, failed)
		s.Close()
		m := s.Memory().Writes
		require.Zero(t, m)
	})
}

// A slow upload is not interrupted while no other request waits for memory, or while it sends at
// least stallBytes in every stallAfter.
func TestSlowUploadsAreNotInterrupted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(1, 1, 8, 1<<20)
		s := NewStore(c, Options{BudgetBytes: 4 << 20, BudgetWait: time.Hour})
		slow := func(pause time.Duration) error {
			r := &slowBody{n: 1 << 20, pause: pause, step: 32 << 10}
			_, err := s.Write(context.Background(), r, WriteOptions{Size: 1 << 20, Digests: md5Only, Interrupt: func() { r.stop.Store(true) }})
			return err
		}
		require.NoError(t, slow(20*time.Second), "nobody waits")
		var wg sync.WaitGroup
		for range 20 { // these uploads have to wait for each other's memory
			wg.Go(func() { require.NoError(t, slow(time.Second)) })
		}
		wg.Wait()
		s.Close()
	})
}

// slowBody returns n bytes in reads of at most step bytes, and sleeps before each read.
type slowBody struct {
	n, step int
	pause   time.Duration
	stop    syncFlag
}

// syncFlag is a bool that is safe for concurrent use.
type syncFlag struct {
	mu sync.Mutex
	on bool
}

func (f *syncFlag) Store(on bool) { f.mu.Lock(); f.on = on; f.mu.Unlock() }
func (f *syncFlag) Load() bool    { f.mu.Lock(); defer f.mu.Unlock(); return f.on }

func (s *slowBody) Read(p []byte) (int, error) {
	if s.stop.Load() {
		return 0, errs.E("test", errs.Timeout, "interrupted")
	}
	if s.n == 0 {
		return 0, io.EOF
	}
	time.Sleep(s.pause) // on synctest's fake clock
	n := min(len(p), s.n, s.step)
	s.n -= n
	return n, nil
}

// A pause of the gateway's own process does not count as a stall of its clients. Their stall timers
// restart after the pause.
func TestProcessPauseDoesNotCountAsClientStall(t *testing.T) {
	b := NewBudget(100, 0, time.Minute)
	var ended int
	h := &holder{account: "a", interrupt: func() { ended++ }}
	mustAcquire(t, b, h, 100)
	sh := b.shareOf(nil)
	sh.waiting = []*waiter{{n: 10, share: sh, ready: make(chan struct{})}}
	b.queue = append(b.queue, sh)
	now := time.Now()
	sweeps := func(n int) {
		for range n {
			b.sweep(now)
			now = now.Add(sweepEvery)
		}
	}
	sweeps(3)
	now = now.Add(10 * stallAfter)
	sweeps(5)
	require.Zero(t, ended)
	sweeps(1)
	require.Equal(t, 1, ended)
}
