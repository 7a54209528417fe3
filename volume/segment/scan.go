package segment

import (
	"encoding/binary"
	"errors"
	"io"

	"minikv/internal/errs"
	"minikv/volume/record"
)

// Gap is a byte range of a segment, from From up to To, that holds no valid record.
type Gap struct{ From, To int64 }

// Visit is the function that Scan calls for the record at off. For a control record, data is its
// verified data, which is valid only during the call. For a blob, data is nil.
type Visit func(off int64, h record.Header, data []byte) error

// Scan calls visit for each record between the offsets from and end, in order, and returns the
// ranges that do not parse. It reads only the headers of blobs, but control records in full. It
// returns an error if the segment is closed, if a record has a newer format, or if visit fails.
func (f *File) Scan(from, end int64, visit Visit) ([]Gap, error) {
	if !f.Acquire() { // reads of a closed file yield zeros, which would look like damage
		return nil, errs.E("segment.Scan", errs.Unavailable, "segment %s is closed", Name(f.Number, f.Kind))
	}
	defer f.Release()
	w := &window{f: f, end: min(end, f.Capacity)}
	return scan(w, from, visit)
}

// Tail describes the end of an unsealed segment, as determined by FindEnd.
type Tail struct {
	Durable int64 // all data below this offset is known to have been synced
	// End is the offset at which the complete records end. The records between Durable and End are
	// intact, but may not have been synced.
	End int64
}

// FindEnd determines the end of a segment that has no seal record, by the torn-tail rule of the
// package comment. It starts at the offset from, which must be the start of a record; all data
// below it must be known to be durable. visit, if not nil, is called as in Scan for every record
// that parses, including those that turn out to be in the torn tail.
func (f *File) FindEnd(from int64, visit Visit) (Tail, error) {
	// The file may end within its last record, whose header still counts.
	w := &window{f: f, end: min(f.Capacity, f.Reserved()+int64(f.Layout().Size(record.DataMax)))}
	t := Tail{Durable: from, End: from}
	type span struct{ from, to int64 }
	var last []span // the records that end above t.Durable
	gaps, err := scan(w, from, func(off int64, h record.Header, data []byte) error {
		if visit != nil {
			if err := visit(off, h, data); err != nil {
				return err
			}
		}
		to := off + int64(f.Layout().Size(int(h.Length)))
		if d := int64(h.DurableTo); d > t.Durable && d <= off {
			t.Durable = d
			keep := last[:0]
			for _, s := range last {
				if s.to > d {
					keep = append(keep, s)
				}
			}
			last = keep
		}
		last = append(last, span{off, to})
		t.End = to
		return nil
	})
	if err != nil {
		return Tail{}, err
	}
	for _, g := range gaps {
		if g.To > t.Durable && g.From < t.End { // a gap that begins below t.Durable invalidates the whole tail
			t.End = max(g.From, t.Durable)
			break
		}
	}
	for _, s := range last {
		if s.to > t.Durable && s.from < t.End {
			if ok, err := f.verifyRecord(s.from); err != nil {
				return Tail{}, err
			} else if !ok && s.from >= t.Durable {
				t.End = s.from
			}
		}
	}
	t.End = max(t.End, t.Durable)
	return t, nil
}

// scan calls visit for each valid record from off to the end of the window, and returns the ranges
// that do not parse.
func scan(w *window, off int64, visit Visit) ([]Gap, error) {
	var gaps []Gap
	gap := int64(-1)
	layout := w.f.Layout()
	for off+record.HeaderLen <= w.end {
		h, data, ok, err := w.record(off)
		if err != nil {
			return nil, err
		}
		if !ok {
			if gap < 0 {
				gap = off
			}
			off = w.next(off + int64(layout.Align))
			continue
		}
		if gap >= 0 {
			gaps = append(gaps, Gap{gap, off})
			gap = -1
		}
		if err := visit(off, h, data); err != nil {
			return nil, err
		}
		off += int64(layout.Size(int(h.Length)))
	}
	if gap < 0 {
		gap = off
	}
	if gap < w.end {
		gaps = append(gaps, Gap{gap, w.end})
	}
	return gaps, nil
}

// verifyRecord reads the whole record at off and reports whether it is intact.
func (f *File) verifyRecord(off int64) (bool, error) {
	_, _, err := f.ReadRecord(off)
	if errs.Is(err, errs.Corrupt) {
		return false, nil
	}
	return err == nil, err
}

