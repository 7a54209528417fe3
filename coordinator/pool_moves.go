package coordinator

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/meta"
	"minikv/coordinator/rebalance"
	"minikv/coordinator/repair"
	"minikv/internal/errs"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// runMover carries out shard moves until ctx ends, and waits for the running ones to stop.
func (t *Topology) runMover(ctx context.Context) {
	// Wait for a layout first. Without one, every volume would count as down, so moves would be
	// canceled and shards would seem empty.
	for t.refreshLayout(ctx); t.heartbeats.Layout() == nil; t.refreshLayout(ctx) {
		select {
		case <-t.cfg.Clock.After(watchEvery):
		case <-ctx.Done():
			return
		}
	}
	cfg := rebalance.Config{
		Log: t.cfg.Log.Named("moves"), Clock: t.cfg.Clock, Up: t.isUsable, Started: t.startedAt, Spread: t.cfg.Spread, Policy: t.cfg.Balance,
		Report: t.lastHeartbeat, Probe: t.cfg.Probe, Replaced: t.replaced,
		Goal: t.goal, Raise: t.RaiseReplication, Idle: t.idle, Applied: t.applied,
	}
	if t.cfg.Care != nil {
		cfg.Digests = t.cfg.Care.Digests
	}
	m := rebalance.New(t.meta.metadataAfterSearch(), t.cfg.Moves, cfg)
	t.mover.Store(m)
	defer t.mover.Store(nil)
	m.Run(ctx)
}

// isUsable reports whether shard moves may rely on a volume. It must not be down, and if it was
// declared lost, it must not be suspect either.
func (t *Topology) isUsable(number uint32) bool {
	for _, row := range t.heartbeats.Layout().GetVolumes() {
		if row.Number == number {
			health := t.healthOf(t.heartbeats.Silent(row.Id, t.cfg.Clock.Now()))
			inProcess := row.Address == ""
			onlySuspect := health == Suspect && !meta.DeclaredLost(row)
			return inProcess || health == Up || onlySuspect
		}
	}
	return false
}

// lastHeartbeat returns the last heartbeat of a volume and its time. The heartbeat is nil if it is
// too old, and empty for a volume in this process, which sends none.
func (t *Topology) lastHeartbeat(row *metapb.VolumeRow) (*coordpb.NodeVolume, time.Time) {
	if row.Address == "" {
		return &coordpb.NodeVolume{}, time.Time{}
	}
	now := t.cfg.Clock.Now()
	_, v := t.heartbeats.Silent(row.Id, now)
	if now.Sub(v.At) > t.cfg.DownAfter { // too old, for example from an earlier term
		return nil, v.At
	}
	return v.Last, v.At
}

// slowVolumes returns the volumes that gateways should avoid.
func (t *Topology) slowVolumes() []uint32 {
	if m := t.mover.Load(); m != nil {
		return m.Slow()
	}
	return nil
}

// claimedVolumes returns the volumes whose free space a rebuild needs.
func (t *Topology) claimedVolumes() []uint32 {
	if m := t.mover.Load(); m != nil {
		return m.Claimed()
	}
	return nil
}

// RebalancePlan returns the moves that a rebalancing would make. The plan is empty for a single
// process with one volume.
func (t *Topology) RebalancePlan(ctx context.Context) (rebalance.Preview, error) {
	const op = "coordinator.RebalancePlan"
	l, err := t.meta.layout(ctx)
	if err != nil || t.cfg.Moves == nil {
		return rebalance.Preview{}, errs.Wrap(op, err)
	}
	m := t.mover.Load()
	if m == nil {
		return rebalance.Preview{}, errs.E(op, errs.Unavailable, "leadership has just changed: try again")
	}
	return m.Preview(ctx, l)
}

// Moves returns the progress of shard moves. The result is false if this coordinator is not the
// leader, or if the store never moves shards.
func (t *Topology) Moves() (rebalance.Progress, bool) {
	m := t.mover.Load()
	if m == nil {
		return rebalance.Progress{}, false
	}
	return m.Progress(), true
}

