package consensus

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"
)

// broadcast wakes whoever waits for a change.
type broadcast struct {
	mu sync.Mutex
	ch chan struct{}
}

func newBroadcast() *broadcast { return &broadcast{ch: make(chan struct{})} }

// changed is closed at the next change.
func (w *broadcast) changed() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.ch
}

func (w *broadcast) notify() {
	w.mu.Lock()
	defer w.mu.Unlock()
	close(w.ch)
	w.ch = make(chan struct{})
}

// Changed is closed when leadership or readiness next changes. Take it before asking Ready.
func (n *Node) Changed() <-chan struct{} { return n.leadership.changed() }

// watchLeadership drains NotifyCh, which Raft's main loop blocks on, and runs the barrier of each
// term this node leads.
func (n *Node) watchLeadership() {
	var barriers sync.WaitGroup
	defer barriers.Wait()
	for {
		select {
		case leads := <-n.notify:
			if !leads {
				n.reads.setReady(0)
				n.leadership.notify()
				continue
			}
			barriers.Go(n.barrier)
		case <-n.stop:
			return
		}
	}
}

// barrier waits until everything before this term is applied here; it tries again
// while the term is ours.
func (n *Node) barrier() {
	term := n.raft.CurrentTerm()
	ours := func() bool { return n.raft.State() == raft.Leader && n.raft.CurrentTerm() == term }
	for ours() {
		done := n.futures.wait(func() raft.Future { return n.raft.Barrier(enqueueTimeout) })
		var err error
		select {
		case err = <-done:
		case <-n.stop:
			return
		}
		// The same term before and after: the barrier was an entry of that term.
		if err == nil && ours() {
			n.reads.setReady(term)
			n.leadership.notify()
			return
		}
		if !ours() { // Raft has told why
			n.opts.Log.Debug("the term ended before its barrier", zap.Uint64("term", term), zap.Error(err))
			return
		}
		n.opts.Log.Warn("the barrier of a new leader failed", zap.Uint64("term", term), zap.Error(err))
		select {
		case <-time.After(watchEvery):
		case <-n.stop:
			return
		}
	}
}

// watchLogSize takes a snapshot after every so many bytes of log, those of earlier processes
// included, and keeps a bounded number of bytes behind it.
func (n *Node) watchLogSize() {
	t := time.NewTicker(watchEvery)
	defer t.Stop()
	inherited, lastBytes, lastIndex := n.log.bytesAtOpen, uint64(0), n.newestSnapshot()
	for {
		select {
		case <-t.C:
		case <-n.stop:
			return
		}
		bytes := inherited + n.log.appended.Load() - lastBytes
		if bytes < n.opts.SnapshotEveryBytes {
			continue
		}
		index := n.raft.LastIndex()
		n.setTrailing(bytes, index-min(index, lastIndex))
		if err := n.Snapshot(context.Background()); err != nil {
			n.opts.Log.Warn("a snapshot failed", zap.Error(err))
		}
		// After a failure too: the next attempt comes after as many bytes again, not at once.
		inherited, lastBytes, lastIndex = 0, lastBytes+bytes-inherited, index
	}
}

// setTrailing bounds the entries that stay behind a snapshot by the mean size of the latest.
func (n *Node) setTrailing(bytes, entries uint64) {
	keep := uint64(trailingEntriesMax)
	if entries > 0 {
		keep = trailingBytes / max(1, bytes/entries)
	}
	n.reloadMu.Lock()
	defer n.reloadMu.Unlock()
	c := n.raft.ReloadableConfig()
	c.TrailingLogs = cmp.Or(n.opts.TrailingEntries, min(max(keep, trailingEntriesMin), trailingEntriesMax))
	if err := n.raft.ReloadConfig(c); err != nil {
		n.opts.Log.Warn("cannot change the number of trailing Raft log entries", zap.Error(err))
	}
}

// Snapshot takes one now, and goes on when ctx has ended: on a full disk it may take until there is
// room. Nothing new to take is no error.
func (n *Node) Snapshot(ctx context.Context) error {
	if err := n.takeSnapshot(ctx); !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return err
	}
	return nil
}

func (n *Node) takeSnapshot(ctx context.Context) error {
	done := n.futures.wait(func() raft.Future { return n.raft.Snapshot() })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-n.stop:
		return raft.ErrRaftShutdown
	}
}

// Status is what operators want to know of a node.
type Status struct {
	ID            string
	State         string // Leader, Follower, Candidate, Shutdown
	Leader        string // id; empty: unknown
	Term          uint64
	CommitIndex   uint64
	AppliedIndex  uint64   // in the state machine
	LastIndex     uint64   // in the log
	SnapshotIndex uint64   // newest
	LogBytes      uint64   // appended since the start
	FailedWrites  uint64   // failed flushes and compactions of the state and writes of SYNCED, since the start
	Proposed      uint64   // commands put into entries here, since the start
	Queued        uint64   // commands that wait to be put into an entry
	InFlight      uint64   // commands in entries that are not decided yet
	Unknown       uint64   // commands in entries that ended without anyone knowing whether they will take effect, since the start
	Entries       uint64   // that they went in
	Reads         uint64   // asked here, since the start
	ReadRounds    uint64   // of questions to the other voters
	KeptFrom      uint64   // from this entry on it has committed ones that the leader lacks; 0: none
	Digests       []Digest // of the state machine, for comparing coordinators; the newest first
}

// Status is taken without waiting for anything.
func (n *Node) Status() Status {
	_, leader := n.raft.LeaderWithID()
	return Status{
		ID: string(n.id), State: n.raft.State().String(), Leader: string(leader), Term: n.raft.CurrentTerm(),
		CommitIndex: n.raft.CommitIndex(), AppliedIndex: n.fsm.applied.Load(), LastIndex: n.raft.LastIndex(),
		SnapshotIndex: n.newestSnapshot(), LogBytes: n.log.appended.Load(), FailedWrites: n.failedWrites.Load(),
		Proposed: n.props.proposed.Load(), Queued: uint64(len(n.props.queue)), InFlight: n.props.inFlight(), Unknown: n.props.unknown.Load(),
		Entries: n.props.entries.Load(), Reads: n.reads.readCount.Load(), ReadRounds: n.reads.roundCount.Load(),
		KeptFrom: n.keptFrom(), Digests: n.state.digests.all(),
	}
}

// Announce wakes whoever waits for Changed: something that Ready depends on changed outside the
// node.
func (n *Node) Announce() { n.leadership.notify() }

// syncMark makes SYNCED durable once a second.
func (n *Node) syncMark() {
	t := time.NewTicker(saveEvery)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			if err := n.log.filer.synced.sync(); err != nil {
				n.reportFailedWrite("cannot write the file SYNCED; damage at the end of the Raft log may be taken for a torn write", err)
			}
		case <-n.stop:
			return
		}
	}
}