// ReadRecord reads and verifies the whole record at off.
func (f *File) ReadRecord(off int64) (data []byte, h record.Header, err error) {
	var head [record.HeaderLen]byte
	if err := f.readWithRetry(head[:], off); err != nil {
		return nil, h, err
	}
	h, ok := record.Parse(head[:], f.Seed, uint64(off))
	if !ok {
		return nil, h, errs.E("segment.ReadRecord", errs.Corrupt, "segment %s offset %d: no record", Name(f.Number, f.Kind), off)
	}
	if err := h.Check(); err != nil {
		return nil, h, err
	}
	dataOff := f.Layout().DataOff(int(h.Length))
	b := make([]byte, dataOff+int(h.Length))
	if err := f.readWithRetry(b, off); err != nil {
		return nil, h, err
	}
	if bad := record.Verify(b[dataOff:], b[record.HeaderLen:], 0, record.Mask(f.Seed, uint64(off), h.ID)); bad >= 0 {
		return nil, h, f.corrupt(off+int64(dataOff)+int64(bad)*record.BlockLen, h.ID, bad)
	}
	return b[dataOff:], h, nil
}

// readWithRetry is like read, but retries once after an I/O error. Otherwise, a transient error
// would make acknowledged records look like a torn tail.
func (f *File) readWithRetry(b []byte, off int64) error {
	err := f.read(b, off)
	if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
		err = f.read(b, off)
	}
	return err
}

// window is the read buffer of a scan. It reads ahead in growing steps while records are small, and
// reads little more than the headers while they are large.
type window struct {
	f    *File
	end  int64
	buf  []byte
	off  int64 // file offset of buf
	step int
}

const (
	stepMin = 4 << 10
	stepMax = 1 << 20
)

// at returns n bytes from the file offset off, or fewer if the scanned range ends before that.
func (w *window) at(off int64, n int) []byte {
	if from := off - w.off; from >= 0 && from+int64(n) <= int64(len(w.buf)) {
		return w.buf[from : from+int64(n)]
	}
	if near := off - w.off; w.step == 0 || near > int64(len(w.buf))+stepMin || near < 0 {
		w.step = stepMin
	} else {
		w.step = min(2*w.step, stepMax)
	}
	size := int(min(int64(max(w.step, n)), w.end-off))
	if cap(w.buf) < size {
		w.buf = make([]byte, max(size, 64<<10))
	}
	w.buf, w.off = w.buf[:size], off
	if err := w.f.read(w.buf, off); err != nil {
		w.readByPage()
	}
	return w.buf[:min(n, len(w.buf))]
}

// readByPage fills the buffer 4 KiB at a time, so that one bad sector does not fail the whole read.
// Unreadable ranges and bytes beyond the end of the file become zeros, which never parse as a
// record.
func (w *window) readByPage() {
	for at := 0; at < len(w.buf); at += stepMin {
		piece := w.buf[at:min(at+stepMin, len(w.buf))]
		n, err := w.f.r.ReadAt(piece, w.off+int64(at))
		if err != nil && !errors.Is(err, io.EOF) {
			n = 0
		}
		clear(piece[n:])
	}
}

// record reads the record at off. ok is false if there is no valid header, or if the data of a
// control record is damaged. The data of a blob is not read.
func (w *window) record(off int64) (h record.Header, data []byte, ok bool, err error) {
	b := w.at(off, record.HeaderLen)
	h, ok = record.Parse(b, w.f.Seed, uint64(off))
	layout := w.f.Layout()
	if !ok || off+int64(layout.Size(int(h.Length))) > w.end {
		return h, nil, false, nil
	}
	if err := h.Check(); err != nil {
		return h, nil, false, err
	}
	if h.Type == record.Blob {
		return h, nil, true, nil
	}
	dataOff := layout.DataOff(int(h.Length))
	b = w.at(off, dataOff+int(h.Length))
	mask := record.Mask(w.f.Seed, uint64(off), h.ID)
	return h, b[dataOff:], record.Verify(b[dataOff:], b[record.HeaderLen:], 0, mask) < 0, nil
}

// next returns the first aligned offset at or after off at which a record header parses, or w.end
// if there is none.
func (w *window) next(off int64) int64 {
	align := int64(w.f.Kind.Align())
	end := min(w.end, w.f.Reserved())
	for off+record.HeaderLen <= end {
		b := w.at(off, int(min(stepMax, end-off)))
		if i := w.search(b, off, align); i >= 0 {
			return off + i
		}
		if int64(len(b)) >= end-off {
			break
		}
		off += (int64(len(b))-record.HeaderLen)/align*align + align
	}
	return w.end
}

func (w *window) search(b []byte, off, align int64) int64 {
	for i := int64(0); i+record.HeaderLen <= int64(len(b)); i += align {
		if i&4095 == 0 && i+4096 <= int64(len(b)) && isZero(b[i:i+4096]) {
			i += 4096 - align
			continue
		}
		if b[i+4] == 0 || binary.LittleEndian.Uint16(b[i+6:]) != record.HeaderLen {
			continue
		}
		if _, ok := record.Parse(b[i:], w.f.Seed, uint64(off+i)); ok {
			return i
		}
	}
	return -1
}
