package upkeep

import (
	"context"
	"iter"
	"slices"
	"time"

	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// A writer that gives up on a shard sends the same bytes again under a later counter, and its run
// omits the earlier one. The abandoned blob may still be on its way to a volume, or its abort may
// be lost. It is deleted with its run, so that it does not outlive an erasure.

const (
	// omittedCountersMax limits the work for one run. The volumes' own collectors delete the rest.
	omittedCountersMax = 4096
	// abandonedWait is how long a volume may delay runs of which it has no blob.
	abandonedWait = 2 * time.Second
)

// deleteAbandoned deletes the blobs that the writers of unreferenced runs may have abandoned. No
// run waits for a volume that fails, because a writer omits counters to avoid such volumes.
func (c *collector) deleteAbandoned(ctx context.Context, runs []*metapb.Run) {
	byVolume := map[uint32][]object.BlobID{}
	for _, run := range runs {
		for id := range omittedBlobs(c.layout, run) {
			s := layout.Of(c.layout, id)
			for _, volume := range slices.Concat(s.GetMembers(), s.GetJoining(), s.GetLeaving()) {
				byVolume[volume] = append(byVolume[volume], id)
			}
			if c.batchFull(byVolume) {
				c.flushAbandoned(ctx, byVolume)
			}
		}
	}
	c.flushAbandoned(ctx, byVolume)
}

// flushAbandoned is like flush, but a failure only makes it skip that volume from then on.
func (c *collector) flushAbandoned(ctx context.Context, byVolume map[uint32][]object.BlobID) {
	for volume, ids := range byVolume {
		delete(byVolume, volume)
		if c.down[volume] || c.silent[volume] {
			continue
		}
		call, cancel := context.WithTimeout(ctx, abandonedWait)
		c.silent[volume] = c.v.Delete(call, volume, ids...) != nil
		cancel()
	}
}

// omittedBlobs yields the ids that the omitted counters of a run have in each pool.
func omittedBlobs(l *metapb.Layout, run *metapb.Run) iter.Seq[object.BlobID] {
	return func(yield func(object.BlobID) bool) {
		base, err := object.BlobIDFrom(run.GetBase())
		if err != nil {
			return
		}
		for _, counter := range omittedCounters(run) {
			if !yield(base.Run().Blob(counter)) {
				return
			}
			if counter >= object.StripeCountersMax {
				continue
			}
			for _, pool := range layout.Coded(l) {
				code := object.Code(pool.Pool)
				for slot := range code.Pieces() {
					if !yield(base.Run().Piece(code, counter, slot)) {
						return
					}
				}
			}
		}
	}
}

// omittedCounters returns the counters before and between the ranges of a run, which ascend.
func omittedCounters(run *metapb.Run) (counters []uint32) {
	var next uint32
	for _, r := range run.GetRanges() {
		for ; next < r.First && len(counters) < omittedCountersMax; next++ {
			counters = append(counters, next)
		}
		next = r.First + r.Count
	}
	return counters
}
