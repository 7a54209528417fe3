package monitor

import (
	"encoding/binary"
	"errors"
	"os"

	"go.uber.org/zap"

	"minikv/internal/digest/crc32c"
	"minikv/internal/vfs"
)

// The history file is a sequence of records. Each has a CRC32C of the rest of the record (4 bytes),
// the length of the sample (2 bytes), the record's kind (1 byte) and a packed sample. New samples
// are appended without fsync. When the file has grown by historySlack, it is rewritten with only
// the samples that are still in memory.
const (
	recordHead = 7

	recordCoarse = 'c'
	recordFine   = 'f' // a fine sample that the coarse records already include
	recordNew    = 'n' // a sample that is added to both tiers

	historyFileMax = 4 << 20
	historySlack   = 256 << 10 // bytes that are appended before the file is replaced
)

type historyFile struct {
	fs   vfs.FS
	path string
	log  *zap.Logger

	size int64 // total size of the valid records
	// limit is the size above which the file is rewritten. If it is 0, the next save rewrites the
	// file.
	limit   int64
	failing bool
	unsaved []byte // the records that the next save appends; they fit below limit
}

func appendRecord(b []byte, kind byte, p packed) []byte {
	at := len(b)
	b = binary.LittleEndian.AppendUint16(append(b, 0, 0, 0, 0), uint16(len(p)))
	b = append(append(b, kind), p...)
	binary.LittleEndian.PutUint32(b[at:], crc32c.Checksum(b[at+4:]))
	return b
}

// load reads the records up to the first damaged one.
func (f *historyFile) load(h *History) {
	b, err := vfs.ReadFile(f.fs, f.path, 2*historyFileMax)
	if err != nil && !vfs.IsNotExist(err) {
		f.log.Warn("cannot read the metrics history; starting a new one", zap.Error(err))
		return
	}
	fresh := int64(0)
	for len(b) >= recordHead {
		n := recordHead + int(binary.LittleEndian.Uint16(b[4:]))
		if n > len(b) || crc32c.Checksum(b[4:n]) != binary.LittleEndian.Uint32(b) {
			break
		}
		switch s := packed(b[recordHead:n]).unpack(); b[6] {
		case recordCoarse:
			h.coarse.add(*s)
		case recordFine:
			h.fine.add(*s)
		case recordNew:
			h.add(s)
			fresh += int64(n)
		}
		b, f.size = b[n:], f.size+int64(n)
	}
	if len(b) == 0 {
		f.limit = f.size - fresh + historySlack
		return
	}
	f.log.Info("the end of the metrics history is incomplete and was ignored", zap.String("file", f.path), zap.Int("bytes", len(b)))
}

// postpone leaves a sample that was just added to the history to the next save.
func (f *historyFile) postpone(p packed) {
	f.unsaved = appendRecord(f.unsaved, recordNew, p)
	if f.size+int64(len(f.unsaved)) > f.limit {
		f.unsaved, f.limit = nil, 0
	}
}

// save stores a sample that was just added to h. After a failure, as on a full disk, the samples
// stay in memory and the next call writes all of them.
func (f *historyFile) save(h *History, p packed) {
	var err error
	f.postpone(p)
	if f.limit > 0 {
		err = f.append(f.unsaved)
		f.unsaved = nil
	} else {
		err = f.replace(h)
	}
	if err != nil {
		f.limit = 0
		if !f.failing {
			f.log.Warn("cannot save the metrics history; it is kept in memory", zap.Error(err))
		}
	}
	f.failing = err != nil
}

func (f *historyFile) append(record []byte) error {
	file, err := vfs.OpenFile(f.fs, f.path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = file.WriteAt(record, f.size)
	f.size += int64(len(record))
	return errors.Join(err, file.Close())
}

func (f *historyFile) replace(h *History) error {
	var b []byte
	h.mu.Lock()
	for _, p := range h.coarse.samples {
		b = appendRecord(b, recordCoarse, p)
	}
	for _, p := range h.fine.samples {
		b = appendRecord(b, recordFine, p)
	}
	h.mu.Unlock()
	f.size, f.limit = int64(len(b)), min(int64(len(b))+historySlack, historyFileMax)
	return vfs.AtomicWriteFile(f.fs, f.path, b, 0o600)
}
