package coordinator

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"minikv/coordinator/meta"
	"minikv/coordinator/register"
	"minikv/coordinator/upkeep"
	"minikv/internal/layout"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Timing of trimming.
const (
	trimEvery    = time.Second
	trimCost     = 50               // a pass is repeated after so many times what reading the buckets took
	trimFullWait = 3 * time.Second  // on a full disk, for deleted data to be freed before more is dropped
	trimHurry    = 10 * time.Second // for which the deletion queue has no delay after a trim for a disk's sake
	trimTimes    = time.Hour        // between two trims of the table of times, which is kept that much longer
	trimCommands = 64               // for one bucket in one pass, so that the others get their turn
	trimSlices   = 64               // for space, all buckets give up their oldest 1/64 of the time before any gives more
)

// A disk is almost full if it takes fewer writes than those of so many steps, plus the segments
// that a volume allocates ahead.
const (
	almostFullSteps = 10
	almostFullBytes = 512 << 20
)

// fullStepMin is the least that a full disk takes: volumes free whole segments.
const fullStepMin = 32 << 20

// room is an amount of space on volumes and in the metadata.
type room struct{ volumes, metadata uint64 }

// trimmer ends what soft delete keeps: by age, above the space limit, and on a full disk. It lives
// for one term of the leader. Its times are those of the steady clock.
type trimmer struct {
	c       *Coordinator
	pause   time.Duration
	ageAt   time.Duration // when the periods are looked at next
	timesAt time.Duration // when the table of times is trimmed next
	written *room         // the counters that have had their effect; nil: not read yet

	fullAt   time.Duration // when a full disk may take more
	fullFree int64         // the headroom at the last look
	percent  uint64        // of the disk that a full disk took last; 0: it is not full
}

// hurried reports whether deleted data is freed without the queue's delay.
func (c *Coordinator) hurried() bool {
	return c.cfg.Clock.Elapsed() < time.Duration(c.hurryUntil.Load()) || c.short()
}

func (c *Coordinator) trimDuty() upkeep.Duty {
	t := &trimmer{c: c, pause: trimEvery}
	return upkeep.Duty{Name: "trim soft-deleted objects", Next: func(time.Time) time.Duration { return t.pause }, Step: t.step}
}

func (t *trimmer) step(ctx context.Context, _ time.Time) error {
	if t.pause = trimEvery; t.c.node.Cluster().GetLevel() < object.LevelSoftDelete {
		return nil
	}
	if t.c.cfg.Clock.Elapsed() >= t.ageAt {
		if err := t.trimByAge(ctx); err != nil {
			return err
		}
	}
	if stats := t.c.Counts(); stats != nil {
		return t.makeRoom(ctx, stats)
	}
	return nil
}

// trimByAge drops what is older than its bucket's period, or was purged.
func (t *trimmer) trimByAge(ctx context.Context) error {
	c := t.c
	began, now := time.Now(), c.expiryTime().UnixMilli()
	kept, err := t.buckets(ctx, now)
	if err != nil {
		return err
	}
	t.ageAt = c.cfg.Clock.Elapsed() + min(trimCost*time.Since(began), time.Minute)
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
	if t.timesAt == 0 {
		t.timesAt = c.cfg.Clock.Elapsed() + trimTimes
	} else if c.cfg.Clock.Elapsed() >= t.timesAt {
		t.timesAt = 0
		if _, err := t.trim(ctx, &metapb.TrimHistory{BeforeMs: now - int64(longest)*1000 - trimTimes.Milliseconds()}); err != nil {
			return err
		}
	}
	return nil
}

// buckets reads all buckets that have a history.
func (t *trimmer) buckets(ctx context.Context, nowMs int64) (*metapb.HistoryAnswer, error) {
	all := new(metapb.HistoryAnswer)
	for {
		a, err := t.c.Read(ctx, &metapb.Query{Q: &metapb.Query_History{History: &metapb.HistoryQuery{KeptOnly: true, NowMs: nowMs, After: all.Next}}})
		if err != nil {
			return nil, err
		}
		page := a.GetHistory()
		if all.KeepS, all.Buckets, all.Next = page.KeepS, append(all.Buckets, page.Buckets...), page.Next; len(all.Next) == 0 {
			return all, nil
		}
	}
}

