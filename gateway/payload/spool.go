package payload

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"io"
	"sync"
	"time"

	"minikv/internal/errs"
)

// The spool holds the data of slow clients on a disk, so that they hold no memory that others wait
// for (P11). Smaller blobs for slow clients would need no disk. But all blobs of a run have one
// size, so that would not help a client that slows down later, and the object would cost more index
// entries and seeks for as long as it exists.

// SpoolDir is the place of a Store's temporary files.
type SpoolDir interface {
	// Create returns an empty file without a name, whose space is freed when it is closed or the
	// process ends.
	Create() (SpoolFile, error)
}

// SpoolFile is a file from a SpoolDir.
type SpoolFile interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// Room returns the free bytes of the file's disk, without those that are reserved for the store.
	Room() int64
}

const (
	// A file is a sequence of records, each encrypted with AES-GCM. Its key is new and only in memory,
	// and the nonce is the number of the record.
	recordBytes       = 16 << 10
	sealedRecordBytes = recordBytes + 16
	// spoolBufferBytes is the memory of an open file: one record as plaintext and one as ciphertext.
	spoolBufferBytes = 2 * recordBytes
	// spoolBudgetFactor is the default limit of the spool, as a multiple of the memory for uploads. It
	// allows a blob of the default size for each slot.
	spoolBudgetFactor = 64
	// A file that is being written checks its disk's room again after so many records, or this time.
	roomCheckRecords = 64
	roomCheckEvery   = time.Second
	// spoolBackoff is how long no file is created after one has failed or found too little room.
	spoolBackoff = 5 * time.Second
)

// spool limits the files of a Store. It is safe for concurrent use.
type spool struct {
	dir     SpoolDir
	limit   int64
	onError func(error)
	memory  *Budget // is charged for the buffers
	// slots limits the transfers that have or may need a file, so that their buffers take at most half
	// of the memory. It counts spoolBufferBytes for each.
	slots *Budget

	mu         sync.Mutex
	reserved   int64 // bytes that the open files may grow to
	retryAfter time.Time
}

// newSpool returns nil if the options allow no spool.
func newSpool(opt Options, memory *Budget) *spool {
	if opt.Spool == nil || opt.SpoolBytes < 0 {
		return nil
	}
	s := &spool{
		dir: opt.Spool, limit: opt.SpoolBytes, onError: opt.OnSpoolError,
		memory: memory, slots: NewBudget(opt.BudgetBytes/2, 0, opt.BudgetWait),
	}
	if s.limit == 0 {
		s.limit = spoolBudgetFactor * opt.BudgetBytes
	}
	return s
}

