package coordinator

import (
	"cmp"
	"context"
	"slices"
	"time"

	"minikv/coordinator/meta"
	"minikv/coordinator/upkeep"
	"minikv/internal/layout"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Timing of trimming.
const (
	trimEvery    = time.Second
	trimCost     = 20              // a pass is repeated after so many times what reading the buckets took
	trimFullWait = 3 * time.Second // on a full disk, for deleted data to be freed before more is dropped
	trimTimes    = time.Hour       // between two trims of the table of times, which is kept that much longer
	trimCommands = 64              // for one bucket in one pass, so that the others get their turn
	trimSlices   = 64              // for space, all buckets give up their oldest 1/64 of the time before any gives more
)

// room is an amount of space on volumes and in the metadata.
type room struct{ volumes, metadata uint64 }

// trimmer ends what soft delete keeps: by age, above the space limit, and on a full disk. It lives
// for one term of the leader.
type trimmer struct {
	c       *Coordinator
	pause   time.Duration
	timesAt time.Duration // of the steady clock: when the table of times is trimmed next
	fullAt  time.Duration // when a full disk may take more
	percent uint64        // of the disk that a full disk took last; 0: it is not full
	written *room         // the counters that have had their effect; nil: not read yet
}

func (c *Coordinator) trimDuty() upkeep.Duty {
	t := &trimmer{c: c, pause: trimEvery}
	return upkeep.Duty{Name: "trim soft-deleted objects", Next: func(time.Time) time.Duration { return t.pause }, Step: t.step}
}

func (t *trimmer) step(ctx context.Context, _ time.Time) error {
	c := t.c
	stats := c.Counts()
	if stats == nil || c.node.Cluster().GetLevel() < object.LevelSoftDelete {
		return nil
	}
	began, now := time.Now(), c.expiryTime().UnixMilli()
	kept, err := t.buckets(ctx, now)
	if err != nil {
		return err
	}
	t.pause = max(trimEvery, min(trimCost*time.Since(began), time.Minute))
	longest, trimmed := kept.KeepS, false
	for _, b := range kept.Buckets {
		longest = max(longest, b.KeepS)
		for n := 0; b.Due && n < trimCommands; n++ {
			r, err := t.trim(ctx, &metapb.TrimHistory{BucketId: b.Bucket.Id, BeforeMs: now - int64(b.KeepS)*1000})
			if err != nil {
				return err
			}
			b.Due, trimmed = r.More, true
		}
		if b.Due {
			t.pause = time.Millisecond
		}
	}
	if t.timesAt == 0 {
		t.timesAt = c.cfg.Clock.Elapsed() + trimTimes
	} else if c.cfg.Clock.Elapsed() >= t.timesAt {
		t.timesAt = 0
		if _, err := t.trim(ctx, &metapb.TrimHistory{BeforeMs: now - int64(longest)*1000 - trimTimes.Milliseconds()}); err != nil {
			return err
		}
	}
	if trimmed {
		stats = cmp.Or(c.Counts(), stats)
	}
	return t.makeRoom(ctx, stats)
}

func (t *trimmer) buckets(ctx context.Context, nowMs int64) (*metapb.HistoryAnswer, error) {
	a, err := t.c.Read(ctx, &metapb.Query{Q: &metapb.Query_History{History: &metapb.HistoryQuery{KeptOnly: true, NowMs: nowMs}}})
	return a.GetHistory(), err
}

func (t *trimmer) trim(ctx context.Context, op *metapb.TrimHistory) (*metapb.TrimResult, error) {
	r, err := upkeep.Propose(ctx, t.c, "coordinator.Trim", &metapb.Command{Op: &metapb.Command_TrimHistory{TrimHistory: op}})
	return r.GetTrimmed(), err
}

// makeRoom drops the oldest kept objects. Above the limit, that is as much as clients have written
// since the last step: deletes take no new room, and so push out nothing. A full disk takes a
// hundredth of its size, and twice as much each time that this was not enough.
func (t *trimmer) makeRoom(ctx context.Context, stats *metapb.StatsAnswer) error {
	c, written := t.c, room{stats.WrittenBytes, stats.WrittenMetadataBytes}
	last := *cmp.Or(t.written, &written)
	if t.written = &written; stats.KeptRows == 0 {
		t.percent = 0
		return nil
	}
	size, err := t.capacity(ctx)
	if err != nil {
		return err
	}
	above := func(kept, limit uint64) uint64 { return kept - min(kept, limit) }
	drop := room{
		min(written.volumes-last.volumes, above(stats.KeptBytes, cmp.Or(c.cfg.SoftDeleteLimit, size.volumes/10))),
		min(written.metadata-last.metadata, above(stats.KeptMetadataBytes, size.metadata/10)),
	}
	if !c.short() {
		t.percent = 0
	} else if now := c.cfg.Clock.Elapsed(); now >= t.fullAt {
		t.percent, t.fullAt = min(max(1, 2*t.percent), 100), now+trimFullWait
		drop.volumes = max(drop.volumes, min(stats.KeptBytes, size.volumes/100*t.percent))
		if c.space.isShort() {
			drop.metadata = max(drop.metadata, min(stats.KeptMetadataBytes, size.metadata/100*t.percent))
		}
	}
	return t.dropOldest(ctx, drop)
}

// capacity returns how many bytes of objects the volumes can hold in the default pool, and the size
// of this coordinator's disk.
func (t *trimmer) capacity(ctx context.Context) (size room, err error) {
	l, err := t.c.layout(ctx)
	if err != nil {
		return size, err
	}
	if _, size.metadata, err = t.c.cfg.Space(); err != nil {
		return size, err
	}
	for _, v := range l.Volumes {
		if v.State == meta.VolumeIn {
			size.volumes += v.Capacity
		}
	}
	size.volumes = uint64(float64(size.volumes) / layout.Overhead(layout.Pool(l, l.GetCluster().GetDefaultPool())))
	size.volumes = cmp.Or(size.volumes, size.metadata) // the volume of a single process states none
	return size, nil
}

// dropOldest drops an amount of kept objects, the oldest of all buckets first.
func (t *trimmer) dropOldest(ctx context.Context, left room) error {
	for left != (room{}) {
		now := t.c.cfg.Clock.Now().UnixMilli()
		kept, err := t.buckets(ctx, now)
		if err != nil {
			return err
		}
		all := slices.DeleteFunc(kept.Buckets, func(b *metapb.BucketHistory) bool {
			return b.OldestMs == 0 || left.metadata == 0 && b.Kept.GetKeptBytes() == 0
		})
		if len(all) == 0 {
			return nil
		}
		slices.SortFunc(all, func(a, b *metapb.BucketHistory) int { return cmp.Compare(a.OldestMs, b.OldestMs) })
		end, rows := all[0].OldestMs+max(1000, (now-all[0].OldestMs)/trimSlices), uint64(0)
		for _, b := range all {
			for more := b.OldestMs < end; more && left != (room{}); {
				r, err := t.trim(ctx, &metapb.TrimHistory{BucketId: b.Bucket.Id, BeforeMs: end, Bytes: left.volumes, MetadataBytes: left.metadata})
				if err != nil {
					return err
				}
				left = room{left.volumes - min(left.volumes, r.Bytes), left.metadata - min(left.metadata, r.MetadataBytes)}
				more, rows = r.More, rows+r.Rows
			}
		}
		if rows == 0 {
			return nil
		}
	}
	return nil
}
