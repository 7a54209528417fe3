package meta

import (
	"sync"

	"google.golang.org/protobuf/proto"

	"minikv/proto/metapb"
)

// When space is short, the leader trims histories to make room for new writes. This file tells it
// how much was written to each bucket. That is stored in no row.

// Space is a number of bytes on volumes and in the metadata.
type Space struct{ Volumes, Metadata uint64 }

func (s *Space) add(bytes uint64, inline bool) {
	if inline {
		s.Metadata += bytes
	} else {
		s.Volumes += bytes
	}
}

// Plus returns the sum of two amounts.
func (s Space) Plus(o Space) Space { return Space{s.Volumes + o.Volumes, s.Metadata + o.Metadata} }

// Min returns the smaller of s and o, separately for volumes and for metadata.
func (s Space) Min(o Space) Space {
	return Space{min(s.Volumes, o.Volumes), min(s.Metadata, o.Metadata)}
}

// Minus returns by how much s exceeds o. Neither field falls below 0.
func (s Space) Minus(o Space) Space {
	o = o.Min(s)
	return Space{s.Volumes - o.Volumes, s.Metadata - o.Metadata}
}

// Writer identifies a bucket that clients have written to, and its owner.
type Writer struct{ BucketID, Owner string }

// Writes is how much clients have written to each bucket.
type Writes map[Writer]Space

// writersMax limits the size of Writes, because a follower never calls TakeWrites to empty it.
const writersMax = 4096

// Add counts a write to a bucket. Once w has writersMax buckets, writes to further buckets count
// for the zero Writer.
func (w Writes) Add(by Writer, s Space) {
	if _, known := w[by]; !known && len(w) >= writersMax {
		by = Writer{}
	}
	w[by] = w[by].Plus(s)
}

// recentWrites holds the writes since the last call of TakeWrites.
type recentWrites struct {
	mu  sync.Mutex
	all Writes
}

// TakeWrites returns how much clients have written since the last call. Only writes that were made
// while some history was not empty are counted. It is safe for concurrent use.
func (m *Machine) TakeWrites() Writes {
	m.writes.mu.Lock()
	defer m.writes.mu.Unlock()
	all := m.writes.all
	m.writes.all = Writes{}
	return all
}

// noteWriter records that a client's command writes to bucket b, for TakeWrites.
func (t *txn) noteWriter(b *metapb.BucketRow) {
	if t.canPushOutHistory() {
		t.writer = b
	}
}

// noteWrittenRow calls noteWriter, and counts the size of a new version's row. The estimate is a
// little less than its PastRow will take.
func (t *txn) noteWrittenRow(b *metapb.BucketRow, key string, o *metapb.ObjectRow) {
	t.noteWriter(b)
	if t.writer == nil {
		return
	}
	size := len(o.Version) + len(o.Etag) + len(o.Owner)
	// Only attributes, tags and an ACL make a row large enough to be worth measuring.
	if o.Attributes != nil || len(o.Tags) > 0 || o.Acl != nil {
		size = proto.Size(o)
	}
	t.written.Metadata += uint64(pastRowBytes + 2*len(key) + size)
	if o.Inline && len(o.InlineOf) == 0 {
		// Staged bytes count for the volumes already, because the mover's command is not counted as a
		// write.
		t.written.add(o.Size, !o.Staged)
	}
}

// noteWrites adds a committed command to the recent writes. An overwrite counts at least the
// metadata that it added to the history, so that a flood of overwrites pushes out its own history
// rows.
func (m *Machine) noteWrites(t *txn) {
	if t.writer == nil {
		return
	}
	s := t.written
	s.Volumes += uint64(t.stats.writtenBytes)
	s.Metadata = max(s.Metadata, uint64(max(0, t.stats.keptMetadataBytes)))
	m.writes.mu.Lock()
	defer m.writes.mu.Unlock()
	m.writes.all.Add(Writer{string(t.writer.Id), t.writer.Owner}, s)
}
