package coordinator

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"minikv/coordinator/meta"
	"minikv/coordinator/upkeep"
	"minikv/internal/errs"
	"minikv/internal/storage/integrity"
	"minikv/internal/storage/space"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// An erasure removes all traces of purged objects, in two phases. First, the leader removes the
// remaining rows and blobs of those objects (Forget). Then each coordinator replaces the files that
// contained those rows (EraseFiles).

const (
	eraseEvery = 100 * time.Millisecond
	// readersWaitMax limits the wait for reads in flight. It is longer than the time during which a
	// new leader does not yet know the readers.
	readersWaitMax = 20 * time.Second
	// deliveryWaitMax limits the wait for the workers of a change feed to deliver its changes.
	deliveryWaitMax = 10 * time.Second
	// queuePasses is how many times the same data can enter the deletion queue: as the uploads of a
	// deleted bucket, as a body, and as a run.
	queuePasses = 3
)

// Sharers describes the objects that share data with the objects of a purge; see
// meta.Machine.Sharers. It must be called on the leader.
func (c *Coordinator) Sharers(ctx context.Context, scope meta.Scope, owner string) (found []string, err error) {
	err = c.node.Search(ctx, func(m *meta.Machine) (err error) {
		found, err = m.Sharers(ctx, scope, owner)
		return err
	})
	return found, err
}

// Forgotten is the result of Forget.
type Forgotten struct {
	Index            uint64   // a log index from which on the rows are gone
	Left             []string // what could not be removed, and why
	Existing, Hidden uint64   // see meta.Traces
}

// Forget removes the rows that still name the purged objects of a scope. It also empties the
// deletion queue as soon as no read needs that data. The store must not be paused after a restore
// from a backup.
func (c *Coordinator) Forget(ctx context.Context, scope meta.Scope) (f Forgotten, err error) {
	const op = "coordinator.Forget"
	var t *meta.Traces
	for more := true; more; {
		err = c.node.Search(ctx, func(m *meta.Machine) (err error) {
			t, err = m.Traces(ctx, scope)
			return err
		})
		if err != nil {
			return f, errs.Wrap(op, err)
		}
		if meta.Named(t.Prune) == 0 {
			break
		}
		if err := c.prune(ctx, t.Prune); err != nil {
			return f, errs.Wrap(op, err)
		}
		more = t.More
	}
	f = Forgotten{Left: t.Left, Existing: t.Existing, Hidden: t.Hidden}
	for _, step := range []func(context.Context, *meta.Traces) ([]string, error){c.drainQueue, c.dropChanges, c.dropResults} {
		left, err := step(ctx, t)
		if err != nil {
			return f, errs.Wrap(op, err)
		}
		f.Left = append(f.Left, left...)
	}
	f.Index = c.node.Applied()
	return f, nil
}

func (c *Coordinator) prune(ctx context.Context, op *metapb.PruneCompleted) error {
	cmd := &metapb.Command{Op: &metapb.Command_PruneCompleted{PruneCompleted: op}}
	cmd.Level = meta.LevelOf(cmd)
	_, err := upkeep.Propose(ctx, c, "coordinator.prune", cmd)
	return err
}

// drainQueue collects all rows of the deletion queue, without waiting for Config.QueueDelay. left
// explains why any data remains.
func (c *Coordinator) drainQueue(ctx context.Context, _ *meta.Traces) (left []string, err error) {
	for pass := 0; pass < queuePasses && len(left) == 0; pass++ {
		upTo := c.node.Applied()
		if queued, err := upkeep.Queued(ctx, c, upTo); !queued {
			return nil, err
		}
		for deadline := time.Now().Add(readersWaitMax); c.safeDeleteIndex() < upTo && time.Now().Before(deadline); {
			if err := throttle.Sleep(ctx, eraseEvery); err != nil {
				return nil, err
			}
		}
		if unread := c.safeDeleteIndex(); unread < upTo {
			upTo = unread
			left = append(left, "deleted data stays for reads that may need it: a long download is in progress, or a gateway does not answer")
		}
		for queued := true; queued; {
			did, err := c.collectAll(ctx, upTo)
			if did.Waited > 0 && ctx.Err() == nil {
				return append(left, "deleted data stays in the deletion queue until all its volumes answer"), nil
			}
			if err != nil {
				return nil, err
			}
			queued, err = upkeep.Queued(ctx, c, upTo)
			if err != nil {
				return nil, err
			}
		}
	}
	return left, nil
}

// collectAll makes one pass over the rows that entries up to the index upTo have added to the
// deletion queue. It continues if volumes fail.
func (c *Coordinator) collectAll(job context.Context, upTo uint64) (all upkeep.Collected, err error) {
	// Drop the job's deadline. It would replace the timeout of each call to a volume, so a hanging
	// volume would keep collectMu locked.
	ctx, cancel := context.WithCancel(context.WithoutCancel(job))
	defer cancel()
	defer context.AfterFunc(job, cancel)()
	var place upkeep.Place
	for more := true; more; more = place.Midway() {
		c.collectMu.Lock()
		did, err := upkeep.Collect(ctx, c, c.cfg.Blobs, upTo, &place)
		c.collectMu.Unlock()
		all.Waited += did.Waited
		volumesFailed := did.Waited > 0
		if (err != nil && !volumesFailed) || ctx.Err() != nil {
			return all, cmp.Or(err, ctx.Err())
		}
	}
	return all, nil
}

