package miniofolder

import (
	"errors"
	"io"
	"io/fs"

	"github.com/klauspost/compress/s2"
	"github.com/minio/sio"

	"minikv/internal/errs"
)

// source has the stored bytes of a version, which may be compressed and encrypted.
type source interface {
	// open reads the part with index i, from offset to its end.
	open(i int, offset int64) (io.ReadCloser, error)
}

// Open reads a range of the plain data. It verifies each shard before it returns any of its bytes;
// FS mode has no such checksums. Open and Read report damage as a *Loss.
func (v *Version) Open(offset, length int64) (io.ReadCloser, error) {
	if v.Loss != nil {
		return nil, v.Loss
	}
	if offset < 0 || length < 0 || length > v.Size-offset {
		return nil, errs.E(op, errs.InvalidRange, "an object of %d bytes has no %d bytes at offset %d", v.Size, length, offset)
	}
	return &reader{v: v, offset: offset, left: length}, nil
}

// IsIncomplete reports whether the key's metadata is damaged, or the end of one of its parts cannot
// be read, as after an interrupted copy of the folder. It needs no decryption key.
func (k *Key) IsIncomplete() (bool, error) {
	if k.Loss.isDamage() {
		return true, nil
	}
	for _, v := range k.Versions {
		err := v.readEndsOfParts()
		if isTransient(err) {
			return false, unavailable(err)
		}
		if err != nil || v.Loss.isDamage() {
			return true, nil //nolint:nilerr // a part that cannot be read is the answer
		}
	}
	return false, nil
}

func (l *Loss) isDamage() bool { return l != nil && l.Property == LostDamaged }

func (v *Version) readEndsOfParts() error {
	hasParts := v.source != nil && !v.DeleteMarker && (v.Loss == nil || v.Loss.Property == LostEncryption)
	if !hasParts {
		return nil
	}
	for i, size := range v.record.storedSizes {
		if size == 0 {
			continue
		}
		part, err := v.source.open(i, size-1)
		if err != nil {
			return err
		}
		_, err = io.ReadFull(part, make([]byte, 1))
		_ = part.Close() // The files were only read.
		if err != nil {
			return err
		}
	}
	return nil
}

// reader joins the parts of a version.
type reader struct {
	v      *Version
	part   int
	offset int64 // from the beginning of that part, and possibly beyond its end
	left   int64
	stored io.Closer
	plain  io.Reader
	err    error
}

func (r *reader) Read(p []byte) (n int, err error) {
	if r.err != nil {
		return 0, r.err
	} else if r.left == 0 {
		return 0, io.EOF
	}
	for r.offset >= r.v.sizes[r.part] {
		r.closePart()
		r.offset -= r.v.sizes[r.part]
		r.part++
	}
	if r.plain == nil {
		if err := r.openPart(); err != nil {
			r.err = r.classify(err)
			return 0, r.err
		}
	}
	leftInPart := r.v.sizes[r.part] - r.offset
	n, err = io.ReadFull(r.plain, p[:min(int64(len(p)), r.left, leftInPart)])
	r.offset += int64(n)
	r.left -= int64(n)
	if err != nil {
		r.err = r.classify(err)
	}
	return n, r.err
}

func (r *reader) classify(err error) error {
	if isTransient(err) {
		return unavailable(err)
	}
	if _, err := r.v.d.bucket(r.v.bucket); err != nil {
		return err
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = errTruncated
	}
	return lost(LostDamaged, "part %d of version %s cannot be read: %v", r.v.record.numbers[r.part], r.v.ID(), err)
}

func (r *reader) openPart() (err error) {
	if !r.v.isCompressed() {
		r.plain, err = r.openDecrypted(r.offset)
		return err
	}
	compressedAt, plainAt := r.blockBefore()
	compressed, err := r.openDecrypted(compressedAt)
	if err != nil {
		return err
	}
	// The buffer grows as needed. By default it has 1 MiB, also for the smallest object.
	options := []s2.ReaderOption{s2.ReaderAllocBlock(4 << 10)}
	if compressedAt > 0 {
		options = append(options, s2.ReaderIgnoreStreamIdentifier())
	}
	plain := s2.NewReader(compressed, options...)
	r.plain = plain
	return plain.Skip(r.offset - plainAt)
}

// blockBefore returns the offsets of a compressed block at or before r.offset. That is the first
// block for a small part, which has no index, and for an encrypted one, whose index is sealed.
func (r *reader) blockBefore() (compressed, plain int64) {
	indexes := r.v.record.indexes
	if r.offset == 0 || r.part >= len(indexes) || r.v.objectKey != nil {
		return 0, 0
	}
	var index s2.Index
	if _, err := index.Load(s2.RestoreIndexHeaders(indexes[r.part])); err != nil || index.TotalUncompressed != r.v.sizes[r.part] {
		return 0, 0
	}
	compressed, plain, err := index.Find(r.offset)
	if err != nil || compressed >= r.v.record.storedSizes[r.part] {
		return 0, 0
	}
	return compressed, plain
}

func (r *reader) openDecrypted(offset int64) (io.Reader, error) {
	first, storedAt := offset/darePlainBytes, offset
	if r.v.objectKey != nil {
		storedAt = first * dareSealedBytes
	}
	stored, err := r.v.source.open(r.part, storedAt)
	if err != nil {
		return nil, err
	}
	r.stored = stored
	if r.v.objectKey == nil {
		return stored, nil
	}
	decrypted, err := sio.DecryptReader(stored, dareConfig(r.v.partKey(r.part), first))
	if err != nil {
		return nil, err
	}
	_, err = io.CopyN(io.Discard, decrypted, offset%darePlainBytes)
	return decrypted, err
}

func (r *reader) closePart() {
	if r.stored != nil {
		_ = r.stored.Close() // The files were only read.
	}
	r.stored, r.plain = nil, nil
}

func (r *reader) Close() error {
	r.closePart()
	r.err = fs.ErrClosed
	return nil
}
