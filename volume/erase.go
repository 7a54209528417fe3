package volume

import (
	"context"
	"slices"

	"minikv/internal/errs"
	"minikv/internal/object"
)

// DropForgotten drops the committed blobs whose run no longer exists, without waiting for the
// horizon: a run is published once. The deletion queue misses them if their shard has left this
// volume. undecided gets the blobs that stay because their write may still be decided. The caller
// has made sure that the store is not paused after a restore.
func (s *Server) DropForgotten(ctx context.Context, runs Runs, undecided func(object.BlobID)) error {
	const op = "volume.DropForgotten"
	for after := (object.BlobID{}); ; {
		page, err := s.List(after, pageBlobs)
		if err != nil || len(page) == 0 {
			return errs.Wrap(op, err)
		}
		after = page[len(page)-1].ID
		bases := basesOf(page)
		states, horizon, err := runs.RunStates(ctx, bases)
		if err != nil {
			return errs.Wrap(op, err)
		}
		if len(states) != len(bases) {
			return errs.E(op, errs.Other, "%d answers to %d questions", len(states), len(bases))
		}
		var drop []object.BlobID
		for _, b := range page {
			i, _ := slices.BinarySearchFunc(bases, b.ID.Run(), compareBases)
			switch {
			case states[i].Of(b.ID) != object.RunNone:
			case b.State == object.BlobCommitted || b.Epochs.Cluster < horizon:
				drop = append(drop, b.ID)
			default:
				undecided(b.ID)
			}
		}
		s.SetHorizon(horizon)
		if err := s.Delete(ctx, drop...); err != nil {
			return errs.Wrap(op, err)
		}
	}
}
