package coordinator

import (
	"context"
	"fmt"
	"slices"

	"go.uber.org/zap"

	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// ReplicationChange is a request to change the replication factor of a pool.
type ReplicationChange struct {
	Pool, Replication uint32
	Fewer             bool // confirms a lower factor, which deletes copies of all data
	Crowded           bool // allows replicas of a shard to share a node

	Outage bool // a volume does not respond, so a lower factor counts as temporary
	Accept bool // the factor is meant to stay, even if it is or was lowered during an outage
}

// SetReplication changes the replication factor of a pool, and returns any warnings for the
// operator. Shard moves then bring the shards to the new factor one by one. It returns errs.Invalid
// if there is no such pool or the factor is out of range. It returns errs.Conflict if there are too
// few volumes or nodes, or if a lower factor is not confirmed.
func (t *Topology) SetReplication(ctx context.Context, q ReplicationChange) (warnings []string, err error) {
	const op = "coordinator.SetReplication"
	l, err := t.meta.layout(ctx)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	i := slices.IndexFunc(l.GetPools(), func(p *metapb.PoolRow) bool { return p.Pool == q.Pool })
	if i < 0 {
		return nil, errs.E(op, errs.Invalid, "there is no pool %d", q.Pool)
	}
	if q.Pool != 0 {
		return nil, errs.E(op, errs.Invalid, "pool %d is erasure-coded (%v) and has no replicas; minikv pool add creates one with another code", q.Pool, object.Code(q.Pool))
	}
	was := l.Pools[i].Replication
	if t.cfg.Moves == nil && q.Replication > 1 {
		return nil, errs.E(op, errs.Conflict, "this is a single-process store with one volume, so it has 1 replica of each blob; %d replicas need as many disks (minikv disk add), or a cluster, created with --node and --cluster", q.Replication)
	}
	if q.Replication < 1 || q.Replication > meta.ReplicationMax {
		return nil, errs.E(op, errs.Invalid, "a pool has 1 to %d replicas of each blob, not %d", meta.ReplicationMax, q.Replication)
	}
	if q.Replication == was {
		return nil, t.forgetLowering(ctx, l, q, was)
	}
	if q.Replication < was && !q.Fewer {
		return nil, errs.E(op, errs.Conflict, "going from %d replicas to %d deletes copies of all data: add --yes to confirm", was, q.Replication)
	}
	if warnings, err = t.checkReplicationFits(l, q); err != nil {
		return nil, errs.Wrap(op, err)
	}
	// The record comes first, so that a crash cannot leave a lower factor without it.
	if q.Replication < was && q.Outage && !q.Accept {
		warnings = append(warnings, t.recordLowering(ctx, l, was))
	}
	_, err = t.meta.propose(ctx, op, &metapb.Command{Op: &metapb.Command_SetReplication{SetReplication: &metapb.SetReplication{
		Pool: q.Pool, From: was, Replication: q.Replication,
	}}})
	if err != nil {
		return nil, err
	}
	t.cfg.Log.Info("a pool's replication was changed", zap.Uint32("pool", q.Pool), zap.Uint32("from", was), zap.Uint32("to", q.Replication))
	t.refreshLayout(ctx)
	return warnings, t.forgetLowering(ctx, l, q, was)
}

// checkReplicationFits returns errs.Conflict if too few volumes are up and accept shards for the
// requested replication factor, or if they are on too few nodes.
func (t *Topology) checkReplicationFits(l *metapb.Layout, q ReplicationChange) (warnings []string, err error) {
	nodes, zones := map[string]bool{}, map[string]bool{}
	takes := 0
	var others []string
	for _, v := range t.volumeStatuses(l, nil) {
		if v.Row.State == meta.VolumeRemoved {
			continue
		}
		if why := whyNoShards(v); why != "" {
			others = append(others, fmt.Sprintf("volume %d on %s %s", v.Row.Number, v.Row.Node, why))
			continue
		}
		takes++
		nodes[v.Row.Node] = true
		if v.Row.Zone != "" {
			zones[v.Row.Zone] = true
		} else {
			zones["\x00"+v.Row.Node] = true
		}
	}
	n := int(q.Replication)
	onOtherNode := func(v *metapb.VolumeRow) bool { return v.State != meta.VolumeRemoved && !nodes[v.Node] }
	switch {
	case takes < n:
		return nil, errs.E("", errs.Conflict, "%d volumes are up and accept shards%s, but %d replicas need as many volumes: add disks or nodes first", takes, inBrackets(others), n)
	case len(nodes) == 1 && !slices.ContainsFunc(l.Volumes, onOtherNode):
		// On a single machine, replicas only protect against the loss of disks, so they may share the
		// node.
	case len(nodes) < n && !q.Crowded:
		return nil, errs.E("", errs.Conflict, "%d replicas on %d nodes: replicas of a shard would share a node and be lost together; add nodes, or use --force", n, len(nodes))
	case len(nodes) < n:
		warnings = append(warnings, fmt.Sprintf("%d replicas are on %d nodes: replicas of a shard share a node", n, len(nodes)))
	case len(zones) < n:
		warnings = append(warnings, fmt.Sprintf("%d replicas are in %d zones: replicas of a shard share a zone", n, len(zones)))
	}
	return warnings, nil
}

// whyNoShards explains why a volume cannot get shards at present. It returns "" if it can.
func whyNoShards(v VolumeStatus) string {
	switch {
	case v.Row.State != meta.VolumeIn:
		return "is " + meta.VolumeStateText(v.Row.State)
	case !meta.TakesShards(v.Row):
		return "has weight 0"
	case v.Health == Down:
		return "is down"
	}
	return ""
}

// SetWeight sets the weight, which is the share of the shards, of the volumes that a node's name or
// a volume's number selects. The weight has the same unit as a capacity, and nil means the volume's
// capacity. A volume with weight 0 gets no new shards, but keeps its present ones until a
// rebalancing. SetWeight returns errs.Conflict if too few other volumes would accept shards.
func (t *Topology) SetWeight(ctx context.Context, name string, weight *uint64) error {
	const op = "coordinator.SetWeight"
	l, err := t.meta.layout(ctx)
	if err != nil {
		return errs.Wrap(op, err)
	}
	rows, err := volumesOf(l, name)
	if err != nil {
		return errs.Wrap(op, err)
	}
	if weight != nil && *weight == 0 {
		if err := checkEnoughVolumesRemain(op, l, rows); err != nil {
			return err
		}
	}
	for _, row := range rows {
		_, err := t.meta.propose(ctx, op, &metapb.Command{Op: &metapb.Command_SetVolumeWeight{SetVolumeWeight: &metapb.SetVolumeWeight{
			Number: row.Number, Weight: weight,
		}}})
		if err != nil {
			return err
		}
		t.cfg.Log.Info("a volume's weight was changed",
			zap.Uint32("volume", row.Number), zap.String("node", row.Node), zap.Uint64p("weight", weight))
	}
	t.refreshLayout(ctx)
	return nil
}

// refreshLayout reads the layout into the leader's cache, so that health reports reflect a change
// that was just made.
func (t *Topology) refreshLayout(ctx context.Context) {
	if now, err := t.meta.layout(ctx); err == nil {
		t.heartbeats.Keep(now)
	}
}