func (t *trimmer) trim(ctx context.Context, op *metapb.TrimHistory) (*metapb.TrimResult, error) {
	r, err := upkeep.Propose(ctx, t.c, "coordinator.Trim", &metapb.Command{Op: &metapb.Command_TrimHistory{TrimHistory: op}})
	return r.GetTrimmed(), err
}

// makeRoom drops the oldest kept objects. Above the limit, and on a disk that is almost full, that
// is as much as clients have written since the last step: deletes take no new room, and so push out
// nothing.
func (t *trimmer) makeRoom(ctx context.Context, stats *metapb.StatsAnswer) error {
	c, total := t.c, room{stats.WrittenBytes, stats.WrittenMetadataBytes}
	last := *cmp.Or(t.written, &total)
	if t.written = &total; stats.KeptRows == 0 {
		t.percent = 0
		return nil
	}
	size, err := t.capacity(ctx)
	if err != nil {
		return err
	}
	written, kept := room{total.volumes - last.volumes, total.metadata - last.metadata}, room{stats.KeptBytes, stats.KeptMetadataBytes}
	limit, free := room{cmp.Or(c.cfg.SoftDeleteLimit, size.volumes/10), size.metadata / 10}, t.headroom()
	if written.volumes > 0 && kept.volumes > 0 && free < int64(almostFullSteps*written.volumes+min(almostFullBytes, size.volumes/10)) {
		limit.volumes = 0
		c.hurryUntil.Store(int64(c.cfg.Clock.Elapsed() + trimHurry))
	}
	full := t.forFullDisk(kept, size, free)
	return t.dropOldest(ctx, room{
		max(full.volumes, min(written.volumes, kept.volumes-min(kept.volumes, limit.volumes))),
		max(full.metadata, min(written.metadata, kept.metadata-min(kept.metadata, limit.metadata))),
	})
}

// forFullDisk returns what a full disk takes: a hundredth of its size, and twice as much each time
// that this has been freed and was not enough.
func (t *trimmer) forFullDisk(kept, size room, free int64) (drop room) {
	c, now := t.c, t.c.cfg.Clock.Elapsed()
	if !c.short() {
		t.percent = 0
		return drop
	}
	if now < t.fullAt {
		return drop
	}
	freeing := t.percent > 0 && (c.backlog.Load() || free > t.fullFree+int64(size.volumes/1000))
	if t.fullAt, t.fullFree = now+trimFullWait, free; freeing {
		return drop
	}
	t.percent = min(max(1, 2*t.percent), 100)
	drop.volumes = min(kept.volumes, max(fullStepMin, size.volumes/100)*t.percent)
	if c.space.isShort() {
		// The same share of the rows. A hundredth of the disk in rows could be the whole history.
		share := float64(size.metadata/100*t.percent) / float64(max(1, kept.volumes+kept.metadata))
		if drop.metadata = kept.metadata; share < 1 && t.percent < 100 {
			drop.metadata = uint64(share * float64(kept.metadata))
		}
	}
	return drop
}

// headroom returns how many more bytes the fullest volume takes. It can be negative.
func (t *trimmer) headroom() int64 {
	c, least := t.c, int64(math.MaxInt64/2)
	if c.cfg.VolumeFull != nil { // the volume of a single process shares the coordinator's disk
		if free, total, err := c.cfg.Space(); err == nil {
			least = int64(free) - int64(c.cfg.MinFree(total))
		}
	}
	for _, h := range c.heard.Volumes.All() {
		if d := register.DiskOf(h.Last); d.Size > 0 && c.cfg.Clock.Now().Sub(h.At) < suspectAfter {
			least = min(least, d.Free-d.Reserve)
		}
	}
	return least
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
