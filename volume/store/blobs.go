package store

import (
	"context"
	"sync"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/stripe"
	"minikv/internal/telemetry/tracing"
	"minikv/volume/index"
	"minikv/volume/record"
)

var sumsPool = sync.Pool{New: func() any {
	s := make([]uint32, 0, record.BlocksMax)
	return &s
}}

// Prepare stores a blob whose content is the concatenation of data. The caller may reuse the
// buffers after Prepare returns. durable reports whether the blob has been synced, which is always
// the case with the policy Always.
//
// Prepare is idempotent: repeating it with the same bytes stores them once. It returns
// errs.Conflict if the ID exists with other bytes, errs.Aborted if the blob was aborted or deleted,
// errs.StaleEpoch if its epoch is below the horizon, errs.StorageFull if the disk is full,
// errs.SlowDown if space is freed too slowly, and errs.EntityTooLarge if the blob exceeds
// Options.BlobMax. After any other error, including a canceled context, the blob may or may not be
// stored.
func (st *Store) Prepare(ctx context.Context, id object.BlobID, ep object.Epochs, data [][]byte) (durable bool, err error) {
	size := int64(totalLen(data))
	if err := st.awaitRoom(ctx, size); err != nil {
		return false, errs.Wrap("store.Prepare", err)
	}
	defer st.admission.running.Add(-size)
	sums := sumsPool.Get().(*[]uint32)
	defer sumsPool.Put(sums)
	it, durable, err := st.admit(ctx, id, ep, data, sums)
	if it.h.Type != record.Blob {
		return durable, err
	}
	if durable, err = st.logForNew(int(it.h.Length)).put(ctx, it); err != nil {
		return false, errs.Wrap("store.Prepare", err)
	}
	st.counters.prepares.Add(1)
	return durable, nil
}

// admit validates a prepare, marks the blob as in flight, and returns the record to append. If
// nothing must be appended, it returns an empty item, and durable and err are the result of the
// prepare. sums is a buffer for the block checksums.
func (st *Store) admit(ctx context.Context, id object.BlobID, ep object.Epochs, data [][]byte, sums *[]uint32) (it item, durable bool, err error) {
	const op = "store.Prepare"
	length := totalLen(data)
	if length > st.o.BlobMax {
		return it, false, errs.E(op, errs.EntityTooLarge, "a blob has at most %d bytes, not %d", st.o.BlobMax, length)
	}
	if h := st.horizon.Load(); ep.Cluster < h {
		return it, false, errs.E(op, errs.StaleEpoch, "epoch %d is below the horizon %d", ep.Cluster, h)
	}
	*sums = (*sums)[:0]
	if id.Coded() {
		*sums = stripe.AppendKnownSums(ctx, *sums, data)
	}
	if known := len(*sums) * record.BlockLen; known > 0 {
		*sums = record.Sums(*sums, sliceRange(nil, data, known, length))
	} else {
		*sums = st.sumsOf(*sums, data, length)
	}
	for !st.inFlight.tryStart(id) {
	}
	e, known, err := st.lookup(id)
	if err != nil {
		st.inFlight.finish(id)
		return it, false, errs.Wrap(op, err)
	}
	if known {
		rewrite, durable, err := st.checkRepeatedPrepare(&e, length, *sums)
		if !rewrite {
			st.inFlight.finish(id)
			return it, durable, errs.Wrap(op, err)
		}
	}
	if st.full.Load() && (st.exhausted.Load() || ctx.Value(intoReserve{}) == nil) {
		st.inFlight.finish(id)
		return it, false, st.fullError()
	}
	n := st.prepareWaitLevel()
	if known {
		// This record replaces an older one in the index. It must be synced first, because the older
		// entry could not be restored if a later sync failed.
		n = waitSynced
	}
	return item{
		h:    record.Header{Type: record.Blob, ID: id, Epochs: ep, Length: uint32(length)},
		sums: *sums, data: data, wait: n, isNew: !known,
	}, false, nil
}

func totalLen(data [][]byte) (length int) {
	for _, d := range data {
		length += len(d)
	}
	return length
}

func (st *Store) logFor(length int) *log {
	if length >= st.o.LargeBlob {
		return st.large
	}
	return st.small
}

func (st *Store) prepareWaitLevel() waitLevel {
	if st.o.Fsync == Always {
		return waitSynced
	}
	return waitWritten
}

