package payload

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"sync/atomic"

	"minikv/gateway/payload/frame"
	"minikv/internal/digest"
	"minikv/internal/object"
)

const (
	// compressAbove is the size up to which bodies are not compressed, because that would not save a
	// disk block.
	compressAbove = 4 << 10
	// rawFramesMax is the maximum number of frames that are stored without an attempt to compress
	// them, after a frame that did not compress.
	rawFramesMax = 16
)

// framer is an io.Reader that reads a body, hashes it, and returns its stream of compressed frames
// (see package frame). Its only buffer holds one frame, first uncompressed and then compressed.
type framer struct {
	holder
	ctx    context.Context
	body   bodyReader
	hasher *digest.Hasher
	codec  *frame.Codec
	class  int // of chunk
	chunk  *chunk
	// partial is the result of the latest readFrame; see unreadFrame.
	partial []byte
	// progress is the transfer counter of the blob being filled. The framer adds the client's
	// uncompressed bytes to it, so that a highly compressible upload does not look stalled.
	progress *atomic.Int64

	header, data []byte // the unread rest of the current frame
	headerRoom   [object.FrameHeaderBytes]byte
	offsets      []byte // encoded offsets of the frames so far; at most 160 KiB
	length       uint64 // total length of the frames so far
	// skip is the number of upcoming frames to store without trying to compress them. backoff is the
	// value that skip was last set to; it doubles with each further failure.
	skip, backoff int
}

// compress switches f to the compressed stream of its body, if the first frame compresses.
// Otherwise f still returns the unchanged body. The caller must release the returned framer, even
// after an error.
func (w *Write) compress(ctx context.Context, f *bodyReader) (*framer, error) {
	least := max(compressAbove, f.inlineMax)
	if f.size >= 0 && f.size <= int64(least) {
		return nil, nil
	}
	if err := f.tooLarge(uint64(max(f.size, 0))); err != nil {
		return nil, err
	}
	z := &framer{ctx: ctx, hasher: f.h, codec: w.s.codec, body: bodyReader{r: f.r, size: f.size, sizeMax: f.sizeMax, skipHash: true}}
	z.budget = w.s.framing
	z.account = w.account
	z.interrupt = w.interrupt
	z.class = classFor(object.FrameBytes)
	if f.size >= 0 {
		z.class = min(z.class, classFor(int(min(f.size, chunkLarge))))
	}
	if paid, ok := z.budget.tryAcquire(&z.holder, int64(chunkSizes[z.class])); ok {
		z.chunk = newChunk(z.class, paid)
	} else if f.small() {
		return nil, nil // a small body must not wait behind large ones (P6)
	} else if err := z.acquire(ctx); err != nil {
		return nil, err
	}
	f.intake.setFramer(z)
	first, err := z.readFirstFrame(f.intake)
	if err != nil {
		return z, err
	}
	compressed := len(first) > least && z.codec.Compress(first, func(data []byte) {
		z.hasher.Write(first)
		z.put(first[:copy(first, data)], false)
	})
	if !compressed {
		f.intake.setFramer(nil)
		f.r = &replayReader{z: z, first: bytes.NewReader(first)}
		if z.body.ended {
			f.size = int64(len(first))
		}
		return z, nil
	}
	w.frames = z
	*f = bodyReader{r: z, h: f.h, size: -1, encrypted: f.encrypted, skipHash: true, intake: f.intake}
	if z.body.ended {
		f.size = int64(z.length) + object.FrameOffsetBytes
	}
	return z, nil
}

// acquire waits for the framer's buffer.
func (z *framer) acquire(ctx context.Context) error {
	paid, err := z.budget.acquire(ctx, &z.holder, int64(chunkSizes[z.class]))
	if err != nil {
		return err
	}
	z.chunk = newChunk(z.class, paid)
	return nil
}

