package payload

import (
	"context"
	"io"
	"slices"
	"sync"
	"time"

	"minikv/gateway/seal"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/layout"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// WriteOptions say what is to be written.
type WriteOptions struct {
	Size    int64  // in bytes; -1: unknown
	SizeMax uint64 // more is errs.EntityTooLarge; 0: no bound
	Digests digest.Options
	// InlineMax is how many bytes may stay in memory, for the decision to carry them, instead of
	// going to volumes; 0: none.
	InlineMax int
	// Key seals the body. nil: it is stored as it is.
	Key *seal.Key
	// Code makes stripes of the blobs that are large enough, if the layout has its pool. 0: replicas.
	Code object.Code
	// Compress compresses the body, unless it is small or its beginning does not compress.
	Compress bool
	// Account is who pays for the memory: each may hold its share. "": nobody in particular.
	Account string
	// Interrupt makes a read of the body that waits, or the next one, fail soon. It is called when
	// the body has stood still for stallAfter while others wait for its memory. It must not block.
	// nil: such a body is left alone.
	Interrupt func()
}

// Write is one body on its volumes: a run. Between Store.Write and Commit or Abort its blobs are
// prepared, and no more.
type Write struct {
	Sums digest.Sums // of the whole body

	s            *Store
	t            table // as the write began
	base         object.RunBase
	blobBytes    int
	size         uint64 // of the blobs before encryption: the body, or its frames
	code         object.Code
	frames       *framer // nil: the body is not compressed
	inline       []byte  // the whole body, when it goes into no volume
	cipher       *seal.Cipher
	cipherParams *metapb.Cipher // how; nil: the body is stored as it is
	scratch      [1]byte        // to read the end of the body
	account      string
	interrupt    func()
	batched      bool // of WriteMany: one small blob, so no lane is ever dropped for its lag

	ctx      context.Context // of calls to volumes
	cancel   context.CancelFunc
	slots    chan struct{}  // blobs in flight
	inFlight sync.WaitGroup // blobs that look for a quorum, or are being hashed

	mu          sync.Mutex
	lanes       []*lane
	attempts    []*attempt // the latest of each blob, by its place in the body
	counter     uint32     // the next to try
	epoch       uint64     // the cluster's as the write began: its first and lowest
	outstanding int        // prepares that have not returned
	idle        chan struct{}
	err         error // the first that ends the write
	outcome     outcome
}

// outcome is what became of a write.
type outcome uint8

const (
	undecided outcome = iota
	committed
	aborted
)

// lane is a write's way to one volume.
type lane struct {
	number  uint32
	volume  Volume
	ctx     context.Context
	cancel  context.CancelFunc
	err     error // dropped, and why
	lag     int64 // bytes behind the quorum
	pending int
}

// Write cuts r into blobs and prepares each on a write quorum (P1). Errors of r come back wrapped.
// errs.Unavailable: no quorum; errs.StorageFull: for want of space; errs.SlowDown: no memory;
// errs.Invalid: not opt.Size bytes. On an error nothing needs to be aborted any more. Otherwise the
// caller calls Commit, or Abort, or neither when it does not know (P3).
func (s *Store) Write(ctx context.Context, r io.Reader, opt WriteOptions) (*Write, error) {
	const op = "payload.Write"
	t, err := tableOf(s.placement.Layout())
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	w := &Write{
		s: s, t: t, base: s.bases.next(poolNumber), epoch: t.epoch(), blobBytes: int(t.pool.BlobSize),
		ctx: ctx, cancel: func() {}, account: opt.Account, interrupt: opt.Interrupt,
	}
	if opt.Key != nil {
		if w.cipherParams, w.cipher, err = opt.Key.New(); err != nil {
			return nil, errs.Wrap(op, err)
		}
		w.blobBytes = int(object.SealableLen(uint64(w.blobBytes)))
	}
	if opt.Code.Valid() && layout.Pool(t.l, uint32(opt.Code)) != nil {
		w.code = opt.Code
		s.writes.growReserve(2 * (int64(t.pool.BlobSize) + 2*chunkSmall)) // a blob and its parity, each rounded up
	}
	if inline := opt.Size >= 0 && opt.Size <= int64(min(opt.InlineMax, w.blobBytes)); t.multiVolume() && !inline {
		w.ctx, w.cancel = context.WithCancel(ctx)
		defer w.cancel() // of those still late: they are not listed, and they hold memory
	}
	h := digest.NewHasher(opt.Digests)
	defer h.Release()
	h.ShareMD5(s.md5)
	f := &bodyReader{r: r, h: h, size: opt.Size, sizeMax: opt.SizeMax, inlineMax: opt.InlineMax, encrypted: w.cipher != nil}
	var z *framer
	if err = f.peek(); err == nil && opt.Compress {
		z, err = w.compress(ctx, f)
	}
	if w.cipher == nil && w.frames == nil { // those need the digest before a buffer changes
		h.AllowDelay(w.hashDelay(opt.Size))
	}
	if err == nil {
		err = w.stream(ctx, f)
	}
	z.release()
	w.inFlight.Wait()
	if err == nil {
		err = w.failure()
	}
	if err != nil {
		w.cancel()
		w.Abort()
		return nil, errs.Wrap(op, err)
	}
	w.awaitStragglers(ctx)
	w.Sums = h.Sums()
	w.updateCounts(z != nil)
	return w, nil
}

// stream fills blobs one after the other and sends each on its way. What is still to be hashed of
// one is hashed meanwhile, also while the next ones fill.
func (w *Write) stream(ctx context.Context, f *bodyReader) error {
	var prev *blob
	for index := 0; !f.ended; index++ {
		b, err := w.fill(ctx, f)
		if err == nil && b.size > 0 {
			err = w.failure()
		}
		last := err != nil || b.size == 0
		if w.cipher != nil {
			f.h.Wait() // sealing changes the bytes
		}
		b.awaitHash = f.h.Mark()
		switch {
		case last:
			b.unref()
			b.endHashing()
		case index == 0 && f.ended && b.size <= f.inlineMax:
			w.encrypt(b)
			w.keepInline(b)
			b.unref()
			b.endHashing()
		default:
			b.index, b.prevBlob, b.settled = index, prev, make(chan struct{})
			prev = b
			err = w.send(ctx, b, f.ended && index == 0)
		}
		if last || err != nil {
			return err
		}
	}
	return nil
}

// keepInline makes a small body the write's own: the decision may outlive the buffers.
func (w *Write) keepInline(b *blob) {
	w.size = uint64(b.size)
	w.inline = make([]byte, 0, b.stored)
	for _, p := range b.data {
		w.inline = append(w.inline, p...)
	}
}

// encrypt encrypts a blob where it is, if the body is sealed. Nothing reads its bytes any more but
// volumes.
func (w *Write) encrypt(b *blob) {
	if w.cipher == nil {
		return
	}
	block := uint32(0)
	for _, p := range b.data {
		block = w.cipher.Seal(p, uint32(b.index), block)
	}
}

// send starts a blob: the only one of a body here, others beside the filling of the next,
// when there is a slot.
func (w *Write) send(ctx context.Context, b *blob, only bool) error {
	w.size += uint64(b.size)
	if only {
		w.start(ctx, b, false)
		return nil
	}
	if w.slots == nil {
		w.slots = make(chan struct{}, blobsInFlight)
	}
	select {
	case w.slots <- struct{}{}:
	case <-ctx.Done():
		b.unref()
		b.endHashing()
		return ctx.Err()
	}
	w.start(ctx, b, true)
	return nil
}

// start picks the blob's first counter, in the order of the body, and places it, here or beside the
// filling of the next.
func (w *Write) start(ctx context.Context, b *blob, async bool) {
	t, err := tableOf(w.s.placement.Layout()) // newer than w.t in a long upload; the cluster's epoch stays the first
	var a *attempt
	if err == nil {
		a, err = w.choose(t, b)
	}
	switch {
	case err != nil:
		w.fail(err)
		close(b.settled)
		b.unref()
		b.endHashing()
	case !async:
		w.placeAndHash(ctx, a)
	default:
		w.inFlight.Go(func() {
			w.placeAndHash(ctx, a)
			<-w.slots
		})
	}
}

// failure is the error that ended the write, if one did.
func (w *Write) failure() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}