// checkRepeatedPrepare returns the result of a prepare for a blob that already has the index entry
// e. rewrite reports whether the blob must be written again, because the stored copy is evicted,
// damaged or gone.
func (st *Store) checkRepeatedPrepare(e *index.Entry, length int, sums []uint32) (rewrite, durable bool, err error) {
	if e.State() == index.Evicted {
		return true, false, nil
	}
	if e.State() >= index.Dropped {
		return false, false, errs.E("", errs.Aborted, "blob %s was aborted or deleted", e.ID)
	}
	s := st.segment(e.Segment)
	if s == nil {
		return true, false, nil
	}
	defer s.Release()
	if st.isBad(e.ID) && e.Length() == length {
		return true, false, nil
	}
	if e.Length() != length {
		return false, false, conflictError(e)
	}
	stored, err := s.Sums(e.ID, e.Off(), length)
	if err != nil {
		return errs.Is(err, errs.Corrupt), false, err
	}
	for i := range sums {
		if sums[i] != stored[i] {
			return false, false, conflictError(e)
		}
	}
	return false, e.Off()+int64(s.Layout().Size(length)) <= s.Synced(), nil
}

func conflictError(e *index.Entry) error {
	return errs.E("", errs.Conflict, "blob %s already exists with different data", e.ID)
}

// Commit records that the run of the given blobs was published. This is only a hint: it is written
// lazily, and a crash may lose it. Commit returns errs.BlobMissing if a blob is not on this volume
// and errs.Aborted if it was aborted or deleted, but still commits all other blobs.
func (st *Store) Commit(ctx context.Context, ids ...object.BlobID) error {
	const op = "store.Commit"
	return st.applyHint(ctx, op, record.Commit, index.Committed, ids, func(was index.State, id object.BlobID) error {
		switch was {
		case 0, index.Evicted:
			return errs.E(op, errs.BlobMissing, "blob %s is not on this volume", id)
		case index.Dropped, index.Deleted:
			return errs.E(op, errs.Aborted, "blob %s was aborted or deleted", id)
		}
		return nil
	})
}

// Abort drops blobs whose write will not be published, and ignores those that are not on this
// volume. It returns errs.Conflict if a blob is committed, but still drops all others. A crash may
// lose the abort, in which case the garbage collector drops the blobs later.
func (st *Store) Abort(ctx context.Context, ids ...object.BlobID) error {
	const op = "store.Abort"
	return st.applyHint(ctx, op, record.Abort, index.Dropped, ids, func(was index.State, id object.BlobID) error {
		if was == index.Committed {
			return errs.E(op, errs.Conflict, "blob %s is committed", id)
		}
		return nil
	})
}

// applyHint raises each blob to the state to, unless check returns an error for its current state.
// It lazily appends a record of type t for the blobs whose state changed, and returns the first
// error.
func (st *Store) applyHint(ctx context.Context, op string, t record.Type, to index.State, ids []object.BlobID, check func(index.State, object.BlobID) error) error {
	var failed error
	changed := make([]object.BlobID, 0, len(ids))
	for _, id := range ids {
		was, err := st.raiseStateChecked(id, to, check)
		if err != nil && failed == nil {
			failed = err
		}
		if err == nil && was != 0 && was < to {
			changed = append(changed, id)
		}
	}
	if _, err := st.appendIDs(ctx, t, changed, waitNone); err != nil {
		return errs.Wrap(op, err)
	}
	return failed
}

// raiseStateChecked is like raiseState, but leaves the blob unchanged if check returns an error for
// its current state.
func (st *Store) raiseStateChecked(id object.BlobID, to index.State, check func(index.State, object.BlobID) error) (was index.State, err error) {
	var e index.Entry
	_, ierr := st.index.Update(id, func(x *index.Entry) {
		was, e = x.State(), *x
		if err = check(was, id); err == nil && to > was {
			x.SetState(to)
		}
	})
	if ierr != nil {
		st.indexError(ierr)
		return 0, asUnavailable(ierr)
	}
	if was == 0 {
		return 0, check(0, id)
	}
	if err == nil && was < index.Dropped && to >= index.Dropped {
		st.countBlob((*st.segments.Load())[e.Segment], e.Length(), -1)
	}
	return was, err
}

// appendIDs appends control records of type t that list ids. It returns the group of the last
// record, or nil if ids is empty.
func (st *Store) appendIDs(ctx context.Context, t record.Type, ids []object.BlobID, n waitLevel) (*group, error) {
	var last *group
	for len(ids) > 0 {
		some := ids[:min(len(ids), record.IDsMax)]
		ids = ids[len(some):]
		h, data := st.idsRecord(t, some)
		g, err := st.small.append(ctx, item{h: h, sums: record.Sums(nil, data), data: data, wait: n})
		if err != nil {
			return nil, err
		}
		if n == waitSynced && last != nil && last != g {
			if err := last.wait(ctx); err != nil {
				return nil, err
			}
		}
		last = g
	}
	return last, nil
}

