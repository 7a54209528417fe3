package rebalance

import (
	"context"

	"minikv/coordinator/lists"
	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/layout"
	"minikv/internal/pace"
	"minikv/proto/metapb"
)

// slotMove is what the job of a slot knows besides its row.
type slotMove struct {
	group []*metapb.ShardRow

	siblings []uint32 // by slot: the members whose lists are read, or 0
	silent   bool     // a volume that is not out has not answered
}

// listSiblings adds the lists of the other slots to that of the member, if it is among the sources
// (B8). Unless the member is complete, k of them must answer, or all that were not removed.
func (j *job) listSiblings(ctx context.Context, union *lists.Merge, sources []uint32) error {
	const op = "rebalance.rebuild"
	s, own, member := j.slot, layout.SlotOf(j.row.Shard), j.row.Members[0]
	s.siblings, s.silent = make([]uint32, len(s.group)), len(sources) == 0 && j.volumes.mayReturn(member)
	answered, absent := 0, len(sources) == 0 && j.volumes.state(member) != meta.VolumeRemoved
	for slot, row := range s.group {
		v := row.Members[0]
		switch {
		case slot == own:
		case j.m.cfg.Up(v) && union.Add(ctx, lists.AsSlot(own, slot, j.reader(v, row.Shard))) == nil:
			s.siblings[slot] = v
			answered++
		default:
			s.silent, absent = s.silent || j.volumes.mayReturn(v), absent || j.volumes.state(v) != meta.VolumeRemoved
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

// pieceSources are the volumes that may have a piece: the member if it lists it, and former
// members.
func (j *job) pieceSources(x lists.Blob, sources []uint32) (from []uint32) {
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

// paceOf returns the rate limit of a job. The limit counts for each volume that receives rebuilt
// pieces, and for all other moves together.
func (m *Mover) paceOf(j *job, sources []uint32) *pace.Pace {
	if j.slot == nil || len(sources) > 0 {
		return m.pace
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	to := j.row.Joining[0]
	if m.rebuilds[to] == nil {
		m.rebuilds[to] = pace.New(m.cfg.Clock, m.limit)
	}
	j.rebuilds = true
	return m.rebuilds[to]
}

// rateMax is the most that the running moves can copy in a second. m.mu is held.
func (m *Mover) rateMax() float64 {
	receivers := map[uint32]bool{}
	for _, j := range m.jobs {
		if j.rebuilds {
			receivers[j.row.Joining[0]] = true
		}
	}
	return float64(m.limit) * float64(max(1, len(receivers)))
}
