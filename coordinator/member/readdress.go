package member

import (
	"context"
	"fmt"

	"go.uber.org/zap"

	"minikv/coordinator/consensus"
	"minikv/internal/rpc/raftnet"
	"minikv/proto/coordpb"
)

// updateAddresses gives members of the group the addresses at which they are now. One that ran
// alone before has none there, and a node may have moved to another machine: another leader could
// not reach them. told is what was logged last.
func (n *Node) updateAddresses(members []consensus.Member, lastLogged *string) {
	ctx, cancel := context.WithTimeout(n.ctx, statusTimeout)
	known, err := n.Leader.Nodes(ctx)
	cancel()
	if err != nil {
		return // it does not lead any more
	}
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

// newAddress is the address of a member that answers where its node says, and not where the group
// looks for it; else empty.
func (n *Node) newAddress(m consensus.Member, k *coordpb.KnownNode) string {
	addr, _, err := raftnet.SplitAddress(m.Address)
	if addr == k.Address || err == nil && n.memberAt(m.ID, addr) != nil {
		return ""
	}
	s := n.memberAt(m.ID, k.Address)
	if s.GetRaftAddress() == "" {
		return ""
	}
	return raftnet.JoinAddresses(k.Address, s.RaftAddress)
}

// memberAt is what the member says of itself at an address; nil: it is not there.
func (n *Node) memberAt(id, addr string) *coordpb.StatusReply {
	if id == n.Group.ID() && addr == n.ports.RPCAddress {
		return n.Status()
	}
	ctx, cancel := context.WithTimeout(n.ctx, statusTimeout)
	defer cancel()
	s, err := n.Others.StatusOf(ctx, addr)
	if err != nil || s.Incarnation != id {
		return nil
	}
	return s
}
