package consensus

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"minikv/internal/errs"
)

// Confirmer asks other coordinators whether a term is still theirs.
type Confirmer interface {
	// Confirm returns nil when the server is of the incarnation that its id names and its current
	// term is term. Asked only of voters other than ourselves, and only after the reads that wait
	// for it have arrived.
	Confirm(ctx context.Context, server raft.Server, term uint64) error
}

// readRaft is what reads need of Raft.
type readRaft interface {
	State() raft.RaftState
	CurrentTerm() uint64
	voters() ([]raft.Server, error) // of the latest configuration
}

// reads lets a leader answer reads linearizably: a round of confirmations serves all reads that
// wait when it begins (C6).
type reads struct {
	self      raft.ServerID
	raft      readRaft
	confirmer Confirmer // nil: a single voter only

	readCount, roundCount atomic.Uint64 // reads, and the rounds of questions that served them; for Status

	// Only rounds use these, one at a time.
	fastest  []raft.ServerID // the voters that confirmed the last round
	askedAll time.Time       // when a round last began by asking every voter

	wg sync.WaitGroup // rounds and questions

	mu          sync.Mutex // guards what follows, and what is added to wg from outside of it
	ready       uint64     // term whose barrier was applied; 0: none
	waiting     *round     // the next to begin
	running     bool
	cancelRound context.CancelFunc // ends the running round's questions
	closed      bool
}

// round is one round of confirmations.
type round struct {
	done chan struct{}
	err  error // once done
}

// setReady says that everything before the term was applied here.
func (r *reads) setReady(term uint64) {
	r.mu.Lock()
	r.ready = term
	r.mu.Unlock()
}

// leading is the term that this node leads with its barrier behind it.
func (r *reads) leading() (uint64, error) {
	const op = "consensus.Read"
	r.mu.Lock()
	ready := r.ready
	r.mu.Unlock()
	if ready == 0 || r.raft.State() != raft.Leader || r.raft.CurrentTerm() != ready {
		return 0, errs.E(op, errs.NotLeader, "this coordinator is not the leader, or is not ready yet")
	}
	return ready, nil
}

// confirm returns nil when everything that was acknowledged before the call can be read here now.
func (r *reads) confirm(ctx context.Context) error {
	r.readCount.Add(1)
	term, err := r.leading()
	if err != nil {
		return err
	}
	if confirmed, ok := ctx.Value(confirmedKey{r}).(uint64); ok && confirmed == term {
		return nil
	}
	voters, err := r.raft.voters()
	if err != nil {
		return errs.WrapKind("consensus.Read", errs.Unavailable, err)
	}
	if len(voters) == 1 && voters[0].ID == r.self {
		// No one else can have been elected; leading was checked after the read arrived.
		_, err := r.leading()
		return err
	}
	w := r.join()
	select {
	case <-w.done:
		return w.err
	case <-ctx.Done():
		return errs.Wrap("consensus.Read", ctx.Err())
	}
}

// join waits for the next round that begins from now on.
func (r *reads) join() *round {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.waiting == nil {
		r.waiting = &round{done: make(chan struct{})}
	}
	w := r.waiting
	if r.closed {
		r.waiting, w.err = nil, errReadsClosed
		close(w.done)
		return w
	}
	if !r.running {
		r.running = true
		r.wg.Go(r.rounds)
	}
	return w
}

var errReadsClosed = errs.E("consensus.Read", errs.Unavailable, "shutting down")

// close ends the round that runs and waits for its goroutines. Reads are refused from now on.
func (r *reads) close() {
	r.mu.Lock()
	r.closed = true
	if r.cancelRound != nil {
		r.cancelRound()
	}
	r.mu.Unlock()
	r.wg.Wait()
}

// rounds runs while someone waits.
func (r *reads) rounds() {
	for {
		r.mu.Lock()
		w := r.waiting
		r.waiting = nil
		if w == nil {
			r.running = false
			r.mu.Unlock()
			return
		}
		r.mu.Unlock()
		w.err = r.oneRound()
		close(w.done)
	}
}

// oneRound returns as soon as a majority confirmed or can't any more.
func (r *reads) oneRound() error {
	const op = "consensus.Read"
	r.roundCount.Add(1)
	term, err := r.leading()
	if err != nil {
		return err
	}
	voters, err := r.raft.voters()
	if err != nil {
		return errs.WrapKind(op, errs.Unavailable, err)
	}
	ctx, cancel := r.begin()
	defer cancel()
	if err := r.majority(ctx, voters, term); err != nil {
		return errs.WrapKind(op, errs.Unavailable, err)
	}
	now, err := r.leading()
	if err == nil && now != term {
		err = errs.E(op, errs.NotLeader, "the term changed")
	}
	return err
}

// begin gives a round's context, which ends with close too.
func (r *reads) begin() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(context.Background(), confirmTimeout)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cancelRound = cancel
	if r.closed {
		cancel()
	}
	return ctx, cancel
}

const (
	// askOthersAfter is how long a round waits for the voters that it asked first. It is what a
	// voter that stops responding adds to the reads of one round.
	askOthersAfter = 25 * time.Millisecond
	// askAllEvery is how often a round asks every voter at once, to find the fastest ones.
	askAllEvery = 250 * time.Millisecond
)

// majority asks only as many voters as it needs, and the others once one refuses or is late. Time
// decides who is asked, never whether the term is confirmed (I15).
func (r *reads) majority(ctx context.Context, voters []raft.Server, term uint64) error {
	type answer struct {
		from raft.ServerID
		err  error
	}
	need := len(voters)/2 + 1
	others := make([]raft.Server, 0, len(voters))
	for _, v := range voters {
		switch {
		case v.ID == r.self:
			need--
		case slices.Contains(r.fastest, v.ID):
			others = slices.Insert(others, 0, v)
		default:
			others = append(others, v)
		}
	}
	failuresAllowed, answers := len(others)-need, make(chan answer, len(others))
	if failuresAllowed < 0 || need > 0 && r.confirmer == nil {
		return errs.E("consensus.Read", errs.Unavailable, "cannot connect to a majority of the voters")
	}
	ask := func(n int) {
		for _, v := range others[:n] {
			r.wg.Go(func() { answers <- answer{v.ID, r.confirmer.Confirm(ctx, v, term)} })
		}
		others = others[n:]
	}
	if time.Since(r.askedAll) >= askAllEvery {
		r.askedAll = time.Now()
		ask(len(others))
	} else {
		ask(need)
	}
	late := time.NewTimer(askOthersAfter)
	defer late.Stop()
	for r.fastest = r.fastest[:0]; len(r.fastest) < need; {
		select {
		case a := <-answers:
			if a.err == nil {
				r.fastest = append(r.fastest, a.from)
				continue
			}
			if failuresAllowed--; failuresAllowed < 0 {
				return a.err
			}
		case <-late.C:
		}
		ask(len(others))
	}
	return nil
}
