package member

import (
	"context"
	"fmt"
	"time"

	"go.uber.org/zap"

	"minikv/internal/errs"
	"minikv/proto/coordpb"
)

// Times of looking after the coordinators that the configuration names.
const (
	peersFirst  = 3 * time.Second // they may still be starting
	peersEvery  = 5 * time.Second
	peersRepeat = time.Minute // what was said of one is said again
)

// peerProblem is what is known to be wrong with a coordinator of the configuration.
type peerProblem struct {
	cause    string
	since    time.Time
	loggedAt time.Time
}

// watchPeers says which of the coordinators in cluster and join can't be asked, and why: a name
// that does not resolve, nobody there, another secret, another node. Once, again each minute while
// it lasts, and when it is over.
func (n *Node) watchPeers() {
	problems := map[string]*peerProblem{}
	names := map[string]string{}
	for _, p := range n.cfg.Cluster {
		names[p.Address] = p.Name
	}
	if !n.pause(n.ctx, peersFirst) {
		return
	}
	for {
		for _, addr := range n.cfg.Coordinators() {
			if addr == n.ports.RPCAddress || names[addr] == n.cfg.Node {
				continue
			}
			problems[addr] = n.logPeer(addr, names[addr], problems[addr], n.checkPeer(addr, names[addr]))
		}
		if !n.pause(n.ctx, peersEvery) {
			return
		}
	}
}

func (n *Node) checkPeer(addr, name string) error {
	_, err := n.askPeer(addr, name)
	return err
}

// askPeer asks a coordinator how it is; it must be the node of that name, if there is one.
func (n *Node) askPeer(addr, name string) (*coordpb.StatusReply, error) {
	ctx, cancel := context.WithTimeout(n.ctx, statusTimeout)
	defer cancel()
	s, err := n.Others.StatusOf(ctx, addr)
	switch {
	case err == nil && name != "" && s.Node != name:
		n.Others.Mistaken(addr)
		return nil, errs.E("cluster", errs.Conflict, "the node at that address is %s, not %s", s.Node, name)
	case errs.Is(err, errs.Unavailable) || errs.Is(err, errs.Timeout):
		// The connection is shared and may be waiting after failures; whether the name exists and
		// someone listens says more.
		ctx, cancel := context.WithTimeout(n.ctx, statusTimeout)
		defer cancel()
		conn, derr := n.Dial(ctx, "tcp", addr)
		if derr != nil {
			return nil, errs.WrapKind("cluster", errs.Unavailable, derr)
		}
		_ = conn.Close() // nothing was said
	}
	return s, err
}

func (n *Node) logPeer(addr, name string, was *peerProblem, err error) *peerProblem {
	if n.ctx.Err() != nil {
		return was
	}
	now := time.Now()
	log := n.log.With(zap.String("address", addr))
	if name != "" {
		log = log.With(zap.String("node", name))
	}
	switch {
	case err == nil && was == nil:
		return nil
	case err == nil:
		log.Info("a coordinator has become reachable", zap.Duration("after", now.Sub(was.since).Round(time.Second)))
		return nil
	case was == nil:
		was = &peerProblem{since: now}
	case now.Sub(was.loggedAt) < peersRepeat && was.cause == fmt.Sprint(errs.KindOf(err)):
		return was
	}
	was.loggedAt, was.cause = now, fmt.Sprint(errs.KindOf(err))
	log.Warn("cannot reach a coordinator listed in --cluster or --join", zap.Error(err))
	return was
}
