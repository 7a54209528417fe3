package segment

import (
	"errors"
	"io"
	"sync"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/volume/record"
)

// scratchLen is the size of a scratch buffer. It holds a complete record with one block of data in
// either alignment, or one block plus a record header with the longest checksum table.
const scratchLen = record.BlockLen + 2*4096

var scratchPool = sync.Pool{New: func() any {
	b := make([]byte, scratchLen)
	return &b
}}

// ReadAt reads a blob into dst, starting at offset off within the blob. The blob has length bytes,
// and its record begins at the file offset at. ReadAt returns the number of bytes read, which is
// less than len(dst) only at the end of the blob.
//
// It verifies every block that it touches. If one is damaged, it returns errs.Corrupt with the
// segment and offset, and the contents of dst must not be used.
func (f *File) ReadAt(id object.BlobID, at int64, length int, dst []byte, off int64) (int, error) {
	return f.ReadRun(id, at, length, dst, off, 0)
}

// ReadRun is like ReadAt for a caller that will go on reading up to the offset end of the blob. If
// the data is not cached, it asks the disk for all of that at once, so that a hard disk does not
// seek to other readers in between.
func (f *File) ReadRun(id object.BlobID, at int64, length int, dst []byte, off, end int64) (int, error) {
	if off >= int64(length) {
		return 0, nil
	}
	dst = dst[:min(int64(len(dst)), int64(length)-off)]
	scratch := scratchPool.Get().(*[]byte)
	defer scratchPool.Put(scratch)
	dataOff := f.Layout().DataOff(length)
	if length <= record.BlockLen {
		return f.readSmall(id, at, length, dataOff, dst, off, (*scratch)[:dataOff+length])
	}
	r := blockReader{f: f, id: id, length: length, data: at + int64(dataOff)}
	endBlock := record.Blocks(int(min(max(end, off+int64(len(dst))), int64(length))))
	r.end = r.data + int64(min(endBlock*record.BlockLen, length))
	return r.readLarge(at, dst, off, *scratch)
}

// readSmall reads a blob of at most one block. It fetches the record's header, checksum table and
// data with a single read into b.
func (f *File) readSmall(id object.BlobID, at int64, length, dataOff int, dst []byte, off int64, b []byte) (int, error) {
	if err := f.readCached(b, at); err != nil {
		return 0, err
	}
	if err := f.checkHeader(b, id, at, length); err != nil {
		return 0, err
	}
	data := b[dataOff:]
	if record.Verify(data, b[record.HeaderLen:], 0, record.Mask(f.Seed, uint64(at), id)) >= 0 {
		return 0, f.corrupt(at+int64(dataOff), id, 0)
	}
	return copy(dst, data[off:]), nil
}

// readLarge reads from a blob of several blocks. It reads the header and checksum table first.
// Whole blocks are then read directly into dst, and partial blocks through scratch.
func (r *blockReader) readLarge(at int64, dst []byte, off int64, scratch []byte) (int, error) {
	f := r.f
	tableEnd := record.HeaderLen + 4*record.Blocks(r.length)
	head := scratch[record.BlockLen : record.BlockLen+tableEnd]
	read := f.read
	if off < record.BlockLen { // the run begins with the header
		read = r.readInRun
	}
	if err := read(head, at); err != nil {
		return 0, err
	}
	if err := f.checkHeader(head, r.id, at, r.length); err != nil {
		return 0, err
	}
	r.table, r.mask = head[record.HeaderLen:tableEnd], record.Mask(f.Seed, uint64(at), r.id)
	done := 0
	for done < len(dst) {
		n, err := r.readNext(dst[done:], int(off)+done, scratch[:record.BlockLen])
		if err != nil {
			return 0, err
		}
		done += n
	}
	return done, nil
}

// blockReader reads the blocks of one blob.
type blockReader struct {
	f      *File
	id     object.BlobID
	length int
	data   int64 // offset of the data in the file
	table  []byte
	mask   uint32

	end        int64 // offset in the file up to which the caller will read
	prefetched bool
}

// prefetchStep is the most bytes in one advice. Linux shortens a longer one to the largest request
// of the device.
const prefetchStep = 512 << 10

// readInRun fills b from the file offset off. If that has to wait for the disk, it first requests
// everything up to r.end.
func (r *blockReader) readInRun(b []byte, off int64) error {
	isLast := off+int64(len(b)) >= r.end
	if r.prefetched || isLast {
		return r.f.read(b, off)
	}
	if vfs.ReadCached(r.f.r, b, off) == len(b) {
		return nil
	}
	r.prefetched = true
	for at := off; at < r.end; at += prefetchStep {
		_ = r.f.r.Prefetch(at, min(prefetchStep, r.end-at)) // only advice; the read reports a failure
	}
	return r.f.read(b, off)
}

