package payload

import (
	"bytes"
	"context"
	"io"

	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/stripe"
)

// readBytesMax is how much is read at once and then hashed while it is hot.
const readBytesMax = 256 << 10

// emptyReadsMax is how many reads in a row may give nothing.
const emptyReadsMax = 100

// blob is a piece of a body in memory. Its chunks live until the last of refs is gone.
type blob struct {
	holder
	index  int // place in the body
	size   int
	stored int      // size, with the tags of what is sealed
	data   [][]byte // of what is to be sealed: the bytes, and behind them room for the tags
	chunks []*chunk

	shape  stripe.Shape // zero: it is not to be a stripe
	parity [][]byte     // buffers for the parity
	pieces [][][]byte   // by slot; nil: not encoded yet
	// Stripes of it that failed, and that were refused for a stale shard epoch.
	stripeTries, staleTries int

	prevBlob *blob         // the one before it in the body; nil: none, or settled
	settled  chan struct{} // closed when its counter is final, or the write has failed

	awaitHash func() // returns when its bytes are hashed; set when it is full

	refs int  // guarded by w.mu: the hashing, the placing, and each prepare that has not returned
	hung bool // guarded by w.mu: a call that hangs still has its chunks

	oneData  [1][]byte // room for small bodies
	oneChunk [1]*chunk
}

// unref gives the chunks back when nobody uses them.
func (b *blob) unref() {
	b.w.mu.Lock()
	b.refs--
	last := b.refs == 0
	b.w.mu.Unlock()
	if last {
		b.release()
	}
}

func (b *blob) release() {
	for _, c := range b.chunks {
		if b.hung {
			c.abandon()
		} else {
			c.release()
		}
	}
	b.chunks, b.data, b.parity, b.pieces = nil, nil, nil, nil
}

// bodyReader reads a body and hashes it on the way.
type bodyReader struct {
	r         io.Reader
	h         *digest.Hasher
	size      int64 // -1: unknown
	bytesRead uint64
	ended     bool

	encrypted bool // the body is to be sealed: buffers need room for the tags of its blocks
	skipHash  bool // somebody else hashes the body
	hashAsync bool // what is read now is hashed beside the reading

	sizeMax uint64 // 0: none

	inlineMax int // a body of at most so many bytes goes to no volume
}

// peek reads the beginning of a body of unknown length, into no more memory than its connection has
// for itself, which nobody pays for. A body that ends there does not wait with the large ones.
func (f *bodyReader) peek() error {
	if f.size >= 0 || f.small() {
		return nil
	}
	head, n := make([]byte, chunkTiny), 0
	for empty := 0; n < len(head); empty++ {
		m, err := f.r.Read(head[n:])
		n += m
		switch {
		case err == io.EOF:
			f.r, f.size = bytes.NewReader(head[:n]), int64(n)
			return nil
		case err != nil:
			return err
		case m > 0:
			empty = 0
		case empty == emptyReadsMax:
			return io.ErrNoProgress
		}
	}
	f.r = io.MultiReader(bytes.NewReader(head), f.r)
	return nil
}

// fill reads the next blob, taking memory as bytes come. An empty blob means that the
// body has ended. The blob is returned with an error too, to be unref'd, and once more
// by endHashing.
func (w *Write) fill(ctx context.Context, f *bodyReader) (*blob, error) {
	b := &blob{refs: 2}
	b.w, b.budget, b.account, b.interrupt = w, w.s.writes, w.account, w.interrupt
	b.data, b.chunks = b.oneData[:0], b.oneChunk[:0]
	defer func() { b.budget.unregister(&b.holder) }()
	if w.frames != nil {
		w.frames.progress = &b.transferred
	}
	// A small body is never a stripe: it must not wait for a second buffer (P6).
	if err := w.fillData(ctx, f, b); err != nil || f.small() {
		return b, err
	}
	return b, w.takeParity(ctx, b)
}

