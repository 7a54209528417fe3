package store

import (
	"time"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/volume/index"
	"minikv/volume/record"
	"minikv/volume/segment"
)

// commit writes a batch, applies its records to the index, and wakes its writers. Its blobs stay in
// flight until then, so a concurrent prepare of the same blob waits for the outcome.
func (l *log) commit(g *batch) (durable bool, err error) {
	g.copying.Wait()
	g.trace.start = g.trace.now()
	durable, err = l.write(g)
	g.endTrace(durable, err)
	l.health.record(err)
	if err == nil {
		l.applyGroup(g, durable)
	}
	if w := g.waiters; w != nil {
		w.durable, w.err = durable, err
		close(w.done)
	}
	for i := range g.entries {
		if h := &g.entries[i].h; h.Type == record.Blob {
			l.st.inFlight.finish(h.ID)
		}
	}
	return durable, err
}

// write appends the batch to the active segment, or to a new one if it does not fit, and reports
// whether it was also synced.
func (l *log) write(g *batch) (durable bool, err error) {
	l.st.meter.begin(&l.st.meter.Writes)
	defer l.st.meter.end(&l.st.meter.Writes, g.used)
	allocated, err := l.makeRoom(int64(g.used))
	if err != nil {
		return false, err
	}
	largest := int64(g.used) > max(l.largestGroup.Load(), usualBlob)
	if largest {
		l.largestGroup.Store(int64(g.used))
	}
	if allocated || largest {
		_ = l.st.checkSpace() // grows the ballast before the data; the janitor reports a failure
	}
	a, began := l.active, time.Now()
	g.finish(a.Seed, a.Pos(), a.Synced(), l.st.nextSequence)
	pad := a.Padding(g.used)
	err = a.AppendPadded(pad, g.buffers(l.layout, pad)...)
	// The larger blobs that a crowded volume packs into small segments are not written twice.
	packs := g.used >= l.st.o.LargeBlob/2 && l.st.lastDisk().crowded()
	if err == nil && l.writesZeros() && !packs {
		err = a.ZeroAhead(g.used)
	}
	if err != nil {
		return false, l.fail(err)
	}
	l.lastWrite = time.Now()
	g.trace.written = l.lastWrite
	if !l.mustSync(g) {
		l.st.counters.groups.Add(1)
		return false, nil
	}
	if len(g.entries) < l.st.o.earlyIndexMin {
		err = l.syncActive()
	} else {
		err = l.syncAndApply(g)
	}
	if err != nil {
		return false, err
	}
	l.st.counters.groups.Add(1)
	l.noteGroupTime(g.used, time.Since(began))
	l.needsMark = true
	return true, nil
}

// syncAndApply syncs the active segment, and adds the batch's new blobs to the index while the disk
// is working. This is safe because the blobs are not acknowledged yet, and a repeated prepare waits
// while they are in flight. If the sync fails, they are removed from the index again.
func (l *log) syncAndApply(g *batch) error {
	if err := l.active.StartSync(g.used); err != nil {
		return l.recordSync(err)
	}
	for _, i := range l.applyNew(g) {
		l.unsynced = append(l.unsynced, g.entries[i].h.ID)
	}
	return l.syncActive()
}

// markSpace is the number of bytes kept free at the end of a segment for the mark record after its
// last group.
const markSpace = 4096

func (l *log) mustSync(g *batch) bool {
	switch {
	case g.sync || len(l.pendingSeals) > 0:
		return true
	case l.st.o.Fsync == Interval && l.active.Pos() > l.active.Synced():
		return l.lastWrite.Sub(l.lastSync) >= l.st.o.FsyncInterval
	}
	return false
}

// syncActive syncs the active segment, which makes its records durable, including the seal records
// at its start.
func (l *log) syncActive() error { return l.recordSync(l.active.Sync()) }

// recordSync marks the written records as durable or, if err is not nil, closes the segment at its
// last successful sync (I12).
func (l *log) recordSync(err error) error {
	if err != nil {
		return l.fail(err)
	}
	l.st.counters.syncs.Add(1)
	l.pendingSeals, l.unsynced = nil, l.unsynced[:0]
	if l.st.o.Fsync == Interval {
		l.lastSync = l.lastWrite
	}
	return nil
}

// applyGroup applies the blobs and tombstones of a written batch to the index, except for the blobs
// that applyNew has already added.
func (l *log) applyGroup(g *batch, durable bool) {
	base := l.active.Pos() - int64(g.used)
	l.applyNew(g)
	for i := range g.entries {
		e := &g.entries[i]
		if e.h.Type != record.Blob {
			l.active.control.Add(int64(l.layout.Size(int(e.h.Length))))
		}
		switch e.h.Type {
		case record.Blob:
			if !e.indexed {
				l.st.applyBlob(l.active, base+int64(e.at), &e.h)
			}
			if !durable {
				l.unsynced = append(l.unsynced, e.h.ID)
			}
		case record.Tombstone:
			data := e.at + l.layout.DataOff(int(e.h.Length))
			ids, _ := record.ParseIDs(g.buf[data : data+int(e.h.Length)])
			for _, id := range ids {
				if was := l.st.raiseState(id, index.Deleted); was.State() != 0 && was.State() < index.Deleted {
					l.st.queueHole(&was)
				}
			}
		}
	}
	l.st.counters.bytes.Add(int64(g.used))
}

// newEntries holds the buffers in which applyNew passes new blobs to the index. They are reused to
// avoid allocations.
type newEntries struct {
	at      []int // the position of each blob in batch.entries
	entries []index.Entry
	known   []bool // set for the entries that Index.Add skipped
}

