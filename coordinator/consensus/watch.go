package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"minikv/internal/errs"
	"minikv/internal/throttle"
)

// broadcast wakes all goroutines that wait for a change.
type broadcast struct {
	mu sync.Mutex
	ch chan struct{}
}

func newBroadcast() *broadcast { return &broadcast{ch: make(chan struct{})} }

// changed returns a channel that is closed by the next call of notify.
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

// Changed returns a channel that is closed when leadership or readiness next changes. Call it
// before Ready, so that no change is missed.
func (n *Node) Changed() <-chan struct{} { return n.leadership.changed() }

// watchLeadership drains NotifyCh, on which Raft's main loop would otherwise block, and runs a
// barrier for each term in which this node is the leader.
func (n *Node) watchLeadership() {
	var barriers sync.WaitGroup
	defer barriers.Wait()
	var standAgain <-chan time.Time
	for {
		select {
		case <-standAgain:
			if n.raft.State() == raft.Follower {
				barriers.Go(n.Stand)
			}
		case leads := <-n.notify:
			if !leads {
				n.reads.setReady(0)
				n.leadership.notify()
				if n.opts.Transport == nil {
					standAgain = time.After(standAgainAfter)
				}
				continue
			}
			barriers.Go(n.barrier)
		case <-n.stop:
			return
		}
	}
}

// stuckTransferRefusals is the number of times that Raft may refuse a new leader's barrier because
// of a leadership transfer, before the transfer counts as stuck. That takes at least 30 election
// timeouts. Refusals are counted, and not timed, so that a machine that was suspended does not
// reach the limit.
//
// hashicorp/raft never ends a transfer if the leader loses its term while the transfer waits for a
// target whose replication is stalled. When that node is elected again, it refuses every entry but
// keeps sending heartbeats, so no other voter takes over. Only a restart clears that state.
const stuckTransferRefusals = int(30 * time.Second / watchEvery)

// barrier waits until this node has applied all entries from before the current term, and then
// marks it ready for reads. It retries as long as the node is the leader of that term.
func (n *Node) barrier() {
	term := n.raft.CurrentTerm()
	ours := func() bool { return n.raft.State() == raft.Leader && n.raft.CurrentTerm() == term }
	const barrierFailed = "the barrier of a new leader failed"
	refusals := 0
	for ours() {
		done := n.awaitInBackground(func() raft.Future { return n.raft.Barrier(enqueueTimeout) })
		var err error
		select {
		case err = <-done:
		case <-n.stop:
			return
		}
		// If the term is the same before and after the barrier, the barrier was an entry of that term.
		if err == nil && ours() {
			n.reads.setReady(term)
			n.leadership.notify()
			return
		}
		if !ours() { // Raft has already logged why the term ended
			n.opts.Log.Debug("the term ended before its barrier", zap.Uint64("term", term), zap.Error(err))
			return
		}
		if errors.Is(err, raft.ErrLeadershipTransferInProgress) {
			refusals++
		}
		if refusals > stuckTransferRefusals {
			n.fatal(errs.WrapKind("consensus.barrier", errs.Unavailable,
				fmt.Errorf("this leader cannot serve requests until it is restarted, because a transfer is stuck: %w", err)))
			return
		}
		if ok, _ := n.logFilter.allow(barrierFailed, nil); ok {
			n.opts.Log.Warn(barrierFailed, zap.Uint64("term", term), zap.Error(err))
		}
		select {
		case <-time.After(n.electionTimeout().Scale(watchEvery)):
		case <-n.stop:
			return
		}
	}
}

