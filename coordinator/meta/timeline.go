package meta

import (
	"encoding/binary"

	"minikv/coordinator/kv"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// A store whose data directory is replaced by an older copy uses the indexes of its log a second
// time, so an index alone does not name a state. A timeline is the part of the log that was written
// in one Raft term, under a random id. Every restart brings an election, so a rolled-back store
// continues in a new timeline, and its old one ends where the copy was made. A position, which is a
// timeline and an index, is therefore in a store's past only if the store has that very state.

var timelineKey = []byte{tableTimelines}

func endedTimelineKey(id uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{tableTimelines}, id)
}

// SetRaftTerm gives the Raft term of the entries that Apply gets next. A Machine that is never
// given one keeps no timelines.
func (m *Machine) SetRaftTerm(term uint64) { m.raftTerm = term }

// extendTimeline adds an entry to the current timeline, or begins a new one with it. Entries
// without commands, such as Raft's own, belong to none: a rolled-back store writes those at indexes
// that its lost future has used for commands.
func (m *Machine) extendTimeline(b *kv.Batch, index uint64, e *metapb.Entry) error {
	now := &m.timeline
	if m.raftTerm == 0 || len(e.Commands) == 0 || m.cluster.GetLevel() < object.LevelTimelines || now.Index == index {
		return nil
	}
	if now.RaftTerm != m.raftTerm {
		if now.Id != 0 {
			if err := setRow(b, endedTimelineKey(now.Id), now); err != nil {
				return err
			}
		}
		var seed [16]byte
		copy(seed[:], e.Commands[0].Seed)
		now.Id, now.RaftTerm = max(binary.BigEndian.Uint64(seed[:])^binary.BigEndian.Uint64(seed[8:]), 1), m.raftTerm
	}
	now.Index = index
	return setRow(b, timelineKey, now)
}

// endTimeline makes a restored store begin a new timeline, whatever its first Raft term is.
func endTimeline(db *kv.DB, b *kv.Batch) error {
	row := new(metapb.TimelineRow)
	if found, err := load(db, timelineKey, row); err != nil || !found {
		return err
	}
	row.RaftTerm = 0
	return putRow(b, timelineKey, row)
}

// position returns the position of this state, and whether one of the others is not in its past.
// The position is nil in a store without timelines.
func (v *view) position(others []*metapb.LogPosition) (_ *metapb.LogPosition, lost bool, err error) {
	now := new(metapb.TimelineRow)
	if found, err := load(v.s, timelineKey, now); err != nil || !found {
		return nil, len(others) > 0, err
	}
	for _, p := range others {
		row, known := now, true
		if p.Timeline != now.Id {
			row = new(metapb.TimelineRow)
			if known, err = load(v.s, endedTimelineKey(p.Timeline), row); err != nil {
				return nil, false, err
			}
		}
		lost = lost || !known || p.Index > row.Index
	}
	return &metapb.LogPosition{Timeline: now.Id, Index: now.Index}, lost, nil
}
