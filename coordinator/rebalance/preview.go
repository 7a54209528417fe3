package rebalance

import (
	"context"
	"time"

	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// Preview describes the moves that a rebalancing would make if it started now.
type Preview struct {
	Moves   []Move // the moves that have not started yet, in order
	Blocked int
	Bytes   int64         // the total size that the moves would copy
	ETA     time.Duration // the time that copying takes at the rate limit
	Notes   []string
	Volumes []VolumeProgress
}

// Preview plans a rebalancing of the layout with current shard sizes. It changes nothing.
func (m *Mover) Preview(ctx context.Context, l *metapb.Layout) (Preview, error) {
	run, done := m.measureIfDue(l, 0)
	if run != nil {
		run(ctx)
	}
	select {
	case <-done:
	case <-ctx.Done():
	}
	if err := ctx.Err(); err != nil {
		return Preview{}, errs.WrapKind("rebalance.Preview", errs.Unavailable, err)
	}
	p := m.facts(l).plan(true)
	m.mu.Lock()
	defer m.mu.Unlock()
	out := Preview{Moves: p.moves, Blocked: p.blocked, Volumes: m.volumesOf(p), Notes: m.notesOf(p)}
	optional := false
	for _, move := range p.moves {
		out.Bytes += move.Bytes
		optional = optional || !move.Reason.required()
	}
	out.ETA = timeFor(out.Bytes, float64(limitOf(l.GetRebalance())))
	switch asked := l.GetRebalance(); {
	case asked.GetPaused():
		out.Notes = append(out.Notes, "moves are paused until minikv rebalance resume")
	case !optional || asked.GetRunning():
	case !m.cfg.Spread:
		out.Notes = append(out.Notes, "rebalance.auto is off: minikv rebalance start starts these moves")
	case !m.pending:
		out.Notes = append(out.Notes, "automatic rebalancing starts when volumes differ by 10 %; minikv rebalance start starts these moves now")
	}
	return out, nil
}