// idsRecord returns the header and data of a control record that lists at most record.IDsMax IDs.
func (st *Store) idsRecord(t record.Type, ids []object.BlobID) (record.Header, [][]byte) {
	data := record.AppendIDs(nil, ids)
	return record.Header{Type: t, Length: uint32(len(data)), Epochs: object.Epochs{Cluster: st.horizon.Load()}}, [][]byte{data}
}

// Delete drops blobs whose run no longer exists. If it returns nil, their tombstones are durable.
// It skips blobs that are not in the index, unless they may be in a segment that could not be
// opened.
func (st *Store) Delete(ctx context.Context, ids ...object.BlobID) error {
	const op = "store.Delete"
	here, entries := make([]object.BlobID, 0, len(ids)), make([]index.Entry, len(ids))
	if err := st.index.GetAll(ids, entries); err != nil {
		st.indexError(err)
		return errs.Wrap(op, asUnavailable(err))
	}
	for i, id := range ids {
		if s := entries[i].State(); s < index.Deleted && (s != 0 || len(st.unavailableSegments) > 0) {
			here = append(here, id)
		}
	}
	for len(here) > 0 {
		some := here[:min(len(here), record.IDsMax)]
		here = here[len(some):]
		h, data := st.idsRecord(record.Tombstone, some)
		if _, err := st.small.put(ctx, item{h: h, sums: record.Sums(nil, data), data: data, wait: waitSynced}); err != nil {
			return errs.Wrap(op, err)
		}
		st.counters.deletes.Add(int64(len(some)))
		st.janitor.wakeUp()
	}
	return nil
}

// ReadAt reads the blob's bytes from offset off into dst. It returns the number of bytes read,
// which is less than len(dst) only at the end of the blob. It verifies all data before it returns,
// and does not allocate.
//
// It returns errs.BlobMissing if the blob is not on this volume. If the blob is damaged, it returns
// errs.Corrupt with the segment and offset, and the contents of dst must not be used.
func (st *Store) ReadAt(ctx context.Context, id object.BlobID, dst []byte, off int64) (int, error) {
	ctx, span := tracing.Start(ctx, "volume.read")
	n, err := st.readAt(ctx, id, dst, off)
	span.Int("minikv.bytes", int64(n)).End(err)
	return n, err
}

func (st *Store) readAt(ctx context.Context, id object.BlobID, dst []byte, off int64) (int, error) {
	const op = "store.ReadAt"
	if err := ctx.Err(); err != nil {
		return 0, errs.Wrap(op, err)
	}
	if off < 0 {
		return 0, errs.E(op, errs.Invalid, "offset %d", off)
	}
	e, s, err := st.locate(id)
	if s == nil {
		return 0, st.missingError(op, id, err)
	}
	st.meter.begin(&st.meter.Reads)
	var end int64
	if e.Length() > record.BlockLen {
		end = object.ReadEnd(ctx)
	}
	n, err := s.ReadRun(id, e.Off(), e.Length(), dst, off, end)
	st.meter.end(&st.meter.Reads, n)
	s.Release()
	st.counters.reads.Add(1)
	if err != nil && st.mayBeHole(id) { // the blob was deleted during the read
		return 0, st.missingError(op, id, nil)
	}
	if err != nil {
		st.counters.readErrors.Add(1)
		if errs.Is(err, errs.Corrupt) {
			st.noteBad(&e, err)
		}
		return 0, errs.Wrap(op, err)
	}
	if n == e.Length() {
		// The whole blob is intact, so it needs no repair. It may be listed because of a transient read
		// error, or because a reader found the old record damaged while a repair replaced it.
		st.clearBad(id)
	}
	return n, nil
}

// locate returns the index entry and the segment of a live blob. The caller must release the
// segment, which is nil if the blob was not found.
func (st *Store) locate(id object.BlobID) (index.Entry, *seg, error) {
	// Retry, because compaction may move the blob between the index lookup and the segment lookup.
	for range 3 {
		e, ok, err := st.lookup(id)
		if err != nil || !ok || e.State() >= index.Dropped {
			return e, nil, err
		}
		if s := st.segment(e.Segment); s != nil {
			return e, s, nil
		}
	}
	return index.Entry{}, nil, nil
}

// missingError returns the error for a blob that locate did not find. A closed volume finds no
// blobs at all, so it returns errClosed instead of errs.BlobMissing.
func (st *Store) missingError(op string, id object.BlobID, err error) error {
	if st.closing.Load() {
		return errs.Wrap(op, errClosed)
	}
	if err != nil {
		return errs.Wrap(op, err)
	}
	return errs.E(op, errs.BlobMissing, "blob %s is not on this volume", id)
}

