package rebalance

import (
	"context"

	"minikv/coordinator/blobmerge"
	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/storage/layout"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// slotMove is the additional state of a job that moves a slot of an erasure-coded pool.
type slotMove struct {
	group []*metapb.ShardRow

	siblings []uint32 // by slot, the volume whose list is read, or 0
	silent   bool     // a volume that is neither out nor removed did not respond
}

// listSiblings adds the lists of the group's other slots to union, which already has the list of
// the slot's own member if that is a source (B8). Unless the member is a source and lacks nothing,
// k other slots must respond, or else every volume of the group that was not removed.
func (j *job) listSiblings(ctx context.Context, union *blobmerge.Merge, sources []uint32) error {
	const op = "rebalance.rebuild"
	s := j.slot
	own, member := layout.SlotOf(j.row.Shard), j.row.Members[0]
	s.siblings = make([]uint32, len(s.group))
	s.silent = len(sources) == 0 && j.volumes.mayReturn(member)
	// absent is set if the list of a volume that was not removed is unavailable.
	absent := len(sources) == 0 && j.volumes.state(member) != meta.VolumeRemoved
	answered := 0
	for slot, row := range s.group {
		v := row.Members[0]
		switch {
		case slot == own:
		case j.m.cfg.Up(v) && union.Add(ctx, blobmerge.AsSlot(own, slot, j.reader(v, row.Shard))) == nil:
			s.siblings[slot] = v
			answered++
		default:
			s.silent = s.silent || j.volumes.mayReturn(v)
			absent = absent || j.volumes.state(v) != meta.VolumeRemoved
		}
	}
	need := codeOf(j.row.Shard).Data()
	if answered >= need || !absent {
		return nil
	}
	if len(sources) > 0 {
		missing, err := j.m.missingCounts(ctx)
		if err != nil || missing[j.row.Shard][member] == 0 {
			return errs.Wrap(op, err)
		}
	}
	return errs.E(op, errs.Unavailable, "%d other slots of the group are reachable, but a rebuild needs %d", answered, need)
}

// pieceSources returns the volumes that may have a copy of a piece: the slot's member if it lists
// the piece, and the former members that are up.
func (j *job) pieceSources(x blobmerge.Blob, sources []uint32) (from []uint32) {
	if len(sources) > 0 && x.From&1 != 0 {
		from = append(from, sources[0])
	}
	for _, v := range formerMembers(j.row) {
		if j.m.cfg.Up(v) {
			from = append(from, v)
		} else {
			j.slot.silent = j.slot.silent || j.volumes.mayReturn(v)
		}
	}
	return from
}

// paceOf returns the rate limiter for a job. Each volume that receives rebuilt pieces has its own
// limiter, and all other moves share one.
func (m *Mover) paceOf(j *job, sources []uint32) *throttle.Pace {
	if j.slot == nil || len(sources) > 0 {
		return m.pace
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	to := j.row.Joining[0]
	if m.rebuilds[to] == nil {
		m.rebuilds[to] = throttle.New(m.cfg.Clock, m.limit)
	}
	j.rebuilds = true
	return m.rebuilds[to]
}

// rateMax returns the most bytes per second that the rate limit allows the running moves to copy.
// The caller must hold m.mu.
func (m *Mover) rateMax() float64 {
	receivers := map[uint32]bool{}
	for _, j := range m.jobs {
		if j.rebuilds {
			receivers[j.row.Joining[0]] = true
		}
	}
	return float64(m.limit) * float64(max(1, len(receivers)))
}
