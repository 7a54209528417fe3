package meta

import (
	"cmp"
	"sync"

	"google.golang.org/protobuf/proto"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// The leader decides what writes push out of the histories. It needs two things for that which are
// in no row, and so are the same at every format level: which buckets were written to, and below
// object.LevelRecovery, how much the histories really hold.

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

// Min returns the smaller amount of each kind.
func (s Space) Min(o Space) Space {
	return Space{min(s.Volumes, o.Volumes), min(s.Metadata, o.Metadata)}
}

// Minus returns by how much s exceeds o.
func (s Space) Minus(o Space) Space {
	o = o.Min(s)
	return Space{s.Volumes - o.Volumes, s.Metadata - o.Metadata}
}

// Writer is a bucket that clients have written to.
type Writer struct{ BucketID, Owner string }

// Writes is how much clients have written to each bucket.
type Writes map[Writer]Space

// writersMax bounds Writes, which nobody takes on a follower.
const writersMax = 4096

// Add counts a write. Beyond writersMax buckets, it counts for the zero Writer.
func (w Writes) Add(by Writer, s Space) {
	if _, known := w[by]; !known && len(w) >= writersMax {
		by = Writer{}
	}
	w[by] = w[by].Plus(s)
}

// recentWrites are the writes since the last call of TakeWrites.
type recentWrites struct {
	mu  sync.Mutex
	all Writes
}

// TakeWrites returns what clients have written since the last call, while any history had a row.
// For concurrent use.
func (m *Machine) TakeWrites() Writes {
	m.writes.mu.Lock()
	defer m.writes.mu.Unlock()
	all := m.writes.all
	m.writes.all = Writes{}
	return all
}

// noteWriter notes that a client's command adds something to a bucket.
func (t *txn) noteWriter(b *metapb.BucketRow) {
	if t.canPushOutHistory() {
		t.writer = b
	}
}

// noteWrittenRow is noteWriter for a new version. It counts a little less than its PastRow will
// take.
func (t *txn) noteWrittenRow(b *metapb.BucketRow, key string, o *metapb.ObjectRow) {
	t.noteWriter(b)
	if t.writer == nil {
		return
	}
	size := len(o.Version) + len(o.Etag) + len(o.Owner)
	if o.Attributes != nil || len(o.Tags) > 0 || o.Acl != nil { // only these make a row large
		size = proto.Size(o)
	}
	t.written.Metadata += uint64(pastRowBytes + 2*len(key) + size)
	if o.Inline && len(o.InlineOf) == 0 {
		t.written.add(o.Size, !o.Staged) // the mover's command has no writer
	}
}

// noteWrites adds a committed command to the recent writes. An overwrite counts at least what it
// has added to the metadata of the history, so that a flood of them pushes out its own rows.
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

// Overcount returns by how much the stored sum of kept bytes on volumes exceeds the bytes that only
// histories hold. Below object.LevelRecovery, that sum has the size of each row that shares data.
// It reads at most so many rows, and takes the others for unshared. For concurrent use.
func (m *Machine) Overcount(rows int) (uint64, error) {
	const op = "meta.Overcount"
	s, err := m.db.Newest()
	if err != nil {
		return 0, errs.Wrap(op, err)
	}
	c := overcount{r: s, rowsLeft: rows, seen: map[string]uint64{}}
	err = scanTable(s, []byte{tablePast}, c.row)
	return c.stored - min(c.stored, c.exact), errs.Wrap(op, cmp.Or(err, s.Close()))
}

type overcount struct {
	r             kv.Reader
	rowsLeft      int
	seen          map[string]uint64 // references from histories, by the key of a shared run or body
	stored, exact uint64
}

func (c *overcount) row(_, value []byte) (more bool, err error) {
	row := new(metapb.PastRow)
	if err := decodeRow(value, row); err != nil {
		return false, err
	}
	if row.Last && !row.Spared && !row.Was.Inline {
		c.stored += row.Was.Size
	}
	switch run := object.RunOf(row.Was); {
	case row.Spared: // trimming cannot free its data
	case run != nil:
		err = c.run(run.Base)
	case len(row.Was.BodyId) > 0:
		err = c.body(row.Was.BodyId)
	}
	c.rowsLeft--
	return c.rowsLeft > 0, err
}

// isLastReference counts a reference from a history, and reports whether all references are such.
func (c *overcount) isLastReference(key []byte, references uint64) bool {
	if c.seen[string(key)]++; c.seen[string(key)] < references {
		return false
	}
	delete(c.seen, string(key))
	return true
}

func (c *overcount) run(base []byte) error {
	row := new(metapb.RunRow)
	_, err := load(c.r, runKey(base), row)
	if c.isLastReference(runKey(base), row.References) {
		c.exact += row.Run.GetLength()
	}
	return err
}

func (c *overcount) body(id []byte) error {
	row := new(metapb.BodyRow)
	if _, err := load(c.r, bodyKey(id), row); err != nil || !c.isLastReference(bodyKey(id), row.References) {
		return err
	}
	return scanTable(c.r, tableKey(tableParts, id), func(_, value []byte) (bool, error) {
		p := new(metapb.PartRow)
		err := decodeRow(value, p)
		for _, s := range p.Slices {
			c.rowsLeft--
			err = cmp.Or(err, c.run(object.RunOfSlice(s).Base))
		}
		return true, err
	})
}
