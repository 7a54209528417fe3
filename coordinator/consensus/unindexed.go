package consensus

import (
	"encoding/binary"
	"io"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// unindexed reads a sealed segment that has no index, because it was the tail when the log was
// truncated or was sealed early. The offsets of its entries are found by scanning the file once.
type unindexed struct {
	f       vfs.File
	info    types.SegmentInfo
	offsets []int64 // the offset of each entry's frame, starting at BaseIndex
}

var _ types.SegmentReader = (*unindexed)(nil)

// openUnindexed opens a sealed segment without an index. It returns errs.Corrupt if the segment
// lacks any of the entries that info lists.
func openUnindexed(fs vfs.FS, dir string, info types.SegmentInfo) (types.SegmentReader, error) {
	const op = "consensus.openUnindexed"
	name := fs.PathJoin(dir, segment.FileName(info))
	s, _, err := checkSegment(fs, dir, info, 0, syncedMark{}, nil)
	if err != nil {
		return nil, errs.Wrap(op+": "+name, err)
	}
	u := &unindexed{info: info}
	for _, e := range s.entries[:s.whole] {
		u.offsets = append(u.offsets, int64(e.at))
	}
	if u.f, err = fs.Open(name); err != nil {
		return nil, err
	}
	return u, nil
}

// GetLog returns the encoded entry at index.
func (u *unindexed) GetLog(index uint64) (*types.PooledBuffer, error) {
	if index < u.info.MinIndex || index > u.info.MaxIndex {
		return nil, types.ErrNotFound
	}
	off := u.offsets[index-u.info.BaseIndex]
	var head [walFrameHeader]byte
	if _, err := u.f.ReadAt(head[:], off); err != nil {
		return nil, err
	}
	n := binary.LittleEndian.Uint32(head[4:])
	if head[0] != segment.FrameEntry || n > segment.MaxEntrySize {
		return nil, errs.E("consensus.unindexed", errs.Corrupt, "the frame of entry %d has changed", index)
	}
	b := make([]byte, n)
	if got, err := u.f.ReadAt(b, off+walFrameHeader); got < len(b) {
		if err == nil || err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
		return nil, err
	}
	return &types.PooledBuffer{Bs: b}, nil
}

// Close closes the file.
func (u *unindexed) Close() error { return u.f.Close() }
