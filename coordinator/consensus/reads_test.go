package consensus

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"minikv/internal/errs"
)

type fakeView struct {
	mu    sync.Mutex
	state raft.RaftState
	term  uint64
	n     int // the number of voters
}

func (v *fakeView) State() raft.RaftState { v.mu.Lock(); defer v.mu.Unlock(); return v.state }
func (v *fakeView) CurrentTerm() uint64   { v.mu.Lock(); defer v.mu.Unlock(); return v.term }
func (v *fakeView) voters() ([]raft.Server, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	var s []raft.Server
	for i := range v.n {
		s = append(s, raft.Server{ID: raft.ServerID(fmt.Sprint(i))})
	}
	return s, nil
}

type confirmFunc func(ctx context.Context, s raft.Server, term uint64) error

func (f confirmFunc) Confirm(ctx context.Context, s raft.Server, term uint64) error {
	return f(ctx, s, term)
}

func TestReadsNeedTheBarrierOfTheTerm(t *testing.T) {
	v := &fakeView{state: raft.Leader, term: 5, n: 1}
	r := &reads{self: "0", raft: v}
	if err := r.confirm(t.Context()); !errs.Is(err, errs.NotLeader) {
		t.Fatalf("before the barrier: %v", err)
	}
	r.setReady(5)
	if err := r.confirm(t.Context()); err != nil {
		t.Fatal(err)
	}
	v.term = 6
	if err := r.confirm(t.Context()); !errs.Is(err, errs.NotLeader) {
		t.Fatalf("in a later term: %v", err)
	}
	v.term, v.state = 5, raft.Follower
	if err := r.confirm(t.Context()); !errs.Is(err, errs.NotLeader) {
		t.Fatalf("as a follower: %v", err)
	}
}

// TestOnlyVotersCount checks that a leader that is not a voter, because it removed itself, does not
// count toward the majority that confirms a read.
func TestOnlyVotersCount(t *testing.T) {
	v := &fakeView{state: raft.Leader, term: 1, n: 1}
	r := &reads{self: "gone", raft: v}
	r.setReady(1)
	if err := r.confirm(t.Context()); !errs.Is(err, errs.Unavailable) {
		t.Fatalf("a leader without a vote confirmed itself: %v", err)
	}
}

// TestReadsDuringARoundWaitForTheNextRound checks that the reads that arrive during a round all
// share the following round.
func TestReadsDuringARoundWaitForTheNextRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := &fakeView{state: raft.Leader, term: 1, n: 3}
		var asked atomic.Int64
		gate := make(chan struct{})
		r := &reads{self: "0", raft: v, confirmer: confirmFunc(func(context.Context, raft.Server, uint64) error {
			asked.Add(1)
			<-gate
			return nil
		})}
		r.setReady(1)
		var wg sync.WaitGroup
		read := func() {
			wg.Go(func() {
				if err := r.confirm(t.Context()); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}
		for range 10 {
			read()
		}
		if n := asked.Load(); n != 2 { // the first round serves one read and asks both peers
			t.Fatalf("%d questions", n)
		}
		gate <- struct{}{} // one peer and the leader are a majority
		synctest.Wait()
		if n := asked.Load(); n != 3 { // the second round serves nine reads and asks only the faster peer
			t.Fatalf("%d questions", n)
		}
		close(gate)
		wg.Wait()
		synctest.Wait()
		if n := asked.Load(); n != 3 {
			t.Fatalf("%d questions", n)
		}
	})
}

func TestAMinorityDoesNotConfirm(t *testing.T) {
	for _, x := range []struct {
		voters, down int
		ok           bool
	}{{3, 1, true}, {3, 2, false}, {5, 2, true}, {5, 3, false}, {2, 1, false}, {4, 2, false}, {4, 1, true}} {
		v := &fakeView{state: raft.Leader, term: 1, n: x.voters}
		r := &reads{self: "0", raft: v, confirmer: confirmFunc(func(_ context.Context, s raft.Server, _ uint64) error {
			if s.ID > raft.ServerID(fmt.Sprint(x.voters-1-x.down)) {
				return errs.E("test", errs.Unavailable, "down")
			}
			return nil
		})}
		r.setReady(1)
		err := r.confirm(t.Context())
		if x.ok != (err == nil) || (err != nil && !errs.Is(err, errs.Unavailable)) {
			t.Errorf("%d of %d are down: %v", x.down, x.voters, err)
		}
	}
}

// TestATermThatEndsDuringTheRoundConfirmsNothing checks that a read fails if the leader's term
// changes during its round (C6).
func TestATermThatEndsDuringTheRoundConfirmsNothing(t *testing.T) {
	v := &fakeView{state: raft.Leader, term: 1, n: 3}
	r := &reads{self: "0", raft: v, confirmer: confirmFunc(func(context.Context, raft.Server, uint64) error {
		v.mu.Lock()
		v.term = 2
		v.mu.Unlock()
		return nil
	})}
	r.setReady(1)
	if err := r.confirm(t.Context()); !errs.Is(err, errs.NotLeader) {
		t.Fatalf("%v", err)
	}
}

// TestClosingEndsTheRound checks that close immediately cancels the running round with all its
// Confirm calls, and that later reads fail.
func TestClosingEndsTheRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := &fakeView{state: raft.Leader, term: 1, n: 3}
		var asking atomic.Int64
		r := &reads{self: "0", raft: v, confirmer: confirmFunc(func(ctx context.Context, _ raft.Server, _ uint64) error {
			asking.Add(1)
			defer asking.Add(-1)
			<-ctx.Done()
			return ctx.Err()
		})}
		r.setReady(1)
		first, next := make(chan error, 1), make(chan error, 1)
		go func() { first <- r.confirm(t.Context()) }()
		synctest.Wait()
		go func() { next <- r.confirm(t.Context()) }() // this read waits for the next round
		synctest.Wait()
		began := time.Now()
		r.close()
		if took := time.Since(began); took > 0 || asking.Load() != 0 {
			t.Errorf("closed after %v with %d questions on their way", took, asking.Load())
		}
		for _, err := range []error{<-first, <-next, r.confirm(t.Context())} {
			if err == nil {
				t.Error("a read was confirmed by nobody")
			}
		}
	})
}

// TestRareReadsOnALongLinkAskOneVoter also checks that a round turns to the other voter if the
// first does not respond.
func TestRareReadsOnALongLinkAskOneVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rounds, roundTrip = 100, 100 * time.Millisecond
		var asked atomic.Int64
		var silent atomic.Value
		v := &fakeView{state: raft.Leader, term: 1, n: 3}
		r := &reads{self: "0", raft: v, confirmer: confirmFunc(func(ctx context.Context, s raft.Server, _ uint64) error {
			asked.Add(1)
			if silent.Load() == s.ID {
				<-ctx.Done()
				return ctx.Err()
			}
			time.Sleep(roundTrip)
			return nil
		})}
		defer r.close()
		r.setReady(1)
		for range rounds {
			time.Sleep(askAllEvery)
			must(t, r.confirm(t.Context()))
		}
		if n := asked.Load(); n > rounds*12/10 {
			t.Errorf("%d questions in %d rounds", n, rounds)
		}
		silent.Store(r.fastest[0])
		began := time.Now()
		must(t, r.confirm(t.Context()))
		if took := time.Since(began); took > 2*roundTrip+askOthersAfter {
			t.Errorf("a read took %v with a silent voter", took)
		}
	})
}