// readFirstFrame is readFrame for the time before the upload has a blob. in may be nil.
func (z *framer) readFirstFrame(in *intake) ([]byte, error) {
	for {
		first, err := z.readFrame()
		if !errors.Is(err, errSlowClient) {
			return first, err
		}
		if err := in.setAside(z.ctx); err != nil {
			return nil, err
		}
	}
}

// unreadFrame returns the bytes that readFrame had got when it returned errSlowClient. It will read
// them again.
func (z *framer) unreadFrame() []byte {
	z.body.bytesRead -= uint64(len(z.partial))
	return z.partial
}

// readFrame reads the next frame of the body into the buffer. The result is empty only at the end
// of the body.
func (z *framer) readFrame() ([]byte, error) {
	z.busy.Store(false)
	defer z.busy.Store(true)
	in, buf := &z.body, z.chunk.buf
	if in.size >= 0 {
		buf = buf[:min(int64(len(buf)), in.size-int64(in.bytesRead))]
	}
	n, err := in.read(z.ctx, buf, func(n int64) {
		z.transferred.Add(n)
		if z.progress != nil {
			z.progress.Add(n)
		}
	})
	z.partial = buf[:n]
	if err != nil {
		return buf[:n], err
	}
	if err := in.tooLarge(in.bytesRead); err != nil {
		return buf[:n], err
	}
	if !in.ended && int64(in.bytesRead) == in.size {
		err = in.expectEnd(make([]byte, 1))
	}
	return buf[:n], err
}

// put makes data the current frame, and records its offset.
func (z *framer) put(data []byte, raw bool) {
	number := uint64(len(z.offsets) / object.FrameOffsetBytes)
	z.header, z.data = frame.Header{Length: len(data), Raw: raw}.Append(z.headerRoom[:0], number), data
	z.offsets = binary.LittleEndian.AppendUint64(z.offsets, z.length)
	z.length += uint64(len(z.header) + len(data))
}

// next reads, hashes and compresses a frame. After a frame that does not compress, it backs off
// exponentially, and stores the next 1, 2, 4 ... frames uncompressed.
func (z *framer) next() error {
	body, err := z.readFrame()
	if err != nil || len(body) == 0 {
		return err
	}
	z.hasher.Feed(body) // hash concurrently with the compression
	defer z.hasher.Wait()
	switch {
	case z.skip > 0:
		z.skip--
	case z.codec.Compress(body, func(data []byte) {
		z.hasher.Wait()
		z.put(body[:copy(body, data)], false)
	}):
		z.backoff = 0
		return nil
	default:
		z.backoff = min(max(1, 2*z.backoff), rawFramesMax)
		z.skip = z.backoff
	}
	z.put(body, true)
	return nil
}

// Read implements io.Reader.
func (z *framer) Read(p []byte) (int, error) {
	for len(z.header)+len(z.data) == 0 {
		switch {
		case !z.body.ended:
			if err := z.next(); err != nil {
				return 0, err
			}
		case z.offsets != nil:
			z.data, z.offsets = z.offsets, nil
			z.release()
		default:
			return 0, io.EOF
		}
	}
	n := copy(p, z.header)
	m := copy(p[n:], z.data)
	z.header, z.data = z.header[n:], z.data[m:]
	return n + m, nil
}

// release frees the framer's buffer. It may be called more than once, and on a nil framer.
func (z *framer) release() {
	if z != nil && z.chunk != nil {
		z.budget.unregister(&z.holder)
		z.chunk.release()
		z.chunk, z.partial = nil, nil
	}
}

// replayReader returns a body unchanged after its first frame was read and did not compress: first
// that frame, and then the rest of the body.
type replayReader struct {
	z     *framer
	first *bytes.Reader
}

func (r *replayReader) Read(p []byte) (int, error) {
	if r.first.Len() > 0 {
		return r.first.Read(p)
	}
	r.z.release()
	if r.z.body.ended {
		return 0, io.EOF
	}
	return r.z.body.r.Read(p)
}
