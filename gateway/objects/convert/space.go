package convert

import (
	"context"
	"encoding/binary"
	"math"
	"slices"

	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// round is a part of a conversion that writes at most half of the space that was free when it
// began. The next round begins when the replaced runs are deleted and their segments compacted, so
// clients keep the other half.
type round struct {
	free, written uint64 // raw bytes
	codes         []string
	// reclaimed is set if the round follows a wait for space, so that waiting again would not help.
	reclaimed bool
}

// noSpacePolls is how often freeBytes asks before it believes that nothing is free. A new leader
// reports that until the volumes have sent their heartbeats, and the end of a round can take long:
// it waits for deletions on all volumes, including those of a lost leader.
const noSpacePolls = 10

// freeBytes returns the raw bytes that fit into the tightest of the pools before a disk is full.
func (c *Converter) freeBytes(ctx context.Context, codes []string) (uint64, error) {
	for polls := 1; ; polls++ {
		if free, err := c.reportedFreeBytes(ctx, codes); err != nil || free > 0 || polls == noSpacePolls {
			return free, err
		}
		if err := throttle.Sleep(ctx, c.every); err != nil {
			return 0, err
		}
	}
}

func (c *Converter) reportedFreeBytes(ctx context.Context, codes []string) (uint64, error) {
	a, err := ops.Call(ctx, c.admin, ops.PoolList, &ops.None{}, nil)
	if err != nil {
		return 0, err
	}
	free := uint64(math.MaxInt64)
	for _, p := range a.Pools {
		if len(codes) == 0 || slices.Contains(codes, p.Code) {
			free = min(free, uint64(float64(p.UsableBytes)*p.Overhead))
		}
	}
	return free, nil
}

// reserve reports whether the current round has room for the runs of a page, and counts them.
func (c *Converter) reserve(ctx context.Context, page *metapb.ConvertibleAnswer) (bool, error) {
	if len(page.Runs) == 0 {
		return true, nil
	}
	l, err := c.currentLayout(ctx)
	if err != nil {
		return false, err
	}
	var need ops.ConvertPlanAnswer
	c.addPage(&need, l, page)
	free, err := c.freeBytes(ctx, need.Codes)
	if err != nil {
		return false, err
	}
	r := &c.round
	if r.written == 0 {
		r.free, r.codes = free, need.Codes
	}
	switch {
	case need.RawAfter <= free/2 && r.written+need.RawAfter <= r.free/2:
		r.written += need.RawAfter
		return true, nil
	case r.written == 0 && r.reclaimed:
		return false, errs.E("", errs.StorageFull, "the next object needs %s, which is more than half of the %s that are free on the available volumes",
			ops.BytesText(need.RawAfter), ops.BytesText(free))
	}
	return false, nil
}

// reclaim ends a round. It waits until the runs that were queued up to a log index are deleted. If
// that does not bring the free space back, they are spread thinly over the segments, and it
// compacts those with less and less dead data.
func (c *Converter) reclaim(ctx context.Context, index uint64) error {
	for {
		a, err := c.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_Queue{Queue: &metapb.QueueQuery{Limit: 1}}})
		if first := a.GetQueue().GetEntries(); err == nil && (len(first) == 0 || binary.BigEndian.Uint64(first[0].Key) > index) {
			break
		}
		if err := throttle.Sleep(ctx, c.every); err != nil {
			return err
		}
	}
	for _, dead := range []float64{0.3, 0.05, 0.01} {
		if _, err := ops.Call(ctx, c.admin, ops.Compact, &ops.CompactRequest{Dead: dead}, nil); err != nil {
			return err
		}
		if err := throttle.Sleep(ctx, 2*c.every); err != nil { // volumes report their free space in heartbeats
			return err
		}
		if free, err := c.freeBytes(ctx, c.round.codes); err != nil {
			return err
		} else if c.round.written > 0 && free >= c.round.free-c.round.free/10 {
			break
		}
	}
	c.round = round{reclaimed: true}
	return nil
}
