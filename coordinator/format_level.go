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

// allowLevel checks that a command may be proposed. A command above the cluster's format level
// needs every coordinator to confirm that it supports the level, because one that does not would
// stop permanently when it applies the command. The caller must call done after proposing. Until
// then, no coordinator of an older release can become a member.
//
// allowLevel returns errs.Unavailable if a coordinator does not respond, and errs.Unsupported if
// one is too old. From object.LevelDocuments on, gateways must support the level too, both errors
// become errs.Outdated, and allowLevel raises the cluster's level first. A single process has
// nobody to check, but still raises the level, because other nodes may join later.
func (c *Coordinator) allowLevel(ctx context.Context, op string, cmd *metapb.Command) (done func(), err error) {
	if c.levelUsed.Load() >= meta.Level {
		return func() {}, nil
	}
	need, alone := meta.LevelOf(cmd), c.cfg.LevelOf == nil
	reached := need <= 1 || c.levelUsed.Load() >= need
	if reached || (alone && need < object.LevelDocuments) {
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
	// The command comes from a gateway that has outlived a restore from a backup. It must not raise
	// the level, which is the operator's decision.
	if meta.Stages(cmd) {
		return nil, errs.E(op, errs.StaleEpoch, "the store's format level has no staged objects")
	}
	if cmd.GetPackedBatch() != nil {
		return nil, errs.E(op, errs.StaleEpoch, "the store's format level has no packed batches")
	}
	if need == object.LevelLateReplicas && cmd.GetRaiseLevel() == nil {
		return nil, errs.E(op, errs.StaleEpoch, "the store's format level has no late replicas")
	}
	if need >= object.LevelEncryptedLater && cmd.GetRaiseLevel() == nil {
		return nil, errs.E(op, errs.StaleEpoch, "the request needs format level %d; run minikv format raise", need)
	}
	if cmd.By != "" { // a gateway that has outlived a restore must not raise the level
		return nil, errs.E(op, errs.StaleEpoch, "the store's format level has no soft delete")
	}
	if cmd.Client != nil { // a gateway that has outlived a restore must not raise the level
		return nil, errs.E(op, errs.StaleIAM, "the store's format level has no change feeds")
	}
	if done, err = c.lockLevel(ctx, op); err != nil {
		return nil, err
	}
	if err := c.prepareLevel(ctx, op, cmd, need); err != nil {
		done()
		return nil, err
	}
	return done, nil
}

// prepareLevel checks that the other nodes support the level need, and from object.LevelDocuments
// on raises the cluster to it. The caller must have called lockLevel.
func (c *Coordinator) prepareLevel(ctx context.Context, op string, cmd *metapb.Command, need uint32) error {
	if need < object.LevelDocuments {
		return c.checkCoordinatorsSupport(ctx, op, need)
	}
	if c.cfg.LevelOf != nil {
		if err := c.checkCoordinatorsSupport(ctx, op, need); err != nil {
			return errs.WrapKind(op, errs.Outdated, err)
		}
		if err := c.checkGatewaysSupport(ctx, op, need); err != nil {
			return errs.WrapKind(op, errs.Outdated, err)
		}
	}
	if cmd.GetRaiseLevel() != nil {
		return nil // the command raises the level itself
	}
	return c.raiseLevel(ctx, need)
}

// lockLevel prevents coordinators of older releases from becoming members until the caller calls
// unlock.
func (c *Coordinator) lockLevel(ctx context.Context, op string) (unlock func(), err error) {
	select {
	case c.levelLock <- struct{}{}:
		return func() { <-c.levelLock }, nil
	case <-ctx.Done():
		return nil, errs.WrapKind(op, errs.Unavailable, ctx.Err())
	}
}

// foundingLevel returns the format level of a new cluster. That is Config.FoundLevel or the newest
// level, unless a node runs a release that does not support it. In that case it is need, the level
// of the founding command itself.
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

// RaiseFormat raises the cluster to the newest format level, and returns its previous level. It
// returns errs.Outdated, naming the node, if a node runs an older release or does not respond.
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

// raiseLevel raises the cluster's format level. It must precede the first command of that level.
// Such a command stays in the log even if it is refused, so coordinators that do not support it
// must no longer be admitted.
func (c *Coordinator) raiseLevel(ctx context.Context, to uint32) error {
	r, err := c.node.Propose(ctx, raiseTo(to))
	if err == nil && r.Failed {
		err = errs.E("coordinator.raiseLevel", errs.Kind(r.Kind), "%s", r.Message)
	}
	return err
}

// checkGatewaysSupport returns errs.Unsupported if a live gateway does not support the format level
// need. An older gateway that returns later is refused wherever it could do harm; see
// meta.Machine.Read.
func (c *Coordinator) checkGatewaysSupport(ctx context.Context, op string, need uint32) error {
	c.awaitHeartbeats(ctx)
	if old := c.registry.Nodes.OlderGateway(need, c.cfg.Clock.Now()); old != "" {
		return errs.E(op, errs.Unsupported, "the gateway of node %s runs an older version that does not support this command: upgrade it first", old)
	}
	return nil
}

// checkCoordinatorsSupport returns an error unless every other coordinator confirms that it
// supports the format level need.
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

// admitCoordinator makes the coordinator of a joining node a member of the Raft group. It returns
// errs.Conflict if the node's release is too old for the cluster, and errs.Unavailable if the
// format level is being raised, which may make it too old.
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

// checkJoinerLevel refuses a joining coordinator whose release does not support the cluster's
// format level, because it would stop at the first entry of that level.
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
