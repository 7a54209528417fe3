package payload

import (
	"context"

	"minikv/gateway/payload/sse"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Keys returns the cipher that decrypts a run, given the run's stored encryption parameters.
type Keys func(context.Context, *metapb.Cipher) (*sse.Cipher, error)

// Slices iterates over the slices (byte ranges of runs) that make up a body. The first slice begins
// at the first requested byte. After the last slice, it returns nil.
type Slices func(ctx context.Context) (*metapb.Slice, error)

// blockBytes is the size of the blocks that volumes verify with a checksum.
const blockBytes = 64 << 10

// OneSlice returns the Slices for the n bytes of a run that start at offset off.
func OneSlice(run *metapb.Run, off, n uint64) Slices {
	return EachSlice(object.NewSlice(run, off, n))
}

// EachSlice returns the Slices for a list.
func EachSlice(list ...*metapb.Slice) Slices {
	return func(context.Context) (next *metapb.Slice, _ error) {
		if len(list) > 0 {
			next, list = list[0], list[1:]
		}
		return next, nil
	}
}

// readOp describes one read: n bytes at offset off of a blob as it is stored, and the part of the
// result that the client has requested.
type readOp struct {
	id  object.BlobID
	off int64
	n   int

	blobLen int // stored length of the whole blob, which determines its stripe's shape
	// end is the offset up to which the reader will soon read the blob, or 0; see object.WithReadEnd.
	end int64
	// far is set if links limit the read. It then waits in line, and chooses a stripe's pieces.
	far bool
	// frames is set for a read from a compressed run. Of the other fields, only wanted is then used.
	frames *frameRange

	// cipher is set if the data is encrypted. The read then covers whole encrypted blocks.
	cipher      *sse.Cipher
	blob, block uint32 // index of the blob in the run, and of the first block in the blob
	bufOffset   int    // offset in the buffer that the stored bytes are read to
	skip        int    // decrypted bytes that precede the requested ones

	// wanted is the number of bytes that the read yields for the client.
	wanted int
}

// bytes returns the requested bytes within buf, after the read has completed.
func (p *readOp) bytes(buf []byte) []byte { return buf[p.skip:][:p.wanted] }

// decrypt decrypts the data that was read into buf, if it is encrypted. It returns errs.Corrupt if
// the data fails authentication.
func (p *readOp) decrypt(buf []byte) error {
	if p.cipher == nil {
		return nil
	}
	return p.cipher.Open(buf, buf[p.bufOffset:][:p.n], p.blob, p.block)
}

// sealedLayout returns how many encrypted blocks to read into a buffer of buf bytes, and at which
// offset. The blocks are decrypted to the start of the same buffer. A single block can be decrypted
// in place, but several must start one block into the buffer.
func sealedLayout(buf int) (at, blocks int) {
	if blocks = buf/blockBytes - 1; blocks < 1 {
		return 0, 1
	}
	return blockBytes, blocks
}

// plan splits the slices of a body into readOps. All its offsets fit into 64 bits, because a body
// has at most 2^46 bytes.
type plan struct {
	s    *Store
	next Slices
	keys Keys
	left uint64 // requested bytes that are not planned yet

	run     *metapb.Run
	blobs   runBlobs     // the blobs of run
	offsets frameOffsets // cached frame offsets, if run is compressed
	off     uint64       // offset of the next byte within run
	length  uint64       // bytes of the current slice that are not planned yet
}

// runBlobs maps offsets in a run's stored data (its body, or its compressed stream) to blobs.
type runBlobs struct {
	base         object.RunBase
	ranges       []*metapb.CounterRange // the remaining ranges; the first contains the current blob
	skipped      uint64                 // number of blobs in the ranges that precede ranges[0]
	size, length uint64                 // size of one blob, and total length, before encryption
	cipher       *sse.Cipher            // nil if the run is not encrypted
}

// nextRead plans the next read, for a buffer of limit bytes. It must be called only while p.left >
// 0.
func (p *plan) nextRead(ctx context.Context, limit int) (out readOp, err error) {
	for p.length == 0 {
		if err := p.nextSlice(ctx); err != nil {
			return readOp{}, err
		}
	}
	if p.run.Frames != nil {
		out, err = p.planFrames(ctx, min(p.length, p.left), limit)
	} else {
		out, err = p.blobs.planRead(p.off, min(p.length, p.left), limit)
	}
	n := uint64(out.wanted)
	p.off += n
	p.length -= n
	p.left -= n
	return out, err
}

// runBuffers limits how many buffers of a reader a disk reads ahead. Slow clients have small ones,
// so that many of them do not push each other's data out of the page cache.
const runBuffers = 16

// planRead plans a read of at most n bytes at offset off, for a buffer of limit bytes. A read never
// spans two blobs. If the buffer holds at least one block, the read ends at a block boundary where
// possible, so that no block is verified twice. off must not decrease between calls.
func (b *runBlobs) planRead(off, n uint64, limit int) (readOp, error) {
	index, within := off/b.size, off%b.size
	id, err := b.id(index)
	if err != nil {
		return readOp{}, err
	}
	blob := min(b.size, b.length-index*b.size) // length of this blob
	out := readOp{id: id, off: int64(within), blobLen: int(blob), blob: uint32(index)}
	n = min(n, blob-within)
	out.end = b.runEnd(off, min(n, runBuffers*uint64(limit)))
	if b.cipher == nil {
		n = min(n, uint64(limit))
		if limit >= blockBytes {
			n = min(n, uint64(limit)-within%uint64(limit))
		}
		out.n, out.wanted = int(n), int(n)
		return out, nil
	}
	// Only whole blocks can be decrypted, so the read covers all blocks that the range touches.
	const block = object.SealedBlockBytes
	at, blocks := sealedLayout(limit)
	first, skip := within/block, within%block
	n = min(n, uint64(blocks)*block-skip)
	whole := min((skip+n+block-1)/block*block, blob-first*block)
	out.off, out.n = int64(first*blockBytes), int(object.SealedLen(whole))
	out.blobLen = int(object.SealedLen(blob))
	out.cipher = b.cipher
	out.block = uint32(first)
	out.bufOffset = at
	out.skip, out.wanted = int(skip), int(n)
	return out, nil
}

// runEnd returns readOp.end for n bytes at offset off, of which it counts those in the first blob.
func (b *runBlobs) runEnd(off, n uint64) int64 {
	end := min(off%b.size+n, b.size)
	if b.cipher != nil {
		end = object.SealedLen(end)
	}
	return int64(end)
}

// nextSlice advances to the next slice, and validates the fields that the offset calculations rely
// on.
func (p *plan) nextSlice(ctx context.Context) error {
	const op = "payload.plan"
	s, err := p.next(ctx)
	if err != nil {
		return errs.Wrap(op, err)
	}
	r := object.RunOfSlice(s)
	size, length := object.StreamOf(r)
	switch {
	case s == nil:
		return errs.E(op, errs.Corrupt, "the body's parts end %d bytes early", p.left)
	case r == nil || len(r.Base) != object.BlobIDLen || size == 0:
		return errs.E(op, errs.Corrupt, "a part of the body names no run")
	case s.Length > r.Length || s.Offset > r.Length-s.Length:
		return errs.E(op, errs.Corrupt, "a part of the body reaches past its run")
	case r.Frames != nil && length <= object.FrameCount(r.Length)*object.FrameOffsetBytes:
		return errs.E(op, errs.Corrupt, "a compressed run is too short for its frames")
	}
	p.run = r
	p.off, p.length = s.Offset, s.Length
	p.offsets.list = p.offsets.list[:0]
	p.blobs = runBlobs{base: object.RunBase(r.Base), ranges: r.Ranges, size: uint64(size), length: length}
	if r.Cipher != nil {
		if p.keys == nil {
			return errs.E(op, errs.Corrupt, "the body is encrypted, but the object's metadata does not say so")
		}
		if p.blobs.cipher, err = p.keys(ctx, r.Cipher); err != nil {
			return errs.Wrap(op, err)
		}
	}
	return nil
}

// id returns the id of the run's blob with the given index, or of the first piece of its stripe.
func (b *runBlobs) id(index uint64) (object.BlobID, error) {
	for ; len(b.ranges) > 0; b.ranges = b.ranges[1:] {
		r := b.ranges[0]
		if index-b.skipped < uint64(r.Count) {
			return b.base.Piece(object.Code(r.Pool), r.First+uint32(index-b.skipped), 0), nil
		}
		b.skipped += uint64(r.Count)
	}
	return object.BlobID{}, errs.E("payload.plan", errs.Corrupt, "run %v has no blob %d", b.base, index)
}
