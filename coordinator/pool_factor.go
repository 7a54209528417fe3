package coordinator

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"go.uber.org/zap"

	"minikv/coordinator/meta"
	"minikv/coordinator/redundancy"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// ReplicationChange is an operator's request to change the replication factor of a pool.
type ReplicationChange struct {
	Pool, Replication uint32
	Fewer             bool // confirms a lower factor, which deletes copies of all data
	Crowded           bool // allows replicas of a shard to share a node
	Accept            bool // the factor is meant to stay, whatever the target is

	// Outage is nil unless some volumes have failed. A lower factor then counts as temporary.
	Outage *Outage
}

// Outage describes the volumes that are left while others have failed.
type Outage struct {
	Responding []uint32
	Refusing   []uint32 // those of Responding that accept no writes
}

// SetReplication changes the replication factor of a pool, and returns any warnings for the
// operator. Shard moves then bring the shards to the new factor one by one. It returns errs.Invalid
// if there is no such pool or the factor is out of range. It returns errs.Conflict if there are too
// few volumes or nodes, or if a lower factor is not confirmed.
func (t *Topology) SetReplication(ctx context.Context, q ReplicationChange) (warnings []string, err error) {
	const op = "coordinator.SetReplication"
	err = t.withGoal(ctx, func(l *metapb.Layout, g redundancy.Goal) error {
		if warnings, err = t.checkChange(l, q); err != nil {
			return err
		}
		// The record comes first, so that no move and no crash meets a lower factor without it.
		if q.startsLowering(&g) {
			warnings = append(warnings, t.recordLowering(ctx, l, &g, q)...)
		}
		if err := t.changeFactor(ctx, g.Factor, q.Replication); err != nil {
			return err
		}
		return t.recordChange(ctx, &g, q)
	})
	return warnings, errs.Wrap(op, err)
}

// RaiseReplication raises the replication factor after disks or nodes were added. It does nothing
// if an operator has chosen or lowered the factor.
func (t *Topology) RaiseReplication(ctx context.Context, to uint32) error {
	return errs.Wrap("coordinator.RaiseReplication", t.withGoal(ctx, func(l *metapb.Layout, g redundancy.Goal) error {
		if g.IsDecided() || to <= g.Factor {
			return nil
		}
		if _, err := t.checkChange(l, ReplicationChange{Replication: to, Crowded: true}); err != nil {
			return err
		}
		return t.changeFactor(ctx, g.Factor, to)
	}))
}

func (t *Topology) changeFactor(ctx context.Context, from, to uint32) error {
	if from == to {
		return nil
	}
	change := &metapb.SetReplication{From: from, Replication: to}
	if _, err := t.meta.propose(ctx, "", &metapb.Command{Op: &metapb.Command_SetReplication{SetReplication: change}}); err != nil {
		return err
	}
	t.cfg.Log.Info("the replication factor was changed", zap.Uint32("from", from), zap.Uint32("to", to))
	t.refreshLayout(ctx)
	return nil
}

// startsLowering reports whether q lowers the factor during an outage. A repeated order counts only
// if the earlier one relies on a volume that has failed since.
func (q *ReplicationChange) startsLowering(g *redundancy.Goal) bool {
	if q.Outage == nil || q.Replication > g.Factor {
		return false
	}
	hasFailed := func(v uint32) bool { return !slices.Contains(q.Outage.Responding, v) }
	return q.Replication < g.Factor || (g.IsLowered() && slices.ContainsFunc(g.Kept, hasFailed))
}

// recordLowering stores the factor to return to and the volumes to keep, and returns warnings for
// the operator. A failure must not keep the store from resuming writes.
func (t *Topology) recordLowering(ctx context.Context, l *metapb.Layout, g *redundancy.Goal, q ReplicationChange) []string {
	from := max(g.Factor, g.LoweredFrom)
	raise := fmt.Sprintf("once the volumes are back, run minikv pool set-replication %d", from)
	if err := t.storeLowering(ctx, l, g, from, q); err != nil {
		return []string{raise + "; the status cannot remind you: " + errs.Plain(err)}
	}
	if q.Accept {
		return nil
	}
	return []string{raise + "; the status stays degraded until then"}
}