func (w *Write) fillData(ctx context.Context, f *bodyReader, b *blob) error {
	if err := f.tooLarge(uint64(max(f.size, 0))); err != nil {
		return err
	}
	for b.size < w.blobBytes && !f.ended {
		rem := w.blobBytes - b.size
		switch {
		case f.size >= 0:
			rem = int(min(int64(rem), f.size-int64(f.bytesRead)))
		case f.small():
			rem = min(rem, int(f.sizeMax-f.bytesRead)+1) // the buffer has room for the end, or for one byte too many
		}
		if rem == 0 {
			return f.expectEnd(w.scratch[:])
		}
		class := fillClass(f.bytesRead, f.storedLen(rem))
		paid, err := w.s.acquire(ctx, &b.holder, f.small(), int64(chunkSizes[class]))
		if err != nil {
			return err
		}
		c := newChunk(class, paid)
		b.chunks = append(b.chunks, c)
		f.hashAsync = len(c.buf) >= asyncHashChunkMin
		n, err := f.read(ctx, c.buf[:min(f.plainLen(len(c.buf)), rem)], func(n int64) { b.transferred.Add(n) })
		if n > 0 {
			b.data = append(b.data, c.buf[:f.storedLen(n)])
			b.size, b.stored = b.size+n, b.stored+f.storedLen(n)
		}
		if err == nil {
			err = f.tooLarge(f.bytesRead)
		}
		if err != nil {
			return err
		}
	}
	if f.size >= 0 && !f.ended && int64(f.bytesRead) == f.size {
		return f.expectEnd(w.scratch[:])
	}
	return nil
}

// storedLen is how much of a buffer n bytes of the body take.
func (f *bodyReader) storedLen(n int) int {
	if f.encrypted {
		return int(object.SealedLen(uint64(n)))
	}
	return n
}

// plainLen is how much of the body fits into a buffer.
func (f *bodyReader) plainLen(buf int) int {
	if f.encrypted {
		return int(object.SealableLen(uint64(buf)))
	}
	return buf
}

// hash takes what came into a chunk and was not hashed yet, or leaves it until more has
// come. Large chunks are hashed beside the reading: MD5 takes longer than all else that one
// core does for a body.
func (f *bodyReader) hash(data []byte, last bool) (consumed int) {
	switch {
	case len(data) == 0 || f.skipHash:
	case !f.hashAsync:
		f.h.Write(data)
	case last || len(data) >= asyncHashBytesMin:
		f.h.Feed(data)
	default:
		return 0
	}
	return len(data)
}

// From chunks of asyncHashChunkMin bytes on, hashing begins when asyncHashBytesMin have come.
const (
	asyncHashChunkMin = chunkMiddle
	asyncHashBytesMin = 2 * digest.FeedBytesMin
)

// read fills p unless the body ends, hashing what came; the last of it maybe until the hasher's
// Wait. It calls progress with the length of each read.
func (f *bodyReader) read(ctx context.Context, p []byte, progress func(int64)) (n int, err error) {
	hashed := 0
	defer func() { f.hash(p[hashed:n], true) }()
	for empty := 0; n < len(p); {
		if err := ctx.Err(); err != nil {
			return n, err
		}
		m, err := f.r.Read(p[n:min(len(p), n+readBytesMax)])
		if m > 0 {
			n += m
			hashed += f.hash(p[hashed:n], false)
			f.bytesRead += uint64(m)
			progress(int64(m))
			empty = 0
		}
		switch {
		case err == io.EOF:
			return n, f.end()
		case err != nil:
			return n, err
		case m == 0:
			if empty++; empty == emptyReadsMax {
				return n, io.ErrNoProgress
			}
		}
	}
	return n, nil
}

// small says that the body is known to fit one small buffer.
func (f *bodyReader) small() bool {
	if f.size < 0 {
		return f.sizeMax > 0 && f.sizeMax < chunkSmall
	}
	return f.size <= chunkSmall
}

func (f *bodyReader) tooLarge(n uint64) error {
	if f.sizeMax == 0 || n <= f.sizeMax {
		return nil
	}
	return errs.E("payload.Write", errs.EntityTooLarge, "the body has more than %d bytes", f.sizeMax)
}

func (f *bodyReader) end() error {
	f.ended = true
	if f.size >= 0 && int64(f.bytesRead) != f.size {
		return errs.E("payload.Write", errs.Invalid, "the body ended after %d of %d bytes", f.bytesRead, f.size)
	}
	return nil
}

// expectEnd reads the end of a body that has given all its bytes: only then are trailers and
// signatures known to be good.
func (f *bodyReader) expectEnd(scratch []byte) error {
	for range emptyReadsMax {
		n, err := f.r.Read(scratch)
		switch {
		case n > 0:
			return errs.E("payload.Write", errs.Invalid, "the body has more than %d bytes", f.size)
		case err == io.EOF:
			return f.end()
		case err != nil:
			return err
		}
	}
	return io.ErrNoProgress
}
