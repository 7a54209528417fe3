package payload

import (
	"context"
	"encoding/binary"

	"minikv/gateway/payload/frame"
	"minikv/internal/errs"
	"minikv/internal/object"
)

// offsetsMax is the maximum number of frame offsets that one read fetches. They cover 512 MiB of a
// body.
const offsetsMax = 2048

// frameRange describes a read from a compressed run: the whole frames that contain the requested
// bytes.
type frameRange struct {
	blobs    runBlobs
	from, to uint64 // byte range of the frames in the compressed stream
	end      uint64 // offset in the stream up to which the reader will soon read; see readOp.end
	off      uint64 // offset of the first requested byte in the uncompressed body
	length   uint64 // length of the whole uncompressed body
}

// frameOffsets caches the offsets of consecutive frames in a compressed stream.
type frameOffsets struct {
	first uint64 // number of the first frame
	list  []byte
}

// planFrames plans a read of at most n bytes of a compressed run into a buffer of limit bytes. If
// possible, the read ends at a frame boundary, so that no frame is decompressed twice.
func (p *plan) planFrames(ctx context.Context, n uint64, limit int) (readOp, error) {
	within := p.off % object.FrameBytes
	soon := min(n, runBuffers*uint64(limit))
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
	r.end = min(p.knownFrameOffset(object.FrameCount(p.off+soon)), p.blobs.length)
	return readOp{frames: r, wanted: int(n)}, nil
}

// frameOffset returns the offset of a frame in the compressed stream. If number is the count of
// frames, it returns the end of the last frame.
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
		last := min(object.FrameCount(p.off+min(p.length, p.left)), count-1) // the last offset that the current slice needs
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

// knownFrameOffset is like frameOffset, but returns 0 if it would have to read the offset.
func (p *plan) knownFrameOffset(number uint64) uint64 {
	const width = object.FrameOffsetBytes
	o, count := &p.offsets, object.FrameCount(p.run.Length)
	switch {
	case number == count:
		return p.blobs.length - count*width
	case number-o.first < uint64(len(o.list))/width:
		return binary.LittleEndian.Uint64(o.list[(number-o.first)*width:])
	}
	return 0
}

// fetchFrames reads frames and decompresses the requested bytes into dst.
func (s *Store) fetchFrames(ctx context.Context, fr *frameRange, dst []byte) error {
	r, err := s.openStream(ctx, fr.blobs, fr.from, fr.to)
	if err != nil {
		return err
	}
	defer r.close()
	r.end = fr.end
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

// streamReader sequentially reads a range of the stream of a compressed run.
type streamReader struct {
	s       *Store
	blobs   runBlobs
	off, to uint64 // the range of the stream that is not fetched yet
	end     uint64 // see frameRange.end
	paid    grant  // covers fetched, joined and whole
	fetched *chunk
	rest    []byte // the unread bytes in fetched
	joined  *chunk // joins data that spans two fetches; allocated on first use
	whole   *chunk // holds a frame that is only partly requested; allocated on first use
}

// openStream returns a reader for a range of a compressed stream. It acquires all the memory that
// the read can need in one step, so that the read never waits while it holds memory. The caller
// must close the reader.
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

// frameBuffer returns the buffer of *c, after allocating a chunk for one frame if *c is nil.
func frameBuffer(c **chunk) []byte {
	if *c == nil {
		*c = newChunk(classFor(object.FrameBytes), grant{})
	}
	return (*c).buf
}

// next returns the next n bytes of the stream. n must not exceed the size of a frame. The bytes are
// valid until the next call.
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
			out = append(out, r.rest[:m]...)
			r.rest = r.rest[m:]
			if len(out) == n {
				return out, nil
			}
		}
		p, err := r.blobs.planRead(r.off, r.to-r.off, len(r.fetched.buf))
		if err != nil {
			return nil, err
		}
		if r.end > r.to {
			p.end = r.blobs.runEnd(r.off, r.end-r.off)
		}
		if r.fetched, err = r.s.fetch(ctx, p, r.fetched); err != nil {
			return nil, err
		}
		r.rest = p.bytes(r.fetched.buf)
		r.off += uint64(p.wanted)
	}
}

// frame reads the next frame, which holds size bytes of the body, and fills dst with those bytes,
// starting at offset skip.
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