// VolumeCounts counts the volumes by state and health, using the cached layout. It returns nil if
// this coordinator is not the leader, or has not read the layout yet.
func (t *Topology) VolumeCounts() map[string]map[Health]int {
	l := t.heartbeats.Layout()
	if l == nil || t.mover.Load() == nil {
		return nil
	}
	out := map[string]map[Health]int{}
	for _, v := range t.volumeStatuses(l, nil) {
		state := meta.VolumeStateText(v.Row.State)
		if out[state] == nil {
			out[state] = map[Health]int{}
		}
		out[state][v.Health]++
	}
	return out
}

// Rebalance changes the rebalancing settings, and returns the resulting settings and the progress
// of moves. An empty change only queries them.
func (t *Topology) Rebalance(ctx context.Context, change *metapb.SetRebalance) (*metapb.RebalanceRow, rebalance.Progress, error) {
	const op = "coordinator.Rebalance"
	if t.cfg.Moves == nil {
		return nil, rebalance.Progress{}, errs.E(op, errs.Unsupported, "this is a single-process store: there are no shards to move")
	}
	if change.Running != nil || change.Paused != nil || change.BytesPerSecond != nil {
		if _, err := t.meta.propose(ctx, op, &metapb.Command{Op: &metapb.Command_SetRebalance{SetRebalance: change}}); err != nil {
			return nil, rebalance.Progress{}, err
		}
	}
	l, err := t.meta.layout(ctx)
	if err != nil {
		return nil, rebalance.Progress{}, errs.Wrap(op, err)
	}
	m := t.mover.Load()
	if m == nil {
		return nil, rebalance.Progress{}, errs.E(op, errs.Unavailable, "leadership has just changed: try again")
	}
	return l.GetRebalance(), m.ProgressOf(l), nil
}

// volumesOf returns the volumes of the node with the given name, or else the volume with that
// number. A "#" before a number keeps it from matching a node that is named like the number.
func volumesOf(l *metapb.Layout, name string) ([]*metapb.VolumeRow, error) {
	var out []*metapb.VolumeRow
	for _, row := range l.GetVolumes() {
		if row.Node == name {
			out = append(out, row)
		}
	}
	if n, err := strconv.ParseUint(strings.TrimPrefix(name, "#"), 10, 32); err == nil && len(out) == 0 {
		for _, row := range l.GetVolumes() {
			if uint64(row.Number) == n {
				out = append(out, row)
			}
		}
	}
	if v := l.GetVolumes(); len(out) == 0 && len(v) == 1 && v[0].Node == "" {
		return nil, errs.E("coordinator.Volumes", errs.Invalid, "this is a single-process store with one volume; create a cluster with --node and --cluster")
	}
	if len(out) == 0 {
		return nil, errs.E("coordinator.Volumes", errs.Invalid, "no volume is on a node %q, and none has that number", name)
	}
	return out, nil
}

// checkEnoughVolumesRemain returns errs.Conflict if the volumes other than those in without are too
// few to hold all replicas, or cannot take over the slots of those volumes.
func checkEnoughVolumesRemain(op string, l *metapb.Layout, without []*metapb.VolumeRow) error {
	left := 0
	for _, row := range l.Volumes {
		if meta.TakesShards(row) && !slices.Contains(without, row) {
			left++
		}
	}
	if need := int(l.GetPools()[0].GetReplication()); left < need {
		return errs.E(op, errs.Conflict, "only %d volumes would be left to hold shards, but blobs have %d replicas: add a disk or a node first", left, need)
	}
	return checkSlotsCanLeave(op, l, without)
}

