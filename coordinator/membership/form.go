package membership

import (
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/consensus"
	"minikv/internal/cluster/rpc/raftnet"
	"minikv/internal/config"
	"minikv/proto/coordpb"
)

// These are the intervals and timeouts for forming and maintaining the Raft group.
const (
	formEvery     = 200 * time.Millisecond
	promoteEvery  = time.Second
	statusTimeout = time.Second // for one status request to a coordinator
	// readmitWithin is the time in which a running cluster elects a leader, reconnects to a node that
	// has started again, and admits its coordinator.
	readmitWithin = 5 * time.Second
)

// form bootstraps the Raft group once every listed coordinator has reported that it is empty (E1).
// Only the node whose name sorts first does so, which rules out two groups. The other nodes receive
// the configuration from it. A wiped node that returns finds that the others are not empty, and so
// never forms another group. If it is the only one listed, it has nobody to ask, and first gives a
// running cluster the time to find it.
func (n *Node) form() {
	if !n.isFounder() {
		return
	}
	isOnlyListed := len(n.cfg.Cluster) == 1
	if isOnlyListed && !n.Group.Formed() && !n.pause(n.ctx, n.cfg.ElectionTimeout.Scale(readmitWithin)) {
		return
	}
	for !n.Group.Formed() {
		if voters := n.emptyCoordinators(); voters != nil {
			if err := n.Group.Form(voters); err != nil {
				n.log.Warn("cannot form the Raft group", zap.Error(err))
			}
		}
		if !n.pause(n.ctx, formEvery) {
			return
		}
	}
}

// isFounder reports whether this node is listed in the cluster setting and its name sorts first
// there.
func (n *Node) isFounder() bool {
	_, founds := n.cfg.Founding()
	return founds && !slices.ContainsFunc(n.cfg.Cluster, func(p config.Peer) bool { return p.Name < n.cfg.Node })
}

// emptyCoordinators returns all listed coordinators as voters if each has responded under its
// listed name and belongs to no group. Otherwise it returns nil. A coordinator that was a member of
// a cluster withholds its Raft address (E5).
func (n *Node) emptyCoordinators() []consensus.Member {
	var voters []consensus.Member
	for _, p := range n.cfg.Cluster {
		s := n.Status()
		if p.Name != n.cfg.Node {
			ctx, cancel := context.WithTimeout(n.ctx, n.cfg.ElectionTimeout.Scale(statusTimeout))
			var err error
			s, err = n.Others.StatusOf(ctx, p.Address)
			cancel()
			if err != nil {
				return nil
			}
		}
		if s.Formed || s.Node != p.Name || len(s.Servers) != 1 || s.Servers[0].RaftAddress == "" {
			return nil
		}
		voters = append(voters, consensus.Member{
			ID: s.Incarnation, Address: raftnet.JoinAddresses(p.Address, s.Servers[0].RaftAddress), Voter: true,
		})
	}
	return voters
}

// promote runs until the node stops. While this coordinator is the leader, it promotes members that
// have caught up to voters (E3), and follows the members that have moved or were replaced.
func (n *Node) promote() {
	belongs, lastLogged := true, ""
	for n.pause(n.ctx, promoteEvery) {
		members, err := n.Group.Members()
		if err != nil {
			continue
		}
		belongs = n.logMembership(members, belongs)
		if n.Group.Leads() != nil {
			continue
		}
		for _, m := range members {
			if !m.Voter && n.caughtUp(m) {
				err := n.Group.Promote(m)
				n.log.Info("a coordinator has caught up", zap.String("id", m.ID), zap.String("address", m.Address), zap.Error(err))
			}
		}
		n.followMembers(members, &lastLogged)
	}
}

// logMembership logs when this coordinator is removed from the Raft group or becomes a member
// again. It returns whether the coordinator is a member; before is the previous result.
func (n *Node) logMembership(members []consensus.Member, before bool) (now bool) {
	id := n.Group.ID()
	now = len(members) == 0 || slices.ContainsFunc(members, func(m consensus.Member) bool { return m.ID == id })
	if now && len(members) > 0 && n.Status().GetLeader() == "" {
		// Raft does not ensure that a removed member receives the entry that removes it, so ask the
		// leader.
		now = n.leaderLists(members, before)
	} else if before && !now {
		// A coordinator that has joined with an empty log first receives lists from before its time.
		now = n.leaderLists(members, false)
	}
	switch {
	case before && !now:
		n.log.Warn("this coordinator was removed from the Raft group; minikv raft add makes it a member again", zap.String("address", n.ports.RPCAddress))
	case now && !before:
		n.log.Info("this coordinator is a member of the Raft group again")
	}
	return now
}

// leaderLists reports whether the leader counts this coordinator as a member. If none of the
// members responds as the leader, it returns the value of the argument unknown.
func (n *Node) leaderLists(members []consensus.Member, unknown bool) bool {
	for _, m := range members {
		addr, _, err := raftnet.SplitAddress(m.Address)
		if err != nil {
			continue
		}
		if s := n.memberAt(m.ID, addr); s.GetReady() {
			return slices.ContainsFunc(s.Servers, func(x *coordpb.Server) bool { return x.Incarnation == n.Group.ID() })
		}
	}
	return unknown
}

// caughtUpWithin is how many entries a member may be behind and still be made a voter.
const caughtUpWithin = 64

func (n *Node) caughtUp(m consensus.Member) bool {
	addr, _, err := raftnet.SplitAddress(m.Address)
	if err != nil {
		return false
	}
	commit := n.Status().CommitIndex
	s := n.memberAt(m.ID, addr)
	return s != nil && s.AppliedIndex+caughtUpWithin >= commit
}
