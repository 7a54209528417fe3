package payload

import (
	"context"
	"errors"
	"io"
	"time"

	"minikv/internal/object"
	"minikv/internal/telemetry/tracing"
	"minikv/internal/throttle"
)

// errSlowClient is how an intake tells its upload to call setAside. It never leaves the package.
var errSlowClient = errors.New("the client is slow")

// intake is the reader through which an upload waits for its client (P11). If the client is slow
// while memory is in demand, the intake moves the blob that is being filled to the spool, and
// receives the rest of it there. The upload then fills the blob again, at the speed of the disk.
type intake struct {
	holder // of the slot
	s      *Store
	r      io.Reader

	// mu guards the fields below, and the buffers and the hasher of the upload. The upload holds it,
	// except while it waits for its client.
	mu       throttle.Mutex
	slot     grant // zero once the client has proved fast
	pace     clientPace
	watchdog *time.Timer // nil before the first wait
	spooled  bool        // the upload has used the spool

	write  *Write      // nil for a document
	body   *bodyReader // the reader that fills the blobs
	blob   *blob       // the blob that is being filled, or nil
	framer *framer     // set while the body is read in frames

	queue    *spoolQueue // nil while all data is in memory
	draining bool        // the queue is complete, and is being read
	err      error       // what r has returned after the bytes in the queue
}

func (s *Store) newIntake(r io.Reader, account string, interrupt func()) *intake {
	in := &intake{s: s, r: r}
	in.budget = s.spool.slots
	in.account = account
	in.interrupt = interrupt
	in.busy.Store(true)
	in.mu.Lock()
	return in
}

// admit puts an intake between a large body and its client, if the store has a spool. It waits for
// a slot, so that an upload is refused before its body is read, and not in the middle of it. The
// caller must close f.intake.
func (w *Write) admit(ctx context.Context, f *bodyReader) (err error) {
	if w.s.spool == nil || w.interrupt == nil || f.small() {
		return nil
	}
	in := w.s.newIntake(f.r, w.account, w.interrupt)
	in.write, in.body = w, f
	if in.slot, err = in.budget.acquire(ctx, &in.holder, spoolBufferBytes); err != nil {
		return err
	}
	f.r, f.intake = in, in
	return nil
}

// close frees the slot and the file. in may be nil.
func (in *intake) close() {
	if in == nil {
		return
	}
	if in.watchdog != nil {
		in.watchdog.Stop()
	}
	in.closeQueue()
	in.releaseSlot()
}

func (in *intake) closeQueue() {
	if in.queue != nil {
		in.queue.close()
	}
	in.queue, in.draining = nil, false
}

func (in *intake) releaseSlot() {
	if in.slot.b != nil {
		in.budget.unregister(&in.holder)
		in.slot.release()
		in.slot = grant{}
	}
}

// setFramer records whether the body is read in frames. in may be nil.
func (in *intake) setFramer(z *framer) {
	if in != nil {
		in.framer = z
	}
}

// beginBlob records the blob that the upload fills next. in may be nil.
func (in *intake) beginBlob(b *blob) {
	if in != nil {
		in.blob = b
	}
}

// endBlob records that the blob is full. A client that has filled it without the spool leaves its
// slot to others. in may be nil.
func (in *intake) endBlob() {
	if in == nil {
		return
	}
	in.blob = nil
	if !in.spooled && !in.pace.slow {
		in.releaseSlot()
	}
}

// Read implements io.Reader. It returns errSlowClient, possibly with data, when it has begun to use
// the spool.
func (in *intake) Read(p []byte) (int, error) {
	if in.draining {
		return in.drain(p)
	}
	if in.err != nil {
		return 0, in.err
	}
	if in.pace.slow {
		in.beginSpooling()
	}
	if in.queue != nil {
		return 0, errSlowClient
	}
	n, err := in.readClient(p)
	if in.queue != nil { // the watchdog has begun it
		in.err = err
		return n, errSlowClient
	}
	return n, err
}

func (in *intake) drain(p []byte) (int, error) {
	n, err := in.queue.Read(p)
	if !in.queue.isDrained() {
		return n, err
	}
	in.closeQueue()
	return n, nil
}

// readClient is the only place where the upload waits for its client.
func (in *intake) readClient(p []byte) (int, error) {
	if in.watchdog == nil {
		in.watchdog = time.AfterFunc(slowAfter, in.checkSilence)
	} else {
		in.watchdog.Reset(slowAfter)
	}
	began := time.Now()
	in.busy.Store(false)
	in.mu.Unlock()
	n, err := in.r.Read(p)
	in.mu.Lock()
	in.busy.Store(true)
	in.transferred.Add(int64(n))
	in.pace.add(n, time.Since(began))
	return n, err
}