// AddNode returns drained, lost or removed volumes to the state "in". name is a node's name or a
// volume's number. New nodes do not need it, because they register themselves.
func (t *Topology) AddNode(ctx context.Context, name string) error {
	return t.setStates(ctx, "coordinator.AddNode", name, meta.VolumeIn, func(*metapb.Layout, []*metapb.VolumeRow) error { return nil })
}

// DrainNode starts moving all shards off the volumes of a node, which keep serving until that is
// done. It returns errs.Conflict if the remaining volumes cannot hold every replica.
func (t *Topology) DrainNode(ctx context.Context, name string) error {
	const op = "coordinator.DrainNode"
	return t.setStates(ctx, op, name, meta.VolumeDraining, func(l *metapb.Layout, rows []*metapb.VolumeRow) error {
		if err := checkEnoughVolumesRemain(op, l, rows); err != nil {
			return err
		}
		for _, row := range rows {
			if row.State == meta.VolumeRemoved {
				return errs.E(op, errs.Conflict, "volume %d was removed", row.Number)
			}
		}
		return nil
	})
}

// RemoveNode permanently removes the volumes of a node, and returns the blobs of which they have
// the only known good copies. It returns errs.Conflict if the volumes still hold shards or such
// blobs. With force, it does so only if a shard would have no replica left, or a stripe too few
// pieces.
//
// If force leaves a shard without a quorum, the volumes must be down. They are then declared lost,
// and are removed once their shards have been rebuilt from the last replicas.
func (t *Topology) RemoveNode(ctx context.Context, name string, force bool) (lost repair.Last, err error) {
	const op = "coordinator.RemoveNode"
	l, rows, err := t.volumesNamed(ctx, name)
	if err != nil {
		return lost, errs.Wrap(op, err)
	}
	removing := func(v uint32) bool {
		return slices.ContainsFunc(rows, func(r *metapb.VolumeRow) bool { return r.Number == v })
	}
	if lost, err = repair.LastCopies(ctx, t.meta, removing); err != nil {
		return lost, errs.Wrap(op, err)
	}
	if !force && lost.Count > 0 {
		return lost, errs.E(op, errs.Conflict, "%s has the only known good copy of %s: wait until they are repaired, or use --force and lose them", name, &lost)
	}
	if !force {
		if err := t.checkKeptCopiesVerified(ctx, l, name, removing); err != nil {
			return lost, errs.Wrap(op, err)
		}
	}
	quorum := true
	if force {
		if quorum, err = t.leavesQuorum(l, removing); err != nil {
			return lost, errs.Wrap(op, err)
		}
		if lost.Count > 0 {
			t.cfg.Log.Error("forcibly removing a node that has the only good copies of blobs", zap.String("node", name), zap.Stringer("lost", &lost))
		}
	}
	for _, row := range rows {
		switch {
		case row.State == meta.VolumeRemoved:
		case quorum:
			err = t.setState(ctx, op, row, meta.VolumeRemoved, force)
		default:
			err = t.declareLost(ctx, op, row)
		}
		if err != nil {
			return lost, err
		}
	}
	return lost, nil
}

// checkKeptCopiesVerified returns errs.Conflict if a selected volume has the second copy of a shard
// that an outage has left with one member, because nothing has read that member's copy (B12).
func (t *Topology) checkKeptCopiesVerified(ctx context.Context, l *metapb.Layout, name string, removing func(uint32) bool) error {
	g, err := t.goal(ctx, l)
	if err != nil || len(g.Kept) == 0 {
		return err
	}
	wasDropped := func(v uint32) bool {
		return removing(v) && (!slices.Contains(g.Kept, v) || slices.Contains(g.Refusing, v))
	}
	for _, s := range l.Shards {
		if len(s.Members) == 1 && slices.ContainsFunc(s.Leaving, wasDropped) {
			return errs.E("", errs.Conflict, "%s has the second copy of the data from before the outage, and the remaining one may be damaged: "+
				"check that with minikv verify --deep, and then add --force", name)
		}
	}
	return nil
}

