package volume

import (
	"context"

	"minikv/internal/errs"
	"minikv/internal/object"
)

// DropInterrupted deletes the blobs of the writes that a crash has interrupted, without waiting for
// the horizon, and returns their number. The caller must know that no write which began before Open
// can still be published. That holds if the store is a single process, and has applied its log.
func (s *Server) DropInterrupted(ctx context.Context, runs Runs) (dropped int, err error) {
	const op = "volume.DropInterrupted"
	var after object.BlobID
	for {
		page, err := s.ListRecovered(after, pageBlobs)
		if err != nil || len(page) == 0 {
			return dropped, errs.Wrap(op, err)
		}
		after = page[len(page)-1].ID
		bases := basesOf(page)
		states, _, err := runs.RunStates(ctx, bases)
		if err != nil {
			return dropped, errs.Wrap(op, err)
		}
		if len(states) != len(bases) {
			return dropped, errs.E(op, errs.Other, "%d answers to %d questions", len(states), len(bases))
		}
		_, orphans := decide(page, bases, states, s.NewestEpoch()+1)
		if err := s.Delete(ctx, orphans...); err != nil {
			return dropped, errs.Wrap(op, err)
		}
		dropped += len(orphans)
		s.totals.dropped.Add(int64(len(orphans)))
	}
}
