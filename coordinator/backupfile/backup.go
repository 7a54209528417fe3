// Package backupfile encodes and decodes the file format of a metadata backup. NewWriter writes a
// Header followed by the data, and NewReader reads and verifies both. The layout is:
//
//	| magic "mkvback\x01", 8 bytes, its last is the version |
//	| length 4 | header, JSON | CRC32C of the header 4 |
//	then pieces: | length 4, 1 to 1 MiB | data | CRC32C 4, of all data so far |
//	then the end: | 0, 4 bytes | bytes of data, 8 | CRC32C of all data 4 |
//
// Sizes are in bytes, and numbers are big endian. The data is a tar stream of the metadata
// database's directory, as in a Raft snapshot.
//
// Invariant:
//
//	B1 A backup that was truncated, changed or extended is refused. Reader returns io.EOF only
//	   after a valid trailer that nothing follows.
package backupfile

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"io"
	"time"

	"minikv/internal/digest/crc32c"
	"minikv/internal/errs"
)

const (
	magic     = "mkvback\x01"
	pieceMax  = 1 << 20
	pieceSize = 256 << 10
	headerMax = 1 << 20
)

// Header describes the store and the point in time of a backup.
type Header struct {
	Made     time.Time `json:"made"`
	Version  string    `json:"version"` // the minikv release that wrote the backup
	Cluster  string    `json:"cluster"` // the cluster's ID
	Index    uint64    `json:"index"`   // the Raft index of the last entry in the backup
	Term     uint64    `json:"term"`
	Epoch    uint64    `json:"epoch"`
	Level    uint32    `json:"level"`                  // the highest format level in use
	Store    uint64    `json:"store_format,omitempty"` // the database's kv.Format; 0 means 24, the first release's format
	Objects  uint64    `json:"objects"`
	Bytes    uint64    `json:"bytes"` // the total size of the objects, whose blobs are not in the backup
	Buckets  uint64    `json:"buckets"`
	Volumes  []Volume  `json:"volumes"` // the volumes that hold the objects
	Replicas uint32    `json:"replication"`
	Fsync    string    `json:"fsync"`
	Outer    *Outer    `json:"outer,omitempty"`
	Size     int64     `json:"size,omitempty"` // the length of the data, or 0 if it is not stated
}

// Outer identifies the external keys that a backup needs but does not contain. It holds rows that
// those keys encrypt, so that a restore can check whether the keys are available.
type Outer struct {
	Ring  [][]byte `json:"ring,omitempty"`  // encoded metapb.RingRow messages of the key ring
	Vault [][]byte `json:"vault,omitempty"` // encoded metapb.DataKeyRow messages, one for each Vault key
}

// Volume identifies a volume that holds objects of a backup.
type Volume struct {
	Number uint32 `json:"number"`
	ID     string `json:"id"`
	Node   string `json:"node"`
}

// Writer writes a backup. Close must be called, because a backup without its trailer counts as
// truncated.
type Writer struct {
	w     io.Writer
	buf   []byte
	sum   uint32
	total uint64
}

// NewWriter writes the header of a backup to w, and returns a Writer for its data.
func NewWriter(w io.Writer, h Header) (*Writer, error) {
	const op = "backup.NewWriter"
	doc, err := json.Marshal(h)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	if len(doc) > headerMax {
		return nil, errs.E(op, errs.LimitExceeded, "invalid backup header size: %d bytes", len(doc))
	}
	b := binary.BigEndian.AppendUint32([]byte(magic), uint32(len(doc)))
	b = append(b, doc...)
	b = binary.BigEndian.AppendUint32(b, crc32c.Checksum(doc))
	_, err = w.Write(b)
	return &Writer{w: w, buf: make([]byte, 4, pieceSize+8)}, errs.Wrap(op, err)
}

func (w *Writer) Write(p []byte) (n int, err error) {
	for n < len(p) {
		m := min(len(p)-n, pieceSize+4-len(w.buf))
		w.buf = append(w.buf, p[n:n+m]...)
		n += m
		if len(w.buf) == pieceSize+4 {
			if err := w.flush(); err != nil {
				return n, err
			}
		}
	}
	return n, nil
}

func (w *Writer) flush() error {
	data := w.buf[4:]
	if len(data) == 0 {
		return nil
	}
	w.sum, w.total = crc32c.Update(w.sum, data), w.total+uint64(len(data))
	binary.BigEndian.PutUint32(w.buf, uint32(len(data)))
	_, err := w.w.Write(binary.BigEndian.AppendUint32(w.buf, w.sum))
	w.buf = w.buf[:4]
	return errs.Wrap("backup.Write", err)
}

