package coordinator

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/meta"
	"minikv/coordinator/upkeep"
	"minikv/internal/cluster/leadership"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// The leader compares its wall clock with the cluster's trusted time (see meta/cluster_clock.go),
// with its own monotonic clock, and with the clocks of the other nodes. docs/guides/versioning.md
// states the resulting bounds.
const (
	clockSlack  = meta.ClockSlackMs * time.Millisecond
	downtimeMax = meta.DowntimeMaxMs * time.Millisecond
	clockJump   = time.Minute // a smaller step of the wall clock is a correction, not a jump
	clockEvery  = time.Second
	// A leader transfers leadership after clockOutlierChecks consecutive checks in which most nodes
	// disagree with its clock, and tries again every clockRetryChecks. One check is not enough,
	// because the nodes' reports are briefly stale while a clock is being set.
	clockOutlierChecks = 3
	clockRetryChecks   = 15
)

// clockState holds the earlier clock readings with which a coordinator detects a wrong wall clock.
type clockState struct {
	started   time.Time     // wall clock time when the coordinator was opened
	startedAt time.Duration // monotonic time when the coordinator was opened

	mu            sync.Mutex    // guards the following fields
	trustedMs     int64         // the trusted time when it was last read
	trustedSeenAt time.Duration // monotonic time when trustedMs was first seen to have its value
}

// clockReading holds the readings of all clocks at one instant.
type clockReading struct {
	cluster   *metapb.ClusterRow
	wall      time.Time
	monotonic time.Time // the wall time, had nobody set the clock since the coordinator started
	// trusted is the cluster's trusted time plus the time since it last advanced. It is zero if the
	// cluster has no trusted time yet.
	trusted        time.Time
	majorityAgrees bool // the wall clocks of most nodes agree with this coordinator's
}

// localClock is like readClock, but does not compare with the clocks of other nodes, so
// majorityAgrees is false.
func (c *Coordinator) localClock() clockReading {
	g := &c.clock
	g.mu.Lock()
	defer g.mu.Unlock()
	elapsed := c.cfg.Clock.Elapsed()
	r := clockReading{cluster: c.node.Cluster(), wall: c.cfg.Clock.Now().Round(0), monotonic: g.started.Add(elapsed - g.startedAt)}
	if r.cluster != nil && r.cluster.SureMs != g.trustedMs {
		g.trustedMs, g.trustedSeenAt = r.cluster.SureMs, elapsed
	}
	if g.trustedMs != 0 {
		r.trusted = time.UnixMilli(g.trustedMs).Add(elapsed - g.trustedSeenAt)
	}
	return r
}

func (c *Coordinator) readClock() clockReading {
	r, now := c.localClock(), c.cfg.Clock.Now()
	heardAll := c.cfg.Raft.Transport == nil || c.registry.Volumes.Age(now) >= heartbeatSettleTime
	r.majorityAgrees = heardAll && c.registry.Nodes.AgreeOnClock(now)
	return r
}

// ahead returns how far the wall clock is ahead of the trusted time. It is negative if the wall
// clock is behind.
func (r clockReading) ahead() time.Duration {
	if r.trusted.IsZero() {
		return 0
	}
	return r.wall.Sub(r.trusted)
}

func (r clockReading) nearTrusted() bool { return r.ahead().Abs() <= clockSlack }
func (r clockReading) jumped() bool      { return r.wall.Sub(r.monotonic) > clockJump }

func (r clockReading) beyondDowntime() bool {
	sure := r.cluster.GetSureMs()
	return sure != 0 && r.wall.Sub(time.UnixMilli(sure)) > downtimeMax
}

// credible reports whether the wall clock can be relied on. Most nodes must agree with it, and it
// must be near the trusted time, or ahead of it by an amount that a downtime explains.
func (r clockReading) credible() bool {
	aheadByDowntime := r.ahead() > 0 && !r.jumped() && !r.beyondDowntime()
	return r.majorityAgrees && (r.nearTrusted() || aheadByDowntime)
}

// warning explains to the operator why the leader does not follow its wall clock, and what to do.
// It returns "" if the leader does follow it.
func (r clockReading) warning() string {
	const accept = "minikv clock accept"
	by := fmt.Sprintf("%.0f hours", r.ahead().Abs().Hours())
	if days := r.ahead().Abs().Hours() / 24; days >= 3 {
		by = fmt.Sprintf("%.0f days", days)
	}
	switch {
	case r.nearTrusted(), r.credible() && Unsure(r.cluster, r.wall) == 0:
		return ""
	case r.ahead() < 0:
		return fmt.Sprintf("the leader's clock is %s behind the trusted time, which dates new objects and ends retention periods: "+
			"correct the clock or, if it is right, run %s", by, accept)
	case r.credible():
		return fmt.Sprintf("the leader's clock is %s ahead of the trusted time, as after a downtime: objects and retention periods expire late "+
			"for up to as long, or until you run %s", by, accept)
	}
	return fmt.Sprintf("the leader's clock is %s ahead of the trusted time, so objects and retention periods expire that much later: "+
		"correct the clock or, if it is right, run %s", by, accept)
}

