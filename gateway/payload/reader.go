package payload

import (
	"context"
	"fmt"
	"io"
	"time"

	"minikv/internal/digest/crc32c"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// A read copies the data into memory, verifies it there, and sends it from there. These
// alternatives were rejected:
//   - sendfile, splice or io_uring from the page cache could send bytes that changed after they
//     were verified, because the socket's queue references the pages instead of copying them. They
//     also do not work with TLS.
//   - Verifying the data in a memory mapping is slower than copying it first, and creating a
//     mapping for each response is expensive.
//   - Sending the header and body in one call, or writing 256 KiB at a time, makes a 1 MiB GET
//     slower, because the client goes to sleep in between and has to be woken.

// Reader reads a range of a body, and verifies the data before returning it (P4). It is not safe
// for concurrent use, and must be closed.
//
// It fetches at most 1 MiB at a time, and reads one buffer ahead. With several volumes, it reads
// three buffers ahead, from different replicas, once the client has begun to consume data, and
// more over a slow link (read_ahead.go). As memory gets scarce, it falls back to one buffer ahead,
// then to smaller buffers, and then to no read-ahead. It reverses these steps when memory becomes
// available. A slow client keeps to one small buffer once memory has been in demand (P11).
type Reader struct {
	holder
	s    *Store
	ctx  context.Context
	plan plan
	left uint64 // bytes not yet returned to the client

	head        *pendingRead   // the buffer that the client is consuming
	ahead       []*pendingRead // the reads ahead of head, in order
	off         int            // bytes of head already consumed
	multiVolume bool           // the store has several volumes, which can read in parallel
	links       readAhead
	pace        clientPace
	slowed      bool   // the client is slow, and has only one small buffer
	err         error  // once set, every later read returns it
	onClose     func() // called by Close; may be nil

	stream io.ReadCloser // if not nil, the source of the data instead of volumes
}

// highPressure is the Budget.pressure, in quarters of the read budget, from which each reader gets
// only one small buffer.
const highPressure = 3

// pendingRead is a readOp that is in progress or has completed, together with its buffer.
type pendingRead struct {
	p     readOp
	c     *chunk
	bytes int           // the size of c, which the read may exchange while it runs
	took  time.Duration // measured only if the store has links
	err   error
	done  chan struct{} // closed on completion; nil if there is no need to wait
}

func (f *pendingRead) wait() {
	if f.done != nil {
		<-f.done
		f.done = nil
	}
}

// ReadOptions configures a Reader.
type ReadOptions struct {
	// Account is the account whose share of the memory budget the reader uses. If it is empty, no fair
	// share applies.
	Account string
	// Interrupt must make a blocked write in WriteTo, or the next write, fail soon. It is called when
	// the client has received less than stallBytes in stallAfter while other requests wait for memory.
	// It must not block. If it is nil, a stalled reader is not interrupted.
	Interrupt func()
	// Unsent, if not nil, returns the number of bytes in the socket's send buffer that the client has
	// not received yet. Stall detection needs it because that buffer can hold megabytes: a completed
	// write does not mean that the client has the data, and a blocked write does not mean that the
	// client has stopped reading. It must not block.
	Unsent func() int64
	// Keys provides the ciphers for an encrypted body. It is nil if the body is not encrypted.
	Keys Keys
}

// NewReader returns a reader for the first n bytes of the slices, and performs the first read. ctx
// applies to all its reads. NewReader returns errs.BlobMissing if no replica has the first bytes,
// which may mean that the version has been deleted. It can also return errs.Unavailable,
// errs.Corrupt or errs.SlowDown.
func (s *Store) NewReader(ctx context.Context, slices Slices, n uint64, opt ReadOptions) (*Reader, error) {
	r := s.newReader(ctx, n, opt)
	r.plan = plan{s: s, next: slices, left: n, keys: opt.Keys}
	if n == 0 {
		return r, nil
	}
	l := s.placement.Layout()
	r.multiVolume = len(l.GetVolumes()) > 1
	r.links.linked = n > chunkLarge && hasLinks(l)
	alone := r.budget.Used() == 0
	class := r.wantClass()
	paid, err := r.acquireWithFallback(ctx, s.smallReads, n <= chunkSmall, int64(chunkSizes[class]))
	if err != nil {
		return nil, errs.Wrap("payload.NewReader", err)
	}
	c := newChunk(class, paid)
	switch {
	case r.links.linked && n > chunkStripe:
		r.readFirstOverLinks(c)
	case class == classSealed && alone:
		r.readInHalves(c)
	default:
		r.head = r.start(c, len(c.buf), true)
	}
	if err := r.head.err; err != nil {
		_ = r.Close()
		return nil, errs.Wrap("payload.NewReader", err)
	}
	r.links.learn(r.head)
	return r, nil
}

// readInHalves splits the first read of a large encrypted body into two concurrent reads.
// Decryption takes as long as the rest of a read, so this lowers the latency. It is used only when
// no other reader is active, so that the CPUs are likely to be idle.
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
	r.budget = s.reads
	r.account = opt.Account
	r.interrupt = opt.Interrupt
	r.unsent = opt.Unsent
	r.busy.Store(true)
	return r
}

// NewInlineReader returns a reader for n bytes at offset off of an inline object. It returns
// errs.Corrupt if the row is damaged, and errs.SlowDown if no memory is available.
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

