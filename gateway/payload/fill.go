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

	before  *blob         // the one before it in the body; nil: none, or settled
	settled chan struct{} // closed when its counter is final, or the write has failed

	awaitHash func() // returns when its bytes are hashed; set when it is full

	refs int  // guarded by w.mu: the hashing, the placing, and each prepare that has not returned
	left bool // guarded by w.mu: a call that hangs still has its chunks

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
		if b.left {
			c.abandon()
		} else {
			c.release()
		}
	}
	b.chunks, b.data, b.parity, b.pieces = nil, nil, nil, nil
}

// filler reads a body and hashes it on the way.
type filler struct {
	r     io.Reader
	h     *digest.Hasher
	size  int64 // -1: unknown
	got   uint64
	ended bool

	tags   bool // the body is to be sealed: buffers need room for the tags of its blocks
	hashed bool // somebody else hashes the body
	beside bool // what is read now is hashed beside the reading

	sizeMax uint64 // 0: none

	inlineMax int // a body of at most so many bytes goes to no volume
}

// peek reads the beginning of a body of unknown length, into no more memory than its connection has
// for itself, which nobody pays for. A body that ends there does not wait with the large ones.
func (f *filler) peek() error {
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
func (w *Write) fill(ctx context.Context, f *filler) (*blob, error) {
	b := &blob{refs: 2}
	b.w, b.memory, b.account, b.interrupt = w, w.s.writes, w.account, w.interrupt
	b.data, b.chunks = b.oneData[:0], b.oneChunk[:0]
	defer func() { b.memory.filled(&b.holder) }()
	if w.frames != nil {
		w.frames.progress = &b.got
	}
	// A small body is never a stripe: it must not wait for a second buffer (P6).
	if err := w.fillData(ctx, f, b); err != nil || f.small() {
		return b, err
	}
	return b, w.takeParity(ctx, b)
}

func (w *Write) fillData(ctx context.Context, f *filler, b *blob) error {
	if err := f.tooLarge(uint64(max(f.size, 0))); err != nil {
		return err
	}
	for b.size < w.blobBytes && !f.ended {
		rem := w.blobBytes - b.size
		switch {
		case f.size >= 0:
			rem = int(min(int64(rem), f.size-int64(f.got)))
		case f.small():
			rem = min(rem, int(f.sizeMax-f.got)+1) // the buffer has room for the end, or for one byte too many
		}
		if rem == 0 {
			return f.expectEnd(w.scratch[:])
		}
		class := fillClass(f.got, f.room(rem))
		paid, err := w.s.acquire(ctx, &b.holder, f.small(), int64(chunkSizes[class]))
		if err != nil {
			return err
		}
		c := newChunk(class, paid)
		b.chunks = append(b.chunks, c)
		f.beside = len(c.buf) >= besideMin
		n, err := f.read(ctx, c.buf[:min(f.plain(len(c.buf)), rem)], func(n int64) { b.got.Add(n) })
		if n > 0 {
			b.data = append(b.data, c.buf[:f.room(n)])
			b.size, b.stored = b.size+n, b.stored+f.room(n)
		}
		if err == nil {
			err = f.tooLarge(f.got)
		}
		if err != nil {
			return err
		}
	}
	if f.size >= 0 && !f.ended && int64(f.got) == f.size {
		return f.expectEnd(w.scratch[:])
	}
	return nil
}

// room is how much of a buffer n bytes of the body take.
func (f *filler) room(n int) int {
	if f.tags {
		return int(object.SealedLen(uint64(n)))
	}
	return n
}

// plain is how much of the body fits into a buffer.
func (f *filler) plain(buf int) int {
	if f.tags {
		return int(object.SealableLen(uint64(buf)))
	}
	return buf
}

// hash takes what came into a chunk and was not hashed yet, or leaves it until more has
// come. Large chunks are hashed beside the reading: MD5 takes longer than all else that one
// core does for a body.
func (f *filler) hash(came []byte, last bool) (took int) {
	switch {
	case len(came) == 0 || f.hashed:
	case !f.beside:
		f.h.Write(came)
	case last || len(came) >= pieceMin:
		f.h.Feed(came)
	default:
		return 0
	}
	return len(came)
}

// From chunks of besideMin bytes on, hashing begins when pieceMin have come.
const (
	besideMin = chunkMiddle
	pieceMin  = 2 * digest.FeedBytesMin
)

// read fills p unless the body ends, hashing what came; the last of it maybe until the hasher's
// Wait. It calls progress with the length of each read.
func (f *filler) read(ctx context.Context, p []byte, progress func(int64)) (n int, err error) {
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
			f.got += uint64(m)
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
func (f *filler) small() bool {
	if f.size < 0 {
		return f.sizeMax > 0 && f.sizeMax < chunkSmall
	}
	return f.size <= chunkSmall
}

func (f *filler) tooLarge(n uint64) error {
	if f.sizeMax == 0 || n <= f.sizeMax {
		return nil
	}
	return errs.E("payload.Write", errs.EntityTooLarge, "the body has more than %d bytes", f.sizeMax)
}

func (f *filler) end() error {
	f.ended = true
	if f.size >= 0 && int64(f.got) != f.size {
		return errs.E("payload.Write", errs.Invalid, "the body ended after %d of %d bytes", f.got, f.size)
	}
	return nil
}

// expectEnd reads the end of a body that has given all its bytes: only then are trailers and
// signatures known to be good.
func (f *filler) expectEnd(scratch []byte) error {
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
