package rebalance

import (
	"context"
	"slices"

	"minikv/coordinator/lists"
	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/layout"
	"minikv/internal/object"
	"minikv/internal/pace"
	"minikv/proto/metapb"
)

// slotMove is what the job of a slot knows besides its row.
type slotMove struct {
	group   []*metapb.ShardRow
	volumes []*metapb.VolumeRow

	siblings []uint32 // by slot: the members whose lists are read, or 0
	silent   bool     // a volume that is not out has not answered
}

func (s *slotMove) state(volume uint32) uint32 {
	if i := slices.IndexFunc(s.volumes, func(v *metapb.VolumeRow) bool { return v.Number == volume }); i >= 0 {
		return s.volumes[i].State
	}
	return meta.VolumeRemoved
}

func (s *slotMove) expected(volume uint32) bool { return s.state(volume) < meta.VolumeOut }

// listSiblings adds the lists of the other slots to that of the member, if it is among the sources
// (B8). Unless the member is complete, k of them must answer, or all that were not removed.
func (j *job) listSiblings(ctx context.Context, union *lists.Merge, sources []uint32) error {
	const op = "rebalance.rebuild"
	s, own, member := j.slot, layout.SlotOf(j.row.Shard), j.row.Members[0]
	s.siblings, s.silent = make([]uint32, len(s.group)), len(sources) == 0 && s.expected(member)
	answered, absent := 0, len(sources) == 0 && s.state(member) != meta.VolumeRemoved
	for slot, row := range s.group {
		v := row.Members[0]
		switch {
		case slot == own:
		case j.m.cfg.Up(v) && union.Add(ctx, lists.AsSlot(own, slot, j.reader(v, row.Shard))) == nil:
			s.siblings[slot] = v
			answered++
		default:
			s.silent, absent = s.silent || s.expected(v), absent || s.state(v) != meta.VolumeRemoved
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

// copies are the volumes that may have a piece: the member if it lists it, and former members.
func (j *job) copies(x lists.Blob, sources []uint32) (from []uint32) {
	if len(sources) > 0 && x.From&1 != 0 {
		from = append(from, sources[0])
	}
	for _, v := range gone(j.row) {
		if j.m.cfg.Up(v) {
			from = append(from, v)
		} else {
			j.slot.silent = j.slot.silent || j.slot.expected(v)
		}
	}
	return from
}

// hopeless reports whether a piece could be neither copied nor rebuilt although every volume that
// is not out has answered.
func (s *slotMove) hopeless(f *object.Fetched) bool {
	return !f.Own && !s.silent && !slices.ContainsFunc(f.Away, s.expected)
}

// giveUp writes missing rows for pieces that the joining volume cannot get, so that the move can
// end (B9). Repair keeps looking for them.
func (j *job) giveUp(ctx context.Context, pieces []object.BlobID) error {
	report := &metapb.ReportMissing{}
	for _, id := range pieces {
		// Apply drops MissingLost for a joining volume.
		report.Rows = append(report.Rows, &metapb.MissingRow{Blob: id[:], Volume: j.row.Joining[0], Reason: meta.MissingUnconfirmed})
	}
	_, err := j.m.propose(ctx, &metapb.Command{Op: &metapb.Command_ReportMissing{ReportMissing: report}})
	return err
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
