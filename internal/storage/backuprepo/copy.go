package backuprepo

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"minikv/internal/errs"
	"minikv/internal/memlimit"
	"minikv/internal/object"
)

// CopyBlobs holds up to workers batches and packBuffers packs in memory. Under a low memory limit,
// they are fewer and smaller; see atOnce.
const (
	packBytesDefault = 16 << 20
	packBuffers      = 3
	batchBytes       = 4 << 20
	batchBlobs       = 2048
	batchReaders     = 8 // concurrent reads of one batch, which hide the latency of other nodes
)

// Blob is a blob of the store, or a stripe without its parity.
type Blob struct {
	ID     object.BlobID
	Len    int
	Opaque bool // compressed or encrypted, so compression is useless
}

// Source provides the blobs of a backup.
type Source struct {
	// Blobs yields the blobs in the order of their keys. It may end early with ErrPaused.
	Blobs iter.Seq2[Blob, error]
	// Read reads a whole blob. It is called concurrently.
	Read func(ctx context.Context, b Blob, dst []byte) error
	// Unreadable is called, in the order of Blobs, for each blob that the new catalog lacks.
	Unreadable func(b Blob, err error)
	// Passed, if not nil, is called now and then with a blob up to which all have been read.
	Passed func(b Blob)
}

// ErrPaused ends CopyBlobs early. The new catalog then keeps the rest of the previous one.
var ErrPaused = errors.New("the copy was paused")

// task is one blob of the new catalog.
type task struct {
	Blob
	old  Entry  // the entry in the previous catalog, if its Pack is not empty
	copy bool   // the blob is to be read from the store
	data []byte // the blob, compressed if it is shorter than Len
	err  error
}

// batch is a series of tasks whose blobs are read in the background.
type batch struct {
	tasks  []task
	bytes  int // total length of the blobs to copy
	buffer []byte
	reads  sync.WaitGroup
}

// copier is the state of CopyBlobs. Reads and uploads run in the background, but one goroutine
// plans the batches and appends them to the packs and the catalog, which keeps the keys in order.
type copier struct {
	*Writer
	source   Source
	previous *Index
	packs    map[string]File // the previous and the new packs
	live     map[string]int64
	queue    []*batch
	// These are the size of a full pack, and the numbers of batches and of packs in memory.
	packBytes, batchesMax, packsMax int

	pack      *openPack
	buffers   chan []byte // the buffers of packs that are uploaded
	allocated int         // the number of all buffers
	uploads   sync.WaitGroup
	fail      context.CancelCauseFunc

	chunk []Entry
	last  Key // the last key that was planned
}

// Previous returns an Index of the catalog that the Writer builds on.
func (w *Writer) Previous() *Index { return w.r.Index(w.base) }

// CopyBlobs builds the new catalog. It copies the blobs that the previous catalog lacks, and those
// whose pack is damaged or less than half alive.
func (w *Writer) CopyBlobs(ctx context.Context, source Source) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	packBytes := cmp.Or(w.o.PackBytes, int(max(memlimit.Cap(packBytesDefault, 32), batchBytes)))
	c := &copier{Writer: w, source: source, previous: w.Previous(), fail: fail,
		packs: map[string]File{}, live: map[string]int64{}, buffers: make(chan []byte, packBuffers),
		packBytes: packBytes, batchesMax: atOnce(workers), packsMax: atOnce(packBuffers)}
	c.previous.onRead = func(chunk File, intact bool) {
		w.reusable[string(chunk.Hash)] = chunk
		w.damaged[chunk.Name] = !intact
	}
	for _, pack := range w.base.Catalog.Packs {
		c.packs[pack.Name] = pack
	}
	w.o.Counts.Scanned.Store(0)
	err := c.run(ctx)
	if err != nil && err != ErrPaused {
		fail(err)
	}
	for _, b := range c.queue {
		b.reads.Wait()
	}
	c.uploads.Wait()
	for _, name := range slices.Sorted(maps.Keys(c.live)) {
		pack := c.packs[name]
		pack.Live = c.live[name]
		w.catalog.Packs = append(w.catalog.Packs, pack)
	}
	return cmp.Or(context.Cause(ctx), err)
}

