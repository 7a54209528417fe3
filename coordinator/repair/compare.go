package repair

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/blobmerge"
	"minikv/coordinator/upkeep"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// Intervals and limits of the Comparer.
const (
	CompareEveryDefault = time.Hour
	// settleTime is the wait before digests that differ are read again, so that writes in flight are
	// not taken for differences.
	settleTime = 5 * time.Second
	// listedMax is the most shards whose lists are compared in a round. If more shards differ, the
	// round walks the metadata instead.
	listedMax = 16
	listPage  = 4096 // blobs in one page of a volume's list
	// startedWithin is the uptime up to which a volume counts as restarted when a new leader first
	// hears of it.
	startedWithin = 10 * time.Minute
	retryStarted  = 10 * time.Second
)

// CompareStats counts the work of a Comparer since it was created.
type CompareStats struct {
	Rounds  int64
	Started int64 // volumes that were checked after a restart
	Differ  int64 // shards whose replicas differed in the last round
	Found   int64 // missing or damaged replicas that had no missing row yet
}

// Comparer finds replicas that have lost blobs unnoticed, and writes missing rows for them. It
// periodically compares the digests of each shard's members. When a volume has restarted, it also
// compares the volume's blobs with the metadata. Surplus blobs are left to garbage collection.
type Comparer struct {
	Metadata upkeep.Metadata
	Volumes  Volumes
	Clock    Clock
	Log      *zap.Logger
	Every    time.Duration
	Found    func() // if not nil, is called after new missing rows were written

	mu      sync.Mutex // guards the following fields
	boots   map[uint32]boot
	started map[uint32]*startCheck // restarted volumes that still have to be checked
	wake    chan struct{}
	stats   CompareStats
}

// boot describes the last start of a volume's process.
type boot struct {
	id []byte
	at time.Time // by Clock
}

// startCheck is the pending comparison of a restarted volume with the metadata.
type startCheck struct {
	after []byte // the base of the last run that is done; nil at the beginning
}

// StartedAt returns when a volume's process started. It returns false if the volume has not
// reported that.
func (c *Comparer) StartedAt(volume uint32) (time.Time, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	b, known := c.boots[volume]
	return b.at, known
}

// Stats returns the current counters. It does no I/O.
func (c *Comparer) Stats() CompareStats {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stats
}

func (c *Comparer) wakeChan() chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.wake == nil {
		c.wake = make(chan struct{}, 1)
	}
	return c.wake
}

// Booted records a volume's report that it has been running for uptime. The id is chosen at each
// start of the volume. If the volume has restarted, Booted schedules a comparison of its blobs with
// the metadata.
func (c *Comparer) Booted(volume uint32, id []byte, uptime time.Duration) {
	wake := c.wakeChan()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.boots == nil {
		c.boots, c.started = map[uint32]boot{}, map[uint32]*startCheck{}
	}
	last, known := c.boots[volume]
	sameStart := known && bytes.Equal(last.id, id)
	if sameStart || len(c.boots) > 1<<16 {
		return
	}
	c.boots[volume] = boot{bytes.Clone(id), c.Clock.Now().Add(-uptime)}
	if !known && uptime > startedWithin {
		return
	}
	c.started[volume] = &startCheck{}
	select {
	case wake <- struct{}{}:
	default:
	}
}

// Run compares replicas until ctx ends.
func (c *Comparer) Run(ctx context.Context) {
	wake := c.wakeChan()
	next := c.Clock.Now().Add(c.Every)
	for {
		wait := next.Sub(c.Clock.Now())
		if c.hasStartChecks() {
			wait = min(wait, retryStarted)
		}
		select {
		case <-wake:
		case <-c.Clock.After(max(wait, 0)):
		case <-ctx.Done():
			return
		}
		c.log(ctx, "cannot compare the replicas of a restarted volume yet", c.compareStarted(ctx))
		if !c.Clock.Now().Before(next) {
			c.log(ctx, "replicas could not be compared", c.Round(ctx))
			next = c.Clock.Now().Add(c.Every)
		}
	}
}

