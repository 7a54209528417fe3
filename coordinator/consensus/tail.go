package consensus

import (
	"cmp"
	"os"
	"time"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// This file repairs the tail segment after a crash. raft-wal writes a batch with one write and one
// sync, and writes the next batch only after that sync. A crash therefore leaves complete batches,
// followed by at most one torn batch. Without a repair, four things can go wrong at the next start:
//
//  1. Bytes of the torn batch remain after the end of the log. Later batches can line up with its
//     frames and make them part of the log.
//  2. A torn batch that held the segment's index leaves the segment "sealed" without entries, and
//     every append is refused.
//  3. A complete batch that held the index has the same effect if the crash came before the
//     rotation.
//  4. A batch that a killed process had not synced is treated as durable.
//
// repairTail runs before raft-wal opens the log. It zeroes everything after the last complete batch
// (1, 2), completes the rotation (3) and syncs the segment (4). It first makes sure, with
// checkSegment, that it zeroes no entry that was synced.

// checkSegment reads a segment, and returns errs.Corrupt if it lacks an entry that was synced. A
// sealed segment must contain its last entry. For the tail, three sources show that an entry was
// synced: a later batch, the file SYNCED, and the index that META records at a clean stop. synced
// is the highest index among them. The scan uses buffer if that is large enough.
func checkSegment(
	fs vfs.FS, dir string, info types.SegmentInfo, certified uint64, mark syncedMark, buffer []byte,
) (s *segmentScan, synced uint64, err error) {
	name := fs.PathJoin(dir, segment.FileName(info))
	s, err = readSegmentInto(buffer, fs, name, info.BaseIndex)
	if err == nil && s.synced > s.last() { // a running coordinator may have appended during the read
		if again, err := readSegment(fs, name, info.BaseIndex); err == nil && again.end > s.end {
			s.synced = s.last()
		}
	}
	sealed := !info.SealTime.IsZero()
	switch synced = max(s.synced, certified); {
	case sealed:
		synced = info.MaxIndex
	case mark.segment == info.ID:
		synced = max(synced, mark.index)
	}
	switch {
	case vfs.IsNotExist(err) && synced <= s.last():
		// A crash came after META listed the segment and before its file was created.
		return s, synced, nil
	case err == nil && synced > s.last():
		err = errs.E("", errs.Corrupt, "entry %d of the Raft log, at byte %d, cannot be read, but entries up to %d were synced", s.last()+1, s.end, synced)
	}
	return s, synced, err
}

// repairTail prepares the unsealed tail segment for raft-wal after a possible crash. It returns how
// much of that segment is used.
func repairTail(fs vfs.FS, dir string, m *walMeta) (tailSpace, error) {
	segments := m.doc.Segments
	if len(segments) == 0 {
		return tailSpace{}, nil
	}
	info := segments[len(segments)-1]
	if !info.SealTime.IsZero() {
		return tailSpace{}, nil
	}
	name := fs.PathJoin(dir, segment.FileName(info))
	s, _, err := checkSegment(fs, dir, info, m.doc.Certified, readSynced(fs, dir), nil)
	if err == nil && s.data != nil {
		err = zeroTornTail(fs, name, s)
	}
	if err != nil || s.indexStart == 0 {
		used := tailSpace{used: uint64(max(s.end, walFileHeader)), entries: s.whole}
		return used, errs.Wrap("consensus.repairTail: "+name, err)
	}
	return tailSpace{}, m.rotateTail(s.last(), s.indexStart)
}

// rotateTail marks the tail segment as sealed in META and adds its successor. raft-wal creates the
// successor's file when it finds it missing.
func (m *walMeta) rotateTail(last, indexStart uint64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := m.doc
	next.Segments = append([]types.SegmentInfo(nil), m.doc.Segments...)
	tail := &next.Segments[len(next.Segments)-1]
	tail.SealTime = time.Now()
	tail.MaxIndex, tail.IndexStart = last, indexStart
	next.Segments = append(next.Segments, types.SegmentInfo{
		ID: next.NextSegmentID, BaseIndex: last + 1, MinIndex: last + 1,
		Codec: codecID, CreateTime: time.Now(), SizeLimit: tail.SizeLimit,
	})
	next.NextSegmentID++
	return m.replaceLocked(next)
}

// zeroTornTail overwrites everything after the complete batches with zeros, and syncs the segment.
func zeroTornTail(fs vfs.FS, name string, s *segmentScan) error {
	f, err := vfs.OpenFile(fs, name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	end := len(s.data)
	for end > s.end && s.data[end-1] == 0 {
		end--
	}
	if err := vfs.WriteZeros(f, int64(s.end), int64(end)); err != nil {
		return cmp.Or(err, f.Close())
	}
	return cmp.Or(f.Sync(), f.Close())
}