// leavesQuorum reports whether every shard keeps a quorum of live members if the selected volumes
// are removed. It returns errs.Conflict if a shard would have no live replica, if a stripe would
// have fewer than k pieces, or if a shard would lose its quorum through the removal of a working
// volume.
func (t *Topology) leavesQuorum(l *metapb.Layout, removing func(uint32) bool) (bool, error) {
	volumes := map[uint32]VolumeStatus{}
	heard := map[string]time.Time{} // time of each node's last heartbeat
	for _, v := range t.volumeStatuses(l, nil) {
		volumes[v.Row.Number] = v
		if v.Heard.After(heard[v.Row.Node]) {
			heard[v.Row.Node] = v.Heard
		}
	}
	all := true
	for _, s := range l.Shards {
		affected := slices.ContainsFunc(s.Joining, removing)
		works := false       // a member to be removed is up, and was in its node's last heartbeat
		live, voting := 0, 0 // among the members that stay
		for _, number := range s.Members {
			switch v := volumes[number]; {
			case removing(number):
				affected = true
				if !works {
					works = v.Health == Up && v.Row.State != meta.VolumeRemoved && v.Heard.Equal(heard[v.Row.Node])
				}
			case v.Health != Down && v.Row.GetState() != meta.VolumeRemoved:
				live++
				if v.Row.GetState() < meta.VolumeOut {
					voting++
				}
			}
		}
		switch quorum := meta.Quorum(len(s.Members)); {
		case !affected || voting >= quorum:
		case works:
			return false, errs.E("", errs.Conflict, "shard %d would have %d live replicas; a quorum is %d: drain a volume that works instead. "+
				"If the volume has just stopped or the leader is new, try again in %v", s.Shard, voting, quorum, suspectAfter)
		case live == 0:
			return false, errs.E("", errs.Conflict, "shard %d would have no live replica: bring one of its volumes back", s.Shard)
		default:
			all = false
		}
	}
	return all, t.checkPiecesRemain(l, removing)
}

// volumesNamed returns the layout, and the volumes that a node's name or a volume's number selects.
// It omits removed volumes, unless all selected volumes are removed.
func (t *Topology) volumesNamed(ctx context.Context, name string) (*metapb.Layout, []*metapb.VolumeRow, error) {
	l, err := t.meta.layout(ctx)
	if err != nil {
		return nil, nil, err
	}
	rows, err := volumesOf(l, name)
	if some := slices.DeleteFunc(slices.Clone(rows), func(r *metapb.VolumeRow) bool { return r.State == meta.VolumeRemoved }); len(some) > 0 {
		rows = some
	}
	return l, rows, err
}

// setStates changes the state of the volumes that name selects, with one command for each, unless
// check returns an error.
func (t *Topology) setStates(ctx context.Context, op, name string, to uint32, check func(*metapb.Layout, []*metapb.VolumeRow) error) error {
	l, rows, err := t.volumesNamed(ctx, name)
	if err != nil {
		return errs.Wrap(op, err)
	}
	if err := check(l, rows); err != nil {
		return err
	}
	for _, row := range rows {
		if row.State == to {
			continue
		}
		if err := t.setState(ctx, op, row, to, false); err != nil {
			return err
		}
	}
	return nil
}

// setState changes the state of a volume on behalf of an operator.
func (t *Topology) setState(ctx context.Context, op string, row *metapb.VolumeRow, to uint32, force bool) error {
	_, err := t.meta.propose(ctx, op, &metapb.Command{Op: &metapb.Command_SetVolumeState{SetVolumeState: &metapb.SetVolumeState{
		Number: row.Number, From: row.State, To: to, Force: force,
	}}})
	if err != nil {
		return err
	}
	t.cfg.Log.Info("a volume's state was changed", zap.Uint32("volume", row.Number), zap.String("node", row.Node),
		zap.Uint32("from", row.State), zap.Uint32("to", to))
	t.refreshLayout(ctx)
	return nil
}
