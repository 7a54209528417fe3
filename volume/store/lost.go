package store

import (
	"encoding/binary"
	"os"
	"strings"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/volume/index"
	"minikv/volume/record"
	"minikv/volume/segment"
)

// A segment with a piece that does not parse may have held blobs that nobody here knows of any
// more. It is emptied by compaction at once, whatever its dead share. What of it is alive by the
// index but cannot be read is on the list of repairs and keeps the segment, until it was prepared
// again or dropped. Whole records that the index lacks (the piece could be read again) are taken
// for prepared: the collector asks the leader about them. When nothing is left, the pieces are
// written to a file of their own and the segment goes; the damage stays reported, over restarts,
// until it is acknowledged or an operator removes that file.

// lostSuffix makes of a segment's name that of the file with its pieces:
//
//	0 16B preamble | 16 u64 segment | 24 u64 seed | 32 u32 pieces
//	36 per piece   u64 from | u64 to
//	   u32 CRC32C of all before it
//	   the bytes of the pieces, one after the other, as the disk gave them; zeros where it gave none
const (
	lostSuffix  = ".lost"
	lostHeadLen = 36
	lostMax     = 1 << 16 // pieces that are named; the last one ends where the segment ended
)

func encodeLost(h *segment.Header, gaps []segment.Gap) []byte {
	b := make([]byte, segment.PreambleLen, lostHeadLen+16*len(gaps)+4)
	segment.PutPreamble(b, segment.MagicLost)
	b = binary.LittleEndian.AppendUint64(b, h.Number)
	b = binary.LittleEndian.AppendUint64(b, h.Seed)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(gaps)))
	for _, g := range gaps {
		b = binary.LittleEndian.AppendUint64(b, uint64(g.From))
		b = binary.LittleEndian.AppendUint64(b, uint64(g.To))
	}
	return binary.LittleEndian.AppendUint32(b, record.CRC(b))
}

// decodeLost reads what encodeLost wrote. Errors: errs.Unsupported for a newer
// version, else errs.Corrupt.
func decodeLost(b []byte, name string) ([]segment.Gap, error) {
	if err := segment.CheckPreamble(b, segment.MagicLost, name); err != nil {
		return nil, err
	}
	bad := errs.E("", errs.Corrupt, "%s: the header fails its checksum", name)
	if len(b) < lostHeadLen {
		return nil, bad
	}
	n := int(binary.LittleEndian.Uint32(b[32:]))
	end := lostHeadLen + 16*n
	if n > lostMax || len(b) < end+4 || binary.LittleEndian.Uint32(b[end:]) != record.CRC(b[:end]) {
		return nil, bad
	}
	gaps := make([]segment.Gap, n)
	for i := range gaps {
		gaps[i] = segment.Gap{From: int64(binary.LittleEndian.Uint64(b[lostHeadLen+16*i:])), To: int64(binary.LittleEndian.Uint64(b[lostHeadLen+16*i+8:]))}
	}
	return gaps, nil
}

// saveGaps writes the pieces of a segment that do not parse to a file of their own; it is on disk
// when nil is returned.
func (st *Store) saveGaps(s *seg, gaps []segment.Gap) error {
	if len(gaps) > lostMax {
		gaps = append(gaps[:lostMax-1:lostMax-1], segment.Gap{From: gaps[lostMax-1].From, To: gaps[len(gaps)-1].To})
	}
	fs, name := st.o.FS, segment.Name(s.Number, s.Kind)
	tmp := fs.PathJoin(st.dir, name+lostSuffix+".tmp")
	err := st.writeLost(tmp, s, gaps)
	if err == nil {
		err = fs.Rename(tmp, fs.PathJoin(st.dir, name+lostSuffix))
	}
	if err == nil {
		err = vfs.SyncDir(fs, st.dir)
	}
	if err != nil {
		fs.Remove(tmp)
		return errs.WrapKind("", errs.Unavailable, err)
	}
	st.replaceDamage(name, gaps)
	st.o.Logf("removing segment %s; its unreadable data is kept in %s%s", name, name, lostSuffix)
	return nil
}

