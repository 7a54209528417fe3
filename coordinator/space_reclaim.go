package coordinator

import (
	"context"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/meta"
	"minikv/coordinator/spaceplan"
)

// Package spaceplan decides what a store gives up when space is short. This file observes the store
// for it, and carries out its actions.

const (
	// reclaimAheadEvery is the pause of the trimmer and the collector while they free space.
	reclaimAheadEvery = 50 * time.Millisecond
	// pendingRowsMax limits the rows that are read to learn how much is about to be freed.
	pendingRowsMax = 20_000
	// earlyTrimLogEvery is the least time between two log lines with the same reason.
	earlyTrimLogEvery = time.Minute
)

// reclaimState is what the trimmer shares with the collector and with the replies to heartbeats.
type reclaimState struct {
	published atomic.Pointer[spaceplan.Status]
	// collected is a log index up to which the collector has deleted all that it can.
	collected atomic.Uint64
	// backupYields makes the next collection ignore the hold of a backup.
	backupYields atomic.Bool
	// commandWaitsUntil is the monotonic time at which spaceplan.Observation.CommandWaits ends.
	commandWaitsUntil atomic.Pointer[time.Duration]
}

// status returns the latest conclusions of the trimmer's planner.
func (r *reclaimState) status() spaceplan.Status {
	if s := r.published.Load(); s != nil {
		return *s
	}
	return spaceplan.Status{}
}

// observe returns what every coordinator knows about space. The trimmer adds the rest.
func (c *Coordinator) observe() spaceplan.Observation {
	return spaceplan.Observation{
		Now:            c.cfg.Clock.Elapsed(),
		Status:         c.reclaiming.status(),
		Database:       c.observeDatabase,
		Disk:           c.space.disk,
		History:        c.historySize,
		PendingDeletes: c.pendingDeletes,
	}
}

// historySize returns the total size of all histories.
func (c *Coordinator) historySize() meta.Space {
	s := c.Counts()
	return meta.Space{Volumes: s.GetKeptBytes(), Metadata: s.GetKeptMetadataBytes()}
}

// pendingDeletes returns the bytes in the deletion queue that the collector has not reached yet.
// The rows that it has passed wait for a reader, a backup or a volume.
func (c *Coordinator) pendingDeletes() uint64 {
	held, err := c.node.QueuedAfter(c.reclaiming.collected.Load(), pendingRowsMax)
	if err != nil {
		return 0
	}
	return held.Deleted
}

func (t *trimmer) observe(ctx context.Context) spaceplan.Observation {
	c := t.c
	o := c.observe()
	o.Size, o.Paused = t.size, t.paused
	o.Clustered = c.cfg.StatusOf != nil
	o.Backlog = c.backlog.Load()
	until := c.reclaiming.commandWaitsUntil.Load()
	o.CommandWaits = until != nil && o.Now < *until
	o.Backup = c.backupHold.Load().observe()
	o.AllVotersFull = func() bool { return c.allVotersFull(ctx) }
	return o
}

func (t *trimmer) publish() { t.c.reclaiming.published.Store(new(t.plan.Status())) }

// makeRoom carries out an action that frees space, and tells the planner its result.
func (t *trimmer) makeRoom(ctx context.Context, a spaceplan.Action) error {
	switch a.Kind {
	case spaceplan.Nothing:
		return nil
	case spaceplan.YieldBackupHold:
		t.c.yieldBackupHold()
		return nil
	}
	freed, err := t.drop(ctx, a)
	if err != nil {
		return err
	}
	t.plan.Trimmed(a, freed, t.c.historySize())
	t.publish()
	return nil
}

// drop drops history before its period has ended, and returns how much that has freed.
func (t *trimmer) drop(ctx context.Context, a spaceplan.Action) (freed meta.Space, err error) {
	if a.Wanted() == (meta.Space{}) {
		return freed, nil
	}
	all, err := t.buckets(ctx, t.c.cfg.Clock.Now().UnixMilli())
	if err != nil {
		return freed, err
	}
	if a.Kind == spaceplan.DropForWriters {
		freed, err = t.pushOut(ctx, all.Buckets, a.Debts, a.Amount)
	} else {
		freed, err = t.dropOldest(ctx, all.Buckets, a.Amount)
	}
	if freed != (meta.Space{}) {
		t.logEarlyTrim(a.Reason)
	}
	return freed, err
}

func (t *trimmer) logEarlyTrim(reason spaceplan.Reason) {
	now := t.c.cfg.Clock.Elapsed()
	if last, logged := t.loggedAt[reason]; logged && now-last < earlyTrimLogEvery {
		return
	}
	t.loggedAt[reason] = now
	t.c.cfg.Log.Info("dropping soft-deleted objects before their period ends", zap.String("reason", string(reason)))
}
