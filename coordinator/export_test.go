package coordinator

import (
	"context"
	"math"
	"time"

	"minikv/coordinator/upkeep"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

func (c *Coordinator) ExpiryTime() time.Time { return c.expiryTime() }

// CheckClock runs one step of the leader's clockDuty.
func (c *Coordinator) CheckClock(ctx context.Context) error {
	return c.clockDuty().Step(ctx, c.cfg.Clock.Now())
}

func (c *Coordinator) ExpireDue(ctx context.Context) error {
	return c.expireDue(ctx, c.expiryTime().UnixMilli())
}

// Trimmer returns a new trimmer.
func (c *Coordinator) Trimmer() upkeep.Duty { return c.trimDuty() }

// Shrinker returns the step function of a new shrinker.
func (c *Coordinator) Shrinker() func(context.Context) error { return c.newShrinker().step }

// UseDatabase makes the rules for a full disk measure and compact db instead of the real database.
func (c *Coordinator) UseDatabase(db database) {
	c.db = db
	c.measureMetadata()
	c.space.check()
}

func (c *Coordinator) SkipsQueueDelay() bool { return c.skipsQueueDelay() }

func (c *Coordinator) SetBacklog(backlog bool) { c.backlog.Store(backlog) }

func (c *Coordinator) LastApplied() uint64 { return c.node.Applied() }

// HearVolumes records a heartbeat of the given volumes.
func (c *Coordinator) HearVolumes(volumes []*coordpb.NodeVolume) {
	c.registry.Volumes.Heard(&coordpb.JoinRequest{Volumes: volumes}, c.cfg.Clock.Now())
}

// BeginTerm makes the coordinator treat all heartbeats as those of an earlier term.
func (c *Coordinator) BeginTerm() { c.registry.Volumes.Begin(c.cfg.Clock.Now()) }

// OutlookFor returns the outlook in the reply to a heartbeat of v, while no volume is full.
func (c *Coordinator) OutlookFor(v *coordpb.NodeVolume) *coordpb.SpaceOutlook {
	return c.outlookFor(&coordpb.JoinRequest{Volumes: []*coordpb.NodeVolume{v}}, nil)
}

// KeepRefusingWrites makes the coordinator act as if its full disk held up a command all the time.
func (c *Coordinator) KeepRefusingWrites() {
	c.reclaiming.commandWaitsUntil.Store(new(time.Duration(math.MaxInt64)))
}

// ProposeAtAnyLevel proposes a command as the leader of an earlier release would.
func (c *Coordinator) ProposeAtAnyLevel(ctx context.Context, cmd *metapb.Command) error {
	_, err := c.node.Propose(ctx, cmd)
	return err
}
