package membership

import (
	"context"
	"fmt"
	"slices"

	"go.uber.org/zap"

	"minikv/coordinator/consensus"
	"minikv/coordinator/meta"
	"minikv/internal/cluster/rpc/raftnet"
	"minikv/proto/coordpb"
)

// followMembers keeps the Raft configuration in line with the nodes that run. lastLogged is the
// last message, to avoid repeating it.
func (n *Node) followMembers(members []consensus.Member, lastLogged *string) {
	ctx, cancel := context.WithTimeout(n.ctx, n.cfg.ElectionTimeout.Scale(statusTimeout))
	known, err := n.Leader.Nodes(ctx)
	cancel()
	if err != nil {
		return // this node is no longer the leader
	}
	n.updateAddresses(members, known, lastLogged)
	for _, m := range members {
		sendsHeartbeats := func(k *coordpb.KnownNode) bool {
			return k.Info.GetCoordinator() == m.ID && k.SilentMs < 2*n.HeartbeatEvery.Milliseconds()
		}
		if m.ID != n.Group.ID() && !slices.ContainsFunc(known.GetNodes(), sendsHeartbeats) {
			n.admitSuccessor(m)
		}
	}
}

// admitSuccessor admits an empty coordinator that responds at the address of the member m. Its node
// cannot ask for that if its settings name no other node (E1).
func (n *Node) admitSuccessor(m consensus.Member) {
	addr, _, err := raftnet.SplitAddress(m.Address)
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(n.ctx, n.cfg.ElectionTimeout.Scale(statusTimeout))
	defer cancel()
	s, err := n.Others.StatusOf(ctx, addr)
	isEmpty := err == nil && !s.Formed && s.RaftAddress != ""
	if !isEmpty || s.Incarnation == m.ID || s.Level < meta.Level {
		return
	}
	err = n.Group.Admit(s.Incarnation, raftnet.JoinAddresses(addr, s.RaftAddress))
	n.log.Info("an empty coordinator takes the place of a member", zap.String("node", s.Node), zap.String("address", addr), zap.Error(err))
}

// updateAddresses updates the members' addresses in the Raft configuration to those at which they
// are now. A coordinator that used to run alone has no real address there, and a node may have
// moved to another machine. A future leader could not reach either.
func (n *Node) updateAddresses(members []consensus.Member, known *coordpb.NodesReply, lastLogged *string) {
	for _, k := range known.GetNodes() {
		for _, m := range members {
			if m.ID != k.Info.GetCoordinator() {
				continue
			}
			if now := n.newAddress(m, k); now != "" {
				err := n.Group.Readdress(m.ID, now)
				if text := fmt.Sprint(now, err); text != *lastLogged {
					*lastLogged = text
					n.log.Info("a coordinator's address has changed", zap.String("node", k.Node), zap.String("address", now), zap.Error(err))
				}
			}
		}
	}
}

// newAddress returns a member's new address if the member responds at the address in its node's
// heartbeat, but not at the address in the Raft configuration. Otherwise it returns "".
func (n *Node) newAddress(m consensus.Member, k *coordpb.KnownNode) string {
	addr, _, err := raftnet.SplitAddress(m.Address)
	if addr == k.Address {
		return ""
	}
	if err == nil && n.memberAt(m.ID, addr) != nil {
		return "" // the configured address still works
	}
	s := n.memberAt(m.ID, k.Address)
	if s.GetRaftAddress() == "" {
		return ""
	}
	return raftnet.JoinAddresses(k.Address, s.RaftAddress)
}

// memberAt returns the status of the member id at addr, or nil if that member does not respond
// there.
func (n *Node) memberAt(id, addr string) *coordpb.StatusReply {
	if id == n.Group.ID() && addr == n.ports.RPCAddress {
		return n.Status()
	}
	ctx, cancel := context.WithTimeout(n.ctx, n.cfg.ElectionTimeout.Scale(statusTimeout))
	defer cancel()
	s, err := n.Others.StatusOf(ctx, addr)
	if err != nil || s.Incarnation != id {
		return nil
	}
	return s
}
