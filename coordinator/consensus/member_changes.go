package consensus

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"minikv/internal/errs"
)

// Only the leader changes the membership of the group. It validates each change against the latest
// configuration and completes it before it validates the next (Node.membersMu), so that two
// concurrent changes cannot together do what neither was allowed to do. Raft's own compare-and-swap
// on the configuration index cannot be used, because GetConfiguration always returns index 0 (raft
// 1.8).

// configuration returns the servers of the latest Raft configuration.
func (n *Node) configuration() ([]raft.Server, error) {
	f := n.raft.GetConfiguration()
	if err := f.Error(); err != nil {
		return nil, errs.WrapKind("consensus.configuration", errs.Unavailable, err)
	}
	return f.Configuration().Servers, nil
}

// Remove removes a member from the group. isUp reports whether a member is currently reachable.
// Remove returns errs.Conflict unless a majority of the remaining voters is reachable, since the
// group could not commit anything otherwise. It returns errs.NotLeader if this node is not the
// leader or is the member to be removed; see StepDown.
func (n *Node) Remove(id string, isUp func(Member) bool) error {
	const op = "consensus.Remove"
	n.membersMu.Lock()
	defer n.membersMu.Unlock()
	servers, err := n.configuration()
	if err != nil {
		return errs.Wrap(op, err)
	}
	i := slices.IndexFunc(servers, func(s raft.Server) bool { return string(s.ID) == id })
	if i < 0 {
		return errs.E(op, errs.NoSuchKey, "%s is not a member of the Raft group", id)
	}
	if servers[i].Suffrage == raft.Voter {
		if err := mayLose(servers, servers[i].ID, isUp); err != nil {
			return errs.Wrap(op, err)
		}
	}
	if servers[i].ID == n.id {
		return errs.E(op, errs.NotLeader, "the leader cannot remove itself")
	}
	return classifyChangeError(op, n.await(n.raft.RemoveServer(servers[i].ID, 0, memberChangeTimeout)))
}

// mayLose returns errs.Conflict if the group would have no reachable majority without the voter id.
func mayLose(servers []raft.Server, id raft.ServerID, isUp func(Member) bool) error {
	const op = "consensus.mayLose"
	left, up := 0, 0
	var silent []string
	for _, s := range servers {
		if s.Suffrage != raft.Voter || s.ID == id {
			continue
		}
		left++
		if isUp(memberOf(s)) {
			up++
		} else {
			silent = append(silent, memberOf(s).At())
		}
	}
	switch {
	case left == 0:
		return errs.E(op, errs.Conflict, "it is the only voter, and the Raft group needs at least one")
	case up < left/2+1:
		return errs.E(op, errs.Conflict, "%d voters would remain, of which %s are unreachable: the Raft group would lose its quorum", left, strings.Join(silent, " and "))
	}
	return nil
}

func memberOf(s raft.Server) Member {
	return Member{string(s.ID), string(s.Address), s.Suffrage == raft.Voter}
}

// TransferTo transfers leadership to the voter id, or to the voter with the longest log if id is
// empty. It returns when that voter has been asked to take over, or after transferTimeout. It
// returns errs.Conflict if the member is not a voter or there is no other voter, and errs.NotLeader
// if this node is not the leader.
func (n *Node) TransferTo(id string) error {
	const op = "consensus.TransferTo"
	if !n.Leads() {
		return errs.E(op, errs.NotLeader, "this coordinator is not the leader")
	}
	servers, err := n.configuration()
	if err != nil {
		return errs.Wrap(op, err)
	}
	transfer := n.raft.LeadershipTransfer
	if id != "" {
		i := slices.IndexFunc(servers, func(s raft.Server) bool { return string(s.ID) == id })
		switch {
		case i < 0:
			return errs.E(op, errs.NoSuchKey, "%s is not a member of the Raft group", id)
		case servers[i].Suffrage != raft.Voter:
			return errs.E(op, errs.Conflict, "%s is not a voter yet and cannot become the leader", id)
		case servers[i].ID == n.id:
			return nil
		case n.mayBlockTransfer(servers[i].ID):
			return errs.E(op, errs.Unavailable, "%s has not caught up since the last transfer timed out; try again later", id)
		}
		transfer = func() raft.Future { return n.raft.LeadershipTransferToServer(servers[i].ID, servers[i].Address) }
	} else if voters(servers) < 2 {
		return errs.E(op, errs.Conflict, "there is no other voter")
	}
	return classifyChangeError(op, n.attemptTransfer(n.electionTimeout().Scale(transferTimeout), transfer))
}

// AppendEmpty starts to append an entry without commands, and does not wait for it. It returns an
// index that was beyond the end of the log. A member that knows that index to be committed has
// therefore received entries since the call. AppendEmpty returns errs.NotLeader if this node is not
// the leader.
func (n *Node) AppendEmpty() (index uint64, err error) {
	if !n.Leads() {
		return 0, errs.E("consensus.AppendEmpty", errs.NotLeader, "this coordinator is not the leader")
	}
	index = n.raft.LastIndex() + 1
	// The future is resolved only when the entry is applied, which a full disk can delay.
	n.raft.Barrier(enqueueTimeout)
	return index, nil
}

func voters(servers []raft.Server) (n int) {
	for _, s := range servers {
		if s.Suffrage == raft.Voter {
			n++
		}
	}
	return n
}

var errTimedOut = errors.New("the operation timed out")

// waitFuture waits up to d for the future that f returns. After a timeout, the operation continues
// in the background.
func (n *Node) waitFuture(d time.Duration, f func() raft.Future) error {
	done := n.awaitInBackground(f)
	late := time.NewTimer(d)
	defer late.Stop()
	select {
	case err := <-done:
		return err
	case <-late.C:
		return errTimedOut
	}
}

// classifyChangeError gives Raft's error for a membership change or leadership transfer its
// errs.Kind.
func classifyChangeError(op string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return errs.WrapKind(op, errs.NotLeader, err)
	case errors.Is(err, raft.ErrLeadershipLost), errors.Is(err, errTimedOut):
		return errs.WrapKind(op, errs.IndeterminateResult, err)
	}
	return errs.WrapKind(op, errs.Unavailable, err)
}
