package membership

import (
	"context"
	"slices"
	"strings"
	"sync"

	"minikv/coordinator/consensus"
	"minikv/internal/cluster/rpc/raftnet"
	"minikv/internal/errs"
	"minikv/proto/coordpb"
)

// Coordinators requests the status of all coordinators, including those that it learns of only from
// other coordinators' replies. It omits coordinators that do not respond.
func (n *Node) Coordinators(ctx context.Context) (all []*coordpb.StatusReply) {
	addrs := n.Others.Addresses()
	for asked := 0; asked < len(addrs); {
		replies := n.ask(ctx, addrs[asked:])
		asked = len(addrs)
		for _, r := range replies {
			for _, s := range r.Servers {
				if s.Address != "" && !slices.Contains(addrs, s.Address) {
					addrs = append(addrs, s.Address)
				}
			}
		}
		all = append(all, replies...)
	}
	slices.SortFunc(all, func(a, b *coordpb.StatusReply) int { return strings.Compare(a.Node, b.Node) })
	return slices.CompactFunc(all, func(a, b *coordpb.StatusReply) bool { return a.Incarnation == b.Incarnation })
}

func (n *Node) ask(ctx context.Context, addrs []string) []*coordpb.StatusReply {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.ElectionTimeout.ScaleStatus(statusTimeout))
	defer cancel()
	replies := make([]*coordpb.StatusReply, len(addrs))
	var wg sync.WaitGroup
	for i, a := range addrs {
		wg.Go(func() {
			var err error
			replies[i], err = n.Others.StatusOf(ctx, a)
			n.statusErrors.set(a, err)
		})
	}
	wg.Wait()
	return slices.DeleteFunc(replies, func(r *coordpb.StatusReply) bool { return r == nil })
}

// StatusOf asks a member of the Raft group for its status.
func (n *Node) StatusOf(ctx context.Context, m consensus.Member) (*coordpb.StatusReply, error) {
	addr, _, err := raftnet.SplitAddress(m.Address)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, n.cfg.ElectionTimeout.ScaleStatus(statusTimeout))
	defer cancel()
	s, err := n.Others.StatusOf(ctx, addr)
	if err == nil && s.Incarnation != m.ID {
		err = errs.E("node.status", errs.Unavailable, "a different coordinator now runs at that address")
	}
	return s, err
}

// LevelOf returns the highest format level that another coordinator's release supports.
func (n *Node) LevelOf(ctx context.Context, m consensus.Member) (uint32, error) {
	s, err := n.StatusOf(ctx, m)
	return s.GetLevel(), err
}

// WhySilent returns the error of the last status request that Coordinators sent to addr, or nil if
// that request succeeded.
func (n *Node) WhySilent(addr string) error { return n.statusErrors.get(addr) }

// statusErrors holds the error of the latest status request to each coordinator, by address.
type statusErrors struct {
	mu   sync.Mutex
	errs map[string]error
}

func (s *statusErrors) set(addr string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.errs == nil {
		s.errs = map[string]error{}
	}
	s.errs[addr] = err
}

func (s *statusErrors) get(addr string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.errs[addr]
}