// watchLogSize takes a snapshot whenever a span of the log (see logSizes) has accumulated,
// including entries from before a restart. It also limits the size of the trailing entries that
// stay in the log.
func (n *Node) watchLogSize() {
	lastIndex := n.newestSnapshot()
	for n.awaitLogGrowth() {
		bytes := n.log.bytesSinceSnapshot()
		if bytes < n.log.sizes.snapshotBytes() {
			continue
		}
		index := n.raft.LastIndex()
		n.setTrailing(bytes, index-min(index, lastIndex))
		if err := n.Snapshot(context.Background()); err != nil {
			n.opts.Log.Warn("a snapshot failed", zap.Error(err))
		}
		n.measureStore()
		// The count is reset after a failure too, so that the next attempt is not immediate.
		n.log.snapshotted.Add(bytes)
		lastIndex = index
	}
}

// awaitLogGrowth waits for an append, and a little longer, so that a busy log does not wake the
// caller for each one. It returns false if the node stops first.
func (n *Node) awaitLogGrowth() bool {
	select {
	case <-n.log.grown:
	case <-n.stop:
		return false
	}
	select {
	case <-time.After(watchEvery / 4):
		return true
	case <-n.stop:
		return false
	}
}

// setTrailing sets how many entries stay in the log after a snapshot. It aims at one span,
// using the mean size of the latest entries.
func (n *Node) setTrailing(bytes, entries uint64) {
	keep := uint64(trailingEntriesMax)
	if entries > 0 {
		keep = n.log.sizes.span() / max(1, bytes/entries)
	}
	keep = cmp.Or(n.opts.TrailingEntries, min(max(keep, trailingEntriesMin), trailingEntriesMax))
	if err := n.keepTrailing(keep); err != nil {
		n.opts.Log.Warn("cannot change the number of trailing Raft log entries", zap.Error(err))
	}
}

func (n *Node) keepTrailing(entries uint64) error {
	n.reloadMu.Lock()
	defer n.reloadMu.Unlock()
	c := n.raft.ReloadableConfig()
	c.TrailingLogs = entries
	return n.raft.ReloadConfig(c)
}

// Snapshot takes a snapshot now. If ctx ends first, Snapshot returns but the snapshot continues,
// since on a full disk it may have to wait for space. It returns nil if there are no new entries.
func (n *Node) Snapshot(ctx context.Context) error {
	if err := n.takeSnapshot(ctx); !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return err
	}
	return nil
}

func (n *Node) takeSnapshot(ctx context.Context) error {
	done := n.awaitInBackground(func() raft.Future { return n.raft.Snapshot() })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-n.stop:
		return raft.ErrRaftShutdown
	}
}

// Status describes a node for operators.
type Status struct {
	ID            string
	State         string // Leader, Follower, Candidate, Shutdown
	Leader        string // the leader's ID, or empty if it is unknown
	Term          uint64
	CommitIndex   uint64
	AppliedIndex  uint64 // the newest entry in the state machine
	LastIndex     uint64 // the newest entry in the log
	SnapshotIndex uint64 // the index of the newest snapshot
	LogBytes      uint64 // bytes appended to the log since the start
	// FailedWrites counts the failed flushes and compactions of the state, failed writes of SYNCED,
	// and entries for which the log had no room, since the start.
	FailedWrites uint64
	Proposed     uint64 // commands that this node has proposed since the start
	Queued       uint64 // commands that wait to be put into an entry
	InFlight     uint64 // commands in entries that are not decided yet
	Unknown      uint64 // proposed commands with an indeterminate result, since the start
	Entries      uint64 // log entries that this node has proposed since the start
	Reads        uint64 // linearizable reads requested of this node since the start
	ReadRounds   uint64 // rounds in which the other voters were asked to confirm the term
	// KeptFrom is the index of the first committed entry that this node has and the leader lacks, or 0
	// if there is none.
	KeptFrom uint64
	Digests  []Digest // the state machine's latest digests, newest first
}

// Status returns the node's current status without waiting for Raft or the state machine.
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

// Announce wakes the goroutines that wait on Changed. The coordinator calls it when its readiness
// has changed for a reason outside the node.
func (n *Node) Announce() { n.leadership.notify() }

// syncMark syncs the file SYNCED once a second.
func (n *Node) syncMark() {
	t := throttle.NewTicker(saveEvery)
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