// wantClass returns the size class for the next buffer. The class is no larger than the remaining
// bytes need, and is smaller when memory is short.
func (r *Reader) wantClass() int {
	class := classLarge
	switch p := r.budget.pressure(); {
	case p >= highPressure || r.slowed:
		class = 1
	case p >= 2:
		class = 2
	case p == 0 && r.links.isFar() && r.links.largeStripes && r.plan.left > chunkSealed:
		return classStripe
	}
	if r.plan.left < uint64(chunkSizes[class]) {
		class = classFor(int(r.plan.left))
	}
	if r.plan.keys != nil {
		class = max(class, 1) // the buffer must hold a whole encrypted block
		if _, blocks := sealedLayout(chunkLarge); class == classLarge && r.plan.left > uint64(blocks)*object.SealedBlockBytes {
			class = classSealed
		}
	}
	return class
}

// start plans the next read, for limit bytes of c. If now is true, it performs the read before
// returning, and otherwise in the background.
func (r *Reader) start(c *chunk, limit int, now bool) *pendingRead {
	f := &pendingRead{c: c, bytes: len(c.buf)}
	if r.stream != nil {
		r.readStream(f)
		return f
	}
	if f.p, f.err = r.plan.nextRead(r.ctx, limit); f.err != nil {
		return f
	}
	f.p.far = r.links.isFar()
	window := r.links.window
	if now {
		r.fetchTimed(f, window)
		return f
	}
	f.done = make(chan struct{})
	r.s.wg.Go(func() {
		r.fetchTimed(f, window)
		close(f.done)
	})
	return f
}

// Len returns the number of bytes that remain to be read.
func (r *Reader) Len() uint64 { return r.left }

// ensureHead makes r.head a completed read with unconsumed bytes, and starts reads ahead if memory
// is free. It must be called only while r.left > 0.
func (r *Reader) ensureHead() error {
	if r.err != nil {
		return r.err
	}
	if r.head != nil && r.off == r.head.p.wanted {
		r.advance()
	}
	r.fillAhead()
	r.head.wait()
	if r.head.err != nil {
		r.err = r.wrapReadError(r.head.err)
	}
	return r.err
}

// advance replaces the consumed head with the next read. It reuses the old head's buffer for a
// further read if the buffer still has the right size.
func (r *Reader) advance() {
	r.links.learn(r.head)
	c, want := r.head.c, r.wantClass()
	r.off = 0
	if len(r.ahead) == 0 {
		c = r.resize(c, want)
		r.head = r.start(c, len(c.buf), true)
		return
	}
	r.head = r.ahead[0]
	r.ahead = append(r.ahead[:0], r.ahead[1:]...)
	if int(c.class) == want && r.mayReadAhead() {
		r.ahead = append(r.ahead, r.start(c, len(c.buf), false))
		return
	}
	c.release()
}

// resize exchanges the reader's only buffer for one of size class want. It keeps c if a larger
// buffer is wanted but no memory is free.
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

// wrapReadError wraps an error that occurs in the middle of a body. It turns errs.BlobMissing into
// errs.Unavailable, because the response has begun and can no longer report that the object does
// not exist.
func (r *Reader) wrapReadError(err error) error {
	if errs.Is(err, errs.BlobMissing) {
		return errs.WrapKind("payload.Reader", errs.Unavailable, err)
	}
	return errs.Wrap("payload.Reader", err)
}

// WriteTo implements io.WriterTo, without any buffer besides the reader's own. It writes all
// remaining bytes or returns an error. Each write has at most 1 MiB, or 64 KiB if at least a
// quarter of the read budget is in use.
func (r *Reader) WriteTo(w io.Writer) (int64, error) {
	var total int64
	for r.left > 0 {
		if err := r.ensureHead(); err != nil {
			return total, err
		}
		data := r.head.p.bytes(r.head.c.buf)[r.off:]
		if len(data) > stallBytes && r.budget.pressure() > 0 { // small writes make the progress of a slow client visible
			data = data[:stallBytes]
		}
		n, err := r.writeToClient(w, data)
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

// writeToClient is the only place where a Reader waits for its client.
func (r *Reader) writeToClient(w io.Writer, data []byte) (int, error) {
	r.busy.Store(false)
	defer r.busy.Store(true)
	if uint64(len(data)) == r.left {
		return w.Write(data)
	}
	began := time.Now()
	n, err := w.Write(data)
	r.pace.add(n, time.Since(began))
	r.setSlowed(r.pace.slow && (r.slowed || r.budget.inDemand(0)))
	return n, err
}

func (r *Reader) setSlowed(slowed bool) {
	switch {
	case slowed == r.slowed:
	case slowed:
		r.budget.slowBytes.Add(chunkSmall)
	default:
		r.budget.slowBytes.Add(-chunkSmall)
	}
	r.slowed = slowed
}

// wrapWriteError turns a write error into errs.Timeout if the reader was interrupted because its
// client stalled.
func (r *Reader) wrapWriteError(err error) error {
	if !r.budget.interrupted(&r.holder) {
		return err
	}
	err = fmt.Errorf("the client read fewer than %d bytes in %v while other requests waited for memory: %w", stallBytes, stallAfter, err)
	return errs.WrapKind("payload.Reader", errs.Timeout, err)
}

func (r *Reader) consume(n int) {
	r.transferred.Add(int64(n))
	r.off += n
	r.left -= uint64(n)
}

// Read implements io.Reader. It returns io.EOF only after all requested bytes.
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

// OnClose registers f to be called by Close. f runs on every call of Close, so it may run more than
// once.
func (r *Reader) OnClose(f func()) { r.onClose = f }

// Close releases the reader's buffers. A buffer that a replica is still filling is released when
// that read returns. Close always returns nil.
func (r *Reader) Close() error {
	r.budget.unregister(&r.holder)
	r.setSlowed(false)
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
