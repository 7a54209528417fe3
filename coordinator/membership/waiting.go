package membership

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/liveness"
	"minikv/internal/cluster/rpc"
	"minikv/internal/config"
	"minikv/proto/coordpb"
)

// These intervals control how often a node without a cluster checks what it is waiting for.
const (
	blockersFirst    = 500 * time.Millisecond
	blockersEvery    = 2 * time.Second
	blockersLogAfter = 3 * time.Second // other nodes may still be starting until then
)

// Waiting holds the reasons why a node cannot serve yet. It is safe for concurrent use.
type Waiting struct {
	mu      sync.Mutex
	reasons []string
}

func (w *Waiting) set(reasons []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reasons = reasons
}

// Get returns the reasons why the node cannot serve yet. The result is empty if no reason is known.
func (w *Waiting) Get() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.reasons)
}

// watchBlockers keeps Waiting up to date until the cluster exists. It logs the reasons when they
// change, and again every minute.
func (n *Node) watchBlockers(ctx context.Context) {
	var logged problemLog
	defer n.waiting.set(nil)
	began := time.Now()
	for n.pause(ctx, blockersFirst) {
		reasons := n.blockers(ctx)
		if ctx.Err() != nil || n.ctx.Err() != nil {
			return
		}
		n.waiting.set(reasons)
		if time.Since(began) >= blockersLogAfter {
			logged.report("cluster", strings.Join(reasons, "; "), time.Now(), func(string) {
				n.log.Warn("waiting for the cluster", zap.Strings("because", reasons))
			}, func() {})
		}
		if !n.pause(ctx, blockersEvery-blockersFirst) {
			return
		}
	}
}

// peerStatus is the result of asking a configured coordinator for its status.
type peerStatus struct {
	peer  config.Peer // Name is empty for an address from the join setting
	reply *coordpb.StatusReply
	err   error
}

// blockers asks all configured coordinators for their status, and returns the reasons why there is
// no cluster yet.
func (n *Node) blockers(ctx context.Context) []string {
	peers := slices.Clone(n.cfg.Cluster)
	for _, addr := range n.cfg.Join {
		peers = append(peers, config.Peer{Address: addr})
	}
	all := make([]peerStatus, len(peers))
	var wg sync.WaitGroup
	for i, p := range peers {
		wg.Go(func() {
			all[i].peer = p
			if p.Name == n.cfg.Node && n.Group != nil {
				all[i].reply = n.Status()
				return
			}
			all[i].reply, all[i].err = n.askPeer(p.Address, p.Name)
		})
	}
	wg.Wait()
	reasons := blockersOf(all)
	isExplained := slices.ContainsFunc(all, func(p peerStatus) bool { return p.reply.GetWaiting() != "" })
	if problem := n.migrationProblem.Load(); problem != nil && !isExplained {
		reasons = append(reasons, *problem)
	}
	return reasons
}

// blockersOf derives from the coordinators' responses why there is no cluster yet. It lists the
// coordinators that do not respond, with the cause, and then either what the leader is waiting for
// or, without a leader, the coordinators that belong to a group or have lost theirs.
func blockersOf(all []peerStatus) (reasons []string) {
	formed := 0
	var former []string
	var leader *coordpb.StatusReply
	for _, a := range all {
		if a.err != nil {
			reasons = append(reasons, fmt.Sprintf("%s is not responding correctly: %s", nameOf(a.peer), causeText(a.err)))
			continue
		}
		if a.reply.Formed {
			formed++
		}
		if a.reply.WasMember {
			former = append(former, a.reply.Node)
		}
		if a.reply.State == "Leader" && (leader == nil || a.reply.Term > leader.Term) {
			leader = a.reply
		}
	}
	if leader != nil {
		if leader.Waiting != "" {
			reasons = append(reasons, fmt.Sprintf("the leader %s: %s", leader.Node, leader.Waiting))
		}
		return reasons
	}
	// A group without a cluster is no obstacle if all coordinators are in one: it only needs an
	// election.
	for _, a := range all {
		switch {
		case a.err != nil || !a.reply.Formed:
		case a.reply.Cluster != "":
			reasons = append(reasons, fmt.Sprintf("%s is not empty: it belongs to the cluster %s, which has no leader%s",
				nameOf(a.peer), a.reply.Cluster, expectedAddressNote(a)))
		case formed < len(all):
			reasons = append(reasons, fmt.Sprintf("%s is not empty: it belongs to a Raft group that has no leader", nameOf(a.peer)))
		}
	}
	if len(former) > 0 && formed == 0 {
		reasons = append(reasons, liveness.FormerMembersText(former))
	}
	if formed == len(all) && len(reasons) == 0 && len(all) > 0 {
		reasons = append(reasons, "no leader is elected yet")
	}
	return reasons
}

// expectedAddressNote returns a note with the address at which the Raft group expects the
// coordinator, if that differs from its configured address. Otherwise it returns "".
func expectedAddressNote(a peerStatus) string {
	for _, s := range a.reply.Servers {
		if s.Incarnation == a.reply.Incarnation && s.Address != "" && s.Address != a.peer.Address {
			return "; the other coordinators expect it at " + s.Address
		}
	}
	return ""
}

func nameOf(p config.Peer) string {
	if p.Name == "" {
		return p.Address
	}
	return p.Name + " at " + p.Address
}

// causeText returns a readable explanation of why a request to a coordinator failed.
func causeText(err error) string {
	var dns *net.DNSError
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return "connection refused"
	case errors.As(err, &dns):
		return "the name " + dns.Name + " does not resolve"
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		return "no route to that address"
	}
	return rpc.WhySilent(err)
}
