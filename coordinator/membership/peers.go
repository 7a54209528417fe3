package membership

import (
	"context"
	"fmt"
	"time"

	"go.uber.org/zap"

	"minikv/internal/errs"
	"minikv/proto/coordpb"
)

// These are the intervals for checking the coordinators that the configuration names.
const (
	peersFirst  = 3 * time.Second // the initial delay, since peers may still be starting
	peersEvery  = 5 * time.Second
	peersRepeat = time.Minute // how often a lasting problem is logged again
)

// peerProblem records why a configured coordinator cannot be reached, and when that was logged.
type peerProblem struct {
	cause    string
	since    time.Time
	loggedAt time.Time
}

// watchPeers logs which coordinators in the cluster and join settings cannot be reached, and why:
// the name does not resolve, nothing listens, the cluster secret differs, or a different node
// responds. It logs a problem when it begins, every minute while it lasts, and when it ends.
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
	if n.Reaches != nil && n.Reaches(addr, name) {
		return nil
	}
	_, err := n.askPeer(addr, name)
	return err
}

// askPeer requests a coordinator's status. If name is not empty, it returns errs.Conflict if a node
// with another name responds.
func (n *Node) askPeer(addr, name string) (*coordpb.StatusReply, error) {
	ctx, cancel := context.WithTimeout(n.ctx, n.cfg.ElectionTimeout.Scale(statusTimeout))
	defer cancel()
	s, err := n.Others.StatusOf(ctx, addr)
	switch {
	case err == nil && name != "" && s.Node != name:
		n.Others.Mistaken(addr)
		return nil, errs.E("cluster", errs.Conflict, "the node at that address is %s, not %s", s.Node, name)
	case errs.Is(err, errs.Unavailable) || errs.Is(err, errs.Timeout):
		// The shared RPC connection may be backing off after earlier failures, which hides the cause. A
		// new dial shows whether the name resolves and whether anything listens.
		ctx, cancel := context.WithTimeout(n.ctx, n.cfg.ElectionTimeout.Scale(statusTimeout))
		defer cancel()
		conn, derr := n.Dial(ctx, "tcp", addr)
		if derr != nil {
			return nil, errs.WrapKind("cluster", errs.Unavailable, derr)
		}
		_ = conn.Close() // nothing was sent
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