func (t *Topology) storeLowering(ctx context.Context, l *metapb.Layout, g *redundancy.Goal, from uint32, q ReplicationChange) error {
	if err := t.storeDocument(ctx, object.LoweredReplicationDocument, []byte(strconv.Itoa(int(from)))); err != nil {
		return err
	}
	stored, err := redundancy.Read(ctx, t.meta.Read, l)
	if err != nil {
		return err
	}
	g.LoweredFrom, g.Lowering = from, stored.Lowering
	g.Kept, g.Refusing = q.Outage.keptOf(g.Kept, q.Replication), q.Outage.Refusing
	return t.storeRecord(ctx, &g.Record)
}

// keptOf returns the volumes that a lowering to the given factor keeps. A volume that an earlier
// lowering has given up is kept only if too few others respond.
func (o *Outage) keptOf(earlier []uint32, factor uint32) []uint32 {
	still := slices.DeleteFunc(slices.Clone(earlier), func(v uint32) bool { return !slices.Contains(o.Responding, v) })
	if len(still) >= int(factor) {
		return still
	}
	return o.Responding
}

// recordChange stores what the change q means for the goal g from before it. A factor that only
// meets the target is no choice, so the store still follows new nodes.
func (t *Topology) recordChange(ctx context.Context, g *redundancy.Goal, q ReplicationChange) error {
	lowers := q.Replication < g.Factor
	deliberate := q.Accept || (lowers && q.Outage == nil)
	staysLowered := !deliberate && (lowers || q.Replication < g.LoweredFrom)
	if staysLowered {
		return nil
	}
	r := g.Record
	r.GrowTo, r.Lowering = 0, 0
	if deliberate || (q.Replication != g.Target && q.Replication != g.LoweredFrom) {
		r.Chosen = q.Replication
	}
	if q.Replication > g.Factor || (lowers && q.Outage == nil) {
		r.Kept, r.Refusing = nil, nil
	}
	if g.Lowering != 0 {
		if err := t.storeDocument(ctx, object.LoweredReplicationDocument, nil); err != nil {
			return err
		}
	}
	return t.storeRecord(ctx, &r)
}

func (t *Topology) storeRecord(ctx context.Context, r *redundancy.Record) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return t.storeDocument(ctx, redundancy.Document, text)
}

func (t *Topology) storeDocument(ctx context.Context, name string, text []byte) error {
	set := &metapb.SetStoreDocument{Name: name, Document: text}
	_, err := t.meta.propose(ctx, "", &metapb.Command{Op: &metapb.Command_SetStoreDocument{SetStoreDocument: set}})
	return err
}

// checkChange returns an error if q cannot be carried out, and otherwise any warnings about it.
func (t *Topology) checkChange(l *metapb.Layout, q ReplicationChange) (warnings []string, err error) {
	if !slices.ContainsFunc(l.GetPools(), func(p *metapb.PoolRow) bool { return p.Pool == q.Pool }) {
		return nil, errs.E("", errs.Invalid, "there is no pool %d", q.Pool)
	}
	switch was := l.Pools[0].Replication; {
	case q.Pool != 0:
		return nil, errs.E("", errs.Invalid, "pool %d is erasure-coded (%v) and has no replicas; minikv pool add creates one with another code", q.Pool, object.Code(q.Pool))
	case t.cfg.Moves == nil && q.Replication > 1:
		return nil, errs.E("", errs.Conflict, "this is a single-process store with one volume, so it has 1 replica of each blob; %d replicas need as many disks (minikv disk add), or a cluster, created with --node and --cluster", q.Replication)
	case q.Replication < 1 || q.Replication > meta.ReplicationMax:
		return nil, errs.E("", errs.Invalid, "a pool has 1 to %d replicas of each blob, not %d", meta.ReplicationMax, q.Replication)
	case q.Replication == was:
		return nil, nil
	case q.Replication < was && !q.Fewer:
		return nil, errs.E("", errs.Conflict, "going from %d replicas to %d deletes copies of all data: add --yes to confirm", was, q.Replication)
	}
	return t.checkReplicationFits(l, q)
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
		why := whyNoShards(v)
		if why == "" && v.Health == Suspect && q.Replication > l.Pools[0].Replication { // writes would wait for it
			why = "does not respond"
		}
		if why != "" {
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
