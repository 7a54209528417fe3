package payload

import (
	"context"
	"encoding/binary"

	"minikv/gateway/internal/frame"
	"minikv/internal/errs"
	"minikv/internal/object"
)

// offsetsMax is how many offsets of frames are read at once: those of 512 MiB of a body.
const offsetsMax = 2048

// frameRange is a read of a compressed run: whole frames, of which some bytes are wanted.
type frameRange struct {
	blobs    runBlobs
	from, to uint64 // where the frames are in the stream
	off      uint64 // of the first wanted byte in the body
	length   uint64 // of the body
}

// frameOffsets are the offsets of consecutive frames in their stream.
type frameOffsets struct {
	first uint64 // number of the first frame
	list  []byte
}

// planFrames plans a read of at most n bytes of a compressed run into limit bytes. It ends where a
// frame does, if it can, so that no frame is decompressed twice.
func (p *plan) planFrames(ctx context.Context, n uint64, limit int) (readOp, error) {
	within := p.off % object.FrameBytes
	n = min(n, uint64(limit), max(1, uint64(limit)/object.FrameBytes)*object.FrameBytes-within)
	r := &frameRange{blobs: p.blobs, off: p.off, length: p.run.Length}
	var err error
	if r.from, err = p.frameOffset(ctx, p.off/object.FrameBytes); err != nil {
		return readOp{}, err
	}
	if r.to, err = p.frameOffset(ctx, object.FrameCount(p.off+n)); err != nil {
		return readOp{}, err
	}
	if r.from >= r.to || r.to > p.blobs.length {
		return readOp{}, errs.E("payload.plan", errs.Corrupt, "the frame offsets of run %v are damaged", p.blobs.base)
	}
	return readOp{frames: r, wanted: int(n)}, nil
}

// frameOffset is where a frame begins in the stream, or where the last one ends.
func (p *plan) frameOffset(ctx context.Context, number uint64) (uint64, error) {
	const width = object.FrameOffsetBytes
	count := object.FrameCount(p.run.Length)
	table := p.blobs.length - count*width
	switch number {
	case 0:
		return 0, nil
	case count:
		return table, nil
	}
	o := &p.offsets
	if number-o.first >= uint64(len(o.list))/width {
		last := min(object.FrameCount(p.off+min(p.length, p.left)), count-1) // that the slice needs
		from, n := table+number*width, min(last+1-number, offsetsMax)*width
		r, err := p.s.openStream(ctx, p.blobs, from, from+n)
		if err != nil {
			return 0, err
		}
		defer r.close()
		list, err := r.next(ctx, int(n))
		if err != nil {
			return 0, err
		}
		o.first, o.list = number, append(o.list[:0], list...)
	}
	return binary.LittleEndian.Uint64(o.list[(number-o.first)*width:]), nil
}

// fetchFrames reads frames and decompresses the wanted bytes into dst.
func (s *Store) fetchFrames(ctx context.Context, fr *frameRange, dst []byte) error {
	r, err := s.openStream(ctx, fr.blobs, fr.from, fr.to)
	if err != nil {
		return err
	}
	defer r.close()
	for off := fr.off; len(dst) > 0; {
		number, skip := off/object.FrameBytes, int(off%object.FrameBytes)
		size := int(min(object.FrameBytes, fr.length-number*object.FrameBytes))
		n := min(size-skip, len(dst))
		if err := r.frame(ctx, number, size, skip, dst[:n]); err != nil {
			return err
		}
		dst, off = dst[n:], off+uint64(n)
	}
	return nil
}

// streamReader reads a range of the stream of a compressed run, in order.
type streamReader struct {
	s       *Store
	blobs   runBlobs
	off, to uint64 // what is still to be fetched
	paid    grant  // for the three chunks
	fetched *chunk
	rest    []byte // of fetched, not given yet
	joined  *chunk // for bytes that two fetches share; nil until then
	whole   *chunk // for a frame of which a part is wanted; nil until then
}

// openStream takes all the memory that the read can need at once, so it never waits while it holds
// some. Close the reader.
func (s *Store) openStream(ctx context.Context, b runBlobs, from, to uint64) (*streamReader, error) {
	n := int(min(to-from, chunkLarge))
	if b.cipher != nil && n > blockBytes {
		n += 2 * blockBytes // see sealedLayout
	}
	class := max(classFor(n), 1)
	paid, err := s.unframing.acquire(ctx, nil, int64(chunkSizes[class]+2*object.FrameBytes))
	if err != nil {
		return nil, err
	}
	return &streamReader{s: s, blobs: b, off: from, to: to, paid: paid, fetched: newChunk(class, grant{})}, nil
}

func (r *streamReader) close() {
	for _, c := range [...]*chunk{r.fetched, r.joined, r.whole} {
		if c != nil {
			c.release()
		}
	}
	r.paid.release()
}

// frameBuffer makes *c a chunk for one frame if it is nil, and gives its buffer.
func frameBuffer(c **chunk) []byte {
	if *c == nil {
		*c = newChunk(classFor(object.FrameBytes), grant{})
	}
	return (*c).buf
}

// next gives the next n bytes, at most a frame's. They are valid until the next call.
func (r *streamReader) next(ctx context.Context, n int) ([]byte, error) {
	if uint64(n) > uint64(len(r.rest))+r.to-r.off {
		return nil, errs.E("payload.fetch", errs.Corrupt, "a compressed frame of run %v is longer than its offsets allow", r.blobs.base)
	}
	var out []byte
	for {
		if out == nil && len(r.rest) >= n {
			out, r.rest = r.rest[:n], r.rest[n:]
			return out, nil
		}
		if len(r.rest) > 0 {
			if out == nil {
				out = frameBuffer(&r.joined)[:0]
			}
			m := min(len(r.rest), n-len(out))
			if out, r.rest = append(out, r.rest[:m]...), r.rest[m:]; len(out) == n {
				return out, nil
			}
		}
		p, err := r.blobs.planRead(r.off, r.to-r.off, len(r.fetched.buf))
		if err == nil {
			r.fetched, err = r.s.fetch(ctx, p, r.fetched)
		}
		if err != nil {
			return nil, err
		}
		r.rest, r.off = p.bytes(r.fetched.buf), r.off+uint64(p.wanted)
	}
}

// frame reads the next frame, which holds size bytes of the body, and fills dst from skip on.
func (r *streamReader) frame(ctx context.Context, number uint64, size, skip int, dst []byte) error {
	b, err := r.next(ctx, object.FrameHeaderBytes)
	if err != nil {
		return err
	}
	h, err := frame.ParseHeader(b, number, size)
	if err != nil {
		return err
	}
	data, err := r.next(ctx, h.Length)
	switch {
	case err != nil:
		return err
	case h.Raw:
	case len(dst) == size:
		return r.s.codec.Decompress(dst, data)
	default:
		body := frameBuffer(&r.whole)[:size]
		if err := r.s.codec.Decompress(body, data); err != nil {
			return err
		}
		data = body
	}
	copy(dst, data[skip:])
	return nil
}
