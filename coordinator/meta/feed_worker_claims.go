package meta

import (
	"bytes"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// Limits of the fields of a WorkerRow, in bytes.
const (
	workerNameMax = 256  // the worker's name, and the name of its holder
	workerTextMax = 2048 // the worker's position, and its error
)

// workerKey returns the key of a WorkerRow. A worker of the whole store has no bucket and uses the
// ID 0, which no bucket has, so it sorts first.
func workerKey(bucket []byte, name string) []byte {
	if len(bucket) == 0 {
		bucket = make([]byte, bucketIDLen)
	}
	return namedKey(tableWorkers, bucket, name)
}

// claimWorker makes a gateway the holder of a worker and begins a new turn, unless the row has
// changed since the gateway read it. The first claim creates a worker of the whole store. Apply has
// no timers, so gateways decide when a holder has been silent for too long.
func (t *txn) claimWorker(op *metapb.ClaimWorker, res *metapb.Result) error {
	if op.Name == "" || op.Node == "" || max(len(op.Name), len(op.Node)) > workerNameMax {
		return refuse(errs.Invalid, "the names of a worker and of its holder have 1 to %d bytes", workerNameMax)
	}
	row := &metapb.WorkerRow{Name: op.Name}
	found, err := t.load(workerKey(op.BucketId, op.Name), row)
	switch {
	case err != nil:
		return err
	case !found && len(op.BucketId) > 0, row.Beat != op.Beat:
		return refuse(errs.Conflict, "worker %q has changed since it was read", op.Name)
	}
	row.Node, row.Turn = op.Node, t.index
	return t.storeWorker(row, res)
}

// advanceWorker records the position and error that the gateway holding a worker reports.
func (t *txn) advanceWorker(op *metapb.AdvanceWorker, res *metapb.Result) error {
	row, err := t.advancedWorker(op)
	if err != nil {
		return err
	}
	return t.storeWorker(row, res)
}

// advancedWorker returns the row of a worker with op applied, without storing it.
func (t *txn) advancedWorker(op *metapb.AdvanceWorker) (*metapb.WorkerRow, error) {
	row := new(metapb.WorkerRow)
	_, err := t.load(workerKey(op.GetBucketId(), op.GetName()), row)
	switch {
	case err != nil:
		return nil, err
	case row.Node == "" || row.Turn != op.Turn:
		return nil, refuse(errs.Conflict, "turn %d of worker %q is over", op.GetTurn(), op.GetName())
	case max(len(op.Position), len(op.Error)) > workerTextMax:
		return nil, refuse(errs.Invalid, "the position and the error of a worker have at most %d bytes", workerTextMax)
	case len(row.BucketId) > 0:
		if err := t.advanceInFeed(row, op.Position); err != nil {
			return nil, err
		}
		if err := t.noteProgress(row, op.Replication); err != nil {
			return nil, err
		}
	case len(op.Position) > 0 && bytes.Compare(op.Position, row.Position) < 0:
		return nil, refuse(errs.Invalid, "the position of worker %q would fall", op.Name)
	case len(op.Position) > 0:
		row.Position = op.Position
	}
	row.Error, row.ErrorKind = op.Error, op.ErrorKind
	row.DeliveredMs = max(row.DeliveredMs, op.DeliveredMs)
	if op.Release {
		row.Node = ""
	}
	return row, nil
}

func (t *txn) storeWorker(row *metapb.WorkerRow, res *metapb.Result) error {
	if err := t.announceLevel(); err != nil {
		return err
	}
	row.Beat = t.index
	res.Value = &metapb.Result_Worker{Worker: row}
	return t.store(workerKey(row.BucketId, row.Name), row)
}

// workers returns the workers of a bucket, or all workers if bucket is empty. The answer also has
// the counters of staged objects and the conversion, which show whether their workers have work.
func (v *view) workers(bucket []byte) (*metapb.WorkersAnswer, error) {
	stats := new(metapb.StatsAnswer)
	if _, err := load(v.s, statsKey, stats); err != nil {
		return nil, err
	}
	a := &metapb.WorkersAnswer{StagedObjects: stats.StagedObjects, StagedBytes: stats.StagedBytes}
	conversion := new(metapb.ConversionRow)
	if found, err := load(v.s, conversionKey, conversion); err != nil {
		return nil, err
	} else if found {
		a.Conversion = conversion
	}
	return a, scanTable(v.s, tableKey(tableWorkers, bucket), func(_, value []byte) (bool, error) {
		row := new(metapb.WorkerRow)
		a.Workers = append(a.Workers, row)
		if err := decodeRow(value, row); err != nil || len(row.BucketId) == 0 {
			return true, err
		}
		return true, v.describeLag(row)
	})
}

// releaseWorkers takes all workers from their holders in a store that is restored from a backup,
// because the progress of a gateway that outlives the restore refers to the old log. The workers of
// buckets then wait for an operator to resume them.
func releaseWorkers(db *kv.DB, b *kv.Batch) error {
	return scanTable(db, []byte{tableWorkers}, func(k, v []byte) (bool, error) {
		row := new(metapb.WorkerRow)
		if err := decodeRow(v, row); err != nil {
			return false, err
		}
		row.Node = ""
		row.Error, row.ErrorKind = "", 0
		row.Restored = len(row.BucketId) > 0
		return true, putRow(b, bytes.Clone(k), row)
	})
}