// dropChanges trims each change feed up to the last change of a purged object. If the feed's
// workers do not deliver that change in time, the feed stays as it is and is reported in left.
func (c *Coordinator) dropChanges(ctx context.Context, t *meta.Traces) (left []string, err error) {
	for deadline := time.Now().Add(deliveryWaitMax); len(t.Changes) > 0; {
		a, err := c.Read(ctx, &metapb.Query{Q: &metapb.Query_Feeds{Feeds: &metapb.FeedsQuery{ForTrimming: true}}})
		if err != nil {
			return nil, err
		}
		left = nil
		for _, s := range a.GetFeeds().GetFeeds() {
			last := t.Changes[string(s.BucketId)]
			if last == nil || last.Number <= s.Feed.Floor || last.Offset < s.Feed.FloorOffset {
				continue
			}
			if s.Sent < last.Number {
				left = append(left, fmt.Sprintf("the change feed of %s keeps changes of purged objects until its notification and "+
					"replication targets have got them: see minikv worker ls", s.Feed.Bucket))
				continue
			}
			trim := &metapb.TrimFeed{BucketId: s.BucketId, Bytes: last.Offset - s.Feed.FloorOffset + 1}
			if _, err := upkeep.Propose(ctx, c, "coordinator.TrimFeed", &metapb.Command{Op: &metapb.Command_TrimFeed{TrimFeed: trim}}); err != nil {
				return nil, err
			}
		}
		if len(left) == 0 || time.Now().After(deadline) {
			break
		}
		if err := throttle.Sleep(ctx, eraseEvery); err != nil {
			return nil, err
		}
	}
	return left, nil
}

// dropResults deletes the stored command results that may contain purged keys. An idle or dead
// gateway sends no further command that would delete them. A gateway that still needs such a result
// is told that its session has ended, and does not repeat the command (I3).
func (c *Coordinator) dropResults(ctx context.Context, t *meta.Traces) ([]string, error) {
	for session, sequence := range t.Results {
		renew := &metapb.Command_RenewSession{RenewSession: new(metapb.RenewSession)}
		if _, err := c.Propose(ctx, &metapb.Command{Session: []byte(session), LowestOutstanding: sequence + 1, Op: renew}); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// KeepAppending proposes log entries that change nothing until ctx ends. The leader runs it during
// an erasure, because EraseFiles needs new entries on every coordinator.
func (c *Coordinator) KeepAppending(ctx context.Context) {
	for throttle.Sleep(ctx, eraseEvery) == nil {
		_ = c.prune(ctx, new(metapb.PruneCompleted)) // EraseFiles reports the error if entries do not arrive
	}
}

// AwaitApplied waits for a limited time until this coordinator has applied the log up to index.
func (c *Coordinator) AwaitApplied(ctx context.Context, index uint64) error {
	return c.node.AwaitApplied(ctx, index)
}

// eraseSpace is the free space that EraseFiles needs in addition to a copy of the database. It is
// for a segment of the log, and for rows that are only in memory. A small disk has less of both.
const eraseSpace = 128 << 20

// EraseFiles replaces all files of this coordinator that may contain rows which were deleted up to
// the given log index.
func (c *Coordinator) EraseFiles(ctx context.Context, index uint64) error {
	const op = "coordinator.EraseFiles"
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.ctx, cancel)()
	select {
	case c.scrubber.lock <- struct{}{}:
		defer func() { <-c.scrubber.lock }()
	case <-ctx.Done():
		return errs.Wrap(op, ctx.Err())
	}
	if err := c.node.AwaitApplied(ctx, index); err != nil {
		return errs.Wrap(op, err)
	}
	free, total, err := c.cfg.Space()
	if err != nil {
		return errs.Wrap(op, err)
	}
	spare := c.space.minFree(total)
	if c.cfg.MinFree == nil { // the rest of the default reserve is there for such copies
		spare = uint64(space.Reserve(int64(total), 0))
	}
	if need := c.node.StateBytes() + max(min(eraseSpace, total/32), spare); total > 0 && free < need {
		return errs.E(op, errs.StorageFull, "a new copy of the metadata needs %d MiB of free space, and there are %d MiB", need>>20, free>>20)
	}
	// Repair any damage first. Reading a damaged table would end the process, and a repair may need
	// the files that are about to be removed.
	found, err := c.scrubCopies(ctx, integrity.Reading{}, true)
	if err != nil {
		return errs.Wrap(op, err)
	}
	if found = unrepaired(found); len(found) > 0 {
		return errs.E(op, errs.Corrupt, "it is damaged (%s): run minikv verify --deep --repair", integrity.Describe(found))
	}
	return c.node.Erase(ctx)
}
