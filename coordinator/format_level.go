package coordinator

import (
	"cmp"
	"context"
	"slices"

	"minikv/coordinator/consensus"
	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// allowLevel refuses a command of a level that the cluster does not use yet, unless every
// coordinator has said that it knows it: one that does not would stop for good when it applies it.
// The caller calls done once it has proposed: until then no older coordinator becomes a member.
// errs.Unavailable: one did not say; errs.Unsupported: one is too old. From documents of buckets
// on, which gateways must heed, they are asked, too, and each such refusal is errs.Outdated. In one
// process there is nobody to ask, but others may join later.
func (c *Coordinator) allowLevel(ctx context.Context, op string, cmd *metapb.Command) (done func(), err error) {
	if c.levelUsed.Load() >= meta.Level {
		return func() {}, nil
	}
	need, alone := meta.LevelOf(cmd), c.cfg.LevelOf == nil
	if need <= 1 || c.levelUsed.Load() >= need || alone && need < object.LevelDocuments {
		return func() {}, nil
	}
	l, err := c.layout(ctx)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	if used := l.GetCluster().GetLevel(); used >= need {
		c.levelUsed.Store(used)
		return func() {}, nil
	}
	if meta.Stages(cmd) { // from a gateway that has outlived a restore; only a person raises the level
		return nil, errs.E(op, errs.StaleEpoch, "the store's format level has no staged objects")
	}
	if cmd.By != "" { // likewise
		return nil, errs.E(op, errs.StaleEpoch, "the store's format level has no soft delete")
	}
	if cmd.Client != nil { // likewise
		return nil, errs.E(op, errs.StaleIAM, "the store's format level has no change feeds")
	}
	if done, err = c.lockLevel(ctx, op); err != nil {
		return nil, err
	}
	if !alone {
		err = c.checkCoordinatorsSupport(ctx, op, need)
	}
	if need >= object.LevelDocuments {
		if err == nil && !alone {
			err = c.checkGatewaysSupport(ctx, op, need)
		}
		err = errs.WrapKind(op, errs.Outdated, err)
		if err == nil && cmd.GetRaiseLevel() == nil {
			err = c.raiseLevel(ctx, need)
		}
	}
	if err != nil {
		done()
		return nil, err
	}
	return done, nil
}

// lockLevel keeps older coordinators from becoming members until the caller calls unlock.
func (c *Coordinator) lockLevel(ctx context.Context, op string) (unlock func(), err error) {
	select {
	case c.levelLock <- struct{}{}:
		return func() { <-c.levelLock }, nil
	case <-ctx.Done():
		return nil, errs.WrapKind(op, errs.Unavailable, ctx.Err())
	}
}

// foundingLevel returns the format level of a new cluster: the newest, unless one of its nodes runs
// an older program. Then it is need, the level of the founding command itself.
func (c *Coordinator) foundingLevel(ctx context.Context, op string, need uint32) (uint32, error) {
	level := max(need, cmp.Or(c.cfg.FoundLevel, meta.Level))
	if c.cfg.LevelOf == nil {
		return level, nil
	}
	err := c.checkCoordinatorsSupport(ctx, op, level)
	if !errs.Is(err, errs.Unsupported) && c.registry.Nodes.OlderGateway(level, c.cfg.Clock.Now()) == "" {
		return level, err
	}
	if need <= 1 {
		return need, nil
	}
	return need, c.checkCoordinatorsSupport(ctx, op, need)
}

// RaiseFormat raises the cluster to the newest format level, and returns the level that it had.
// errs.Outdated names a node that runs an older program or does not answer.
func (c *Coordinator) RaiseFormat(ctx context.Context) (from uint32, err error) {
	const op = "coordinator.RaiseFormat"
	l, err := c.layout(ctx)
	if from = l.GetCluster().GetLevel(); err != nil || from >= meta.Level {
		return from, errs.Wrap(op, err)
	}
	done, err := c.allowLevel(ctx, op, raiseTo(meta.Level))
	if err != nil {
		return from, err
	}
	defer done()
	return from, c.raiseLevel(ctx, meta.Level)
}

func raiseTo(level uint32) *metapb.Command {
	return &metapb.Command{Op: &metapb.Command_RaiseLevel{RaiseLevel: &metapb.RaiseLevel{Level: level}}}
}

// raiseLevel comes before the first command of a level: the log has that one even if it is refused,
// and a coordinator that does not know it must not become a member any more.
func (c *Coordinator) raiseLevel(ctx context.Context, to uint32) error {
	r, err := c.node.Propose(ctx, raiseTo(to))
	if err == nil && r.Failed {
		err = errs.E("coordinator.raiseLevel", errs.Kind(r.Kind), "%s", r.Message)
	}
	return err
}

// checkGatewaysSupport is checkCoordinatorsSupport for the gateways that live. One that comes back
// later is refused where it would do harm: see meta.Read.
func (c *Coordinator) checkGatewaysSupport(ctx context.Context, op string, need uint32) error {
	c.awaitHeartbeats(ctx)
	if old := c.registry.Nodes.OlderGateway(need, c.cfg.Clock.Now()); old != "" {
		return errs.E(op, errs.Unsupported, "the gateway of node %s runs an older version that does not support this command: upgrade it first", old)
	}
	return nil
}

func (c *Coordinator) checkCoordinatorsSupport(ctx context.Context, op string, need uint32) error {
	members, err := c.node.Members()
	if err != nil {
		return errs.Wrap(op, err)
	}
	for _, m := range members {
		if m.ID == c.ID() {
			continue
		}
		level, err := c.cfg.LevelOf(ctx, m)
		if err != nil {
			return errs.E(op, errs.Unavailable, "cannot confirm that the coordinator at %s supports this command, because it is unreachable: %v", m.At(), err)
		}
		if level < need {
			return errs.E(op, errs.Unsupported, "the coordinator at %s runs an older version that does not support this command: upgrade it first", m.At())
		}
	}
	return nil
}

// admitCoordinator makes a coordinator a member. errs.Conflict: its program is too old;
// errs.Unavailable: perhaps it is about to be.
func (c *Coordinator) admitCoordinator(ctx context.Context, r *coordpb.JoinRequest) error {
	const op = "coordinator.Join"
	members, err := c.node.Members()
	if err != nil {
		return errs.Wrap(op, err)
	}
	member := slices.ContainsFunc(members, func(m consensus.Member) bool { return m.ID == string(r.Incarnation) })
	if !member && r.Level < meta.Level {
		select {
		case c.levelLock <- struct{}{}:
			defer func() { <-c.levelLock }()
		default:
			return errs.E(op, errs.Unavailable, "the cluster may start to use commands that the minikv version of node %s does not support", r.Node)
		}
	}
	if err := c.checkJoinerLevel(ctx, r); err != nil {
		return err
	}
	return errs.Wrap(op, c.node.Admit(r.Incarnation, r.RaftAddress))
}

// checkJoinerLevel refuses a coordinator whose program does not know the level that the cluster
// uses: it would stop at the first such entry.
func (c *Coordinator) checkJoinerLevel(ctx context.Context, r *coordpb.JoinRequest) error {
	const op = "coordinator.Join"
	l, err := c.layout(ctx)
	if err != nil {
		return errs.Wrap(op, err)
	}
	if used := l.GetCluster().GetLevel(); used > 1 && r.Level < used {
		return errs.E(op, errs.Conflict, "the minikv version of node %s is too old for this cluster, which uses format level %d", r.Node, used)
	}
	return nil
}
