// Package share batches concurrent small calls to one peer into a single call. There is no timer:
// whoever comes while fewer than Max calls are on their way makes one at once. The others gather;
// when a call ends, the first of them makes the next one and takes along as many as fit.
//
// Whoever goes away, be it the one that makes the call, neither ends the others' call nor waits for
// it: a call of several has a goroutine and a context of its own, which ends with the last of them.
package share

import (
	"context"
	"sync"
	"sync/atomic"
)

// Max is how many calls that others may share are on their way to one peer; while they are,
// the next gathers. One, not two: groups are larger (3+3 processes on 2 cores, CPU of PUT and
// GET 1 KiB at 16 clients 16 and 14 % less, at 64 clients 10 and 9 %, more operations per
// second in all of them).
const Max = 1

// Turns are the calls of one kind to one peer; T embeds Waiter. The zero value is ready.
type Turns[T interface{ waiting() *Waiter }] struct {
	mu    sync.Mutex
	calls int
	queue []T
}

// Waiter is the part of a small call by which it waits.
type Waiter struct {
	word  chan Word // made when it begins to wait; told once for each time that it waits
	batch *batch    // those whose call it shares, from when it is taken along
}

func (w *Waiter) waiting() *Waiter { return w }

// Told gives the word, once each time that it waits.
func (w *Waiter) Told() <-chan Word { return w.word }

// Tell ends the wait.
func (w *Waiter) Tell(word Word) { w.word <- word }

// Begin gives the context of the call that the waiter makes for all it took along, with the values
// of ctx. end must follow.
func (w *Waiter) Begin(ctx context.Context) (call context.Context, end context.CancelFunc) {
	return w.batch.begin(ctx)
}

// Word is what a waiter is told: to make the next call, or what its user defines.
type Word uint8

const Lead Word = 0

// Enter says true when x has to make a call, now. Otherwise x waits for a word, or leaves.
func (s *Turns[T]) Enter(x T) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.calls < Max {
		s.calls++
		return true
	}
	x.waiting().word = make(chan Word, 1)
	s.queue = append(s.queue, x)
	return false
}

// Take removes those that wait from the front of the queue, at most max, as long as they fit, into
// the company of who leads; nil: there are none. Begin must follow.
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

// drop removes the first n of the queue. The caller holds mu.
func (s *Turns[T]) drop(n int) {
	rest := copy(s.queue, s.queue[n:])
	clear(s.queue[rest:])
	s.queue = s.queue[:rest]
}

// Ended hands the turn of a call that has ended to the first who waits.
func (s *Turns[T]) Ended() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.queue) == 0 {
		s.calls--
		return
	}
	next := s.queue[0]
	s.drop(1)
	next.waiting().word <- Lead
}

// Leave gives up waiting. False: its call may be on its way, with or without others.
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
			s.Ended()
			return true
		}
	default:
		x.waiting().batch.leave()
	}
	return false
}

// batch are those who share a call. Its context ends when all of them have gone.
type batch struct {
	members atomic.Int64
	cancel  context.CancelFunc // set before who leads may leave, and so before the last one does
}

// begin gives the call's context, with the values of ctx. end must follow.
func (c *batch) begin(ctx context.Context) (call context.Context, end context.CancelFunc) {
	call, c.cancel = context.WithCancel(context.WithoutCancel(ctx))
	return call, c.cancel
}

func (c *batch) leave() {
	if c.members.Add(-1) == 0 {
		c.cancel()
	}
}

// Count tells how many wait, and how many calls are on their way.
func (s *Turns[T]) Count() (waiting, calls int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.queue), s.calls
}
