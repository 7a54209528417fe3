package consensus

import (
	"errors"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"minikv/internal/errs"
)

// transferTimeout bounds a leadership transfer. StepDown does not scale it with the election
// timeout, because containers get only 10 s to stop.
const transferTimeout = 3 * time.Second

// transferRetryDelay is the pause before a transfer is retried while Raft still considers the
// previous attempt to be in progress.
const transferRetryDelay = 5 * time.Millisecond

// StepDown transfers leadership to another voter, if this node is the leader and another voter is
// reachable. It waits at most transferTimeout. Raft first chooses the voter with the longest log.
// That voter may have just gone down, so StepDown then tries each voter in turn.
func (n *Node) StepDown() error {
	const op = "consensus.StepDown"
	if !n.Leads() || n.alone() {
		return nil
	}
	until := time.Now().Add(transferTimeout)
	err := n.transfer(until, func() raft.Future { return n.raft.LeadershipTransfer() })
	// The attempt above does not count as reaching a voter. Its target is unknown, and its error may
	// not reveal that the target is down.
	reached := false
	servers, _ := n.configuration()
	for _, s := range servers {
		if err == nil || !n.Leads() {
			return nil
		}
		otherVoter := s.Suffrage == raft.Voter && s.ID != n.id
		if otherVoter && !n.logFilter.isDown(string(s.ID)) && !n.mayBlockTransfer(s.ID) {
			err = n.transfer(until, func() raft.Future { return n.raft.LeadershipTransferToServer(s.ID, s.Address) })
			if !reached {
				reached = !isTransferUnreachable(err) && !n.logFilter.isDown(string(s.ID))
			}
		}
	}
	switch {
	case err == nil || !n.Leads():
		return nil
	case !reached: // no voter is reachable, which watchPeers logs
		return nil
	case errors.Is(err, errTimedOut):
		return errs.E(op, errs.Timeout, "no voter took over")
	}
	return errs.Wrap(op, err)
}

// transfer makes one attempt to transfer leadership. It retries while a transfer is in progress,
// because Raft completes the previous attempt's future slightly before it accepts a new attempt.
func (n *Node) transfer(until time.Time, f func() raft.Future) error {
	for {
		err := n.attemptTransfer(time.Until(until), f)
		if !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
			return err
		}
		select {
		case <-time.After(transferRetryDelay):
		case <-n.stop:
			return err
		}
	}
}

// timedOutTransfer is the end of the log at the time when a transfer timed out.
type timedOutTransfer struct{ term, lastIndex uint64 }

// attemptTransfer starts a transfer with f, and waits for at most limit.
func (n *Node) attemptTransfer(limit time.Duration, f func() raft.Future) error {
	term := n.raft.CurrentTerm()
	n.transferredIn.Store(term)
	err := n.waitFuture(limit, f)
	if errors.Is(err, errTimedOut) || isTransferTimeout(err) {
		n.timedOut.Store(&timedOutTransfer{term, n.raft.LastIndex()})
	}
	return err
}

// mayBlockTransfer reports whether a transfer has timed out in this term, and the follower still
// lacks entries from before that. Its replication may then hold a request of that transfer. Raft
// would wait for room for another request without any timeout, and accept no entries meanwhile.
func (n *Node) mayBlockTransfer(id raft.ServerID) bool {
	last := n.timedOut.Load()
	if last == nil || last.term != n.raft.CurrentTerm() {
		return false
	}
	return n.trans.links.to(id, last.term).lastAccepted() < last.lastIndex
}

// isTransferTimeout reports whether Raft has given up a leadership transfer for its own timeout. It
// reveals that only in the text of the error.
func isTransferTimeout(err error) bool {
	return err != nil && err.Error() == "leadership transfer timeout"
}

// isTransferUnreachable reports whether a leadership transfer failed because its target could not
// be reached. Raft reveals that only in the text of the error.
func isTransferUnreachable(err error) bool {
	return err != nil && strings.HasPrefix(err.Error(), "failed to make TimeoutNow RPC to ")
}
