package coordinator

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"minikv/coordinator/meta"
	"minikv/coordinator/spaceplan"
	"minikv/coordinator/upkeep"
	"minikv/internal/meta/metaquery"
	"minikv/proto/metapb"
)

// These constants set the timing of the trimming of soft delete histories.
const (
	trimEvery = time.Second
	// trimPauseFactor sets the pause after trimming by age, as a multiple of the time that reading the
	// buckets took.
	trimPauseFactor = 50
	// timesTrimInterval is the least time between two trims of the table that maps times to stamps.
	// Its rows are kept this much longer than the longest soft delete period.
	timesTrimInterval = time.Hour
	trimCommands      = 64 // commands per bucket in one pass, so that other buckets get their turn
	// trimSlices makes trimming for space fair. All buckets lose the oldest 1/64 of the kept time span
	// before any loses more.
	trimSlices = 64
)

// trimmer drops rows from the soft delete histories: when their period has ended, above the soft
// delete limit, and while writes lack space. It exists for one term of the leader. Its times are
// monotonic.
type trimmer struct {
	c       *Coordinator
	pause   time.Duration
	ageAt   time.Duration // when the next trim by age is due
	timesAt time.Duration // when the table that maps times to stamps is trimmed next
	epoch   uint64        // the epoch at the last trim by age

	plan     *spaceplan.Planner
	size     meta.Space // the capacity of the store in this step
	paused   bool       // see spaceplan.Observation
	measured uint64     // the log index at which the size of the metadata was last measured
	loggedAt map[spaceplan.Reason]time.Duration
}

func (c *Coordinator) trimDuty() upkeep.Duty {
	c.node.TakeWrites() // discard the writes that the previous leader has handled
	c.reclaiming.collected.Store(0)
	t := &trimmer{
		c: c, pause: time.Millisecond,
		plan: spaceplan.NewPlanner(c.reclaiming.status()), loggedAt: map[spaceplan.Reason]time.Duration{},
	}
	t.publish()
	return upkeep.Duty{Name: "trim soft-deleted objects", Next: func(time.Time) time.Duration { return t.pause }, Step: t.step}
}

func (t *trimmer) step(ctx context.Context, _ time.Time) error {
	c, cluster := t.c, t.c.node.Cluster()
	t.pause = trimEvery
	writes := c.node.TakeWrites()
	if applied := c.node.Applied(); applied != t.measured {
		t.measured = applied
		c.measureMetadata()
	}
	l, err := c.layout(ctx)
	if err != nil || len(l.GetPools()) == 0 {
		return err
	}
	if t.size, err = c.capacity(l); err != nil {
		return err
	}
	rooms, err := c.surveyRooms(ctx, l, t.size)
	if err != nil {
		return err
	}
	t.paused = cluster.GetKeep()
	t.plan.Begin(t.observe(ctx), rooms, writes)
	t.publish()
	if t.plan.Status().Hurry {
		t.pause = reclaimAheadEvery
	}
	if err := t.makeRoom(ctx, t.plan.ForWrites(t.observe(ctx))); err != nil {
		return err
	}
	return t.trimHistories(ctx)
}

// trimHistories trims by age, for a full disk, and for the soft delete limit.
func (t *trimmer) trimHistories(ctx context.Context) error {
	c := t.c
	counted, err := t.finishCounts(ctx)
	if err != nil {
		return err
	}
	if !t.paused && c.cfg.Clock.Elapsed() >= t.ageAt {
		if err := t.trimByAge(ctx); err != nil {
			return err
		}
	}
	if n := c.Counts(); n.GetKeptRows() == 0 && n.GetKeptMetadataBytes() == 0 {
		t.plan.NoHistory()
		return nil
	}
	if err := t.makeRoom(ctx, t.plan.ForFullDisk(t.observe(ctx))); err != nil {
		return err
	}
	// Until the counts are complete, they can have shared data several times.
	_, err = t.drop(ctx, t.plan.ForLimit(t.observe(ctx), c.cfg.SoftDeleteLimit, counted))
	return err
}

// finishCounts makes the state machine finish the soft delete totals that were too much work for
// one command, and reports whether they are complete. The same command corrects the times of
// changes that were recorded while a clock was ahead.
func (t *trimmer) finishCounts(ctx context.Context) (done bool, err error) {
	c := t.c
	more := c.Counts().GetUncounted() > 0 || c.node.LastChangeMs() > c.entryTime().UnixMilli()
	for n := 0; more && n < trimCommands; n++ {
		r, err := t.trim(ctx, &metapb.TrimHistory{})
		if err != nil {
			return false, err
		}
		more = r.More
	}
	if more {
		t.pause = time.Millisecond
	}
	return !more, nil
}

// trimByAge drops the history rows that are older than their bucket's soft delete period, or were
// purged.
func (t *trimmer) trimByAge(ctx context.Context) error {
	c := t.c
	began, now := time.Now(), c.historyTime().UnixMilli()
	kept, err := t.buckets(ctx, now)
	if err != nil {
		return err
	}
	t.ageAt = c.cfg.Clock.Elapsed() + min(trimPauseFactor*time.Since(began), time.Minute)
	longest := kept.KeepS
	for _, b := range kept.Buckets {
		longest = max(longest, b.KeepS)
		for n := 0; b.Due && n < trimCommands; n++ {
			r, err := t.trim(ctx, &metapb.TrimHistory{BucketId: b.Bucket.Id, BeforeMs: now - int64(b.KeepS)*1000})
			if err != nil {
				return err
			}
			b.Due = r.More
		}
		if b.Due {
			t.pause, t.ageAt = time.Millisecond, 0
		}
	}
	epoch := c.node.Cluster().GetEpoch()
	disksAreAwake := epoch != t.epoch
	t.epoch = epoch
	if t.timesAt == 0 {
		t.timesAt = c.cfg.Clock.Elapsed() + timesTrimInterval
	} else if disksAreAwake && c.cfg.Clock.Elapsed() >= t.timesAt {
		t.timesAt = 0
		if _, err := t.trim(ctx, &metapb.TrimHistory{BeforeMs: now - int64(longest)*1000 - timesTrimInterval.Milliseconds()}); err != nil {
			return err
		}
	}
	return nil
}

