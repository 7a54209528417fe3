package store

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"minikv/internal/telemetry/tracing"
	"minikv/internal/vfs"
	"minikv/volume/record"
)

// group is the writers' handle on a group commit: a set of records that share one write and usually
// one sync. Writers wait on it for the result.
type group struct {
	done     chan struct{}
	sleepers atomic.Int64 // writers that are waiting, or were woken but have not run yet

	// err and durable are set before done is closed.
	err     error
	durable bool
}

// batch holds the records of one group commit. Each writer reserves space in it under the log's
// lock, and then copies its data concurrently with the others. The goroutine that commits the batch
// adds the headers and checksum tables, which depend on the segment and offset. Batches are reused.
type batch struct {
	// The log's lock guards these fields until the batch is taken to be committed.
	buf         []byte // aligned for direct writes
	zeroCopyMin int    // minimum size in bytes of a buffer that is written without a copy
	used        int
	entries     []entry
	sums        []uint32 // the plain block checksums of all entries, in order
	writeBufs   [][]byte // the buffers of the write; reused to avoid allocations
	sync        bool     // some record must be synced
	ready       bool     // the batch must be written without delay

	began   time.Time // when the first record was added, if that record is lazy
	waiters *group    // shared by the records' writers; nil if none has asked for it
	writers int       // number of callers of log.put that wait for this batch

	copying sync.WaitGroup // counts the writers that are still copying their data
	trace   groupTrace
}

// entry describes one record in a batch.
type entry struct {
	at       int // offset of the record in batch.buf
	sums     int // index of the record's first checksum in batch.sums
	h        record.Header
	isNew    bool     // the blob was not in the index when it was prepared
	indexed  bool     // the blob has been added to the index
	borrowed [][]byte // the caller's buffers of a zero-copy record, otherwise nil
}

// item is a record to be appended to a log.
type item struct {
	h    record.Header
	sums []uint32 // plain block checksums
	data [][]byte
	wait waitLevel
	// isNew is true for a blob that was not in the index when it was marked as in flight.
	isNew bool
	// zeroCopy allows the batch to write directly from data where possible. data must then stay
	// unchanged until the batch is written.
	zeroCopy bool
	span     tracing.Span // trace span of the request that waits for this record
}

// padMax is the number of bytes reserved after a batch's buffer for the zeros of
// segment.File.Padding.
const padMax = vfs.DirectAlign

func newBatch(size, zeroCopyMin int) *batch {
	return &batch{buf: vfs.AlignedBuffer(size + padMax)[:size], zeroCopyMin: zeroCopyMin}
}

// reset prepares the batch for reuse. Writers that still wait keep their reference to the old
// group.
func (g *batch) reset() {
	clear(g.entries)
	clear(g.writeBufs)
	g.used = 0
	g.entries = g.entries[:0]
	g.sums = g.sums[:0]
	g.sync, g.ready = false, false
	g.waiters = nil
	g.writers = 0
}

// group returns the group on which the writers of this batch wait. The caller must hold the log's
// lock.
func (g *batch) group() *group {
	if g.waiters == nil {
		g.waiters = &group{done: make(chan struct{})}
	}
	return g.waiters
}

// reserve allocates space for a record and returns its offset in the batch. The caller must hold
// the log's lock, and must then call fill with that offset.
func (g *batch) reserve(layout record.Layout, it *item) (at int) {
	at = g.used
	g.used += layout.Size(int(it.h.Length))
	e := entry{at: at, sums: len(g.sums), h: it.h, isNew: it.isNew}
	if it.zeroCopy {
		e.borrowed = it.data
	}
	g.entries = append(g.entries, e)
	g.sums = append(g.sums, it.sums...)
	g.copying.Add(1)
	return at
}

// fill copies a record's data to the offset at, except for the parts that are written without a
// copy, and zeros the padding. The method finish later writes the header and checksum table.
func (g *batch) fill(layout record.Layout, at int, it *item) {
	length := int(it.h.Length)
	begin, end := at+layout.DataOff(length), at+layout.Size(length)
	clear(g.buf[at+record.HeaderLen+4*record.Blocks(length) : begin])
	for _, d := range it.data {
		if it.zeroCopy {
			n := g.zeroCopyLen(d, begin)
			begin, d = begin+n, d[n:]
		}
		begin += copy(g.buf[begin:], d)
	}
	clear(g.buf[begin:end])
	g.copying.Done()
}

// zeroCopyLen returns how many leading bytes of d can be written with direct I/O straight from d,
// if they belong at the offset at in the batch.
func (g *batch) zeroCopyLen(d []byte, at int) int {
	n := len(d) &^ (vfs.DirectAlign - 1)
	if n < g.zeroCopyMin || at%vfs.DirectAlign != 0 || !vfs.IsAligned(d[:n], 0) {
		return 0
	}
	return n
}

// buffers returns the buffers to write for the batch: ranges of its own buffer, interleaved with
// the callers' zero-copy buffers. They end with pad zero bytes, at most padMax.
func (g *batch) buffers(layout record.Layout, pad int) [][]byte {
	g.writeBufs = g.writeBufs[:0]
	from := 0
	for i := range g.entries {
		e := &g.entries[i]
		begin := e.at + layout.DataOff(int(e.h.Length))
		for _, d := range e.borrowed {
			if n := g.zeroCopyLen(d, begin); n > 0 {
				if from < begin {
					g.writeBufs = append(g.writeBufs, g.buf[from:begin])
				}
				g.writeBufs = append(g.writeBufs, d[:n])
				from = begin + n
			}
			begin += len(d)
		}
	}
	if end := g.used + pad; from < end {
		clear(g.buf[g.used:end])
		g.writeBufs = append(g.writeBufs, g.buf[from:end])
	}
	return g.writeBufs
}

// copyBorrowed copies the zero-copy buffers of the record at the offset at into the batch, so that
// their owner may reuse them. The caller must hold the log's lock, and the batch must not have been
// taken for a commit.
func (g *batch) copyBorrowed(layout record.Layout, at int) {
	for i := range g.entries {
		e := &g.entries[i]
		if e.at != at {
			continue
		}
		begin := at + layout.DataOff(int(e.h.Length))
		for _, d := range e.borrowed {
			begin += copy(g.buf[begin:], d)
		}
		e.borrowed = nil
	}
}

// finish writes the records' headers and checksum tables, for a batch that will be appended at the
// offset base of the segment with the given seed.
func (g *batch) finish(seed uint64, base, durableTo int64, sequence func() uint64) {
	for i := range g.entries {
		e := &g.entries[i]
		off := uint64(base) + uint64(e.at)
		e.h.DurableTo, e.h.Sequence = uint64(durableTo), sequence()
		e.h.Put(g.buf[e.at:], seed, off)
		n := record.Blocks(int(e.h.Length))
		record.PutTable(g.buf[e.at+record.HeaderLen:], g.sums[e.sums:e.sums+n], record.Mask(seed, off, e.h.ID))
	}
}

// wait waits until the group is committed, and returns its error. If ctx is canceled, wait returns
// early, but the record is still written.
func (g *group) wait(ctx context.Context) error {
	if ctx.Done() == nil {
		<-g.done
		return g.err
	}
	select {
	case <-g.done:
		return g.err
	default:
	}
	select {
	case <-g.done:
		return g.err
	case <-ctx.Done():
		return ctx.Err()
	}
}