// applyNew adds to the index, in one call, the batch's blobs that were not indexed when they were
// prepared. It leaves those that may have been indexed since then to applyBlob. It returns the
// positions of the added blobs in g.entries, in a slice that is valid until the next call.
func (l *log) applyNew(g *batch) []int {
	base := l.active.Pos() - int64(g.used)
	n := &l.newEntries
	n.at = n.at[:0]
	n.entries = n.entries[:0]
	n.known = n.known[:0]
	for i := range g.entries {
		if e := &g.entries[i]; e.isNew && !e.indexed {
			n.at = append(n.at, i)
			n.entries = append(n.entries, entryOf(l.active, base+int64(e.at), &e.h))
			n.known = append(n.known, false)
		}
	}
	if len(n.at) == 0 {
		return nil
	}
	l.st.index.Add(n.entries, n.known)
	added := n.at[:0]
	var newest uint64
	var lengths, records int64
	for j, i := range n.at {
		e := &g.entries[i]
		if n.known[j] {
			continue
		}
		e.indexed = true
		added = append(added, i)
		newest = max(newest, e.h.Epochs.Cluster)
		lengths += int64(e.h.Length)
		records += int64(l.layout.Size(int(e.h.Length)))
		l.st.clearBad(e.h.ID)
	}
	if len(added) == 0 {
		return nil
	}
	l.st.counters.newestEpoch(&l.st.newest, newest)
	l.st.addCounts(l.active, int64(len(added)), lengths, records)
	return added
}

// fail abandons the active segment after a failed write or sync (I12). The segment ends at its last
// successful sync. The next segment begins with a seal record for it, which is synced before
// anything there is acknowledged. Blobs that were acknowledged as not durable are removed from the
// index.
func (l *log) fail(cause error) error {
	a := l.active
	end := a.Synced()
	l.st.counters.failures.Add(1)
	l.st.o.Logf("segment %s: %v; sealed at %d", segment.Name(a.Number, a.Kind), cause, end)
	if errs.Is(cause, errs.StorageFull) && l.st.o.Ballast >= 0 { // the file system had not reserved the segment's space
		l.st.dropBallast(cause)
	}
	for _, id := range l.unsynced {
		l.st.forget(id, a, end)
	}
	l.unsynced = l.unsynced[:0]
	if end > segment.HeaderLen || l.st.discardActive(a) != nil {
		l.seal(end, record.Failed)
	} else {
		l.active, l.needsMark = nil, false // the segment had no durable records and was removed
	}
	return cause
}

// seal ends the active segment at the offset end, and queues a seal record for the next segment.
func (l *log) seal(end int64, why record.Reason) {
	a := l.active
	l.active = nil
	l.needsMark = false
	l.pendingSeals = append(l.pendingSeals, record.End{Segment: a.Number, Offset: uint64(end), Reason: why})
	a.Freeze()
	l.st.markSealed(a, end)
}

// rotate seals the active segment and starts a new one with room for group bytes. If the new
// segment cannot be created, the old one stays active.
func (l *log) rotate(group int64) error {
	f, err := l.nextSegment(group)
	if err != nil {
		return err
	}
	if a := l.active; a != nil {
		if err := l.finishActive(); err != nil {
			l.putSpare(f)
			return err
		}
		l.seal(a.Pos(), record.Full)
	}
	l.active, l.began = l.st.addSegment(f), time.Now()
	l.capacity.Store(f.Capacity)
	if len(l.pendingSeals) > 0 {
		if err := l.active.Append(l.sealRecord()); err != nil {
			return l.fail(err)
		}
	}
	return nil
}

// finishActive makes the active segment durable before it is sealed. A mark record lets its last
// group get holes too; see rule 3 in holes.go.
func (l *log) finishActive() error {
	unsynced := l.active.Synced() < l.active.Pos()
	switch {
	case (unsynced || l.needsMark) && l.st.punchesIn(l.active):
		return l.certify(0)
	case unsynced:
		return l.syncActive()
	}
	return nil
}

// sealRecord returns a seal record with the ends of the segments in pendingSeals.
func (l *log) sealRecord() []byte {
	return l.controlRecord(record.Seal, 0, record.AppendEnds(nil, l.pendingSeals))
}

// controlRecord encodes a control record for the current end of the active segment.
func (l *log) controlRecord(t record.Type, flags record.Flags, data []byte) []byte {
	g := newBatch(l.layout.Size(len(data)), 0)
	it := item{
		h:    record.Header{Type: t, Flags: flags, Length: uint32(len(data)), Epochs: object.Epochs{Cluster: l.st.horizon.Load()}},
		data: [][]byte{data},
	}
	it.sums = record.Sums(nil, it.data)
	g.fill(l.layout, g.reserve(l.layout, &it), &it)
	g.finish(l.active.Seed, l.active.Pos(), l.active.Synced(), l.st.nextSequence)
	return g.buf
}

// certify syncs the active segment, then appends and syncs a mark record that proves that all
// earlier records are durable. If the mark does not fit or a write fails, the seal record in the
// next segment serves that purpose.
func (l *log) certify(flags record.Flags) error {
	a := l.active
	if a.Synced() < a.Pos() {
		if err := l.syncActive(); err != nil {
			return err
		}
	}
	l.needsMark = false
	if a.Room() < int64(l.layout.Size(0)) {
		return nil
	}
	if err := a.Append(l.controlRecord(record.Mark, flags, nil)); err != nil {
		return l.fail(err)
	}
	return l.syncActive()
}