// reservedBytes returns the disk space that the open files may take. s may be nil.
func (s *spool) reservedBytes() int64 {
	if s == nil {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reserved
}

func (s *spool) reserve(bytes int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reserved+bytes > s.limit || time.Now().Before(s.retryAfter) {
		return false
	}
	s.reserved += bytes
	return true
}

func (s *spool) unreserve(bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reserved -= bytes
}

// backOff reports a failure, and creates no files for spoolBackoff.
func (s *spool) backOff(err error) {
	s.mu.Lock()
	first := !time.Now().Before(s.retryAfter)
	s.retryAfter = time.Now().Add(spoolBackoff)
	s.mu.Unlock()
	if first && s.onError != nil {
		s.onError(err)
	}
}

// checkRoom fails unless the disk of f would keep half of its room if all files were still to be
// written. A file that fails the check is read back at once, which gives its space to the store.
func (s *spool) checkRoom(f SpoolFile) error {
	if room := f.Room(); s.reservedBytes() > room/2 {
		return errs.E("payload.spool", errs.StorageFull, "the disk has only %d bytes free above its reserve", max(room, 0))
	}
	return nil
}

// create returns a queue for about the given number of bytes, or nil if there is no space for it.
// The caller must have a slot.
func (s *spool) create(bytes int64) *spoolQueue {
	bytes = (bytes/recordBytes + 1) * sealedRecordBytes
	if !s.reserve(bytes) {
		return nil
	}
	q := &spoolQueue{s: s, reserved: bytes, checked: time.Now()}
	if err := q.open(); err != nil {
		q.close()
		s.backOff(err)
		return nil
	}
	return q
}

// spoolQueue holds bytes that are first written, and then read once. It keeps the newest of them in
// memory, and all that follow a failure of its file, so that it loses none.
type spoolQueue struct {
	s        *spool
	reserved int64
	file     SpoolFile
	cipher   cipher.AEAD
	paid     grant

	size    int64     // bytes written
	records uint64    // in the file
	tail    []byte    // the bytes after the records
	sealed  []byte    // the buffer for one record
	failed  bool      // the file takes no more records
	checked time.Time // when the room was last checked

	next   uint64 // the record to read
	unread []byte // the rest of the previous one
}

func (q *spoolQueue) open() error {
	key := make([]byte, 32)
	if _, err := rand.Read(key); err != nil {
		return err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return err
	}
	if q.cipher, err = cipher.NewGCM(block); err != nil {
		return err
	}
	file, err := q.s.dir.Create()
	if err != nil {
		return err
	}
	q.file = file
	q.paid = q.s.memory.forceAcquire(spoolBufferBytes)
	q.tail, q.sealed = make([]byte, 0, recordBytes), make([]byte, sealedRecordBytes)
	return q.s.checkRoom(file)
}

func (q *spoolQueue) close() {
	if q.file != nil {
		_ = q.file.Close() // no byte of it is needed any longer
	}
	q.paid.release()
	q.s.unreserve(q.reserved)
}

func (q *spoolQueue) nonce(record uint64) []byte {
	return binary.BigEndian.AppendUint64(make([]byte, q.cipher.NonceSize()-8, q.cipher.NonceSize()), record)
}

// write appends p.
func (q *spoolQueue) write(p []byte) {
	for len(p) > 0 && !q.failed {
		n := copy(q.space(), p)
		q.commit(n)
		p = p[n:]
	}
	q.tail = append(q.tail, p...)
	q.size += int64(len(p))
}

// space returns the buffer for the next bytes, which commit then appends. It is not empty unless
// the file has failed.
func (q *spoolQueue) space() []byte { return q.tail[len(q.tail):cap(q.tail)] }

func (q *spoolQueue) commit(n int) {
	q.tail = q.tail[:len(q.tail)+n]
	q.size += int64(n)
	if len(q.tail) < recordBytes {
		return
	}
	if err := q.writeRecord(); err != nil {
		q.failed = true
		q.s.backOff(err)
		return
	}
	q.records++
	q.tail = q.tail[:0]
}

func (q *spoolQueue) writeRecord() error {
	if (q.records+1)%roomCheckRecords == 0 || time.Since(q.checked) >= roomCheckEvery {
		q.checked = time.Now()
		if err := q.s.checkRoom(q.file); err != nil {
			return err
		}
	}
	_, err := q.file.WriteAt(q.cipher.Seal(q.sealed[:0], q.nonce(q.records), q.tail, nil), int64(q.records)*sealedRecordBytes)
	return err
}

// Read implements io.Reader. It returns errs.Unavailable if the file has not kept its bytes.
func (q *spoolQueue) Read(p []byte) (n int, err error) {
	for n < len(p) && !q.isDrained() {
		if len(q.unread) == 0 {
			if err := q.advance(); err != nil {
				q.s.backOff(err)
				return n, errs.WrapKind("payload.spool", errs.Unavailable, err)
			}
		}
		m := copy(p[n:], q.unread)
		q.unread = q.unread[m:]
		n += m
	}
	if n == 0 && q.isDrained() {
		return 0, io.EOF
	}
	return n, nil
}

func (q *spoolQueue) isDrained() bool { return q.next == q.records && len(q.unread)+len(q.tail) == 0 }

// advance makes the next record, or else the tail, the unread bytes.
func (q *spoolQueue) advance() (err error) {
	if q.next == q.records {
		q.unread, q.tail = q.tail, nil
		return nil
	}
	if n, err := q.file.ReadAt(q.sealed, int64(q.next)*sealedRecordBytes); n < len(q.sealed) {
		return errs.E("payload.spool", errs.Unavailable, "cannot read the temporary file of a slow client: %v", err)
	}
	if q.unread, err = q.cipher.Open(q.sealed[:0], q.nonce(q.next), q.sealed, nil); err != nil {
		return errs.E("payload.spool", errs.Unavailable, "the temporary file of a slow client is damaged")
	}
	q.next++
	return nil
}
