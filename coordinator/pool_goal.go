package coordinator

import (
	"context"
	"slices"
	"time"

	"minikv/coordinator/consensus"
	"minikv/coordinator/redundancy"
	"minikv/internal/errs"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// This file keeps the store's redundancy.Record in step with its nodes and voters.

// goal returns the goal of the store. It reads no other coordinator, so the caller must have read l
// as the leader.
func (t *Topology) goal(ctx context.Context, l *metapb.Layout) (redundancy.Goal, error) {
	r, err := redundancy.Read(ctx, t.meta.glance, l)
	return redundancy.GoalOf(l, r, t.nodes.All(t.cfg.Clock.Now())), err
}

// withGoal calls change with the current layout and goal. No other call runs meanwhile.
func (t *Topology) withGoal(ctx context.Context, change func(*metapb.Layout, redundancy.Goal) error) error {
	t.goalMu.Lock()
	defer t.goalMu.Unlock()
	l, err := t.meta.layout(ctx)
	if err != nil {
		return err
	}
	g, err := t.goal(ctx, l)
	if err != nil {
		return err
	}
	return change(l, g)
}

// glance answers q from this coordinator's rows, which may be stale.
func (c *Coordinator) glance(_ context.Context, q *metapb.Query) (*metapb.Answer, error) {
	return c.node.Glance(q)
}

// recordGrowth lets the replication factor follow a new volume, if that is the first of its node.
// A store that cannot record that still takes the volume, and its status names the missing step.
func (t *Topology) recordGrowth(ctx context.Context, l *metapb.Layout, g redundancy.Goal, node string, v *coordpb.NodeVolume) error {
	takesShards := v.Weight == nil || *v.Weight > 0
	isNewNode := takesShards && !redundancy.NodesWithVolumes(l)[node]
	to := g.WithNewNode()
	if !isNewNode || to == g.GrowTo {
		return nil
	}
	g.GrowTo = to
	return t.storeRecord(ctx, &g.Record)
}

// AcceptVoters records that the store is meant to have no more voters than it has. It returns
// errs.Conflict if there are enough.
func (c *Coordinator) AcceptVoters(ctx context.Context) error {
	return errs.Wrap("coordinator.AcceptVoters", c.withGoal(ctx, func(l *metapb.Layout, g redundancy.Goal) (err error) {
		if g.Voters, err = c.countVoters(); err != nil {
			return err
		}
		if g.Voters >= redundancy.VotersSafe {
			return errs.E("", errs.Conflict, "the cluster has %d voters, which is enough: there is nothing to accept", g.Voters)
		}
		return c.storeRecord(ctx, &g.Record)
	}))
}

func (c *Coordinator) countVoters() (int, error) {
	members, err := c.node.Members()
	return len(slices.DeleteFunc(members, func(m consensus.Member) bool { return !m.Voter })), err
}

// forgetReachedGoals removes a growth that is over, and accepted voters once there are enough, so
// that the status reports their next loss.
func (c *Coordinator) forgetReachedGoals(ctx context.Context, _ time.Time) error {
	voters, err := c.countVoters()
	if err != nil {
		return err
	}
	forget := func(g *redundancy.Goal) (changed bool) {
		if g.GrowTo > 0 && g.Growth() == 0 {
			g.GrowTo, changed = 0, true
		}
		if g.Voters > 0 && voters >= redundancy.VotersSafe {
			g.Voters, changed = 0, true
		}
		return changed
	}
	if g, err := c.goal(ctx, c.heartbeats.Layout()); err != nil || !forget(&g) {
		return err
	}
	return c.withGoal(ctx, func(l *metapb.Layout, g redundancy.Goal) error {
		if !forget(&g) {
			return nil
		}
		return c.storeRecord(ctx, &g.Record)
	})
}
