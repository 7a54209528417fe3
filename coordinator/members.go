package coordinator

import (
	"bytes"
	"context"
	"encoding/hex"
	"slices"

	"go.uber.org/zap"

	"minikv/coordinator/consensus"
	"minikv/coordinator/liveness"
	"minikv/coordinator/meta"
	"minikv/coordinator/redundancy"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// Join handles the heartbeat that each node sends every second. Before the cluster is founded, the
// node's volumes become candidates for founding it. Afterward, Join registers new volumes and
// updates the rows of those that have changed. It adds the node's coordinator to the Raft group as
// a non-voter.
//
// Join returns errs.NotLeader unless this coordinator is the leader. It returns errs.Conflict if
// the node's fsync policy differs from the cluster's, or if its release is too old.
func (c *Coordinator) Join(ctx context.Context, r *coordpb.JoinRequest) (*coordpb.JoinReply, error) {
	const op = "coordinator.Join"
	if _, err := c.node.Ready(); err != nil {
		return nil, err
	}
	if r.Fsync != c.cfg.Fsync {
		return nil, errs.E(op, errs.Conflict, "node %s has fsync %q, this coordinator %q", r.Node, r.Fsync, c.cfg.Fsync)
	}
	if len(r.Volumes) > nodeVolumesMax {
		return nil, errs.E(op, errs.Invalid, "node %s has %d volumes; at most %d", r.Node, len(r.Volumes), nodeVolumesMax)
	}
	if err := liveness.Check(r); err != nil {
		return nil, err
	}
	if err := c.checkNodeLevel(r); err != nil {
		return nil, err
	}
	l, err := c.layoutForJoin(ctx, r)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	reply := &coordpb.JoinReply{Cluster: hex.EncodeToString(l.GetCluster().GetId()), LayoutIndex: l.GetCluster().GetLayoutIndex()}
	// A copy of another process, or a node whose name is taken, learns that from the reply. Its
	// coordinator and volumes are not registered.
	if reply.Copied, reply.End = c.admitProcess(r); reply.Copied != "" {
		return reply, nil
	}
	reply.Taken = c.admitName(l, r)
	c.registry.Readers.Heard(r, reply.Taken != "", c.cfg.Clock.Now())
	if r.Info.GetLeaving() {
		c.RepairNow() // the node's gateway has dropped its late replicas
	}
	if reply.Taken != "" || r.Info.GetLeaving() {
		return reply, nil
	}
	if len(r.Incarnation) > 0 && r.RaftAddress != "" {
		if err := c.admitCoordinator(r); err != nil {
			return nil, err
		}
	}
	c.detectLostEntries(ctx, r)
	c.registry.Volumes.Heard(r, c.cfg.Clock.Now())

	// The reply gives the node the leader's view of the cluster.
	reply.Differences = liveness.DifferencesOf(c.registry.Nodes.Differences(c.cfg.Clock.Now()), r.Node)
	reply.Predecessors, reply.Slow = predecessors(l, r), c.slowVolumes()
	reply.Away, reply.Full = c.unfitForStripes(l)
	reply.Outlook = c.outlookFor(r, reply.Full)
	reply.Claimed = c.claimedVolumes()
	reply.Decided, reply.Held = c.node.Applied(), c.HeldIfShort()
	if id := r.Info.GetCoordinator(); id != "" && id != c.ID() {
		reply.Readers = c.registry.Readers.Tell(c.cfg.Clock.Now())
	}
	reply.AheadMs, reply.Astray = c.registry.Nodes.ClockOf(r.Node, c.cfg.Clock.Now())
	// A refused volume does not fail the heartbeat, so that the others still get their numbers.
	for _, v := range r.Volumes {
		number, err := c.registerVolume(ctx, l, r, v)
		if err != nil {
			reply.Refused = errs.Message(err)
		}
		reply.Volumes = append(reply.Volumes, &coordpb.NodeVolume{Incarnation: v.Incarnation, Number: number, Address: v.Address})
	}
	return reply, nil
}

// nodeVolumesMax is the maximum number of volumes of one node.
const nodeVolumesMax = 256

// layoutForJoin returns the cached layout if it matches the volumes in the heartbeat r. Otherwise
// it reads the current layout.
func (c *Coordinator) layoutForJoin(ctx context.Context, r *coordpb.JoinRequest) (*metapb.Layout, error) {
	if l := c.registry.Volumes.Layout(); l != nil && !slices.ContainsFunc(r.Volumes, func(v *coordpb.NodeVolume) bool {
		return !isRegistered(l, r, v)
	}) {
		return l, nil
	}
	return c.layout(ctx)
}

// registerVolume registers a new volume of a node, or updates its row if something has changed. It
// returns the volume's number, or 0 if the store does not serve yet or the volume is refused.
func (c *Coordinator) registerVolume(ctx context.Context, l *metapb.Layout, r *coordpb.JoinRequest, v *coordpb.NodeVolume) (uint32, error) {
	row := rowOf(l, v.Incarnation)
	if c.level() < object.LevelFloor || isRegistered(l, r, v) {
		return row.GetNumber(), nil
	}
	if row.GetState() == meta.VolumeRemoved { // saves proposing a command each second that Apply would refuse
		return 0, errs.E("coordinator.Join", errs.Conflict, "volume %d was removed; run minikv node add to bring it back", row.Number)
	}
	registration := &metapb.Command{Op: &metapb.Command_RegisterVolume{RegisterVolume: &metapb.RegisterVolume{
		Id: v.Incarnation, Node: r.Node, Zone: r.Zone, Address: v.Address, Capacity: v.DiskTotal, Weight: weightOf(row, v),
		Format: formatOf(v),
	}}}
	var res *metapb.Result
	err := c.withGoal(ctx, func(l *metapb.Layout, g redundancy.Goal) (err error) {
		if row == nil {
			if err := c.recordGrowth(ctx, l, g, r.Node, v); err != nil {
				return err
			}
		}
		res, err = c.propose(ctx, "coordinator.Join", registration)
		return err
	})
	if err != nil {
		return 0, err
	}
	if row == nil && v.Blobs > 0 && c.locator != nil { // a new volume with blobs may have joined after a restored backup was made
		c.locator.Request()
	}
	c.cfg.Log.Info("volume registered",
		zap.Uint32("volume", res.GetVolume().GetNumber()), zap.String("node", r.Node), zap.String("address", v.Address))
	return res.GetVolume().GetNumber(), nil
}

// weightOf returns the weight that a new volume requests. It returns nil for a known volume, whose
// weight only an operator changes.
func weightOf(row *metapb.VolumeRow, v *coordpb.NodeVolume) *uint64 {
	if row != nil {
		return nil
	}
	return v.Weight
}

// isRegistered reports whether a volume has a row that matches its heartbeat, so that no
// RegisterVolume command is needed.
func isRegistered(l *metapb.Layout, r *coordpb.JoinRequest, v *coordpb.NodeVolume) bool {
	row := rowOf(l, v.Incarnation)
	if row == nil || row.Silent || row.State == meta.VolumeRemoved {
		return false
	}
	samePlace := row.Node == r.Node && row.Zone == r.Zone && row.Address == v.Address
	return samePlace && row.Format >= formatOf(v) && sameSize(row.Capacity, v.DiskTotal)
}

// sameSize reports whether two sizes of a disk differ by at most 1/64. In a shared storage pool
// (ZFS, btrfs), the size of a file system changes whenever others write to the pool. Recording
// every change would cost a log entry and a new layout for all gateways each second.
func sameSize(a, b uint64) bool { return max(a, b)-min(a, b) <= max(a, b)/64 }

// rowOf returns the row of the volume with the given ID, or nil if there is none.
func rowOf(l *metapb.Layout, id []byte) *metapb.VolumeRow {
	for _, row := range l.GetVolumes() {
		if bytes.Equal(row.Id, id) {
			return row
		}
	}
	return nil
}

// propose proposes an internal command, and returns a refusal by the state machine as an error. It
// checks the format level, but not the free disk space.
func (c *Coordinator) propose(ctx context.Context, op string, cmd *metapb.Command) (*metapb.Result, error) {
	if err := c.checkLevel(op, cmd); err != nil {
		return nil, err
	}
	r, err := c.node.Propose(ctx, cmd)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	if r.Failed {
		return r, errs.E(op, errs.Kind(r.Kind), "%s", r.Message)
	}
	return r, nil
}

// Heartbeat returns the cluster's epoch, horizon and layout index. It ignores the request, because
// Join handles the heartbeats of nodes.
func (c *Coordinator) Heartbeat(ctx context.Context, _ *coordpb.HeartbeatRequest) (*coordpb.HeartbeatReply, error) {
	l, err := c.layout(ctx)
	if err != nil {
		return nil, errs.Wrap("coordinator.Heartbeat", err)
	}
	return &coordpb.HeartbeatReply{
		Epoch: l.GetCluster().GetEpoch(), Horizon: l.GetCluster().GetHorizon(), HorizonIndex: l.GetCluster().GetHorizonIndex(),
		LayoutIndex: l.GetCluster().GetLayoutIndex(),
	}, nil
}

// Leads returns nil if this coordinator is the leader and has applied all entries of earlier terms.
// Unlike Ready, it does not require a cluster to exist.
func (c *Coordinator) Leads() error {
	_, err := c.node.Ready()
	return err
}

// ID returns this coordinator's incarnation, which is its Raft server ID, as 32 hexadecimal digits.
func (c *Coordinator) ID() string { return string(c.node.ID()) }

// Formed reports whether this coordinator has ever been part of a Raft group.
func (c *Coordinator) Formed() bool { return c.node.Formed() }

// Form bootstraps a Raft group with the given voters; see consensus.Node.Form.
func (c *Coordinator) Form(voters []consensus.Member) error {
	err := c.node.Form(voters)
	if err == nil {
		c.cfg.Log.Info("the Raft group was formed", zap.Int("voters", len(voters)))
		c.node.Stand()
	}
	return err
}

// Members returns the members of the Raft group.
func (c *Coordinator) Members() ([]consensus.Member, error) { return c.node.Members() }

// Promote makes a member a voter.
func (c *Coordinator) Promote(m consensus.Member) error { return c.node.Promote(m) }

// Readdress changes the address of a member of the Raft group.
func (c *Coordinator) Readdress(id, addr string) error { return c.node.Readdress(id, addr) }

// Confirm returns nil if this coordinator has the given incarnation and is in the given Raft term.
func (c *Coordinator) Confirm(incarnation string, term uint64) error {
	return c.node.Confirm(incarnation, term)
}

// CurrentTerm returns this coordinator's incarnation and Raft term. They accompany the reads that
// this node forwards to the leader; see ConfirmedBy.
func (c *Coordinator) CurrentTerm() (incarnation string, term uint64) { return c.node.CurrentTerm() }

// ConfirmedBy counts the term of a coordinator that has forwarded some reads as its confirmation of
// this leader. If that completes a majority, it returns true and a context to use for exactly those
// reads.
func (c *Coordinator) ConfirmedBy(ctx context.Context, incarnation string, term uint64) (context.Context, bool) {
	return c.node.ConfirmedBy(ctx, incarnation, term)
}

// StepDown transfers leadership to another coordinator, if there is one.
func (c *Coordinator) StepDown() error { return c.node.StepDown() }
