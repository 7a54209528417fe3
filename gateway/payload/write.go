package payload

import (
	"context"
	"io"
	"sync"
	"time"

	"minikv/gateway/payload/sse"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// WriteOptions configures how Store.Write stores a body.
type WriteOptions struct {
	Size    int64  // in bytes, or -1 if unknown
	SizeMax uint64 // a larger body fails with errs.EntityTooLarge; 0 means unlimited
	Digests digest.Options
	// InlineMax is the size of the largest body that stays in memory, to be stored in the metadata
	// instead of on volumes. If it is 0, no body is inline.
	InlineMax int
	// Key, if not nil, encrypts the body.
	Key *sse.Key
	// Code is the erasure code for the blobs that are large enough. If it is 0, or the layout has no
	// pool with that code, all blobs are replicated.
	Code object.Code
	// Compress compresses the body, unless it is small or its beginning does not compress.
	Compress bool
	// Account is the account whose share of the memory budget the upload uses. If it is empty, no fair
	// share applies.
	Account string
	// Interrupt must make a blocked read of the body, or the next read, fail soon. It is called when
	// the client has stalled for stallAfter while other requests wait for memory. It must not block.
	// If it is nil, the body has no client: it is neither interrupted nor spooled.
	Interrupt func()
}

// Write is one request body that is stored as a run on volumes, or held in memory to be stored
// inline. When Store.Write returns, its blobs are only prepared. The caller proposes the result of
// Written to the coordinator, and then calls Commit or Abort.
type Write struct {
	Sums digest.Sums // digests of the whole body

	s            *Store
	t            table // the shard table when the write began
	base         object.RunBase
	blobBytes    int
	size         uint64 // length of the body, or of its compressed stream, before encryption
	code         object.Code
	frames       *framer     // nil if the body is not compressed
	original     *metapb.Run // the run that Rewrite copies, or nil
	inline       []byte      // the whole body, if it is inline
	cipher       *sse.Cipher
	cipherParams *metapb.Cipher // stored encryption parameters; nil if not encrypted
	scratch      [1]byte        // buffer for reading the body's io.EOF
	account      string
	interrupt    func()
	// relocates is set if the data is already stored elsewhere. It is then never accepted in one zone.
	relocates bool

	ctx      context.Context // parent context of the calls to volumes; it outlives the request
	cancel   context.CancelFunc
	slots    chan struct{}  // semaphore for the blobs in flight
	inFlight sync.WaitGroup // tracks the blobs that are being placed or hashed

	mu           sync.Mutex
	lanes        []*lane
	excused      []uint32      // see excuse
	triesFull    bool          // volumes that recently lacked space count as promising
	reportedFull []uint32      // the result of fullVolumes for the latest stripe
	attempts     []*attempt    // the latest attempt of each blob, indexed by position in the body
	counter      uint32        // the next blob counter to try
	epoch        uint64        // cluster epoch when the write began; only rebase changes it
	outstanding  int           // number of prepares that have not returned
	arrived      chan struct{} // see awaitStragglers
	afterCalls   func()        // see WhileLate
	err          error         // the first error that made the write fail
	outcome      outcome
}

// outcome records whether a write was committed or aborted.
type outcome uint8

const (
	undecided outcome = iota
	committed
	aborted
)

// lane is the state that one write keeps for one volume.
type lane struct {
	number  uint32
	volume  Volume
	err     error // if not nil, the reason why the write no longer uses the volume
	pending int
	wait    time.Duration // how long awaitStragglers waits for the pending calls
}

// refused reports whether the write has given up the volume for good.
func (l *lane) refused() bool { return l.err != nil }

// Write splits r into blobs and prepares each on a write quorum (P1).
//
// It wraps and returns errors from r. It returns errs.Unavailable if there is no quorum,
// errs.StorageFull if volumes lack space, errs.SlowDown if no memory is available, and errs.Invalid
// if r does not have opt.Size bytes. After an error, the blobs are already aborted. After success,
// the caller must call Commit or Abort, or neither if the outcome of its proposal is unknown (P3).
func (s *Store) Write(ctx context.Context, r io.Reader, opt WriteOptions) (*Write, error) {
	return s.write(ctx, r, opt, nil)
}

// write implements Write. If original is not nil, r has the stored bytes of that run; see Rewrite.
func (s *Store) write(ctx context.Context, r io.Reader, opt WriteOptions, original *metapb.Run) (*Write, error) {
	const op = "payload.Write"
	t, err := tableOf(s.placement.Layout())
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	w := &Write{
		s: s, t: t, base: s.bases.next(poolNumber), epoch: t.epoch(), blobBytes: int(t.pool.BlobSize),
		ctx: ctx, cancel: func() {}, account: opt.Account, interrupt: opt.Interrupt,
	}
	if original != nil {
		blob, _ := object.StoredRun(original)
		w.original, w.blobBytes = original, int(blob)
		w.relocates = true
	}
	if opt.Key != nil {
		if w.cipherParams, w.cipher, err = opt.Key.New(); err != nil {
			return nil, errs.Wrap(op, err)
		}
		w.blobBytes = int(object.SealableLen(uint64(w.blobBytes)))
	}
	if opt.Code.Valid() && layout.Pool(t.l, uint32(opt.Code)) != nil {
		w.code = opt.Code
		s.writes.growReserve(2 * (int64(max(int(t.pool.BlobSize), w.blobBytes)) + 2*chunkSmall)) // fits a blob and its parity, each rounded up to a chunk
	}
	if inline := opt.Size >= 0 && opt.Size <= int64(min(opt.InlineMax, w.blobBytes)); t.multiVolume() && !inline {
		w.ctx, w.cancel = context.WithCancel(outlive(ctx)) // canceled only if the write fails
	}
	h := digest.NewHasher(opt.Digests)
	defer h.Release()
	h.ShareMD5(s.md5)
	f := &bodyReader{r: r, h: h, size: opt.Size, sizeMax: opt.SizeMax, inlineMax: opt.InlineMax, encrypted: w.cipher != nil}
	f.readSize = preferredReadSize(r)
	z, err := w.writeBody(ctx, f, &opt)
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

// writeBody compresses the body if opt asks for that, and stores it. Even after an error, it waits
// for the blobs in flight. It returns the released framer, or nil if it did not try to compress.
func (w *Write) writeBody(ctx context.Context, f *bodyReader, opt *WriteOptions) (z *framer, err error) {
	if err := f.peek(); err != nil {
		return nil, err
	}
	if err := w.admit(ctx, f); err != nil {
		return nil, err
	}
	defer f.intake.close()
	if opt.Compress {
		if z, err = w.compress(ctx, f); err != nil {
			z.release()
			return nil, err
		}
	}
	// Encryption and compression overwrite the buffers, so they cannot wait for delayed hashing.
	if w.cipher == nil && w.frames == nil {
		f.h.AllowDelay(w.hashDelay(opt.Size))
	}
	err = w.stream(ctx, f)
	z.release()
	w.inFlight.Wait()
	if err != nil {
		return nil, err
	}
	return z, w.failure()
}

// stream fills one blob after another, and starts to write each when it is full. The hashing of a
// blob continues in the background while the blob is written and the next ones are filled.
func (w *Write) stream(ctx context.Context, f *bodyReader) error {
	var prev *blob
	for index := 0; !f.ended; index++ {
		b, err := w.fill(ctx, f)
		if err == nil && b.size > 0 {
			err = w.failure()
		}
		last := err != nil || b.size == 0
		if w.cipher != nil {
			f.h.Wait() // hashing must finish before encryption overwrites the data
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
			b.index = index
			b.prevBlob = prev
			b.settled = make(chan struct{})
			prev = b
			err = w.send(ctx, b, f.ended && index == 0)
			if err == nil && !f.ended {
				err = w.yieldToBacklog(ctx)
			}
		}
		if last || err != nil {
			return err
		}
	}
	return nil
}

// backlogPerVolume is how many bytes of blobs in flight keep one volume busy: twice its largest
// write.
const backlogPerVolume = 16 << 20

// yieldToBacklog waits for the write's blobs in flight if those of all writes already keep the
// volumes busy, or take a quarter of the budget. The volumes or the hashing are then the
// bottleneck, so reading ahead would take more memory without making any upload faster.
func (w *Write) yieldToBacklog(ctx context.Context) error {
	volumes := max(len(w.s.placement.Layout().GetVolumes()), 1)
	if w.s.inFlightBytes.Load() < min(int64(volumes)*backlogPerVolume, w.s.opt.BudgetBytes/4) {
		return nil
	}
	for range blobsInFlight {
		select {
		case w.slots <- struct{}{}:
			defer func() { <-w.slots }()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// keepInline copies a small body out of the blob's pooled buffers, because the proposal that
// carries it may outlive them.
func (w *Write) keepInline(b *blob) {
	w.size = uint64(b.size)
	w.inline = make([]byte, 0, b.stored)
	for _, p := range b.data {
		w.inline = append(w.inline, p...)
	}
}

// encrypt encrypts a blob in place, if the write has a cipher. The blob must already be hashed.
func (w *Write) encrypt(b *blob) {
	if w.cipher == nil {
		return
	}
	block := uint32(0)
	for _, p := range b.data {
		block = w.cipher.Seal(p, uint32(b.index), block)
	}
}

// send starts to write a blob. If it is the only blob of the body, send writes it synchronously.
// Otherwise, send waits until fewer than blobsInFlight blobs are in flight, and writes it in the
// background.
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

// start chooses the blob's first counter and places the blob, in the background if async is true.
// The counter is chosen synchronously, so that counters follow the order of the body.
func (w *Write) start(ctx context.Context, b *blob, async bool) {
	a, err := w.chooseInLatestTable(b)
	switch {
	case err != nil:
		w.fail(err)
		close(b.settled)
		b.unref()
		b.endHashing()
		if async {
			<-w.slots
		}
	case !async:
		w.placeAndHash(ctx, a)
	default:
		w.inFlight.Go(func() {
			w.placeAndHash(ctx, a)
			<-w.slots
		})
	}
}

// failure returns the error that made the write fail, or nil.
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

func (w *Write) chooseInLatestTable(b *blob) (*attempt, error) {
	// In a long upload, the shard table may be newer than w.t. The write still keeps its original
	// cluster epoch.
	t, err := tableOf(w.s.placement.Layout())
	if err != nil {
		return nil, err
	}
	return w.choose(t, b)
}

// Size returns the length of the body in bytes, before compression and encryption.
func (w *Write) Size() uint64 {
	if w.frames != nil {
		return w.frames.body.bytesRead
	}
	return w.size
}

// OnVolumes reports whether the body is stored on volumes, that is, it is neither empty nor inline.
func (w *Write) OnVolumes() bool { return w.size > 0 && w.inline == nil }

// Commit asynchronously notifies the volumes that the metadata references the run.
func (w *Write) Commit() { w.decide(committed) }

// Abort asynchronously deletes the write's blobs. It may be called only if no proposal references
// them, or if it is certain that no such proposal has taken or will take effect (P3).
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
