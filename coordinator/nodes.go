package coordinator

import (
	"bytes"
	"context"
	"encoding/hex"
	"slices"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/consensus"
	"minikv/coordinator/meta"
	"minikv/coordinator/register"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// Times of asking for nodes.
const (
	heartbeatSettleTime = 1500 * time.Millisecond // into its term a leader has heard of all that live
	responseMargin      = 300 * time.Millisecond  // is left of a question's time, in any case, for the answer
)

// Nodes tells of the nodes that this leader has heard of, and in which settings they differ. A new
// leader first lets nodes tell of themselves, as far as the context has time for it. Only the
// leader knows: errs.NotLeader.
func (c *Coordinator) Nodes(ctx context.Context) (*coordpb.NodesReply, error) {
	c.awaitHeartbeats(ctx)
	if _, err := c.node.Ready(); err != nil {
		return nil, err
	}
	now := c.cfg.Clock.Now()
	return &coordpb.NodesReply{Nodes: c.registry.Nodes.All(now), Differences: c.registry.Nodes.Differences(now), Copies: c.registry.Processes.Copies(now)}, nil
}

// awaitHeartbeats waits until this term is heartbeatSettleTime old.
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

// watchSettings logs settings in which nodes differ, when that begins or changes, and when it is
// over.
func (c *Coordinator) watchSettings() {
	begun, over := c.registry.Nodes.Changes(c.registry.Nodes.Differences(c.cfg.Clock.Now()))
	for _, d := range begun {
		c.cfg.Log.Warn("a setting that must be the same differs between nodes", zap.String("setting", d.Setting), zap.Strings("nodes", register.GroupTexts(d)))
	}
	for _, setting := range over {
		c.cfg.Log.Info("a setting is the same on all nodes again", zap.String("setting", setting))
	}
}

// admitName says whether the name is the node's, and notes whom it replaces.
func (c *Coordinator) admitName(l *metapb.Layout, r *coordpb.JoinRequest) (taken string) {
	taken, repeated, replacedID := c.registry.Nodes.Heard(r, c.isEstablished(l, r), c.cfg.Clock.Now())
	switch {
	case repeated: // it was told
	case taken != "":
		c.cfg.Log.Warn("a node was refused: its name is taken", zap.String("node", r.Node), zap.String("address", r.Address), zap.String("cause", taken))
	case replacedID != nil:
		c.cfg.Log.Warn("a node has restarted with a different data directory", zap.String("node", r.Node), zap.String("address", r.Address),
			zap.String("id", hex.EncodeToString(r.Info.GetId())), zap.String("before", hex.EncodeToString(replacedID)))
	}
	return taken
}

// isEstablished says that the metadata or the Raft group knows the node.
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

// predecessors are the volumes that the node's name had and the node has not.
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

// admitProcess notes a process, and logs when two have the same coordinator or volume.
func (c *Coordinator) admitProcess(r *coordpb.JoinRequest) (copied string, end bool) {
	copied, end, begun := c.registry.Processes.Heard(r, c.cfg.Clock.Now())
	if begun != nil {
		c.cfg.Log.Error("two processes run with copies of the same data directory; stop the second one",
			zap.String("first", begun.First), zap.String("second", begun.Second))
	}
	return copied, end
}

// HeardOfReaders takes in what the leader's answer to a Join says of gateways.
func (c *Coordinator) HeardOfReaders(r *coordpb.JoinReply) {
	if len(r.Readers) > 0 { // a program of before tells none
		c.registry.Readers.Listen(r.Readers, c.cfg.Clock.Now())
	}
}
