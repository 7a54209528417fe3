package consensus

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"io"

	"github.com/hashicorp/raft-wal/segment"

	"minikv/internal/digest/crc32c"
	"minikv/internal/vfs"
)

// A segment file of raft-wal consists of a header and batches. A batch has a frame for each entry,
// optionally a frame with the segment's index, and a commit frame with the CRC32C of the batch.
// Frames begin at multiples of 8 bytes, with this header:
//
//	| type | 3 zeros | length or CRC32C, little endian |
const (
	segmentNameFormat = "%020d-%016x.wal" // the index of the first entry, and the segment's ID

	walFileHeader  = 32
	walFrameHeader = 8
	// walEntryBytesMin is the size of the frame of an entry without data.
	walEntryBytesMin = walFrameHeader + (codecHeader+codecTrailer+7)/8*8
)

// entryFrame is the position of a log entry in a segment file.
type entryFrame struct {
	index, term uint64
	at, end     int // the offsets of the frame's start and end
}

// segmentScan is the result of parsing a segment file, which may be torn or damaged.
type segmentScan struct {
	data []byte // the file without most of its trailing zeros
	base uint64 // the index of the segment's first entry

	// The next three fields describe the complete batches at the beginning of the file, up to the
	// first torn or damaged one.
	whole      int    // the number of entries in the complete batches
	end        int    // the offset after the last complete batch
	indexStart uint64 // the offset of the segment's index array, or 0 if it has none

	// entries holds the entries of the complete batches, followed by all intact entries that were
	// found in the rest of the file.
	entries []entryFrame
	// synced is the index of the last entry that is followed by a later batch. raft-wal writes a batch
	// only after the previous one is synced. If synced is above last(), the batch at end is therefore
	// damaged, not torn.
	synced uint64
}

// last returns the index of the last entry of the complete batches.
func (s *segmentScan) last() uint64 { return s.base + uint64(s.whole) - 1 }

// readSegment reads and scans a segment file. The scan is never nil. After a read error, it holds
// the data around the unreadable parts.
func readSegment(fs vfs.FS, name string, base uint64) (*segmentScan, error) {
	return readSegmentInto(nil, fs, name, base)
}

// readSegmentInto is like readSegment, and overwrites buffer if that is large enough.
func readSegmentInto(buffer []byte, fs vfs.FS, name string, base uint64) (*segmentScan, error) {
	f, err := fs.Open(name)
	if err != nil {
		return scanSegment(nil, base), err
	}
	defer f.Close()
	data, err := readWritten(f, buffer)
	return scanSegment(data, base), err
}

// readWritten reads a file, except for most of its trailing zeros, so that a mostly empty segment
// needs little memory. It returns unreadable pages as zeros, together with the first read error.
func readWritten(f vfs.File, buffer []byte) (data []byte, err error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	const step, page = 256 << 10, 4 << 10
	read := func(b []byte, off int64) {
		if n, readErr := f.ReadAt(b, off); n == len(b) || readErr == io.EOF {
			clear(b[n:])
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
	for buf, zeros := make([]byte, min(step, end)), make([]byte, min(step, end)); end > 0; end = max(0, end-step) {
		b := buf[:min(step, end)]
		read(b, end-int64(len(b)))
		if !bytes.Equal(b, zeros[:len(b)]) {
			break
		}
	}
	size := min(info.Size(), end+2*walFrameHeader) // a commit frame may end with zeros
	if int64(cap(buffer)) <= size {
		buffer = make([]byte, size, size+size/16) // the next segment is often a little larger
	}
	data = buffer[:size]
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
		s.whole = len(s.entries)
		s.end, s.indexStart = b.end, b.indexStart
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

// batchAt returns the batch that begins at an offset, if it matches its checksum. The first batch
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

// searchRest finds the intact entries after the complete batches, and raises synced if such an
// entry begins a batch. An entry counts only if its index is plausible for its offset, because the
// data of an inline object may itself be a piece of a Raft log.
func (s *segmentScan) searchRest() {
	next := s.last() + 1
	afterCommit := -1 // the end of the latest commit frame that follows an intact entry
	for at := max(s.end, walFileHeader); at < len(s.data); at += walFrameHeader {
		e, ok := s.entryAt(at)
		if !ok || e.index < next || e.index > next+uint64((at-s.end)/walEntryBytesMin) || !checksumMatches(s.encoded(e)) {
			continue
		}
		for len(s.entries) > s.whole && s.entries[len(s.entries)-1].index >= e.index {
			s.entries = s.entries[:len(s.entries)-1] // the dropped frame lay within the data of a damaged entry
		}
		follows := len(s.entries) > s.whole && s.entries[len(s.entries)-1].end == at
		afterGap := !follows && e.index > next
		if at == afterCommit || (afterGap && s.beginsBatch(at)) {
			s.synced = e.index - 1
		}
		if kind, _ := s.frameAt(e.end); kind == segment.FrameCommit {
			afterCommit = e.end + walFrameHeader
		}
		s.entries = append(s.entries, e)
		at = e.end - walFrameHeader
	}
}

func (s *segmentScan) beginsBatch(at int) bool {
	_, ok := s.batchAt(at)
	return ok
}
