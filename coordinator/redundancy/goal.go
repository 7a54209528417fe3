package redundancy

import (
	"cmp"

	"minikv/coordinator/meta"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// settingDefault is the value of the setting replication if no node sets it.
const settingDefault = 3

// Goal is the replication factor that a store has, and the one that it should have.
type Goal struct {
	Record
	Factor uint32
	Target uint32 // never below Factor

	Setting     uint32 // the highest value of the setting replication that a node sets
	VolumeNodes uint32 // the nodes with volumes that take shards, or will when they return
}

// GoalOf returns the goal of a store with the given layout, record and nodes.
func GoalOf(l *metapb.Layout, r Record, nodes []*coordpb.KnownNode) Goal {
	g := Goal{Record: r, VolumeNodes: uint32(len(NodesWithVolumes(l)))}
	if len(l.GetPools()) > 0 {
		g.Factor = l.Pools[0].Replication
	}
	for _, n := range nodes {
		g.Setting = max(g.Setting, n.Info.GetReplication())
	}
	g.Setting = cmp.Or(g.Setting, settingDefault)
	g.Target = max(g.Factor, r.LoweredFrom)
	if r.Chosen == 0 {
		g.Target = max(g.Target, min(g.Setting, g.VolumeNodes))
	}
	return g
}

// NodesWithVolumes returns the nodes that count toward the target. A node that is down still does.
func NodesWithVolumes(l *metapb.Layout) map[string]bool {
	nodes := map[string]bool{}
	for _, v := range l.GetVolumes() {
		hasWeight := v.Weight == nil || *v.Weight > 0
		if meta.TakesShards(v) || (v.Silent && hasWeight) {
			nodes[v.Node] = true
		}
	}
	return nodes
}

// IsDecided reports whether an operator has set the factor, so that nothing may raise it.
func (g *Goal) IsDecided() bool { return g.Chosen > 0 || g.IsLowered() }

// Growth returns the factor to which new nodes raise the store, or 0 if there is none.
func (g *Goal) Growth() uint32 {
	to := min(g.GrowTo, g.Target)
	if g.IsDecided() || to <= g.Factor {
		return 0
	}
	return to
}

// WithNewNode returns the value of GrowTo once one more node has a volume. The factor follows only
// if too few nodes have kept it low, because a factor below the target may be a choice that an
// older release has not recorded.
func (g *Goal) WithNewNode() uint32 {
	to := min(g.Setting, g.VolumeNodes+1)
	wasAtTarget := max(g.Factor, g.GrowTo) >= g.Target
	if g.IsDecided() || !wasAtTarget || to <= g.Factor {
		return g.GrowTo
	}
	return to
}

// HoldsReplicas reports whether rebalancing must leave the replicas where they are. It would spread
// the only copies over more nodes, or give replicas to a volume that has just failed.
func (g *Goal) HoldsReplicas() bool { return g.IsLowered() || (g.Factor == 1 && g.Target > 1) }
