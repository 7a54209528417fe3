package consensus

import (
	"encoding/binary"
	"os"
	"sync/atomic"

	"minikv/internal/digest/crc32c"
	"minikv/internal/vfs"
)

// The file SYNCED records the last entry that was synced. Without it, damage at the end of the log
// would look like a torn write. It is overwritten after the sync of each batch, before the batch is
// acknowledged, and is itself synced only once a second. After a power failure it may therefore be
// behind the log, but it is never ahead. A malformed file is ignored.
//
//	| "mkvsync", 1 | id of the segment, 8 bytes BE | index, 8 bytes BE | CRC32C of all before, BE |
//
// raft-wal starts a new segment when it truncates the end of the log. A mark for the tail segment
// therefore stays true, even if a release that does not know SYNCED has run in between.
const (
	syncedName  = "SYNCED"
	syncedMagic = "mkvsync\x01"
)

// syncedMark is the content of SYNCED.
type syncedMark struct{ segment, index uint64 }

func readSynced(fs vfs.FS, dir string) syncedMark {
	b, err := readSealed(fs, fs.PathJoin(dir, syncedName), syncedMagic)
	if err != nil || len(b) != 16 {
		return syncedMark{}
	}
	return syncedMark{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}
}

// syncedFile writes the file SYNCED. A failed write only leaves the mark behind the log, so it does
// not fail the batch. The next call of sync returns the error.
type syncedFile struct {
	f       vfs.File // nil if the file could not be opened
	openErr error
	dirty   atomic.Bool
	failure atomic.Pointer[error]
}

func openSynced(fs vfs.FS, dir string) *syncedFile {
	f, err := vfs.OpenFile(fs, fs.PathJoin(dir, syncedName), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return &syncedFile{openErr: err}
	}
	return &syncedFile{f: f}
}

func (s *syncedFile) write(m syncedMark) {
	if s.f == nil {
		s.failure.Store(&s.openErr)
		return
	}
	b := append(make([]byte, 0, len(syncedMagic)+20), syncedMagic...)
	b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, m.segment), m.index)
	if _, err := s.f.WriteAt(binary.BigEndian.AppendUint32(b, crc32c.Checksum(b)), 0); err != nil {
		s.failure.Store(new(err))
	}
	s.dirty.Store(true)
}

func (s *syncedFile) sync() (err error) {
	if s.dirty.Swap(false) {
		err = s.f.SyncData()
	}
	if failure := s.failure.Swap(nil); failure != nil {
		return *failure
	}
	return err
}

func (s *syncedFile) close() {
	if s.f != nil {
		_ = s.f.Close()
	}
}