// buckets reads all buckets that have a history.
func (t *trimmer) buckets(ctx context.Context, nowMs int64) (*metapb.HistoryAnswer, error) {
	return metaquery.AllHistories(ctx, t.c.Read, &metapb.HistoryQuery{KeptOnly: true, NowMs: nowMs})
}

func (t *trimmer) trim(ctx context.Context, op *metapb.TrimHistory) (*metapb.TrimResult, error) {
	r, err := upkeep.Propose(ctx, t.c, "coordinator.Trim", &metapb.Command{Op: &metapb.Command_TrimHistory{TrimHistory: op}})
	t.c.compaction.addTrimmed(int64(r.GetTrimmed().GetMetadataBytes()))
	return r.GetTrimmed(), err
}

// pushOut drops as much history as was written, but no more than most. The writes to a bucket are
// charged to that bucket's history first, then to the histories of its account, and then to all.
// The largest writer is handled first, so that a flood of writes does not cost other buckets
// anything while it has a history of its own.
func (t *trimmer) pushOut(ctx context.Context, all []*metapb.BucketHistory, writes meta.Writes, most meta.Space) (dropped meta.Space, err error) {
	for _, scope := range []func(meta.Writer) meta.Writer{
		func(w meta.Writer) meta.Writer { return w },
		func(w meta.Writer) meta.Writer { return meta.Writer{Owner: w.Owner} },
		func(meta.Writer) meta.Writer { return meta.Writer{} },
	} {
		debts, histories := meta.Writes{}, map[meta.Writer][]*metapb.BucketHistory{}
		for w, s := range writes {
			debts[scope(w)] = debts[scope(w)].Plus(s)
		}
		for _, b := range all {
			w := scope(meta.Writer{BucketID: string(b.Bucket.Id), Owner: b.Bucket.Owner})
			histories[w] = append(histories[w], b)
		}
		for _, w := range slices.SortedFunc(maps.Keys(debts), func(a, b meta.Writer) int {
			return cmp.Compare(debts[b].Volumes+debts[b].Metadata, debts[a].Volumes+debts[a].Metadata)
		}) {
			freed, err := t.dropOldest(ctx, histories[w], debts[w].Min(most))
			if err != nil {
				return dropped, err
			}
			dropped = dropped.Plus(freed)
			debts[w], most = debts[w].Minus(freed), most.Minus(freed)
		}
		writes = debts
	}
	return dropped, nil
}

// dropOldest drops the amount want from the given histories, oldest rows first, and returns how
// much it has freed. It updates the elements of histories.
func (t *trimmer) dropOldest(ctx context.Context, histories []*metapb.BucketHistory, want meta.Space) (freed meta.Space, err error) {
	for left := want; left != (meta.Space{}); {
		now := t.c.cfg.Clock.Now().UnixMilli()
		some := slices.DeleteFunc(slices.Clone(histories), func(b *metapb.BucketHistory) bool {
			freesNothingWanted := left.Metadata == 0 && b.Kept.GetKeptBytes() == 0
			return b.OldestMs == 0 || freesNothingWanted
		})
		if len(some) == 0 {
			break
		}
		slices.SortFunc(some, func(a, b *metapb.BucketHistory) int { return cmp.Compare(a.OldestMs, b.OldestMs) })
		var rows uint64
		// Each round drops one slice of time from all buckets, so that the oldest rows go first.
		end := some[0].OldestMs + max(1000, (now-some[0].OldestMs)/trimSlices)
		if len(some) == 1 {
			end = math.MaxInt64
		}
		for _, b := range some {
			for more := b.OldestMs < end; more && left != (meta.Space{}); {
				r, err := t.trim(ctx, &metapb.TrimHistory{BucketId: b.Bucket.Id, BeforeMs: end, Bytes: left.Volumes, MetadataBytes: left.Metadata})
				if err != nil {
					return freed, err
				}
				freed = freed.Plus(meta.Space{Volumes: r.Bytes, Metadata: r.MetadataBytes})
				left = want.Minus(freed)
				more = r.More
				rows += r.Rows + r.Settings
				if !more || left == (meta.Space{}) {
					t.refresh(b)
				}
			}
		}
		if rows == 0 {
			break
		}
	}
	return freed, nil
}

// refresh updates the oldest time and the totals of a bucket's history in b. They become zero if
// the bucket no longer exists.
func (t *trimmer) refresh(b *metapb.BucketHistory) {
	b.OldestMs, b.Kept = 0, nil
	a := t.c.peekAnswer(&metapb.Query{Q: &metapb.Query_History{History: &metapb.HistoryQuery{Bucket: b.Bucket.Name}}})
	for _, now := range a.GetHistory().GetBuckets() {
		if bytes.Equal(now.Bucket.Id, b.Bucket.Id) {
			b.OldestMs, b.Kept = now.OldestMs, now.Kept
		}
	}
}