// readNext reads from offset off of the blob. It reads as many whole blocks as fit into dst or, if
// it cannot read a whole block, the requested part of one block.
func (r *blockReader) readNext(dst []byte, off int, scratch []byte) (int, error) {
	first, in := off/record.BlockLen, off%record.BlockLen
	whole := len(dst) &^ (record.BlockLen - 1)
	if off+len(dst) == r.length {
		whole = len(dst) // the blob's last block is complete even if it is shorter
	}
	if in == 0 && whole > 0 {
		return whole, r.readVerified(dst[:whole], first)
	}
	block := scratch[:min(record.BlockLen, r.length-first*record.BlockLen)]
	if err := r.readVerified(block, first); err != nil {
		return 0, err
	}
	return copy(dst, block[in:]), nil
}

// verifyStep is the number of bytes that are read before they are verified. It is small enough that
// the data is still in the CPU core's cache.
const verifyStep = 4 * record.BlockLen

// readVerified fills b with the blob's blocks, starting at block number first, and verifies their
// checksums.
func (r *blockReader) readVerified(b []byte, first int) error {
	for len(b) > 0 {
		hot := b[:min(len(b), verifyStep)]
		b = b[len(hot):]
		if err := r.readInRun(hot, r.data+int64(first)*record.BlockLen); err != nil {
			return err
		}
		if bad := record.Verify(hot, r.table, first, r.mask); bad >= 0 {
			return r.f.corrupt(r.data+int64(bad)*record.BlockLen, r.id, bad)
		}
		first += verifyStep / record.BlockLen
	}
	return nil
}

// HeaderAt reads and verifies the header of the blob record that begins at the file offset at.
func (f *File) HeaderAt(id object.BlobID, at int64, length int) (record.Header, error) {
	var b [record.HeaderLen]byte
	if err := f.read(b[:], at); err != nil {
		return record.Header{}, err
	}
	if err := f.checkHeader(b[:], id, at, length); err != nil {
		return record.Header{}, err
	}
	h, _ := record.Parse(b[:], f.Seed, uint64(at))
	return h, nil
}

// Sums returns the plain block checksums of the blob record that begins at the file offset at,
// without reading its data.
func (f *File) Sums(id object.BlobID, at int64, length int) ([]uint32, error) {
	b := make([]byte, record.HeaderLen+4*record.Blocks(length))
	if err := f.read(b, at); err != nil {
		return nil, err
	}
	if err := f.checkHeader(b, id, at, length); err != nil {
		return nil, err
	}
	mask := record.Mask(f.Seed, uint64(at), id)
	sums := make([]uint32, record.Blocks(length))
	for i := range sums {
		sums[i] = record.TableEntry(b[record.HeaderLen:], i, mask)
	}
	return sums, nil
}

func (f *File) checkHeader(b []byte, id object.BlobID, at int64, length int) error {
	h, ok := record.Parse(b, f.Seed, uint64(at))
	if !ok || h.ID != id || int(h.Length) != length || h.Type != record.Blob {
		return errs.E("segment.ReadAt", errs.Corrupt, "segment %s offset %d: the header of blob %s fails its checksum", Name(f.Number, f.Kind), at, id)
	}
	return nil
}

func (f *File) corrupt(off int64, id object.BlobID, block int) error {
	return errs.E("segment.ReadAt", errs.Corrupt, "segment %s offset %d: block %d of blob %s fails its checksum", Name(f.Number, f.Kind), off, block, id)
}

// read fills b from the file offset off. It reports a failed or short read as errs.Corrupt.
func (f *File) read(b []byte, off int64) error {
	n, err := f.r.ReadAt(b, off)
	if n == len(b) {
		return nil
	}
	if err == nil || errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return &errs.Error{Op: "segment.ReadAt", Kind: errs.Corrupt, Msg: Name(f.Number, f.Kind) + " cannot be read", Cause: err}
}

// HasRecord reports whether a valid record header begins at off.
func (f *File) HasRecord(off int64) bool {
	var b [record.HeaderLen]byte
	if off+record.HeaderLen > f.Capacity || f.read(b[:], off) != nil {
		return false
	}
	_, ok := record.Parse(b[:], f.Seed, uint64(off))
	return ok
}

// Raw returns n unverified bytes from the file offset off. Bytes that cannot be read are returned
// as zeros.
func (f *File) Raw(off int64, n int) []byte {
	w := &window{f: f, end: off + int64(n), buf: make([]byte, n), off: off}
	w.readByPage()
	return w.buf
}