// Stat returns the length, state and epochs of a blob, for which it reads the blob's record header.
// It returns the same errors as ReadAt.
func (st *Store) Stat(id object.BlobID) (object.BlobInfo, error) {
	const op = "store.Stat"
	e, s, err := st.locate(id)
	if s == nil {
		return object.BlobInfo{}, st.missingError(op, id, err)
	}
	defer s.Release()
	h, err := s.HeaderAt(id, e.Off(), e.Length())
	if err != nil {
		return object.BlobInfo{}, errs.Wrap(op, err)
	}
	info := infoOf(&e)
	info.Epochs = h.Epochs
	return info, nil
}

func infoOf(e *index.Entry) object.BlobInfo {
	state := object.BlobPrepared
	if e.State() == index.Committed {
		state = object.BlobCommitted
	}
	return object.BlobInfo{ID: e.ID, Length: int64(e.Length()), State: state, Epochs: object.Epochs{Cluster: uint64(e.Epoch)}}
}

// List returns up to limit live blobs that follow the ID after, in the order of their ID hashes.
// The zero ID starts at the beginning, and a result with fewer than limit blobs is the last page.
// The results have no shard epoch (see Stat). List returns errs.Unavailable and no blobs if the
// index cannot be read or the volume is closed.
func (st *Store) List(after object.BlobID, limit int) ([]object.BlobInfo, error) {
	return st.list("store.List", st.index.Scan, after, limit, func(*index.Entry) bool { return true })
}

// ListPrepared is like List, but returns only uncommitted blobs whose epoch is less than below. Its
// cost depends on the number of uncommitted blobs, except in the first call after Open.
func (st *Store) ListPrepared(after object.BlobID, limit int, below uint64) ([]object.BlobInfo, error) {
	return st.list("store.ListPrepared", st.scanPrepared, after, limit, func(e *index.Entry) bool { return uint64(e.Epoch) < below })
}

// TallyPrepared is like ListPrepared, but also calls see with the epoch of each uncommitted blob
// that is too recent to be listed. Paging through all results reports each such blob once.
func (st *Store) TallyPrepared(after object.BlobID, limit int, below uint64, see func(epoch uint64)) ([]object.BlobInfo, error) {
	return st.list("store.TallyPrepared", st.scanPrepared, after, limit, func(e *index.Entry) bool {
		if uint64(e.Epoch) < below {
			return true
		}
		see(uint64(e.Epoch))
		return false
	})
}

// ListRecovered is like ListPrepared, but returns the uncommitted blobs that Open found after a
// crash, unless they have been copied since.
func (st *Store) ListRecovered(after object.BlobID, limit int) ([]object.BlobInfo, error) {
	if len(st.recovered) == 0 {
		return nil, nil
	}
	recovered := func(e *index.Entry) bool { return e.Off() < st.recovered[e.Segment] }
	return st.list("store.ListRecovered", st.scanPrepared, after, limit, recovered)
}

// ListCommitted is like List, but returns only committed blobs whose epoch is less than below.
func (st *Store) ListCommitted(after object.BlobID, limit int, below uint64) ([]object.BlobInfo, error) {
	committedBelow := func(e *index.Entry) bool { return e.State() == index.Committed && uint64(e.Epoch) < below }
	return st.list("store.ListCommitted", st.index.Scan, after, limit, committedBelow)
}

func (st *Store) list(op string, scan indexScan, after object.BlobID, limit int, want func(*index.Entry) bool) ([]object.BlobInfo, error) {
	var infos []object.BlobInfo
	err := st.scanLiveWith(scan, after, func(e *index.Entry) bool {
		if want(e) {
			infos = append(infos, infoOf(e))
		}
		return len(infos) < limit
	})
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	return infos, nil
}

// SetHorizon makes the store refuse prepares with an epoch below the given one. The horizon never
// decreases. Control records store it, so a blob that was deleted because of the horizon cannot be
// prepared again after a crash.
func (st *Store) SetHorizon(epoch uint64) {
	for {
		h := st.horizon.Load()
		if epoch <= h || st.horizon.CompareAndSwap(h, epoch) {
			return
		}
	}
}

// Horizon returns the lowest epoch for which prepares are accepted.
func (st *Store) Horizon() uint64 { return st.horizon.Load() }

// NewestEpoch returns the highest cluster epoch of any blob that this volume has stored.
func (st *Store) NewestEpoch() uint64 { return st.newest.Load() }
