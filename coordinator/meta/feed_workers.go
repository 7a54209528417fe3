package meta

import (
	"cmp"
	"slices"
	"strings"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// bucketWorkersMax limits the workers of one bucket, because trimming its feed reads them all.
const bucketWorkersMax = 128

// workersOf returns the workers of a bucket, sorted by name.
func workersOf(r kv.Reader, bucket []byte) (all []*metapb.WorkerRow, err error) {
	err = scanTable(r, tableKey(tableWorkers, bucket), func(_, v []byte) (bool, error) {
		all = append(all, new(metapb.WorkerRow))
		return true, decodeRow(v, all[len(all)-1])
	})
	return all, err
}

// setWorkers ensures that a bucket has a worker named kind/name for each of names, and removes its
// other workers of that kind. It turns on the change feed if necessary, and new workers begin at
// its head. The caller stores b.
func (t *txn) setWorkers(b *metapb.BucketRow, kind string, names []string) (removed []string, err error) {
	all, err := workersOf(t.b, b.Id)
	if err != nil {
		return nil, err
	}
	missing := map[string]bool{}
	for _, name := range names {
		if kind == "" || strings.Contains(kind, "/") || len(kind)+1+len(name) > workerNameMax {
			return nil, refuse(errs.Invalid, "a worker is named KIND/TARGET, in at most %d bytes", workerNameMax)
		}
		missing[name] = true
	}
	// Workers that are still wanted stay untouched, and so keep their positions.
	for _, w := range all {
		if name, ok := strings.CutPrefix(w.Name, kind+"/"); ok && missing[name] {
			delete(missing, name)
		} else if ok {
			removed = append(removed, w.Name)
		}
	}
	if len(all)-len(removed)+len(missing) > bucketWorkersMax {
		return nil, refuse(errs.LimitExceeded, "a bucket has at most %d notification and replication targets", bucketWorkersMax)
	}
	if len(names) > 0 {
		if err := t.startFeed(b); err != nil {
			return nil, err
		}
	}
	// Follow names, because the order of a map differs between coordinators.
	for _, name := range names {
		if !missing[name] {
			continue
		}
		if err := t.storeWorkerAtHead(&metapb.WorkerRow{BucketId: b.Id, Name: kind + "/" + name}); err != nil {
			return nil, err
		}
	}
	for _, name := range removed {
		if err := t.removeWorker(b.Id, name); err != nil {
			return nil, err
		}
	}
	return removed, nil
}

func (t *txn) storeWorkerAtHead(w *metapb.WorkerRow) error {
	f, err := t.feedForUpdate(w.BucketId)
	if err != nil {
		return err
	}
	w.Position, w.Beat = object.FeedPosition(f.Head, t.version()), t.index
	return t.store(workerKey(w.BucketId, w.Name), w)
}

// bucketWorker returns the row of a bucket's worker. It refuses with errs.NoSuchKey if there is no
// such worker.
func (t *txn) bucketWorker(bucket []byte, name string) (*metapb.WorkerRow, error) {
	w := new(metapb.WorkerRow)
	if found, err := t.load(workerKey(bucket, name), w); err != nil || !found || len(w.BucketId) == 0 {
		return nil, cmp.Or(err, refuse(errs.NoSuchKey, "the bucket has no worker %q", name))
	}
	return w, nil
}

// removeWorker removes a worker of a bucket, and its parked changes if it is a replication worker.
func (t *txn) removeWorker(bucket []byte, name string) error {
	t.remove(workerKey(bucket, name))
	if _, replicates := object.RemoteOf(name); replicates {
		if err := t.dropParked(&metapb.WorkerRow{BucketId: bucket, Name: name}); err != nil {
			return err
		}
	}
	return t.wakeWorkers(bucket)
}

// wakeWorkers marks a bucket's feed as changed, so that the gateways that hold its workers read
// their rows again.
func (t *txn) wakeWorkers(bucket []byte) error {
	_, err := t.feedForUpdate(bucket)
	return err
}

// advanceInFeed moves a bucket's worker to the position that its gateway reports. It never moves
// the worker back, since trimming or an operator may have moved it further already.
func (t *txn) advanceInFeed(w *metapb.WorkerRow, position []byte) error {
	if len(position) == 0 {
		return nil
	}
	f, err := t.feed(w.BucketId)
	if err != nil {
		return err
	}
	n := object.PositionNumber(position)
	if object.PositionStamp(position) == nil || n > f.GetHead() {
		return refuse(errs.Invalid, "the position of worker %q is not in the feed", w.Name)
	}
	if n > object.PositionNumber(w.Position) {
		w.Position = position
	}
	return nil
}

// skipChanges moves a worker past the change with the number through, and returns the number of
// unsent changes that it skipped.
func (t *txn) skipChanges(w *metapb.WorkerRow, through uint64) (uint64, error) {
	at := object.PositionNumber(w.Position)
	if through <= at {
		return 0, nil
	}
	c, err := changeAt(t, w.BucketId, through)
	if err != nil {
		return 0, err
	}
	w.Position = object.FeedPosition(through, c.Stamp)
	return through - at, nil
}

// updateWorker applies an operator's request to a bucket's worker: to skip changes, to acknowledge
// lost changes, or to resume after a restore.
func (t *txn) updateWorker(op *metapb.UpdateWorker, res *metapb.Result) error {
	w, err := t.bucketWorker(op.BucketId, op.Name)
	if err != nil {
		return err
	}
	f, err := t.feedForUpdate(w.BucketId)
	if err != nil {
		return err
	}
	through := min(op.Skip, f.Head)
	if op.SkipAll {
		through = f.Head
	}
	skipped, err := t.skipChanges(w, through)
	if err != nil {
		return err
	}
	// Skipping clears the error, so that a further skip must wait until the worker's gateway reports
	// that the next change fails too.
	w.Skipped += skipped
	if skipped > 0 && (through == f.Head || t.follows(anySkipClearsError)) {
		w.Error, w.ErrorKind = "", 0
	}
	if op.Acknowledge {
		w.Lost = 0
	}
	w.Restored = w.Restored && !op.Resume
	res.Value = &metapb.Result_Worker{Worker: w}
	return t.store(workerKey(w.BucketId, w.Name), w)
}

// sentByAll returns the highest change number that all workers of a feed have passed.
func sentByAll(f *metapb.FeedRow, workers []*metapb.WorkerRow) uint64 {
	sent := f.Head
	for _, w := range workers {
		sent = min(sent, object.PositionNumber(w.Position))
	}
	return sent
}

// countActiveWorkers returns the number of workers that still need a feed. A worker of a deleted
// bucket is finished once it has sent all changes and an operator has acknowledged any loss.
func countActiveWorkers(f *metapb.FeedRow, workers []*metapb.WorkerRow) int {
	return len(slices.DeleteFunc(slices.Clone(workers), func(w *metapb.WorkerRow) bool {
		return f.Deleted != nil && w.Lost == 0 && object.PositionNumber(w.Position) == f.Head
	}))
}