// entryTime returns the time for new log entries. It corrects a wall clock that is behind, which
// would make new objects look old. Such a clock must not date a change before the previous one
// either, because the soft delete history would conclude that the previous time was wrong.
func (c *Coordinator) entryTime() time.Time {
	r := c.localClock()
	at := later(r.wall, time.UnixMilli(r.cluster.GetSureMs()))
	if r.ahead() < -clockSlack {
		at = r.trusted
	}
	if r.ahead() < -time.Second {
		if last := time.UnixMilli(c.node.LastChangeMs()); last.Sub(r.trusted) <= clockSlack {
			return later(at, last)
		}
	}
	return at
}

// expiryTime returns the current time for the purpose of expiring objects. It is never later than
// the wall clock, and does not follow a wall clock that jumps ahead.
func (c *Coordinator) expiryTime() time.Time {
	r := c.readClock()
	limit := r.trusted
	if r.credible() && Unsure(r.cluster, r.wall) == 0 {
		limit = later(limit, r.monotonic)
	}
	if limit.Before(r.wall) {
		return later(limit, time.UnixMilli(0))
	}
	return r.wall
}

// historyTime returns the current time for the purpose of ending soft delete periods. A start with
// a clock that is ahead looks like a downtime, and would end all periods immediately. A long
// downtime therefore counts only as the trusted time catches up.
func (c *Coordinator) historyTime() time.Time {
	if r := c.localClock(); r.ahead() > clockSlack {
		return r.trusted
	}
	return c.expiryTime()
}

func later(a, b time.Time) time.Time {
	if a.Before(b) {
		return b
	}
	return a
}

// watchTrustedTime records when the trusted time advances, so that a follower that becomes the
// leader knows how much time has passed since. It runs until ctx ends.
func (c *Coordinator) watchTrustedTime(ctx context.Context) {
	for {
		select {
		case <-c.cfg.Clock.After(clockEvery):
			c.localClock()
		case <-ctx.Done():
			return
		}
	}
}

// Times returns the leader's wall clock and the trusted time, which is zero if there is none yet.
func (c *Coordinator) Times() (wall, trusted time.Time) {
	r := c.localClock()
	return r.wall, r.trusted
}

// AcceptClock sets the trusted time to the leader's wall clock. It returns errs.Conflict if the
// clocks of most nodes differ from the leader's.
func (c *Coordinator) AcceptClock(ctx context.Context) error {
	const op = "coordinator.AcceptClock"
	if c.cfg.Raft.Transport != nil {
		c.awaitHeartbeats(ctx)
	}
	r := c.readClock()
	if !r.majorityAgrees {
		return errs.E(op, errs.Conflict, "the clocks of most nodes differ from the leader's: first correct the clocks that minikv status lists")
	}
	accept := &metapb.AcceptClock{TimeMs: r.wall.UnixMilli()}
	_, err := upkeep.Propose(ctx, c, op, &metapb.Command{Op: &metapb.Command_AcceptClock{AcceptClock: accept}})
	if err == nil {
		c.cfg.Log.Warn("the trusted time was set to the leader's clock", zap.Time("from", r.trusted), zap.Time("to", r.wall))
	}
	return err
}

// clockDuty returns the duty that checks the leader's clock. It transfers leadership if most nodes
// disagree with that clock, and logs a warning if the leader does not follow it. A store that is
// still unused accepts the clock instead.
func (c *Coordinator) clockDuty() upkeep.Duty {
	astray, warned := 0, false
	return upkeep.Duty{Name: "check the clock", Next: upkeep.Every(clockEvery), Step: func(ctx context.Context, now time.Time) error {
		if c.cfg.StatusOf == nil || !c.registry.Nodes.LeaderAstray(now) {
			astray = 0
		} else if astray++; astray%clockRetryChecks == clockOutlierChecks {
			return c.handOverForClock(ctx)
		}
		r := c.readClock()
		warning := r.warning()
		acceptable := r.majorityAgrees && r.wall.Year() > 2020
		if warning != "" && acceptable && c.isUnused(ctx) {
			return c.AcceptClock(ctx) // the clock of a new machine is often set after the first start
		}
		if warning != "" && !warned {
			c.cfg.Log.Warn(warning)
		}
		warned = warning != ""
		return nil
	}}
}

// handOverForClock transfers leadership to a voter whose clock agrees with most nodes, if there is
// one.
func (c *Coordinator) handOverForClock(ctx context.Context) error {
	to := c.successor(ctx)
	if to == nil {
		return nil
	}
	c.cfg.Log.Warn("the clocks of most nodes differ from the leader's: transferring leadership", zap.String("to", to.Node))
	return c.handOver(to.Incarnation, leadership.WrongClock)
}

// isUnused reports whether the store has no data that time could affect. It must have no objects,
// uploads or history, and no bucket except that of the REST API.
func (c *Coordinator) isUnused(ctx context.Context) bool {
	if s := c.Counts(); s == nil || s.Objects+s.Uploads+s.KeptRows > 0 || s.Buckets > 1 {
		return false
	}
	a, err := c.Read(ctx, &metapb.Query{Q: &metapb.Query_ListBuckets{ListBuckets: &metapb.ListBucketsQuery{Limit: 1}}})
	showsUse := func(b *metapb.BucketRow) bool { return !b.System || b.ObjectLock }
	return err == nil && !slices.ContainsFunc(a.GetListBuckets().GetBuckets(), showsUse)
}
