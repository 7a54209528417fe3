package coordinator

import (
	"bytes"
	"context"
	"encoding/hex"
	"slices"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/consensus"
	"minikv/coordinator/liveness"
	"minikv/coordinator/meta"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// These constants set how long a new leader waits for heartbeats.
const (
	heartbeatSettleTime = 1500 * time.Millisecond // by this time into its term, a leader has heard from all live nodes
	responseMargin      = 300 * time.Millisecond  // time before a request's deadline that is kept for the response
)

// Nodes returns the nodes that have sent heartbeats to this leader, and the settings in which they
// differ. A new leader first waits for heartbeats, as far as the deadline of ctx allows. It returns
// errs.NotLeader unless this coordinator is the leader.
func (c *Coordinator) Nodes(ctx context.Context) (*coordpb.NodesReply, error) {
	c.awaitHeartbeats(ctx)
	if _, err := c.node.Ready(); err != nil {
		return nil, err
	}
	now := c.cfg.Clock.Now()
	return &coordpb.NodesReply{
		Nodes:       c.registry.Nodes.All(now),
		Differences: c.registry.Nodes.Differences(now),
		Copies:      c.registry.Processes.Copies(now),
		TooOld:      c.registry.Nodes.TooOld(now),
	}, nil
}

// awaitHeartbeats waits until the current term is heartbeatSettleTime old, or until the deadline of
// ctx is near.
func (c *Coordinator) awaitHeartbeats(ctx context.Context) {
	left := min(heartbeatSettleTime, heartbeatSettleTime-c.registry.Volumes.Age(c.cfg.Clock.Now()))
	if end, ok := ctx.Deadline(); ok {
		left = min(left, time.Until(end)-responseMargin)
	}
	if left <= 0 {
		return
	}
	select {
	case <-c.cfg.Clock.After(left):
	case <-ctx.Done():
	case <-c.ctx.Done():
	}
}

// watchSettings logs when a setting begins to differ between nodes, when the difference changes,
// and when it ends.
func (c *Coordinator) watchSettings() {
	begun, over := c.registry.Nodes.Changes(c.registry.Nodes.Differences(c.cfg.Clock.Now()))
	for _, d := range begun {
		c.cfg.Log.Warn("a setting that must be the same differs between nodes",
			zap.String("setting", d.Setting), zap.Strings("nodes", liveness.GroupTexts(d)))
	}
	for _, setting := range over {
		c.cfg.Log.Info("a setting is the same on all nodes again", zap.String("setting", setting))
	}
}

// admitName records a heartbeat under its node's name, and logs name conflicts. If another node has
// that name, it returns the reason for refusing the sender.
func (c *Coordinator) admitName(l *metapb.Layout, r *coordpb.JoinRequest) (taken string) {
	taken, repeated, replacedID := c.registry.Nodes.Heard(r, c.isEstablished(l, r), c.cfg.Clock.Now())
	switch {
	case repeated: // the refusal was already logged
	case taken != "":
		c.cfg.Log.Warn("a node was refused: its name is taken",
			zap.String("node", r.Node), zap.String("address", r.Address), zap.String("cause", taken))
	case replacedID != nil:
		c.cfg.Log.Warn("a node has restarted with a different data directory", zap.String("node", r.Node), zap.String("address", r.Address),
			zap.String("id", hex.EncodeToString(r.Info.GetId())), zap.String("before", hex.EncodeToString(replacedID)))
	}
	return taken
}

// isEstablished reports whether the metadata or the Raft group already knows the node that sent r.
func (c *Coordinator) isEstablished(l *metapb.Layout, r *coordpb.JoinRequest) bool {
	for _, v := range r.Volumes {
		if row := rowOf(l, v.Incarnation); row != nil && row.Node == r.Node {
			return true
		}
	}
	if r.Info.GetCoordinator() == "" {
		return false
	}
	members, err := c.node.Members()
	return err == nil && slices.ContainsFunc(members, func(m consensus.Member) bool { return m.ID == r.Info.Coordinator })
}

// predecessors returns the volumes that are registered under the name of the node that sent r, but
// that this node does not have.
func predecessors(l *metapb.Layout, r *coordpb.JoinRequest) (numbers []uint32) {
	if len(r.Volumes) == 0 {
		return nil
	}
	for _, row := range l.GetVolumes() {
		if row.Node == r.Node && row.State != meta.VolumeRemoved &&
			!slices.ContainsFunc(r.Volumes, func(v *coordpb.NodeVolume) bool { return bytes.Equal(v.Incarnation, row.Id) }) &&
			!slices.ContainsFunc(r.Info.GetDisks(), func(d *coordpb.NodeDisk) bool { return bytes.Equal(d.Volume, row.Id) }) {
			numbers = append(numbers, row.Number)
		}
	}
	return numbers
}

// admitProcess records the process that sent a heartbeat, and logs if two processes have the same
// coordinator or volume. See liveness.Processes.Heard for the results.
func (c *Coordinator) admitProcess(r *coordpb.JoinRequest) (copied string, end bool) {
	copied, end, begun := c.registry.Processes.Heard(r, c.cfg.Clock.Now())
	if begun != nil {
		c.cfg.Log.Error("two processes run with copies of the same data directory; stop the second one",
			zap.String("first", begun.First), zap.String("second", begun.Second))
	}
	return copied, end
}

// HeardOfReaders records the list of reading gateways in the leader's response to a heartbeat, in
// case this coordinator becomes the leader.
func (c *Coordinator) HeardOfReaders(r *coordpb.JoinReply) {
	if len(r.Readers) > 0 {
		c.registry.Readers.Listen(r.Readers, c.cfg.Clock.Now())
	}
}
