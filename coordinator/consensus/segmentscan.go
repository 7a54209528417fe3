package consensus

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"io"

	"github.com/hashicorp/raft-wal/segment"

	"minikv/internal/crc32c"
	"minikv/internal/vfs"
)

// A segment of raft-wal is a header and batches. A batch is a frame for each entry, perhaps one
// with the index of the segment, and a commit frame with the CRC32C of the batch. Frames begin at
// multiples of 8 with a header: | type | 3 zeros | length or CRC32C, little endian |.
const (
	segmentNameFormat = "%020d-%016x.wal" // of its first entry and its id

	walFileHeader  = 32
	walFrameHeader = 8
	// walEntryBytesMin is the size of the frame of an entry without data.
	walEntryBytesMin = walFrameHeader + (codecHeader+codecTrailer+7)/8*8
)

// entryFrame is an entry that matches its own checksum.
type entryFrame struct {
	index, term uint64
	at, end     int // of its frame
}

// segmentScan is what a segment holds.
type segmentScan struct {
	data []byte // the file without the zeros at its end, but for a few
	base uint64 // the index of its first entry

	// The whole batches from the beginning of the file on.
	whole      int    // entries
	end        int    // behind the last of them
	indexStart uint64 // of the index array, if one of them holds it

	// entries are those of the whole batches, and then the intact ones that follow anywhere.
	entries []entryFrame
	// synced is the last entry that a later batch follows. raft-wal writes a batch only after the
	// one before is synced. If it is above last, the batch at end is damaged and not torn.
	synced uint64
}

// last is the last entry of the whole batches.
func (s *segmentScan) last() uint64 { return s.base + uint64(s.whole) - 1 }

// readSegment scans a file. After an error it also returns what it could read around the
// unreadable parts, if it could open the file.
func readSegment(fs vfs.FS, name string, base uint64) (*segmentScan, error) {
	f, err := fs.Open(name)
	if err != nil {
		return scanSegment(nil, base), err
	}
	defer f.Close()
	data, err := readWritten(f)
	return scanSegment(data, base), err
}

// readWritten reads a file up to its last byte that is not zero. Most of a new segment is zeros,
// which need no memory.
func readWritten(f vfs.File) (data []byte, err error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	const step, page = 256 << 10, 4 << 10
	read := func(b []byte, off int64) {
		if n, readErr := f.ReadAt(b, off); n == len(b) || readErr == io.EOF {
			return
		}
		for i := 0; i < len(b); i += page {
			part := b[i:min(i+page, len(b))]
			if n, readErr := f.ReadAt(part, off+int64(i)); n < len(part) && readErr != io.EOF {
				clear(part)
				err = cmp.Or(err, readErr)
			}
		}
	}
	end := info.Size()
	for buf, zeros := make([]byte, step), make([]byte, step); end > 0; end = max(0, end-step) {
		b := buf[:min(step, end)]
		read(b, end-int64(len(b)))
		if !bytes.Equal(b, zeros[:len(b)]) {
			break
		}
	}
	data = make([]byte, min(info.Size(), end+2*walFrameHeader)) // a commit frame may end with zeros
	read(data, 0)
	return data, err
}

func scanSegment(data []byte, base uint64) *segmentScan {
	s := &segmentScan{data: data, base: base}
	for {
		b, ok := s.batchAt(s.end)
		if !ok {
			break
		}
		s.synced = s.last()
		s.entries = append(s.entries, b.entries...)
		s.whole, s.end, s.indexStart = len(s.entries), b.end, b.indexStart
	}
	s.searchRest()
	return s
}

// frameAt returns the type of the frame at an offset and the number in its header. The type is
// FrameInvalid where there is none.
func (s *segmentScan) frameAt(at int) (kind uint8, value uint32) {
	if at+walFrameHeader > len(s.data) || s.data[at+1]|s.data[at+2]|s.data[at+3] != 0 {
		return segment.FrameInvalid, 0
	}
	return s.data[at], binary.LittleEndian.Uint32(s.data[at+4:])
}

func frameEnd(at int, length uint32) int { return at + walFrameHeader + (int(length)+7)/8*8 }

// entryAt returns the entry whose frame is at an offset, without verifying it.
func (s *segmentScan) entryAt(at int) (e entryFrame, ok bool) {
	kind, length := s.frameAt(at)
	if kind != segment.FrameEntry || length < codecHeader+codecTrailer || length > segment.MaxEntrySize || frameEnd(at, length) > len(s.data) {
		return e, false
	}
	body := s.data[at+walFrameHeader:]
	return entryFrame{binary.BigEndian.Uint64(body[2:]), binary.BigEndian.Uint64(body[10:]), at, frameEnd(at, length)}, true
}

// encoded returns the bytes of an entry for the codec.
func (s *segmentScan) encoded(e entryFrame) []byte {
	_, length := s.frameAt(e.at)
	return s.data[e.at+walFrameHeader:][:length]
}

type batch struct {
	entries    []entryFrame
	indexStart uint64
	end        int
}

// batchAt returns the batch that begins at an offset, if it matches its checksum. The first one
// includes the header of the file.
func (s *segmentScan) batchAt(start int) (b batch, ok bool) {
	for at := max(start, walFileHeader); ; {
		switch kind, value := s.frameAt(at); kind {
		case segment.FrameEntry:
			e, ok := s.entryAt(at)
			if !ok {
				return b, false
			}
			b.entries, at = append(b.entries, e), e.end
		case segment.FrameIndex:
			b.indexStart, at = uint64(at)+walFrameHeader, frameEnd(at, value)
		case segment.FrameCommit:
			b.end = at + walFrameHeader
			return b, len(b.entries) > 0 && crc32c.Checksum(s.data[start:at]) == value
		default:
			return b, false
		}
	}
}

// searchRest finds the intact entries behind the whole batches, and the batches that begin with
// one of them. An entry counts only if its index fits its offset, because the data of a small
// object may be a piece of another log.
func (s *segmentScan) searchRest() {
	next := s.last() + 1
	afterCommit := -1 // where the batch of the previous entry ends, if that entry is its last
	for at := max(s.end, walFileHeader); at < len(s.data); at += walFrameHeader {
		e, ok := s.entryAt(at)
		if !ok || e.index < next || e.index > next+uint64((at-s.end)/walEntryBytesMin) || !checksumMatches(s.encoded(e)) {
			continue
		}
		for len(s.entries) > s.whole && s.entries[len(s.entries)-1].index >= e.index {
			s.entries = s.entries[:len(s.entries)-1] // it was within the data of a damaged entry
		}
		follows := len(s.entries) > s.whole && s.entries[len(s.entries)-1].end == at
		if at == afterCommit || !follows && e.index > next && s.beginsBatch(at) {
			s.synced = e.index - 1
		}
		if kind, _ := s.frameAt(e.end); kind == segment.FrameCommit {
			afterCommit = e.end + walFrameHeader
		}
		s.entries, at = append(s.entries, e), e.end-walFrameHeader
	}
}

func (s *segmentScan) beginsBatch(at int) bool {
	_, ok := s.batchAt(at)
	return ok
}
