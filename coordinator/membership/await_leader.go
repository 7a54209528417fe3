package membership

import (
	"context"
	"time"

	"go.uber.org/zap"

	"minikv/internal/config"
	"minikv/internal/throttle"
	"minikv/proto/coordpb"
)

// others returns the coordinators that the settings name, except this node.
func (n *Node) others() (all []config.Peer) {
	for _, p := range n.cfg.Cluster {
		if p.Name != n.cfg.Node {
			all = append(all, p)
		}
	}
	for _, address := range n.cfg.Join {
		if address != n.ports.RPCAddress {
			all = append(all, config.Peer{Address: address})
		}
	}
	return all
}

// KnowsOthers reports whether the settings name another coordinator.
func (n *Node) KnowsOthers() bool { return len(n.others()) > 0 }

// AwaitLeaderAmongOthers returns once the other coordinators have a leader, which then has every
// acknowledged write. A coordinator with unusable metadata calls it before it discards that
// metadata. While it waits, it logs the message why and reports it in Waiting.
func (n *Node) AwaitLeaderAmongOthers(ctx context.Context, why string) error {
	n.waiting.set([]string{why})
	defer n.waiting.set(nil)
	var logged time.Time
	for !n.othersHaveLeader() {
		if time.Since(logged) > time.Minute {
			logged = time.Now()
			n.log.Error("waiting for the cluster", zap.String("because", why))
		}
		if err := throttle.Sleep(ctx, formEvery); err != nil {
			return err
		}
	}
	return nil
}

func (n *Node) othersHaveLeader() bool {
	for _, p := range n.others() {
		s, err := n.askPeer(p.Address, p.Name)
		if err == nil && !s.Ready && s.LeaderAddress != "" && s.LeaderAddress != n.ports.RPCAddress {
			s, err = n.askPeer(s.LeaderAddress, "") // the leader may not be in the settings
		}
		if err == nil && s.Ready && n.hasMajority(s) {
			return true
		}
	}
	return false
}

// hasMajority reports whether most voters follow a leader. A leader whose followers have just died
// calls itself ready until its lease ends, but cannot replace them.
func (n *Node) hasMajority(leader *coordpb.StatusReply) bool {
	voters, following := 0, 1
	for _, server := range leader.Servers {
		if !server.Voter {
			continue
		}
		voters++
		if server.Incarnation == leader.Incarnation || server.Address == n.ports.RPCAddress {
			continue
		}
		s, err := n.askPeer(server.Address, "")
		if err == nil && s.Incarnation == server.Incarnation && s.Leader == leader.Incarnation {
			following++
		}
	}
	return following > voters/2
}
