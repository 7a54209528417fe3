package meta

import (
	"encoding/binary"

	"minikv/coordinator/kv"
	"minikv/proto/metapb"
)

// A store whose data directory is replaced by an older copy reuses the indexes of its log, so an
// index alone does not identify a state. A timeline is the part of the log that was written in one
// Raft term, under a random ID. Every restart causes an election, so a rolled-back store continues
// in a new timeline, and its old timeline ends where the copy was made. A position, which is a
// timeline and an index, is therefore in a store's past only if the store has passed through
// exactly that state.

var timelineKey = []byte{tableTimelines}

func endedTimelineKey(id uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{tableTimelines}, id)
}

// SetRaftTerm sets the Raft term of the entries that Apply gets next. If it is never called, the
// Machine keeps no timelines.
func (m *Machine) SetRaftTerm(term uint64) { m.raftTerm = term }

// extendTimeline adds an entry to the current timeline, or begins a new timeline with it. Entries
// without commands, such as Raft's own, belong to no timeline, because a rolled-back store writes
// them at indexes that had commands before the rollback.
func (m *Machine) extendTimeline(b *kv.Batch, index uint64, e *metapb.Entry) error {
	now := &m.timeline
	if m.raftTerm == 0 || len(e.Commands) == 0 || !keepsTimelines.at(m.cluster.GetLevel()) || now.Index == index {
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

// Position returns the store's current log position; see view.position.
func (m *Machine) Position(others ...*metapb.LogPosition) (now *metapb.LogPosition, lost bool, err error) {
	err = withView(m.db, func(v *view) (err error) {
		now, lost, err = v.position(others)
		return err
	})
	return now, lost, err
}

// position returns the log position of this snapshot, which is nil in a store without timelines.
// lost reports whether any of the positions in others is not in the store's past.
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
