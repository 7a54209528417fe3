package rebalance

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"minikv/coordinator/redundancy"
	"minikv/proto/metapb"
)

// readGoal saves the store's goal for the plans of a step, and of the time until the next one.
func (m *Mover) readGoal(ctx context.Context, l *metapb.Layout) error {
	if m.cfg.Goal == nil {
		return nil
	}
	g, err := m.cfg.Goal(ctx, l)
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.goal = g
	return nil
}

// grow raises the replication factor that new nodes allow, once all its moves can finish. It also
// finds out whether the replicas of the target would fit.
func (m *Mover) grow(ctx context.Context, f *facts) error {
	isFull := func(b Block) bool { return b.Kind == CauseFull }
	noRoom := f.goal.Target > f.goal.Factor && slices.ContainsFunc(f.planFor(f.goal.Target).blocks, isFull)
	m.mu.Lock()
	m.progress.NoRoomForTarget = noRoom
	m.mu.Unlock()

	to := f.goal.Growth()
	if to == 0 || f.measuring || f.planFor(to).blocked > 0 {
		return nil
	}
	return m.cfg.Raise(ctx, to)
}

// planFor plans the required moves as if the store had the given replication factor.
func (f *facts) planFor(factor uint32) *plan {
	l, raised := f.layout, *f
	raised.layout = &metapb.Layout{Cluster: l.Cluster, Pools: slices.Clone(l.Pools), Volumes: l.Volumes, Shards: l.Shards, Slots: l.Slots}
	raised.layout.Pools[0] = proto.CloneOf(l.Pools[0])
	raised.layout.Pools[0].Replication = factor
	return raised.plan(false)
}

// heldNotes returns a note if the goal keeps rebalancing from moving replicas.
func heldNotes(g *redundancy.Goal) []string {
	if !g.HoldsReplicas() {
		return nil
	}
	return []string{"the rebalancing of replicas waits until the replication factor is raised or accepted"}
}
