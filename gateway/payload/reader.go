package payload

import (
	"context"
	"fmt"
	"io"

	"minikv/internal/crc32c"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Bytes are copied into memory, verified there, and sent from there. Ways that were measured, or
// left out for a reason:
//   - sendfile, splice or io_uring from the page cache would send bytes that can change after they
//     were verified: the socket's queue holds the pages, not a copy. With TLS they don't apply.
//   - Verifying in a mapping is slower than reading: CRC-32C reads cold memory at 7 GiB/s, a copy at
//     23 GiB/s, and a new mapping for each answer costs 184 µs.
//   - One call for head and body, or pieces of 256 KiB to the socket, make a GET of 1 MiB slower
//     (p50 0.44 to 0.56 ms, 0.47 to 0.71 ms): the client sleeps and has to be woken in between.

// Reader is a range of a body, verified before it is given (P4). Not for concurrent use. Close it.
//
// It reads by pieces of at most 1 MiB, and while one piece is given the next is on its way; the
// next three, of different replicas, where there are several volumes, once the first piece is
// given. When many readers share the memory there is one ahead again, then pieces become smaller,
// and then there is only one; when there is room again, they grow.
type Reader struct {
	holder
	s    *Store
	ctx  context.Context
	plan plan
	left uint64 // bytes still to be given

	head        *pendingRead   // what is given now
	ahead       []*pendingRead // what is on its way after it
	off         int            // of head, given already
	multiVolume bool           // several volumes: they can read at the same time
	err         error          // sticky
	onClose     func()         // called by Close; may be nil

	stream io.ReadCloser // where the bytes are from; nil: the plan says it
}

// highPressure is how full the memory of reads is, in quarters, when each reader gets one small
// buffer only.
const highPressure = 3

// aheadMax is how many pieces are on their way at most, from several volumes.
const aheadMax = 3

// pendingRead is a piece on its way or here.
type pendingRead struct {
	p    readOp
	c    *chunk
	err  error
	done chan struct{} // nil: it is here
}

func (f *pendingRead) wait() {
	if f.done != nil {
		<-f.done
		f.done = nil
	}
}

// ReadOptions say for whom is read.
type ReadOptions struct {
	// Account is who pays for the memory: each may hold its share. "": nobody in particular.
	Account string
	// Interrupt makes a write in WriteTo that waits, or the next one, fail soon. It is called when
	// fewer than stallBytes were taken in stallAfter while others wait for memory. It must not block.
	// nil: such a reader is left alone.
	Interrupt func()
	// Unsent tells how many bytes wait in the system's buffer for the client to take them: a write
	// that fits there is not taken yet, and one that waits may only wait for half of megabytes to
	// drain. It must not block. nil: nothing is known.
	Unsent func() int64
	// Keys open a sealed body. nil: it is none.
	Keys Keys
}

// NewReader makes a reader of the first n bytes that the slices give, and reads the first piece.
// ctx bounds all of its reads. errs.BlobMissing: no replica has the first bytes, the version may be
// gone. errs.Unavailable, errs.Corrupt, errs.SlowDown.
func (s *Store) NewReader(ctx context.Context, slices Slices, n uint64, opt ReadOptions) (*Reader, error) {
	r := s.newReader(ctx, n, opt)
	r.plan = plan{s: s, next: slices, left: n, keys: opt.Keys}
	if n == 0 {
		return r, nil
	}
	r.multiVolume = len(s.placement.Layout().GetVolumes()) > 1
	alone := r.budget.Used() == 0
	class := r.wantClass()
	paid, err := r.acquireWithFallback(ctx, s.smallReads, n <= chunkSmall, int64(chunkSizes[class]))
	if err != nil {
		return nil, errs.Wrap("payload.NewReader", err)
	}
	c := newChunk(class, paid)
	if class == classSealed && alone {
		r.readInHalves(c)
	} else {
		r.head = r.start(c, len(c.buf), true)
	}
	if err := r.head.err; err != nil {
		_ = r.Close()
		return nil, errs.Wrap("payload.NewReader", err)
	}
	return r, nil
}

// readInHalves reads a large sealed piece as two, one beside the other: opening takes as long as
// all else, and nobody else wants the processors.
func (r *Reader) readInHalves(c *chunk) {
	paid, ok := r.budget.tryAcquire(&r.holder, chunkLarge)
	if !ok {
		r.head = r.start(c, len(c.buf), true)
		return
	}
	const half = (chunkSealed/blockBytes/2 + 1) * blockBytes
	r.head = r.start(c, half, false)
	r.ahead = append(r.ahead, r.start(newChunk(classLarge, paid), half, true))
	r.head.wait()
}

func (s *Store) newReader(ctx context.Context, n uint64, opt ReadOptions) *Reader {
	r := &Reader{s: s, ctx: ctx, left: n}
	r.budget, r.account, r.interrupt, r.unsent = s.reads, opt.Account, opt.Interrupt, opt.Unsent
	r.busy.Store(true)
	return r
}

// NewInlineReader makes a reader of n bytes from off on of a body that came with its row.
// errs.Corrupt, errs.SlowDown.
func (s *Store) NewInlineReader(ctx context.Context, row *metapb.InlineRow, off, n uint64, opt ReadOptions) (*Reader, error) {
	const op = "payload.NewInlineReader"
	stored, size := object.InlineBytes(row), uint64(len(row.GetData()))
	if row.GetCipher() != nil {
		size = object.SealableLen(uint64(len(stored)))
	}
	if off > size || n > size-off || len(stored) > blockBytes {
		return nil, errs.E(op, errs.Corrupt, "bytes %d to %d are wanted of %d inline ones", off, off+n, size)
	}
	if crc32c.Checksum(stored) != row.GetCrc() {
		return nil, errs.E(op, errs.Corrupt, "the inline bytes are damaged")
	}
	r := s.newReader(ctx, n, opt)
	if n == 0 {
		return r, nil
	}
	var err error
	p := readOp{n: len(stored), skip: int(off), wanted: int(n)}
	if row.GetCipher() == nil {
		stored, p = stored[off:off+n], readOp{n: int(n), wanted: int(n)}
	} else if opt.Keys == nil {
		return nil, errs.E(op, errs.Corrupt, "the data is encrypted, but the object's metadata does not say so")
	} else if p.cipher, err = opt.Keys(ctx, row.Cipher); err != nil {
		return nil, errs.Wrap(op, err)
	}
	class := classFor(p.n)
	paid, err := r.acquireWithFallback(ctx, s.smallReads, true, int64(chunkSizes[class]))
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	c := newChunk(class, paid)
	copy(c.buf, stored)
	r.head = &pendingRead{c: c, p: p}
	if err := p.decrypt(c.buf); err != nil {
		_ = r.Close()
		return nil, errs.Wrap(op, err)
	}
	return r, nil
}

// wantClass is the size of the next buffer: as small as what is left allows, and smaller
// when memory is short.
func (r *Reader) wantClass() int {
	class := classLarge
	switch p := r.budget.pressure(); {
	case p >= highPressure:
		class = 1
	case p >= 2:
		class = 2
	}
	if r.plan.left < uint64(chunkSizes[class]) {
		class = classFor(int(r.plan.left))
	}
	if r.plan.keys != nil {
		class = max(class, 1) // it holds whole blocks
		if _, blocks := sealedLayout(chunkLarge); class == classLarge && r.plan.left > uint64(blocks)*object.SealedBlockBytes {
			class = classSealed
		}
	}
	return class
}

// start plans the next piece, for which limit bytes of c are used, and reads it, here and now
// or beside the caller.
func (r *Reader) start(c *chunk, limit int, now bool) *pendingRead {
	f := &pendingRead{c: c}
	if r.stream != nil {
		r.readStream(f)
		return f
	}
	if f.p, f.err = r.plan.nextRead(r.ctx, limit); f.err != nil {
		return f
	}
	if now {
		f.c, f.err = r.s.fetch(r.ctx, f.p, f.c)
		return f
	}
	f.done = make(chan struct{})
	r.s.wg.Go(func() {
		f.c, f.err = r.s.fetch(r.ctx, f.p, f.c)
		close(f.done)
	})
	return f
}

// Len is how many bytes are still to come.
func (r *Reader) Len() uint64 { return r.left }

// ensureHead makes head a piece with bytes to give, and sends the next on its way if there is a
// second buffer. Only while left > 0.
func (r *Reader) ensureHead() error {
	if r.err != nil {
		return r.err
	}
	if r.head != nil && r.off == r.head.p.wanted {
		r.advance()
	}
	for r.plan.left > 0 && len(r.ahead) < r.readAheadDepth() {
		class := r.wantClass()
		paid, ok := r.budget.tryAcquire(&r.holder, int64(chunkSizes[class]))
		if !ok {
			break
		}
		r.ahead = append(r.ahead, r.start(newChunk(class, paid), chunkSizes[class], false))
	}
	r.head.wait()
	if r.head.err != nil {
		r.err = r.wrapReadError(r.head.err)
	}
	return r.err
}

// readAheadDepth is how many pieces may be on their way beside the one that is given. A client that
// hangs up after the first has cost little.
func (r *Reader) readAheadDepth() int {
	switch p := r.budget.pressure(); {
	case p >= highPressure || r.stream != nil:
		return 0
	case p > 0 || !r.multiVolume || r.transferred.Load() == 0:
		return 1
	}
	return aheadMax
}

// advance replaces the used-up head by what is ahead, using its buffer for the next piece if it
// still is of the right size.
func (r *Reader) advance() {
	c, want := r.head.c, r.wantClass()
	r.off = 0
	if len(r.ahead) == 0 {
		c = r.resize(c, want)
		r.head = r.start(c, len(c.buf), true)
		return
	}
	r.head = r.ahead[0]
	r.ahead = append(r.ahead[:0], r.ahead[1:]...)
	if r.plan.left > 0 && int(c.class) == want && len(r.ahead) < r.readAheadDepth() {
		r.ahead = append(r.ahead, r.start(c, len(c.buf), false))
		return
	}
	c.release()
}

// resize makes the only buffer smaller, or larger if there is memory for it.
func (r *Reader) resize(c *chunk, want int) *chunk {
	switch {
	case want < int(c.class):
		return c.shrink(want)
	case want > int(c.class):
		if paid, ok := r.budget.tryAcquire(&r.holder, int64(chunkSizes[want])); ok {
			c.release()
			return newChunk(want, paid)
		}
	}
	return c
}

// wrapReadError names an error in the middle of a body: a missing blob is no news of the object any
// more, but a failure.
func (r *Reader) wrapReadError(err error) error {
	if errs.Is(err, errs.BlobMissing) {
		return errs.WrapKind("payload.Reader", errs.Unavailable, err)
	}
	return errs.Wrap("payload.Reader", err)
}

// WriteTo writes all the bytes that are still to come, in pieces of at most 1 MiB, of 64 KiB when
// memory is in use, or fails: fewer than Len bytes never come without an error. It implements
// io.WriterTo and uses no buffer besides the reader's own.
func (r *Reader) WriteTo(w io.Writer) (int64, error) {
	var total int64
	for r.left > 0 {
		if err := r.ensureHead(); err != nil {
			return total, err
		}
		data := r.head.p.bytes(r.head.c.buf)[r.off:]
		if len(data) > stallBytes && r.budget.pressure() > 0 { // so that a client that takes little is seen to take it
			data = data[:stallBytes]
		}
		r.busy.Store(false)
		n, err := w.Write(data)
		r.busy.Store(true)
		if n < 0 || n > len(data) {
			return total, io.ErrShortWrite
		}
		total += int64(n)
		r.consume(n)
		if err == nil && n < len(data) {
			err = io.ErrShortWrite
		}
		if err != nil {
			return total, r.wrapWriteError(err)
		}
	}
	return total, nil
}

// wrapWriteError names the cause of a write that failed because its client took too little.
func (r *Reader) wrapWriteError(err error) error {
	if !r.budget.interrupted(&r.holder) {
		return err
	}
	return errs.WrapKind("payload.Reader", errs.Timeout, fmt.Errorf("the client read fewer than %d bytes in %v while other requests waited for memory: %w", stallBytes, stallAfter, err))
}

func (r *Reader) consume(n int) {
	r.transferred.Add(int64(n))
	r.off += n
	r.left -= uint64(n)
}

// Read implements io.Reader; io.EOF comes only after all the bytes.
func (r *Reader) Read(p []byte) (int, error) {
	if r.left == 0 {
		return 0, io.EOF
	}
	if err := r.ensureHead(); err != nil {
		return 0, err
	}
	n := copy(p, r.head.p.bytes(r.head.c.buf)[r.off:])
	r.consume(n)
	return n, nil
}

// OnClose has f called by Close, which may be called more than once.
func (r *Reader) OnClose(f func()) { r.onClose = f }

// Close gives the buffers back; one that a replica still fills is given back when it has
// answered. It does not fail.
func (r *Reader) Close() error {
	r.budget.unregister(&r.holder)
	for _, f := range append(r.ahead, r.head) {
		switch {
		case f == nil:
		case f.done == nil:
			f.c.release()
		default:
			r.s.wg.Go(func() {
				<-f.done
				f.c.release()
			})
		}
	}
	r.head, r.ahead = nil, nil
	if r.onClose != nil {
		r.onClose()
	}
	if r.stream != nil {
		r.stream.Close()
	}
	if r.err == nil {
		r.err = errs.E("payload.Reader", errs.Canceled, "the reader is closed")
	}
	return nil
}
