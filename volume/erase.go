package volume

import (
	"context"
	"slices"

	"minikv/internal/errs"
	"minikv/internal/object"
)

// DropForgotten deletes the blobs that no run references, for an erasure. It deletes committed
// blobs without waiting for the horizon, because a run is published only once. The deletion queue
// misses such blobs if their shard has left this volume. undecided is called for each blob that is
// kept because its write may still be published. The caller must have checked that the store is not
// paused after a restore.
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
		if err := s.DeleteForGood(ctx, drop...); err != nil {
			return errs.Wrap(op, err)
		}
	}
}