func (c *Comparer) hasStartChecks() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.started) > 0
}

func (c *Comparer) log(ctx context.Context, what string, err error) {
	if err != nil && ctx.Err() == nil {
		c.Log.Info(what, zap.Error(err))
	}
}

// compareStarted compares each restarted volume with the metadata, and writes missing rows for the
// blobs that it lacks, for example after a crash or the loss of a segment.
func (c *Comparer) compareStarted(ctx context.Context) error {
	c.mu.Lock()
	volumes := maps.Clone(c.started)
	c.mu.Unlock()
	var failed error
	for v, x := range volumes {
		w := c.walker()
		report := func(suspects []Finding) error {
			responded, err := c.reportUnnoticed(ctx, suspects)
			if err == nil && !responded {
				return errs.E("repair.compareStarted", errs.Unavailable, "volume %d is unreachable", v)
			}
			return err
		}
		did, err := w.Walk(ctx, Scope{Volume: v, After: x.after}, report, func(Walked) error { return ctx.Err() })
		x.after = w.done
		if err != nil {
			failed = err
			continue
		}
		c.mu.Lock()
		// A different entry means that the volume has restarted again during the walk, and must be
		// checked again.
		if c.started[v] == x {
			delete(c.started, v)
		}
		c.stats.Started++
		c.mu.Unlock()
		c.Log.Info("compared the replicas of a restarted volume",
			zap.Uint32("volume", v), zap.Int64("replicas", did.Replicas), zap.Int64("bad", did.Bad))
	}
	return failed
}

func (c *Comparer) walker() *Walker {
	return &Walker{Metadata: c.Metadata, Volumes: c.Volumes, Clock: c.Clock}
}

// walk compares the metadata with all volumes, and writes missing rows for the findings.
func (c *Comparer) walk(ctx context.Context) error {
	_, err := c.walker().Walk(ctx, Scope{}, func(bad []Finding) error { return c.report(ctx, bad) }, func(Walked) error { return ctx.Err() })
	return err
}

// report is reportUnnoticed for a round, which leaves a volume that does not respond to the next
// one.
func (c *Comparer) report(ctx context.Context, suspects []Finding) error {
	_, err := c.reportUnnoticed(ctx, suspects)
	return err
}

// Round compares the replicas of all shards once, by their digests. If a shard's digests still
// differ after settleTime, ignoring blobs that are not alive, Round compares the lists of its
// members. If many shards differ, it walks the metadata instead.
func (c *Comparer) Round(ctx context.Context) error {
	const op = "repair.Round"
	t, err := readTopology(ctx, c.Metadata)
	if err != nil {
		return errs.Wrap(op, err)
	}
	if len(t.Slots) == 0 && !slices.ContainsFunc(t.Shards, func(s *metapb.ShardRow) bool { return len(s.Members) > 1 }) {
		return nil
	}
	differ := t.differing(c.digests(ctx, t), nil)
	if len(differ) > 0 {
		select {
		case <-c.Clock.After(settleTime):
		case <-ctx.Done():
			return ctx.Err()
		}
		digests := c.digests(ctx, t)
		if differ = t.differing(digests, differ); len(differ) > 0 {
			if err := c.excludeNotAlive(ctx, t, digests, differ); err != nil {
				return errs.Wrap(op, err)
			}
			differ = t.differing(digests, differ)
		}
	}
	c.mu.Lock()
	c.stats.Rounds++
	c.stats.Differ = int64(len(differ))
	c.mu.Unlock()
	if len(differ) > listedMax {
		return errs.Wrap(op, c.walk(ctx))
	}
	for _, shard := range differ {
		if err := c.compareLists(ctx, t, shard); err != nil {
			return errs.Wrap(op, err)
		}
	}
	return nil
}

