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
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// The leader compares its wall clock with the cluster's trusted time (meta/clock.go), with its own
// monotonic clock, and with the clocks of the other nodes. docs/guides/versioning.md states
// the resulting bounds.
const (
	clockSlack  = meta.ClockSlackMs * time.Millisecond
	downtimeMax = meta.DowntimeMaxMs * time.Millisecond
	clockJump   = time.Minute // a smaller step of the wall clock is a correction, not a jump
	clockEvery  = time.Second
	// A leader hands over after so many checks in a row in which most nodes disagree with its clock,
	// and tries again after clockRetryChecks. While a clock is being set, reports are briefly stale.
	clockOutlierChecks = 3
	clockRetryChecks   = 15
)

// clockState is what a coordinator remembers of time.
type clockState struct {
	started   time.Time     // by the wall clock
	startedAt time.Duration // by the monotonic clock

	mu            sync.Mutex    // guards what follows
	trustedMs     int64         // the trusted time when it was last read
	trustedSeenAt time.Duration // by the monotonic clock, when it was first seen to have that value
}

// clockReading holds the clocks at one moment.
type clockReading struct {
	cluster        *metapb.ClusterRow
	wall           time.Time
	monotonic      time.Time // what wall would be if nobody had set it since this coordinator started
	trusted        time.Time // the cluster's trusted time plus the time since it moved; zero: there is none
	majorityAgrees bool      // most nodes have the same wall clock
}

// localClock is readClock without the other nodes.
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

// ahead is how far the wall clock is ahead of the trusted time; negative: behind.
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

// credible reports whether the wall clock is near the trusted time, or ahead of it in a way that a
// downtime explains.
func (r clockReading) credible() bool {
	return r.majorityAgrees && (r.nearTrusted() || r.ahead() > 0 && !r.jumped() && !r.beyondDowntime())
}

// warning says why the leader does not go by its wall clock, and what to do; empty: it does.
func (r clockReading) warning() string {
	accept := "minikv clock accept"
	if r.cluster.GetLevel() < object.LevelLimits {
		accept = "minikv format raise and " + accept
	}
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

// entryTime is the time of new entries. A clock that is behind must not make new objects old. Nor
// must it date a change before the last one, which would make histories take that one's time for
// wrong.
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

// expiryTime is the time by which objects expire. It is never after the wall clock, and it does not
// follow a wall clock that jumps ahead.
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

// historyTime is the time by which soft delete periods end. A start with a clock that is ahead
// looks like a downtime, and would end them all at once. So a long downtime counts only as the
// trusted time catches up.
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

// watchTrustedTime notes when the trusted time moves, so that a follower that becomes the leader
// knows how much time has passed since.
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

// AcceptClock sets the trusted time to the leader's wall clock. errs.Conflict: most nodes have
// another time, or the store is below object.LevelLimits.
func (c *Coordinator) AcceptClock(ctx context.Context) error {
	const op = "coordinator.AcceptClock"
	if c.cfg.Raft.Transport != nil {
		c.awaitHeartbeats(ctx)
	}
	r := c.readClock()
	switch level := r.cluster.GetLevel(); {
	case level < object.LevelLimits:
		return errs.E(op, errs.Conflict, "the metadata has format level %d, and this needs %d: run minikv format raise first", level, object.LevelLimits)
	case !r.majorityAgrees:
		return errs.E(op, errs.Conflict, "the clocks of most nodes differ from the leader's: first correct the clocks that minikv status lists")
	}
	_, err := upkeep.Propose(ctx, c, op, &metapb.Command{Op: &metapb.Command_AcceptClock{AcceptClock: &metapb.AcceptClock{TimeMs: r.wall.UnixMilli()}}})
	if err == nil {
		c.cfg.Log.Warn("the trusted time was set to the leader's clock", zap.Time("from", r.trusted), zap.Time("to", r.wall))
	}
	return err
}

// clockDuty has a leader with a wrong clock hand over, and logs a clock that it does not go by.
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
		if warning != "" && r.majorityAgrees && r.wall.Year() > 2020 && r.cluster.GetLevel() >= object.LevelLimits && c.isUnused(ctx) {
			return c.AcceptClock(ctx) // the clock of a new machine is often set after the first start
		}
		if warning != "" && !warned {
			c.cfg.Log.Warn(warning)
		}
		warned = warning != ""
		return nil
	}}
}

// handOverForClock transfers leadership to a voter that has the time of most nodes, if any.
func (c *Coordinator) handOverForClock(ctx context.Context) error {
	to := c.successor(ctx)
	if to == nil {
		return nil
	}
	c.cfg.Log.Warn("the clocks of most nodes differ from the leader's: transferring leadership", zap.String("to", to.Node))
	return c.node.TransferTo(to.Incarnation)
}

// isUnused reports whether the store has no data that time could affect: no objects, uploads or
// history, and no bucket but that of the REST API.
func (c *Coordinator) isUnused(ctx context.Context) bool {
	if s := c.Counts(); s == nil || s.Objects+s.Uploads+s.KeptRows > 0 || s.Buckets > 1 {
		return false
	}
	a, err := c.Read(ctx, &metapb.Query{Q: &metapb.Query_ListBuckets{ListBuckets: &metapb.ListBucketsQuery{Limit: 1}}})
	return err == nil && !slices.ContainsFunc(a.GetListBuckets().GetBuckets(), func(b *metapb.BucketRow) bool { return !b.System || b.ObjectLock })
}
