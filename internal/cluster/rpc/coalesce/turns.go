// Package coalesce batches concurrent small requests to one peer into a single call. A request that
// arrives while fewer than Max calls are in flight makes a call immediately. Other requests are
// queued. When a call ends, the first queued request leads the next call, and includes as many of
// the others as fit.
//
// If no recent call was quick, waiting for the end of a call would add up to a round trip to each
// request. Further calls then start at the intervals that throttle.Latency allows. A quick peer
// needs no timer.
//
// A canceled request neither ends the shared call nor waits for it, even if it is the leading
// request. For that, a shared call runs in its own goroutine, with a context that ends only when
// all its requests have left.
//
// Turns is the queue, and each request embeds a Waiter. Begin with Turns.Enter. reads.go in package
// rpc is a short example of their use.
package coalesce

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"minikv/internal/throttle"
)

// Max is the number of shareable calls that may be in flight to a quick peer. Further requests are
// queued. A limit of one produces larger batches than two, which uses less CPU time and gives more
// operations per second.
const Max = 1

// Turns queues the requests of one kind to one peer, and decides which request makes the next call.
// T must embed Waiter. The zero value is ready to use.
type Turns[T interface{ waiting() *Waiter }] struct {
	latency throttle.Latency

	mu      sync.Mutex
	calls   int
	queue   []T
	started time.Time // when the latest call got its turn
	timed   bool      // a timer will call advance
}

// Waiter holds the state with which a request waits in Turns.
type Waiter struct {
	word  chan Word // created for each wait, and receives exactly one value
	batch *batch    // set when Take adds the request to a shared call
	began time.Time // when the request got the turn to make a call
}

func (w *Waiter) waiting() *Waiter { return w }

// Told returns the channel that receives Lead or the request's outcome, once for each wait.
func (w *Waiter) Told() <-chan Word { return w.word }

// Tell delivers the outcome of a shared call to the waiting request.
func (w *Waiter) Tell(word Word) { w.word <- word }

// Begin returns the context for the shared call that w leads after Take. The context has the values
// of ctx, and is canceled when all requests of the call have left. The caller must call end when
// the call has finished.
func (w *Waiter) Begin(ctx context.Context) (call context.Context, end context.CancelFunc) {
	return w.batch.begin(ctx)
}

// Word is the message that ends a request's wait: either Lead, or an outcome that the user of this
// package defines.
type Word uint8

// Lead instructs a waiting request to make the next call.
const Lead Word = 0

// Enter reports whether x may make a call immediately, in which case Ended must be called after
// that call. Otherwise, Enter queues x, which must then receive from Told or call Leave.
func (s *Turns[T]) Enter(x T) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.queue) == 0 && s.mayStart() {
		s.start(x)
		return true
	}
	x.waiting().word = make(chan Word, 1)
	s.queue = append(s.queue, x)
	return false
}

// mayStart reports whether a call may start now. If one may start later, beside those in flight,
// it sets the timer. The caller must hold s.mu.
func (s *Turns[T]) mayStart() bool {
	if s.calls < Max {
		return true
	}
	gap, ok := s.latency.Overlap(s.calls)
	if !ok || s.timed {
		return false
	}
	wait := gap - time.Since(s.started)
	if wait <= 0 {
		return true
	}
	s.timed = true
	time.AfterFunc(wait, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.timed = false
		s.advance()
	})
	return false
}

// start gives x the turn to make a call. The caller must hold s.mu.
func (s *Turns[T]) start(x T) {
	s.calls++
	s.started = time.Now()
	x.waiting().began = s.started
}

// advance sends Lead to the first queued request if a call may start. It then sets the timer for
// the requests that the call may leave in the queue. The caller must hold s.mu.
func (s *Turns[T]) advance() {
	for len(s.queue) > 0 && s.mayStart() {
		next := s.queue[0]
		s.drop(1)
		s.start(next)
		next.waiting().word <- Lead
	}
}

// Take removes up to max requests from the front of the queue, for as long as fits returns true,
// and adds them to the call that leader makes. It returns nil if it took none. Otherwise, the
// caller must call leader.Begin.
func (s *Turns[T]) Take(leader *Waiter, max int, fits func(T) bool) []T {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := 0
	for n < len(s.queue) && n < max && fits(s.queue[n]) {
		n++
	}
	if n == 0 {
		return nil
	}
	b := &batch{}
	b.members.Store(int64(n) + 1)
	leader.batch, leader.word = b, make(chan Word, 1)
	for _, x := range s.queue[:n] {
		x.waiting().batch = b
	}
	taken := append([]T(nil), s.queue[:n]...)
	s.drop(n)
	return taken
}

// drop removes the first n requests from the queue. The caller must hold s.mu.
func (s *Turns[T]) drop(n int) {
	rest := copy(s.queue, s.queue[n:])
	clear(s.queue[rest:])
	s.queue = s.queue[:rest]
}

// Ended records the end of the call that leader has made, with its error, or the reason why it has
// made none. The first queued request may then get Lead.
func (s *Turns[T]) Ended(leader *Waiter, err error) {
	if err == nil {
		s.latency.Observe(time.Since(leader.began))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls--
	s.advance()
}

// Leave withdraws a waiting request. It returns true if x was certainly not sent, and false if x is
// part of a call that may be in flight or finished.
func (s *Turns[T]) Leave(x T) bool {
	s.mu.Lock()
	for i, q := range s.queue {
		if q.waiting() == x.waiting() {
			s.queue = append(s.queue[:i], s.queue[i+1:]...)
			s.mu.Unlock()
			return true
		}
	}
	s.mu.Unlock()
	select {
	case w := <-x.waiting().word:
		if w == Lead {
			s.Ended(x.waiting(), context.Canceled)
			return true
		}
	default:
		x.waiting().batch.leave()
	}
	return false
}

// batch counts the requests that wait for one shared call, and cancels the call when all have left.
type batch struct {
	members atomic.Int64
	cancel  context.CancelFunc // set before the leading request can leave, so before its only use
}

// begin returns the context of the shared call, which has the values of ctx but is not canceled
// with it. The caller must call end.
func (c *batch) begin(ctx context.Context) (call context.Context, end context.CancelFunc) {
	call, c.cancel = context.WithCancel(context.WithoutCancel(ctx))
	return call, c.cancel
}

func (c *batch) leave() {
	if c.members.Add(-1) == 0 {
		c.cancel()
	}
}

// Count returns the number of queued requests and the number of calls in flight.
func (s *Turns[T]) Count() (waiting, calls int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.queue), s.calls
}
