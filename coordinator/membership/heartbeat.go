package membership

import (
	"bytes"
	"context"
	"encoding/hex"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/meta"
	"minikv/internal/cluster/rpc/raftnet"
	"minikv/internal/errs"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// These are the intervals and timeouts of heartbeats, including the last one at shutdown.
const (
	defaultHeartbeatEvery = time.Second
	// hurriedHeartbeatEvery applies while the leader frees space for writes. It needs two heartbeats
	// to learn that no read needs the data.
	hurriedHeartbeatEvery = 100 * time.Millisecond
	refreshTimeout        = 500 * time.Millisecond
	heartbeatTimeout      = 5 * time.Second
	leaveTimeout          = 500 * time.Millisecond
	leaveRetryDelay       = 20 * time.Millisecond
)

// sendHeartbeats periodically reports this node and its volumes to the leader, until the node
// stops. A heartbeat is a Join request.
func (n *Node) sendHeartbeats() {
	last := ""
	var requested chan<- struct{}
	for {
		reply, err := n.sendHeartbeat()
		if err != nil && n.ctx.Err() == nil && n.Layout.Known() != nil && err.Error() != last {
			last = err.Error()
			n.log.Warn("cannot send a heartbeat to the leader", zap.Error(err))
		}
		if requested != nil {
			close(requested)
			requested = nil
		}
		pause := n.HeartbeatEvery
		if reply.GetOutlook().GetHurry() {
			pause = min(pause, hurriedHeartbeatEvery)
		}
		select {
		case <-time.After(n.alignIfAlone(pause)):
		case requested = <-n.heartbeatRequests:
		case <-n.ctx.Done():
			return
		}
	}
}

// sendHeartbeat sends one heartbeat and handles the reply, which it returns even if that fails.
func (n *Node) sendHeartbeat() (*coordpb.JoinReply, error) {
	ctx, cancel := context.WithTimeout(n.ctx, n.cfg.ElectionTimeout.Scale(heartbeatTimeout))
	defer cancel()
	reply, err := n.Leader.Join(ctx, n.joinRequest())
	if err != nil {
		return reply, err
	}
	return reply, n.handleReply(ctx, reply)
}

// Refresh sends a heartbeat at once, and waits briefly until its reply has been handled. It does
// nothing if it has just done so.
func (n *Node) Refresh() {
	n.refreshMu.Lock()
	defer n.refreshMu.Unlock()
	if time.Since(n.refreshedAt) < hurriedHeartbeatEvery/2 {
		return
	}
	defer func() { n.refreshedAt = time.Now() }()
	ctx, cancel := context.WithTimeout(n.ctx, refreshTimeout)
	defer cancel()
	handled := make(chan struct{})
	select {
	case n.heartbeatRequests <- handled:
	case <-ctx.Done():
	}
	select {
	case <-handled:
	case <-ctx.Done():
	}
}

func (n *Node) joinRequest() *coordpb.JoinRequest {
	r := n.request(n.Info())
	r.Level = meta.Level
	if n.Group != nil && !n.Group.Formed() {
		r.Incarnation = n.Group.ID()
		r.RaftAddress = raftnet.JoinAddresses(n.ports.RPCAddress, n.ports.RaftAddress)
		r.Voter = true
	}
	for _, v := range n.volumes() {
		r.Volumes = append(r.Volumes, v.Told())
	}
	return r
}

func (n *Node) request(info *coordpb.NodeInfo) *coordpb.JoinRequest {
	return &coordpb.JoinRequest{Node: n.cfg.Node, Zone: n.cfg.Zone, Address: n.ports.RPCAddress, Fsync: n.cfg.Fsync, Info: info}
}

// handleReply processes the leader's reply to a heartbeat.
func (n *Node) handleReply(ctx context.Context, r *coordpb.JoinReply) error {
	now := time.Now()
	n.nameTaken.Store(r.Taken != "" || r.Copied != "")
	n.Heard(r)
	if r.Copied != "" {
		n.handleCopied(r)
	} else {
		n.name.update(r, now, n.log)
	}
	n.clock.update(r, now, n.log)

	var err error
	if l := n.Layout.Known(); l != nil && (l.GetCluster().GetLayoutIndex() < r.LayoutIndex || isOtherCluster(l, r.Cluster)) {
		err = n.Layout.Refresh(ctx)
	}
	for _, own := range n.volumes() {
		id := own.ID()
		for _, v := range r.Volumes {
			if v.Number != 0 && bytes.Equal(v.Incarnation, id[:]) {
				own.TakePart(v.Number)
			}
		}
	}
	if err == nil && r.Refused != "" {
		err = errs.E("node.Join", errs.Conflict, "this node's volume is not a member: %s", r.Refused)
	}
	return err
}

// isOtherCluster reports whether the leader's cluster ID differs from the ID in the layout l, which
// happens when the cluster was restored or recreated.
func isOtherCluster(l *metapb.Layout, cluster string) bool {
	return cluster != "" && cluster != hex.EncodeToString(l.GetCluster().GetId())
}

// handleCopied ends this process if another running process has the same coordinator or volume.
// Each would vote and confirm blobs in the name of both, so a write that one of them acknowledges
// could be lost.
func (n *Node) handleCopied(r *coordpb.JoinReply) {
	if !r.End {
		return // the other process may have just exited
	}
	err := errs.E("node", errs.Conflict, "another process, %s, runs with a copy of this data directory and has the same coordinator or volume; "+
		"stop one of them permanently. A new node must start with an empty data directory", r.Copied)
	if n.name.isAccepted() {
		n.Fatal(err)
		return
	}
	select {
	case n.name.refused <- err:
		n.log.Error("exiting because the leader rejected this node", zap.Error(err))
	default:
	}
}

// Leave notifies the leader that this node is shutting down cleanly, so that the leader neither
// waits for it nor reserves its name. If retry is set, Leave retries for a short time, because a
// leader that has just been elected may not be ready yet.
func (n *Node) Leave(retry bool) {
	ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	info := n.Info()
	info.Leaving = true
	_, err := n.Leader.Join(ctx, n.request(info))
	for err != nil && retry && ctx.Err() == nil {
		time.Sleep(leaveRetryDelay)
		_, err = n.Leader.Join(ctx, n.request(info))
	}
	if err != nil {
		n.log.Debug("cannot notify the leader of the shutdown", zap.Error(err))
	}
}