// run copies the source's blobs in batches, which are read concurrently and finished in order. If
// the source pauses, run still completes the catalog, and returns ErrPaused.
func (c *copier) run(ctx context.Context) (paused error) {
	b := new(batch)
	for blob, err := range c.source.Blobs {
		if err == ErrPaused {
			paused = err
			break
		}
		if err != nil {
			return err
		}
		if err := c.plan(ctx, b, blob); err != nil {
			return err
		}
		full := b.bytes >= min(batchBytes, c.packBytes) || len(b.tasks) == batchBlobs
		if !full {
			continue
		}
		c.start(ctx, b)
		b = new(batch)
		if len(c.queue) == c.batchesMax {
			if b, err = c.finishOldest(ctx); err != nil {
				return err
			}
		}
	}
	c.start(ctx, b)
	for len(c.queue) > 0 {
		if _, err := c.finishOldest(ctx); err != nil {
			return err
		}
	}
	c.uploadPack(ctx)
	if paused != nil {
		if err := c.keepRest(ctx); err != nil {
			return err
		}
	}
	return cmp.Or(c.writeChunk(ctx), paused)
}

// atOnce returns how many buffers of at least a blob's size to use: n, but only one for each 64 MiB
// of the memory limit.
func atOnce(n int) int { return int(max(memlimit.Cap(int64(n), 64<<20), 1)) }

// plan adds a blob to a batch, and decides whether it is copied.
func (c *copier) plan(ctx context.Context, b *batch, blob Blob) error {
	key := KeyOf(blob.ID)
	if key.Compare(c.last) <= 0 {
		return errs.E("repo.CopyBlobs", errs.Other, "blob %v is out of order", blob.ID)
	}
	c.last = key
	t := task{Blob: blob, copy: true}
	old, found, err := c.previous.Find(ctx, key)
	if pack, listed := c.packs[old.Pack]; found && listed && old.Len == blob.Len {
		// The slack is for the pack's index, which can outweigh a few tiny blobs.
		const slack = 512
		t.old, t.copy = old, c.isDamaged(&pack) || 2*pack.Live+slack < pack.Size
	}
	if t.copy {
		b.bytes += blob.Len
	}
	b.tasks = append(b.tasks, t)
	return err
}

// start begins to read and compress the blobs of a batch.
func (c *copier) start(ctx context.Context, b *batch) {
	c.queue = append(c.queue, b)
	b.buffer = slices.Grow(b.buffer[:0], b.bytes)
	free := b.buffer[:b.bytes]
	var wanted []*task
	for i := range b.tasks {
		if t := &b.tasks[i]; t.copy {
			t.data, free = free[:t.Len], free[t.Len:]
			wanted = append(wanted, t)
		}
	}
	var next atomic.Int64
	for range min(batchReaders, len(wanted)) {
		b.reads.Go(func() {
			var scratch []byte
			for i := next.Add(1) - 1; i < int64(len(wanted)); i = next.Add(1) - 1 {
				t := wanted[i]
				if t.err = c.o.Limit.Wait(ctx, int64(t.Len), nil); t.err != nil {
					continue
				}
				t.err = c.source.Read(ctx, t.Blob, t.data)
				if t.err == nil && !t.Opaque {
					t.data = c.r.compress(t.data, &scratch)
				}
			}
		})
	}
}

// compress compresses a blob in place, if that saves at least 3 %. It judges a large blob by a
// sample first, because most large objects are compressed already.
func (r *Repository) compress(blob []byte, scratch *[]byte) []byte {
	const sampleBytes = 16 << 10
	shrinks := func(b []byte) bool {
		*scratch = r.encoder.EncodeAll(b, (*scratch)[:0])
		return len(*scratch) < len(b)-len(b)/32
	}
	if len(blob) >= 4*sampleBytes && !shrinks(blob[len(blob)/2:][:sampleBytes]) {
		return blob
	}
	if !shrinks(blob) {
		return blob
	}
	return blob[:copy(blob, *scratch)]
}

