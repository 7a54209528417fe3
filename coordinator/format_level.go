package coordinator

// A store serves at object.LevelFloor or at meta.Level. This file has the two raises that lead
// there, and keeps nodes out whose release lacks the store's level.

import (
	"cmp"
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/consensus"
	"minikv/coordinator/liveness"
	"minikv/coordinator/meta"
	"minikv/coordinator/upkeep"
	"minikv/internal/cluster/leadership"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// level returns the store's format level, or 0 before the founding.
func (c *Coordinator) level() uint32 { return c.node.Cluster().GetLevel() }

// checkLevel refuses a command that needs more than the store's format level, because a coordinator
// that lacks that level would stop permanently. Below the floor it refuses every command, so that
// the earlier release can still open the store.
func (c *Coordinator) checkLevel(op string, cmd *metapb.Command) error {
	level := c.level()
	if level == 0 || level >= meta.Level {
		return nil
	}
	if _, err := c.node.Ready(); err != nil { // A follower's level may be out of date.
		return err
	}
	if level < object.LevelFloor {
		return c.errMigrating(op)
	}
	if need := max(meta.LevelOf(cmd), cmd.Level); need > level {
		return errs.E(op, errs.Outdated, "this needs format level %d, and the store has level %d: run minikv format raise", need, level)
	}
	return nil
}

func (c *Coordinator) errMigrating(op string) error {
	if why := c.startProblem.Load(); why != nil {
		return errs.E(op, errs.NotProposed, "%s", *why)
	}
	return errs.E(op, errs.NotProposed, "the store is being migrated to format level %d", object.LevelFloor)
}

// migrate raises the store to the floor, unless it is there. A dead node must not keep the store
// from serving, so a majority of the voters is enough. No running node may lack the level.
func (c *Coordinator) migrate(ctx context.Context) error {
	const op = "coordinator.migrate"
	from := c.level()
	if from >= object.LevelFloor {
		return nil
	}
	unlock, err := c.lockLevel(ctx, op)
	if err != nil {
		return err
	}
	defer unlock()
	s, err := c.surveySupport(ctx, object.LevelFloor)
	if err != nil {
		return errs.Wrap(op, err)
	}
	if s.olderVoter != "" {
		// The nodes of the older release can go on serving, but only under a leader of their own.
		_ = c.handOver(s.olderVoter, leadership.Operator) // The next attempt repeats it.
	}
	const waits = "the store has format level %d, and cannot be migrated to level %d yet: "
	switch {
	case s.olderNode != "":
		return errs.E(op, errs.Unavailable, waits+"%s runs a minikv from before 0.6.0. Stop all nodes and start them with this version, "+
			"or upgrade to 0.6.0 first", from, object.LevelFloor, s.olderNode)
	case s.supporting <= s.voters/2:
		return errs.E(op, errs.Unavailable, waits+"only %d of its %d voters respond", from, object.LevelFloor, s.supporting, s.voters)
	}
	return c.raiseLevel(ctx, object.LevelFloor)
}

// support says which nodes can apply a format level.
type support struct {
	voters, supporting int    // supporting counts only voters
	olderNode          string // names a running node that lacks the level
	olderVoter         string // the ID of a voter that does
	silent             error  // says why a coordinator has not responded
}

// check returns an error unless every coordinator has confirmed the level, and no other node lacks
// it.
func (s support) check(op string) error {
	if s.olderNode != "" {
		return errs.E(op, errs.Outdated, "%s runs an older version of minikv: upgrade it first", s.olderNode)
	}
	return errs.WrapKind(op, errs.Outdated, s.silent)
}

func (c *Coordinator) surveySupport(ctx context.Context, need uint32) (s support, _ error) {
	if c.cfg.LevelOf == nil {
		return support{voters: 1, supporting: 1}, nil
	}
	members, err := c.node.Members()
	if err != nil {
		return s, err
	}
	for _, m := range members {
		c.askForSupport(ctx, m, need, &s)
	}
	if c.level() != 0 { // The founding has waited for the nodes already.
		c.awaitHeartbeats(ctx)
	}
	s.olderNode = cmp.Or(c.registry.Nodes.Older(need, c.cfg.Clock.Now()), s.olderNode)
	return s, nil
}

func (c *Coordinator) askForSupport(ctx context.Context, m consensus.Member, need uint32, s *support) {
	level, err := uint32(meta.Level), error(nil)
	if m.ID != c.ID() {
		level, err = c.cfg.LevelOf(ctx, m)
	}
	if m.Voter {
		s.voters++
	}
	switch {
	case err != nil:
		s.silent = errs.E("", errs.Unavailable, "cannot confirm the version of the coordinator at %s, because it is unreachable: %v", m.At(), err)
	case level < need:
		s.olderNode = "the coordinator at " + m.At()
		if m.Voter {
			s.olderVoter = m.ID
		}
	case m.Voter:
		s.supporting++
	}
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

// foundingLevel returns the format level of a new cluster: Config.FoundLevel or the newest level,
// or the floor if a node runs the previous release.
func (c *Coordinator) foundingLevel(ctx context.Context, op string) (level uint32, _ error) {
	var s support
	for _, level = range []uint32{cmp.Or(c.cfg.FoundLevel, meta.Level), object.LevelFloor} {
		var err error
		if s, err = c.surveySupport(ctx, level); err != nil {
			return 0, errs.Wrap(op, err)
		}
		if s.olderNode == "" {
			break
		}
	}
	return level, errs.WrapKind(op, errs.Unavailable, s.check(op))
}

// RaiseFormat raises the cluster to the newest format level, and returns its previous level. It
// returns errs.Outdated, naming the node, if a node runs an older release or a coordinator does not
// respond.
func (c *Coordinator) RaiseFormat(ctx context.Context) (from uint32, err error) {
	const op = "coordinator.RaiseFormat"
	l, err := c.layout(ctx)
	if from = l.GetCluster().GetLevel(); err != nil || from >= meta.Level {
		return from, errs.Wrap(op, err)
	}
	unlock, err := c.lockLevel(ctx, op)
	if err != nil {
		return from, err
	}
	defer unlock()
	s, err := c.surveySupport(ctx, meta.Level)
	if err != nil {
		return from, errs.Wrap(op, err)
	}
	if err := s.check(op); err != nil {
		return from, err
	}
	return from, c.raiseLevel(ctx, meta.Level)
}

// raiseLevel needs one small log entry, for which even a full disk has room.
func (c *Coordinator) raiseLevel(ctx context.Context, to uint32) error {
	from := c.level()
	r, err := c.node.Propose(ctx, &metapb.Command{Op: &metapb.Command_RaiseLevel{RaiseLevel: &metapb.RaiseLevel{Level: to}}})
	if err != nil {
		return err
	}
	if r.Failed {
		return errs.E("coordinator.raiseLevel", errs.Kind(r.Kind), "%s", r.Message)
	}
	c.cfg.Log.Info("raised the format level; versions of minikv that lack it can no longer open the store",
		zap.Uint32("from", from), zap.Uint32("to", to))
	return nil
}

// raiseDuty raises the store to the newest level once all nodes have run this release for as long
// as their setting format.raise says.
func (c *Coordinator) raiseDuty() upkeep.Duty {
	return upkeep.Duty{Name: "raise the format level", Next: upkeep.Every(watchEvery), Step: func(ctx context.Context, _ time.Time) error {
		if c.level() >= meta.Level || !c.isRaiseDue(ctx) {
			return nil
		}
		_, err := c.RaiseFormat(ctx)
		return err
	}}
}

func (c *Coordinator) isRaiseDue(ctx context.Context) bool {
	// The operator of a restored store may be on the way back to the previous release.
	if cluster := c.node.Cluster(); cluster.GetKeep() || cluster.GetIsolated() || cluster.GetLoading() {
		return false
	}
	if c.cfg.OwnInfo != nil {
		return !holdsLevel(&coordpb.KnownNode{Info: c.cfg.OwnInfo()})
	}
	c.awaitHeartbeats(ctx)
	nodes := c.registry.Nodes.All(c.cfg.Clock.Now())
	if slices.ContainsFunc(nodes, holdsLevel) {
		return false
	}
	members, err := c.node.Members()
	if err != nil {
		return false
	}
	isAbsent := func(m consensus.Member) bool {
		return !slices.ContainsFunc(nodes, func(n *coordpb.KnownNode) bool { return n.Info.GetCoordinator() == m.ID })
	}
	lacksNode := func(v *metapb.VolumeRow) bool {
		isKnown := slices.ContainsFunc(nodes, func(n *coordpb.KnownNode) bool { return n.Node == v.Node })
		return v.State != meta.VolumeRemoved && !isKnown
	}
	return !slices.ContainsFunc(members, isAbsent) && !slices.ContainsFunc(c.LastLayout().GetVolumes(), lacksNode)
}

// holdsLevel reports whether a node is down, or has not run long enough for an automatic raise.
// Nodes of the previous release ask for none.
func holdsLevel(n *coordpb.KnownNode) bool {
	wait := n.Info.GetRaiseAfterMs()
	return n.SilentMs >= liveness.NodeUp.Milliseconds() || wait == 0 || n.Info.GetUptimeMs() < wait
}

// checkNodeLevel refuses the heartbeat of a node whose release lacks the store's format level. Its
// coordinator would stop at the first entry of that level, and its gateway could admit callers that
// a bucket's settings deny.
func (c *Coordinator) checkNodeLevel(r *coordpb.JoinRequest) error {
	// The first release states no level, and neither does a node that is leaving.
	if level := c.level(); max(r.Level, 1) < level && !r.Info.GetLeaving() {
		c.registry.Nodes.RefusedAsOld(r.Node, c.cfg.Clock.Now())
		return errs.E("coordinator.Join", errs.Conflict,
			"the minikv version of node %s is too old for this cluster, which uses format level %d", r.Node, level)
	}
	return nil
}

// admitCoordinator makes the coordinator of a joining node a member of the Raft group. It returns
// errs.Unavailable if the format level is being raised, which may make the node's release too old.
func (c *Coordinator) admitCoordinator(r *coordpb.JoinRequest) error {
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
	if err := c.checkNodeLevel(r); err != nil { // The level may have risen since Join has checked it.
		return err
	}
	return errs.Wrap(op, c.node.Admit(r.Incarnation, r.RaftAddress))
}