// checkSilence frees the memory of a client that has paused, except for the buffer that the blocked
// read uses.
func (in *intake) checkSilence() {
	if !in.mu.TryLock() {
		return // the next wait starts the watchdog again
	}
	defer in.mu.Unlock()
	in.beginSpooling()
	if in.queue == nil {
		in.watchdog.Reset(slowAfter)
	}
}

// beginSpooling creates the queue if memory is in demand, and moves the full buffers of the blob to
// it. If that fails, the upload keeps its memory.
func (in *intake) beginSpooling() {
	if in.queue != nil || in.write == nil {
		return
	}
	if !in.isMemoryInDemand() || !in.createQueue(in.queueBytesMax()) {
		return
	}
	in.copyBlob()
	if in.queue.failed {
		in.closeQueue()
		return
	}
	in.spooled = true
	in.releaseBlob()
}

// isMemoryInDemand reports whether uploads hold half of their memory. Their frames count, although
// they have a budget of their own, which can also run short by itself.
func (in *intake) isMemoryInDemand() bool {
	if in.s.writes.inDemand(in.s.framing.Used()) {
		return true
	}
	return in.framer != nil && in.s.framing.inDemand(0)
}

func (in *intake) createQueue(bytes int64) bool {
	if in.slot.b == nil {
		var ok bool
		if in.slot, ok = in.budget.tryAcquire(&in.holder, spoolBufferBytes); !ok {
			in.slot = grant{}
			return false
		}
	}
	in.queue = in.s.spool.create(bytes)
	return in.queue != nil
}

// queueBytesMax returns the most bytes that setAside puts into the queue.
func (in *intake) queueBytesMax() int64 {
	blob := int64(in.write.blobBytes)
	if in.framer != nil {
		return 2*blob + object.FrameBytes
	}
	if in.body.size >= 0 {
		return min(blob, in.body.size)
	}
	return blob
}

// copyBlob appends the data in the blob's full buffers to the queue.
func (in *intake) copyBlob() {
	if in.blob == nil {
		return
	}
	for _, p := range in.blob.data {
		in.queue.write(p[:in.body.plainLen(len(p))])
	}
}

// releaseBlob releases the buffers that copyBlob has copied.
func (in *intake) releaseBlob() {
	b, f := in.blob, in.body
	if b == nil {
		return
	}
	f.h.Wait() // hashing may still read the buffers
	for i := range b.data {
		b.chunks[i].release()
	}
	b.chunks = append([]*chunk(nil), b.chunks[len(b.data):]...)
	clear(b.data)
	b.data = b.data[:0]
	f.spooled += b.size
	b.size, b.stored = 0, 0
}

// setAside is called after errSlowClient. It moves the rest of the upload's data to the queue, and
// then receives as much as the next blob needs. Afterward the blob is empty, and its reader returns
// the same bytes again.
func (in *intake) setAside(ctx context.Context) error {
	f, z := in.body, in.framer
	in.copyBlob()
	in.releaseBlob()
	f.bytesRead -= uint64(f.spooled)
	if b := in.blob; b != nil {
		b.release() // a buffer that has got no data
		b.budget.unregister(&b.holder)
	}
	if z == nil {
		return in.receive(ctx, int64(in.write.blobBytes))
	}
	wanted := in.queue.size + int64(max(in.write.blobBytes, object.FrameBytes))
	in.queue.write(z.unreadFrame())
	z.release()
	if err := in.receive(ctx, wanted); err != nil {
		return err
	}
	return z.acquire(ctx) // before the blob's memory, as at the start of the upload
}

// receive reads from the client until the queue has more than the given number of bytes, the body
// has ended, or the file has failed.
func (in *intake) receive(ctx context.Context, bytes int64) error {
	_, span := tracing.Start(ctx, "body.spool")
	defer func() { span.Int("minikv.bytes", in.queue.size).End(ctx.Err()) }()
	for empty := 0; in.queue.size <= bytes && in.err == nil && !in.queue.failed; {
		if err := ctx.Err(); err != nil {
			return err
		}
		var n int
		n, in.err = in.readClient(in.queue.space())
		in.queue.commit(n)
		if n > 0 {
			empty = 0
		} else if empty++; empty == emptyReadsMax {
			return io.ErrNoProgress
		}
	}
	if in.err != nil && !errors.Is(in.err, io.EOF) {
		return in.err
	}
	in.draining = true
	return nil
}