func (st *Store) writeLost(path string, s *seg, gaps []segment.Gap) error {
	if err := st.o.FS.Remove(path); err != nil && !vfs.IsNotExist(err) {
		return err
	}
	b := encodeLost(&s.Header, gaps)
	size := int64(len(b))
	for _, g := range gaps {
		size += g.To - g.From
	}
	if err := st.roomFor("the unreadable data of a segment", size); err != nil {
		return err
	}
	f, err := vfs.OpenFile(st.o.FS, path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.WriteAt(b, 0)
	off := int64(len(b))
	for _, g := range gaps {
		for at := g.From; at < g.To && err == nil; {
			piece := s.Raw(at, int(min(g.To-at, mib)))
			_, err = f.WriteAt(piece, off)
			at, off = at+int64(len(piece)), off+int64(len(piece))
		}
	}
	if err != nil {
		return err
	}
	return f.Sync()
}

// replaceDamage replaces what was said of a segment's damage by the pieces that were set aside.
func (st *Store) replaceDamage(name string, gaps []segment.Gap) {
	st.mu.Lock()
	defer st.mu.Unlock()
	kept := make([]Damage, 0, len(st.damage)+len(gaps))
	for _, d := range st.damage {
		if d.Segment != name {
			kept = append(kept, d)
		}
	}
	for _, g := range gaps {
		kept = append(kept, Damage{Segment: name, From: g.From, To: g.To, Cause: "no valid record; its bytes are kept in " + name + lostSuffix})
	}
	st.damage = kept
}

// checkedSuffix marks a file whose damage was acknowledged. Only its segment number is ever read.
const checkedSuffix = ".checked"

// AcknowledgeDamage ends the reports of damage in segments that are not in use: those that were set
// aside, are missing, or cannot be opened. Call it once it is known which blobs they held. Their
// files are renamed, not removed. A segment of another volume is left alone. A damaged one that is
// in use is compacted again, because the blobs that stayed in it may have become readable.
func (st *Store) AcknowledgeDamage() error {
	fs := st.o.FS
	for _, d := range st.Damage() {
		number, _, named := segment.ParseName(d.Segment)
		if s := (*st.segments.Load())[uint32(number)]; named && s != nil {
			st.mu.Lock()
			s.leftByCompaction = 0
			st.mu.Unlock()
			wake(st.janitor.wakeCompactor)
			continue
		}
		if d.Cause == causeForeign {
			continue
		}
		for _, name := range []string{d.Segment, d.Segment + lostSuffix} {
			if name == d.Segment && d.To >= 0 { // compaction removes it
				continue
			}
			if err := fs.Rename(fs.PathJoin(st.dir, name), fs.PathJoin(st.dir, name+checkedSuffix)); err == nil {
				st.o.Logf("the damage of %s was acknowledged; %s%s may be deleted", d.Segment, name, checkedSuffix)
			} else if !vfs.IsNotExist(err) {
				return errs.WrapKind("store.AcknowledgeDamage", errs.Unavailable, err)
			}
		}
		if err := vfs.SyncDir(fs, st.dir); err != nil {
			return errs.WrapKind("store.AcknowledgeDamage", errs.Unavailable, err)
		}
		st.replaceDamage(d.Segment, nil)
	}
	return nil
}

// loadLost reports the pieces of earlier segments. One whose segment is still there was
// interrupted and is done again.
func (st *Store) loadLost() {
	names, err := st.o.FS.List(st.dir)
	if err != nil {
		st.o.Logf("looking for lost pieces: %v", err)
		return
	}
	for _, name := range names {
		base, found := strings.CutSuffix(name, lostSuffix)
		number, _, ok := segment.ParseName(base)
		if !found || !ok || (*st.segments.Load())[uint32(number)] != nil {
			continue
		}
		gaps, err := st.readLost(name)
		if err != nil {
			st.reportDamage(Damage{Segment: base, To: -1, Cause: err.Error()})
		}
		for _, g := range gaps {
			st.reportDamage(Damage{Segment: base, From: g.From, To: g.To, Cause: "no valid record; its bytes are kept in " + name})
		}
	}
}

func (st *Store) readLost(name string) ([]segment.Gap, error) {
	f, err := st.o.FS.Open(st.o.FS.PathJoin(st.dir, name))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	fi, err := f.Stat()
	if err != nil {
		return nil, err
	}
	b := make([]byte, min(fi.Size(), lostHeadLen+16*lostMax+4))
	if n, err := f.ReadAt(b, 0); n < len(b) {
		return nil, err
	}
	return decodeLost(b, name)
}

// liveEntriesIn is what is alive in a segment by the index.
func (st *Store) liveEntriesIn(s *seg) (living []index.Entry, err error) {
	err = st.index.Scan(object.BlobID{}, func(e *index.Entry) bool {
		if e.Segment == uint32(s.Number) && e.State() < index.Dropped {
			living = append(living, *e)
		}
		return true
	})
	if err != nil {
		st.indexError(err)
		return nil, asUnavailable(err)
	}
	return living, nil
}

// noteUnreadable puts those of the living blobs of a segment whose headers cannot be read on
// the list of repairs.
func (st *Store) noteUnreadable(s *seg, living []index.Entry) {
	for i := range living {
		e := &living[i]
		if _, err := s.HeaderAt(e.ID, e.Off(), e.Length()); errs.Is(err, errs.Corrupt) {
			st.noteBad(e, err)
		}
	}
}