// finishOldest appends the oldest batch to the packs and the catalog, and returns it for reuse.
func (c *copier) finishOldest(ctx context.Context) (*batch, error) {
	b := c.queue[0]
	b.reads.Wait()
	c.queue = c.queue[1:]
	if err := ctx.Err(); err != nil { // otherwise, canceled reads would count as unreadable blobs
		return nil, err
	}
	for i := range b.tasks {
		if err := c.finish(ctx, &b.tasks[i]); err != nil {
			return nil, err
		}
	}
	if c.source.Passed != nil && len(b.tasks) > 0 {
		c.source.Passed(b.tasks[len(b.tasks)-1].Blob)
	}
	b.tasks, b.bytes = b.tasks[:0], 0
	return b, nil
}

func (c *copier) finish(ctx context.Context, t *task) error {
	if !t.copy {
		return c.addEntry(ctx, t.old)
	}
	if t.err != nil && t.old.Pack != "" { // the repository may have the last good copy
		blobs, err := c.r.ReadAnyCopies(ctx, []Entry{t.old}, new([]byte))
		if err != nil {
			return err
		}
		if blobs[0] != nil {
			t.data, t.err = blobs[0], nil
		}
	}
	if t.err != nil {
		c.source.Unreadable(t.Blob, t.err)
		return nil
	}
	if c.pack != nil && (len(c.pack.data)+len(t.data) > c.packBytes+c.packBytes/64 || len(c.pack.entries) == entriesMax) {
		c.uploadPack(ctx)
	}
	if c.pack == nil {
		name := newName(packsFolder, c.number)
		c.pack = &openPack{name: name, sealer: c.r.sealerOf(name), data: c.packBuffer()}
	}
	// A small backup needs only a small buffer. Any other gets the full size in one step.
	if len(c.pack.data)+len(t.data) > c.packBytes/16 {
		c.pack.data = slices.Grow(c.pack.data, max(0, c.packBytes+c.packBytes/16-len(c.pack.data)))
	}
	c.o.Counts.CopiedBlobs.Add(1)
	c.o.Counts.CopiedBytes.Add(int64(t.Len))
	return c.addEntry(ctx, c.pack.add(KeyOf(t.ID), t.data, t.Len))
}

// packBuffer returns an empty buffer. It adds one only if all others are in use, so that only a
// slow target costs the memory of packBuffers.
func (c *copier) packBuffer() []byte {
	if len(c.buffers) == 0 && c.allocated < c.packsMax {
		c.allocated++
		return nil
	}
	return <-c.buffers
}

// uploadPack closes the open pack, if there is one, and writes it in the background.
func (c *copier) uploadPack(ctx context.Context) {
	p := c.pack
	if p == nil {
		return
	}
	c.pack, c.packs[p.name] = nil, p.finish(c.r)
	c.note(c.packs[p.name])
	c.uploads.Go(func() {
		if err := c.r.target.Create(ctx, p.name, p.data); err != nil {
			c.fail(err)
			p.data = nil
		}
		c.buffers <- p.data[:0]
	})
}

func (c *copier) addEntry(ctx context.Context, e Entry) error {
	c.chunk = append(c.chunk, e)
	c.live[e.Pack] += int64(e.Stored)
	c.catalog.Bytes += int64(e.Len)
	c.o.Counts.Scanned.Store(c.catalog.Bytes)
	if object.BlobID(e.Key).Hash()%chunkEntries == 0 || len(c.chunk) == entriesMax {
		return c.writeChunk(ctx)
	}
	return nil
}

func (c *copier) writeChunk(ctx context.Context) error {
	if len(c.chunk) == 0 {
		return nil
	}
	f, err := c.share(ctx, catalogFolder, encodeEntries(c.chunk))
	f.First, f.Last = keyRange(c.chunk)
	c.catalog.Chunks, c.chunk = append(c.catalog.Chunks, f), c.chunk[:0]
	return err
}

// keepRest adds the entries of the previous catalog that follow the last planned key.
func (c *copier) keepRest(ctx context.Context) error {
	for i := c.previous.chunkFrom(c.last); i < len(c.base.Catalog.Chunks); i++ {
		if err := c.previous.load(ctx, i); err != nil {
			return err
		}
		for _, e := range c.previous.entries {
			if pack := c.packs[e.Pack]; e.Key.Compare(c.last) > 0 && c.state.files[pack.Name] > 0 {
				if err := c.addEntry(ctx, e); err != nil {
					return err
				}
			}
		}
	}
	return nil
}
