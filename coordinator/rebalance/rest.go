package rebalance

import "minikv/coordinator/meta"

// A step plans all shards, which is too much work for every second of an idle store. After
// restAfter turns without a change, the Mover takes a step only in one of restingStepEvery turns.
// That still notices a disk that another program fills.
const (
	restAfter        = 20
	restingStepEvery = 15
)

// rest counts the turns of Run in which the metadata was unchanged and the Mover had no work.
type rest struct {
	applied uint64
	turns   int
}

func (m *Mover) skipsStep(r *rest) bool {
	if m.cfg.Applied == nil {
		return false
	}
	if applied := m.cfg.Applied(); applied != r.applied || !m.isSettled() {
		*r = rest{applied: applied}
	}
	r.turns++
	return r.turns > restAfter && r.turns%restingStepEvery != 0
}

// isSettled reports whether all volumes are up, and the last step has found nothing to do or to
// wait for.
func (m *Mover) isSettled() bool {
	m.mu.Lock()
	rows, p := m.rows, &m.progress
	hasWork := m.pending || len(m.notes) > 0 || len(m.jobs) > 0 || p.Planned+p.Moving+p.Blocked > 0
	m.mu.Unlock()
	for _, row := range rows {
		if row.State != meta.VolumeRemoved && !m.cfg.Up(row.Number) {
			return false
		}
	}
	return !hasWork
}
