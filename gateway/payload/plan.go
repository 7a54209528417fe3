package payload

import (
	"context"

	"minikv/gateway/seal"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Keys finds the cipher of a sealed run.
type Keys func(context.Context, *metapb.Cipher) (*seal.Cipher, error)

// Slices gives the slices of a body, one after the other, the first beginning at the first wanted
// byte. nil: there are no more.
type Slices func(ctx context.Context) (*metapb.Slice, error)

// blockBytes is the unit that volumes verify.
const blockBytes = 64 << 10

// OneSlice is the n bytes from off on of a whole run.
func OneSlice(run *metapb.Run, off, n uint64) Slices {
	s := object.NewSlice(run, off, n)
	return func(context.Context) (*metapb.Slice, error) {
		was := s
		s = nil
		return was, nil
	}
}

// readOp is what one positional read asks for, and what of it is wanted.
type readOp struct {
	id  object.BlobID
	off int64
	n   int

	blobLen int         // of the whole blob as it is stored, which gives the shape of its stripe
	frames  *frameRange // of a compressed run, in place of all but wanted

	// Of sealed bytes, which are whole blocks.
	cipher      *seal.Cipher
	blob, block uint32 // the numbers of the first
	bufOffset   int    // where in the buffer they are read to
	skip        int    // opened bytes before those that are wanted

	wanted int
}

// bytes are those that are wanted, of the buffer that the piece was read to.
func (p *readOp) bytes(buf []byte) []byte { return buf[p.skip:][:p.wanted] }

// decrypt decrypts what was read. errs.Corrupt.
func (p *readOp) decrypt(buf []byte) error {
	if p.cipher == nil {
		return nil
	}
	return p.cipher.Open(buf, buf[p.bufOffset:][:p.n], p.blob, p.block)
}

// sealedLayout says how many sealed blocks are read to a buffer, and where to: they are opened to
// its beginning, which one block can be where it is, and others only from behind.
func sealedLayout(buf int) (at, blocks int) {
	if blocks = buf/blockBytes - 1; blocks < 1 {
		return 0, 1
	}
	return blockBytes, blocks
}

// plan cuts a body's slices into pieces. Nothing in it is larger than 64 bits: bodies reach 2^46
// bytes.
type plan struct {
	s    *Store
	next Slices
	keys Keys
	left uint64 // bytes still to be planned

	run     *metapb.Run
	blobs   runBlobs     // of run
	offsets frameOffsets // of run, if it is compressed
	off     uint64       // within run
	length  uint64       // of the slice, still to be planned
}

// runBlobs locates the bytes that the blobs of a run hold: its body, or the stream of its frames.
type runBlobs struct {
	base         object.RunBase
	ranges       []*metapb.CounterRange // from that of the current blob on
	skipped      uint64                 // blobs in the ranges before them
	size, length uint64                 // of each blob and of all, before encryption
	cipher       *seal.Cipher           // nil: they are not sealed
}

// nextRead plans the next read of at most limit bytes. Only while left > 0.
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
	p.off, p.length, p.left = p.off+n, p.length-n, p.left-n
	return out, err
}

// planRead plans a read of at most n bytes from off on, into limit bytes. Pieces do not cross
// blobs, and when they hold whole blocks they end at multiples of limit within a blob, so that no
// block is verified twice. Offsets only rise from call to call.
func (b *runBlobs) planRead(off, n uint64, limit int) (readOp, error) {
	index, within := off/b.size, off%b.size
	id, err := b.id(index)
	if err != nil {
		return readOp{}, err
	}
	blob := min(b.size, b.length-index*b.size) // bytes of this one
	out := readOp{id: id, off: int64(within), blobLen: int(blob)}
	n = min(n, blob-within)
	if b.cipher == nil {
		n = min(n, uint64(limit))
		if limit >= blockBytes {
			n = min(n, uint64(limit)-within%uint64(limit))
		}
		out.n, out.wanted = int(n), int(n)
		return out, nil
	}
	const block = object.SealedBlockBytes
	at, blocks := sealedLayout(limit)
	first, skip := within/block, within%block
	n = min(n, uint64(blocks)*block-skip)
	whole := min((skip+n+block-1)/block*block, blob-first*block)
	out.off, out.n, out.blobLen = int64(first*blockBytes), int(object.SealedLen(whole)), int(object.SealedLen(blob))
	out.cipher, out.blob, out.block, out.bufOffset, out.skip, out.wanted = b.cipher, uint32(index), uint32(first), at, int(skip), int(n)
	return out, nil
}

// nextSlice goes on to the next slice, checking what the arithmetic relies on.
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
	p.run, p.off, p.length, p.offsets.list = r, s.Offset, s.Length, p.offsets.list[:0]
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

// id is that of the run's blob number index, or of the first piece of its stripe.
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