func (w *Write) fail(err error) {
	w.mu.Lock()
	if w.err == nil {
		w.err = err
	}
	w.mu.Unlock()
}

// awaitStragglers gives the last replicas a moment after the quorum, so that a healthy cluster
// makes no missing rows.
func (w *Write) awaitStragglers(ctx context.Context) {
	w.mu.Lock()
	worth := false
	for _, l := range w.lanes {
		worth = worth || l.pending > 0 && !w.s.suspected(l.number) && (!w.s.slow(l.number) || w.moving())
	}
	if !worth {
		w.mu.Unlock()
		return
	}
	idle := make(chan struct{})
	w.idle = idle
	w.mu.Unlock()
	t := time.NewTimer(w.s.stragglers)
	defer t.Stop()
	select {
	case <-idle:
		return
	case <-ctx.Done():
		return
	case <-t.C:
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, l := range w.lanes {
		if l.pending > 0 {
			w.s.suspect(l.number)
		}
	}
}

// moving reports whether a blob went to a shard that is moving. Such a move cannot finish while a
// replica lacks blobs. The caller holds mu.
func (w *Write) moving() bool {
	return slices.ContainsFunc(w.attempts, func(a *attempt) bool { return a != nil && len(a.row.Joining) > 0 })
}

// Size is the body's length in bytes.
func (w *Write) Size() uint64 {
	if w.frames != nil {
		return w.frames.body.bytesRead
	}
	return w.size
}

// OnVolumes reports whether the body has bytes that are not inline.
func (w *Write) OnVolumes() bool { return w.size > 0 && w.inline == nil }

// Commit tells the volumes, lazily, that the run is referenced.
func (w *Write) Commit() { w.decide(committed) }

// Abort drops the blobs, lazily. Only if no proposal carries them, or surely none took
// or takes effect (P3).
func (w *Write) Abort() { w.decide(aborted) }

func (w *Write) decide(e outcome) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.outcome != undecided {
		return
	}
	w.outcome = e
	for _, a := range w.attempts {
		if a == nil {
			continue
		}
		for p := range a.each {
			p.hintAll()
		}
	}
}
