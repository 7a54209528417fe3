package member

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

	"minikv/internal/config"
	"minikv/internal/rpc"
	"minikv/proto/coordpb"
)

// Times of looking what a node that has no cluster yet waits for.
const (
	blockersFirst    = 500 * time.Millisecond
	blockersEvery    = 2 * time.Second
	blockersLogAfter = 3 * time.Second // others may still be starting
)

// Waiting is what a node that has no cluster yet waits for.
type Waiting struct {
	mu      sync.Mutex
	reasons []string
}

func (w *Waiting) set(reasons []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reasons = reasons
}

// Get is what keeps the node from serving; empty: nothing that it knows of.
func (w *Waiting) Get() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.reasons)
}

// watchBlockers looks what the node waits for, and logs it when it changes and each minute,
// until there is a cluster.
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

// peerStatus is what a coordinator of the configuration answers.
type peerStatus struct {
	peer  config.Peer // Name is empty in join
	reply *coordpb.StatusReply
	err   error
}

// blockers asks all coordinators of the configuration and says what is missing for there to be a
// cluster.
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
	return blockersOf(all)
}

// blockersOf says what the answers mean: who does not answer and why, who is not empty although
// nobody leads, and what the leader waits for.
func blockersOf(all []peerStatus) (reasons []string) {
	formed := 0
	var leader *coordpb.StatusReply
	for _, a := range all {
		if a.err != nil {
			reasons = append(reasons, fmt.Sprintf("%s is not responding correctly: %s", nameOf(a.peer), causeText(a.err)))
			continue
		}
		if a.reply.Formed {
			formed++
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
	if formed == len(all) && len(reasons) == 0 && len(all) > 0 {
		reasons = append(reasons, "no leader is elected yet")
	}
	return reasons
}

// expectedAddressNote says where the group looks for a coordinator that has another
// address; else nothing.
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

// causeText says for people why a coordinator could not be asked.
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