// Close writes the buffered data and the trailer.
func (w *Writer) Close() error {
	if err := w.flush(); err != nil {
		return err
	}
	b := binary.BigEndian.AppendUint64(make([]byte, 4), w.total)
	_, err := w.w.Write(binary.BigEndian.AppendUint32(b, w.sum))
	return errs.Wrap("backup.Close", err)
}

// Reader reads and verifies the data of a backup.
type Reader struct {
	Header Header

	r     *bufio.Reader
	piece []byte // the unread part of the current piece
	buf   []byte
	sum   uint32
	total uint64
	err   error
}

// NewReader reads the header of a backup. It returns errs.Corrupt if r is not a backup or is
// damaged, and errs.Unsupported if the backup has another format version.
func NewReader(r io.Reader) (*Reader, error) {
	const op = "backup.NewReader"
	b := &Reader{r: bufio.NewReaderSize(r, 64<<10)}
	var start [len(magic) + 4]byte
	if _, err := io.ReadFull(b.r, start[:]); err != nil {
		return nil, readError(op, err)
	}
	if n := len(magic) - 1; string(start[:n]) != magic[:n] {
		return nil, errs.E(op, errs.Corrupt, "not a minikv backup")
	} else if start[n] != magic[n] {
		return nil, errs.E(op, errs.Unsupported, "the backup has format %d; this minikv reads format %d", start[n], magic[n])
	}
	n := binary.BigEndian.Uint32(start[len(magic):])
	if n > headerMax {
		return nil, errs.E(op, errs.Corrupt, "the backup's header is damaged")
	}
	doc := make([]byte, n+4)
	if _, err := io.ReadFull(b.r, doc); err != nil {
		return nil, readError(op, err)
	}
	if crc32c.Checksum(doc[:n]) != binary.BigEndian.Uint32(doc[n:]) {
		return nil, errs.E(op, errs.Corrupt, "the backup's header does not match its checksum")
	}
	if err := json.Unmarshal(doc[:n], &b.Header); err != nil {
		return nil, errs.WrapKind(op, errs.Corrupt, err)
	}
	return b, nil
}

// Size returns the length of the data, or 0 if the header does not state it.
func (b *Reader) Size() int64 { return b.Header.Size }

// readError wraps a read error, and turns an early end of the input into errs.Corrupt.
func readError(op string, err error) error {
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		return errs.E(op, errs.Corrupt, "the backup is truncated")
	}
	return errs.Wrap(op, err)
}

func (b *Reader) Read(p []byte) (int, error) {
	if len(b.piece) == 0 && b.err == nil {
		b.err = b.next()
	}
	if len(b.piece) == 0 {
		return 0, b.err
	}
	n := copy(p, b.piece)
	b.piece = b.piece[n:]
	return n, nil
}

// next reads and verifies the next piece. After a valid trailer, it returns io.EOF.
func (b *Reader) next() error {
	const op = "backup.Read"
	var head [4]byte
	if _, err := io.ReadFull(b.r, head[:]); err != nil {
		return readError(op, err)
	}
	n := int(binary.BigEndian.Uint32(head[:]))
	switch {
	case n == 0:
		return b.end()
	case n > pieceMax:
		return errs.E(op, errs.Corrupt, "the backup is damaged after %d bytes of data", b.total)
	}
	if cap(b.buf) < n+4 {
		b.buf = make([]byte, n+4)
	}
	b.buf = b.buf[:n+4]
	if _, err := io.ReadFull(b.r, b.buf); err != nil {
		return readError(op, err)
	}
	b.sum = crc32c.Update(b.sum, b.buf[:n])
	if b.sum != binary.BigEndian.Uint32(b.buf[n:]) {
		return errs.E(op, errs.Corrupt, "the backup is damaged after %d bytes of data", b.total)
	}
	b.piece, b.total = b.buf[:n], b.total+uint64(n)
	return nil
}

func (b *Reader) end() error {
	const op = "backup.Read"
	var tail [12]byte
	if _, err := io.ReadFull(b.r, tail[:]); err != nil {
		return readError(op, err)
	}
	if binary.BigEndian.Uint64(tail[:]) != b.total || binary.BigEndian.Uint32(tail[8:]) != b.sum {
		return errs.E(op, errs.Corrupt, "the backup's trailer does not match its data")
	}
	if _, err := b.r.ReadByte(); err == nil {
		return errs.E(op, errs.Corrupt, "the backup has unexpected data after its trailer")
	} else if err != io.EOF {
		return errs.Wrap(op, err)
	}
	return io.EOF
}
