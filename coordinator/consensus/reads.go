package consensus

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"minikv/internal/cluster/election"
	"minikv/internal/errs"
	"minikv/internal/throttle"
)

// Confirmer asks other coordinators to confirm that the leader's term is still their current term.
type Confirmer interface {
	// Confirm returns nil if the server has the incarnation in its ID and its current term is term. It
	// is called only for other voters, and only after the reads that depend on the result have
	// arrived.
	Confirm(ctx context.Context, server raft.Server, term uint64) error
}

// readRaft is the part of Raft that the type reads uses.
type readRaft interface {
	State() raft.RaftState
	CurrentTerm() uint64
	voters() ([]raft.Server, error) // the voters of the latest configuration
}

// reads lets a leader serve linearizable reads. In a round of confirmations, the leader asks a
// majority of the voters to confirm its term. One round serves all reads that are waiting when it
// begins (C6). Rounds overlap if no recent one was quick.
type reads struct {
	self      raft.ServerID
	raft      readRaft
	confirmer Confirmer // may be nil for a single voter
	election  election.Timeout

	readCount, roundCount atomic.Uint64 // the numbers of reads and of rounds, for Status

	latency    throttle.Latency // of rounds
	overlapped atomic.Int64     // the rounds that run in goroutines of their own

	wg sync.WaitGroup // the goroutines of rounds and their Confirm calls

	// mu guards the fields below, and additions to wg from goroutines that wg does not track.
	mu       sync.Mutex
	ready    uint64 // the term whose barrier was applied, or 0
	waiting  *round // the round that begins next
	running  bool
	fastest  []raft.ServerID // the voters that confirmed the last round; replaced, never changed
	askedAll time.Time       // when a round last began by asking every voter
	askAllIn int             // the number of rounds until one may do so again
	ctx      context.Context // the parent of the contexts of rounds; nil until the first read
	cancel   context.CancelFunc
	closed   bool
}

// round is one round of confirmations.
type round struct {
	done chan struct{}
	err  error // valid once done is closed
}

// setReady records that this node has applied all entries from before term. A term of 0 means that
// the node is not ready.
func (r *reads) setReady(term uint64) {
	r.mu.Lock()
	r.ready = term
	r.mu.Unlock()
}

// leading returns the current term if this node is the leader and has applied that term's barrier.
// Otherwise it returns errs.NotLeader.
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

// confirm returns nil once this node's state is known to include every write that was acknowledged
// before the call.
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
		// No other node can have been elected, so it is enough to check leadership after the read has
		// arrived.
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

// join returns the next round that has not begun yet, and makes sure that it will run.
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
	if r.ctx == nil {
		r.ctx, r.cancel = context.WithCancel(context.Background())
	}
	if !r.running {
		r.running = true
		r.wg.Go(r.rounds)
	}
	return w
}

var errReadsClosed = errs.E("consensus.Read", errs.Unavailable, "shutting down")

// close cancels the running rounds and waits for their goroutines. Later rounds fail.
func (r *reads) close() {
	r.mu.Lock()
	r.closed = true
	if r.cancel != nil {
		r.cancel()
	}
	r.mu.Unlock()
	r.wg.Wait()
}

// rounds starts one round after another for as long as reads are waiting.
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
		r.run(w)
	}
}

// run runs the round w, and returns when the next round may begin.
func (r *reads) run(w *round) {
	gap, ok := r.latency.Overlap(int(r.overlapped.Load()) + 1)
	if !ok {
		w.err = r.oneRound()
		close(w.done)
		return
	}
	r.overlapped.Add(1)
	r.wg.Go(func() {
		defer r.overlapped.Add(-1)
		w.err = r.oneRound()
		close(w.done)
	})
	select {
	case <-w.done:
	case <-time.After(gap):
	}
}

// oneRound runs a round of confirmations. It returns as soon as a majority has confirmed the term
// or can no longer do so.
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
	ctx, cancel := context.WithTimeout(r.ctx, r.election.Scale(confirmTimeout))
	defer cancel()
	began := time.Now()
	if err := r.majority(ctx, voters, term); err != nil {
		return errs.WrapKind(op, errs.Unavailable, err)
	}
	r.latency.Observe(time.Since(began))
	now, err := r.leading()
	if err == nil && now != term {
		err = errs.E(op, errs.NotLeader, "the term changed")
	}
	return err
}

const (
	// askOthersAfter is how much longer than the quickest recent round a round waits for the voters
	// that it asked first, before it asks the rest. A voter that stops responding delays the reads of
	// one round by this wait.
	askOthersAfter = 25 * time.Millisecond
	// A round begins by asking every voter, to find the fastest ones, once both askAllEvery and
	// askAllRounds have passed. The count spares an idle leader, which has few rounds, the extra
	// calls.
	askAllEvery  = 250 * time.Millisecond
	askAllRounds = 16
)

// majority returns nil once a majority of the voters has confirmed term. It asks only as many
// voters as it needs, and asks the rest when one of them refuses or is late. Time decides which
// voters are asked, but never whether the term is confirmed (I15).
func (r *reads) majority(ctx context.Context, voters []raft.Server, term uint64) error {
	type answer struct {
		from raft.ServerID
		err  error
	}
	fastest, askAll := r.votersToAsk()
	need := len(voters)/2 + 1
	others := make([]raft.Server, 0, len(voters))
	for _, v := range voters {
		switch {
		case v.ID == r.self:
			need--
		case slices.Contains(fastest, v.ID):
			others = slices.Insert(others, 0, v)
		default:
			others = append(others, v)
		}
	}
	answers := make(chan answer, len(others))
	failuresAllowed := len(others) - need
	cannotAsk := need > 0 && r.confirmer == nil
	if failuresAllowed < 0 || cannotAsk {
		return errs.E("consensus.Read", errs.Unavailable, "cannot connect to a majority of the voters")
	}
	ask := func(n int) {
		for _, v := range others[:n] {
			r.wg.Go(func() { answers <- answer{v.ID, r.confirmer.Confirm(ctx, v, term)} })
		}
		others = others[n:]
	}
	if askAll {
		ask(len(others))
	} else {
		ask(need)
	}
	late := time.NewTimer(r.latency.Least() + askOthersAfter)
	defer late.Stop()
	confirmed := make([]raft.ServerID, 0, need)
	for len(confirmed) < need {
		select {
		case a := <-answers:
			if a.err == nil {
				confirmed = append(confirmed, a.from)
				continue
			}
			if failuresAllowed--; failuresAllowed < 0 {
				return a.err
			}
		case <-late.C:
		}
		ask(len(others))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fastest = confirmed
	return nil
}

// votersToAsk returns the voters that a new round asks first, and whether it asks all the others
// at once too.
func (r *reads) votersToAsk() (fastest []raft.ServerID, all bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.askAllIn > 0 || time.Since(r.askedAll) < askAllEvery {
		r.askAllIn--
		return r.fastest, false
	}
	r.askedAll, r.askAllIn = time.Now(), askAllRounds
	return r.fastest, true
}