// digests returns the shard digests of all volumes that respond, by volume number.
func (c *Comparer) digests(ctx context.Context, t *topology) map[uint32][]object.ShardDigest {
	digests := map[uint32][]object.ShardDigest{}
	for _, row := range t.Volumes {
		call, cancel := context.WithTimeout(ctx, callTimeout)
		all, err := c.Volumes.Digests(call, row, t.Pools[0].Shards)
		cancel()
		if err == nil && len(all) >= len(t.Shards) {
			digests[row.Number] = all
		}
	}
	return digests
}

// holder identifies a volume's replica of a shard.
type holder struct{ shard, volume uint32 }

// holders returns the replicas that must hold the same blobs: the members of a shard, or the
// members of all slots of a group. It returns nil while a volume is joining any of them.
func (t *topology) holders(shard uint32) (out []holder) {
	rows := []*metapb.ShardRow{layout.Shard(t.Layout, shard)}
	if layout.IsSlot(shard) {
		rows = layout.Group(t.Layout, shard)
	}
	for _, row := range rows {
		if len(row.Joining) > 0 {
			return nil
		}
		for _, v := range row.Members {
			out = append(out, holder{row.Shard, v})
		}
	}
	return out
}

// digestOf returns the digest of a shard from a volume's digests, in which the slots follow the
// replicated shards. A slot that the volume does not list has an empty digest.
func digestOf(all []object.ShardDigest, shards int, shard uint32) *object.ShardDigest {
	if !layout.IsSlot(shard) {
		return &all[shard]
	}
	slots := all[shards:]
	if i, found := slices.BinarySearchFunc(slots, shard, func(d object.ShardDigest, n uint32) int { return cmp.Compare(d.Shard, n) }); found {
		return &slots[i]
	}
	return &object.ShardDigest{}
}

// differing returns the shards and groups whose members reported different digests. If of is not
// nil, only the shards in it are considered. A group is identified by the number of its first slot.
func (t *topology) differing(digests map[uint32][]object.ShardDigest, of []uint32) []uint32 {
	var out []uint32
	for _, s := range layout.All(t.Layout) {
		if s.Shard != layout.GroupOf(s.Shard) || (of != nil && !slices.Contains(of, s.Shard)) {
			continue
		}
		var first *object.ShardDigest
		for _, h := range t.holders(s.Shard) {
			all := digests[h.volume]
			if all == nil {
				continue
			}
			d := *digestOf(all, len(t.Shards), h.shard)
			d.Shard = s.Shard
			if first != nil && *first != d {
				out = append(out, s.Shard)
				break
			}
			first = &d
		}
	}
	return out
}

// compareLists merges the lists of a shard's members, and writes missing rows for the live blobs
// that one member lists and another lacks.
func (c *Comparer) compareLists(ctx context.Context, t *topology, shard uint32) error {
	var members []holder
	all := blobmerge.New(object.BlobID{}, listPage)
	for _, h := range t.holders(shard) {
		at := t.volumes[h.volume]
		if at == nil {
			continue
		}
		readPage := func(ctx context.Context, after object.BlobID, limit int) ([]object.BlobInfo, error) {
			call, cancel := context.WithTimeout(ctx, callTimeout)
			defer cancel()
			return c.Volumes.ListShard(call, at, h.shard, t.Pools[0].Shards, after, limit)
		}
		if err := all.Add(ctx, blobmerge.AsSlot(0, layout.SlotOf(h.shard), readPage)); err == nil {
			members = append(members, h)
		}
	}
	var suspects []Finding
	for all.Len() > 1 {
		b, some, err := all.Next(ctx)
		if err != nil {
			return err // The rest of that volume's list is unknown.
		}
		if !some {
			break
		}
		for i, h := range members {
			if b.From>>i&1 == 0 {
				suspects = append(suspects, Finding{b.ID.Sibling(layout.SlotOf(h.shard)), h.volume, object.Missing})
			}
		}
		if len(suspects) >= clearMax {
			if err := c.report(ctx, suspects); err != nil {
				return err
			}
			suspects = nil
		}
	}
	return c.report(ctx, suspects)
}
