package consensus

import (
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"
)

// Raft checks its last contact with the leader only at random times, so a follower notices a silent
// leader after one to three election timeouts. If the followers check as soon as the timeout has
// passed, one after the other, an election takes little more than one timeout, and split votes are
// rare.
const (
	silenceTicks = 20 // the number of checks per election timeout
	// Each follower waits an extra ElectionTimeout/rankDelayDivisor for every voter that ranks before
	// it.
	rankDelayDivisor = 10
)

// watchSilence makes Raft check for a heartbeat timeout as soon as the leader has been silent for
// the election timeout. Raft still makes the decision: it checks its last contact itself, and asks
// the other voters by pre-vote whether they have lost the leader too.
//
// The first candidate is often refused because the others have not timed out yet, and the next may
// lack entries that the first has. Candidates therefore repeat the pre-vote after half the timeout.
// The election that follows gets voteTimeout, because votes are synced and a disk may be busy.
func (n *Node) watchSilence() {
	timeout := n.opts.ElectionTimeout
	t := time.NewTicker(timeout / silenceTicks)
	defer t.Stop()
	s := silence{timeout: timeout}
	// A candidate stays in this term during its pre-vote, and is in a later term once the pre-vote has
	// succeeded.
	term := n.raft.CurrentTerm()
	for {
		select {
		case <-t.C:
		case <-n.stop:
			return
		}
		var err error
		state := n.raft.State()
		if state != raft.Candidate {
			term = n.raft.CurrentTerm()
		}
		switch _, leader := n.raft.LeaderWithID(); {
		case state == raft.Candidate && n.raft.CurrentTerm() == term:
			err = n.setTimeouts(n.lease())
		case state == raft.Candidate:
			if d := n.voteTimeout(); n.raft.ReloadableConfig().ElectionTimeout != d {
				err = n.forceTimeoutCheck(d)
			}
		case state == raft.Follower && leader != "" && s.timedOut(n.raft.LastContact(), n.rank):
			err = n.forceTimeoutCheck(timeout)
		default:
			err = n.setTimeouts(timeout)
		}
		if err != nil {
			n.opts.Log.Warn("cannot change the election timeouts", zap.Error(err))
		}
	}
}

// voteTimeout returns the election timeout plus the time of a candidate's own two writes, of its
// term and its vote. Raft starts its timer before them, but may ask for votes only after them, and
// each voter then makes the same writes. The addition is rounded down to zero on a fast disk, and
// is limited, so that one stalled write does not delay the next election for long.
func (n *Node) voteTimeout() time.Duration {
	timeout := n.opts.ElectionTimeout
	writes := 2 * time.Duration(n.log.termWriteTime.Load())
	return timeout + min(writes.Truncate(timeout/silenceTicks), timeout)
}

// forceTimeoutCheck sets Raft's timeouts to d and makes Raft react immediately. Raft does so only
// when the timeouts become shorter, so they are raised first. A follower then checks its last
// contact with the leader, and a candidate restarts its election timer.
func (n *Node) forceTimeoutCheck(d time.Duration) error {
	return errors.Join(n.setTimeouts(d+time.Millisecond), n.setTimeouts(d))
}

func (n *Node) setTimeouts(d time.Duration) error {
	n.reloadMu.Lock()
	defer n.reloadMu.Unlock()
	c := n.raft.ReloadableConfig()
	if c.ElectionTimeout == d && c.HeartbeatTimeout == d {
		return nil
	}
	c.HeartbeatTimeout, c.ElectionTimeout = d, d
	return n.raft.ReloadConfig(c)
}

// silence tracks for how long a follower has had no contact with the leader.
type silence struct {
	timeout time.Duration
	seen    time.Time // the last contact, once a check has found it older than timeout
}

// timedOut reports whether two consecutive checks have found the last contact older than the
// timeout, and the delay for this node's rank has passed. One check is not enough, because a
// process that was suspended must first receive its pending heartbeats. timedOut returns true at
// most once for each value of last.
func (s *silence) timedOut(last time.Time, rank func() int) bool {
	if last.IsZero() || time.Since(last) < s.timeout {
		return false
	}
	if s.seen.Equal(last) {
		if time.Since(last) < s.timeout+time.Duration(rank())*s.timeout/rankDelayDivisor {
			return false
		}
		s.seen = last.Add(-1) // marks this contact as reported; equals no real contact time
		return true
	}
	if !s.seen.Equal(last.Add(-1)) {
		s.seen = last
	}
	return false
}

// rank returns this node's position among the voters, sorted by ID.
func (n *Node) rank() int {
	voters, err := raftView{n.raft}.voters()
	if err != nil {
		return 0
	}
	var ids []raft.ServerID
	for _, v := range voters {
		ids = append(ids, v.ID)
	}
	slices.Sort(ids)
	return max(0, slices.Index(ids, n.id))
}
