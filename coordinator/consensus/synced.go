package consensus

import (
	"encoding/binary"
	"os"
	"sync/atomic"

	"minikv/internal/crc32c"
	"minikv/internal/vfs"
)

// The file SYNCED names the last entry that was synced. Without it, damage at the end of the log
// would look like a torn write. It is overwritten after the sync of each batch, before the batch is
// acknowledged, and is itself synced only once a second. After a power failure it may therefore be
// behind, but it is never ahead. A file that does not fit is ignored.
//
//	| "mkvsync", 1 | id of the segment, 8 bytes BE | index, 8 bytes BE | CRC32C of all before, BE |
//
// raft-wal starts a new segment when it cuts off the end of the log, so what the file says of the
// last segment stays true, also if a release that does not know the file has run in between.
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

// syncedFile writes SYNCED. Its failures are ignored: they only leave the mark behind.
type syncedFile struct {
	f     vfs.File // nil: it could not be opened
	dirty atomic.Bool
}

func openSynced(fs vfs.FS, dir string) *syncedFile {
	f, err := vfs.OpenFile(fs, fs.PathJoin(dir, syncedName), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return &syncedFile{}
	}
	return &syncedFile{f: f}
}

func (s *syncedFile) note(m syncedMark) {
	if s.f == nil {
		return
	}
	b := append(make([]byte, 0, len(syncedMagic)+20), syncedMagic...)
	b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, m.segment), m.index)
	_, _ = s.f.WriteAt(binary.BigEndian.AppendUint32(b, crc32c.Checksum(b)), 0)
	s.dirty.Store(true)
}

func (s *syncedFile) sync() {
	if s.dirty.Swap(false) {
		_ = s.f.SyncData()
	}
}

func (s *syncedFile) close() {
	if s.f != nil {
		_ = s.f.Close()
	}
}
