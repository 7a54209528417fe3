package meta

import (
	"cmp"
	"context"

	"google.golang.org/protobuf/proto"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// Destination describes the store onto whose volumes the blobs of a backup were loaded, each in the
// pool that layout.Recode gives it for the store's default code.
type Destination struct {
	Layout *metapb.Layout
	Ring   []*metapb.RingRow // the backup's keys, wrapped with the store's secrets
	Lost   []object.BlobID   // the blobs that could not be loaded, with their new pools
}

// transplantBatchBytes is the size at which Transplant commits a batch.
const transplantBatchBytes = 1 << 20

// transplanter is the state of Transplant.
type transplanter struct {
	ctx  context.Context
	db   *kv.DB
	b    *kv.Batch
	code object.Code
	// counts holds the store's statistics, so that stripes are counted as Apply counts them.
	counts Machine
	// obsolete holds the runs with lost blobs that only the parts of deleted bodies reference.
	obsolete map[object.RunBase]bool
}

// Transplant changes the database of a backup so that it describes the data on the volumes of
// another store. The result is restored like any metadata backup; see Rebase. After an error, the
// database is unusable.
func Transplant(ctx context.Context, db *kv.DB, to Destination) error {
	const op = "meta.Transplant"
	t := &transplanter{ctx: ctx, db: db, b: db.NewBatch(), code: object.Code(to.Layout.Cluster.DefaultPool)}
	if err := t.rewriteTables(to); err != nil {
		t.b.Close()
		return errs.Wrap(op, err)
	}
	if err := t.b.Commit(); err != nil {
		return errs.Wrap(op, err)
	}
	return errs.Wrap(op, db.Flush())
}

// rewriteTables moves all runs to the destination's pools, and replaces the rows that describe the
// old store's volumes. The caller commits the last batch.
func (t *transplanter) rewriteTables(to Destination) error {
	stats := &t.counts.stats
	if _, err := load(t.db, statsKey, stats); err != nil {
		return err
	}
	stats.Pools, stats.Missing = nil, 0
	if err := t.findObsolete(to.Lost); err != nil {
		return err
	}
	for _, table := range []byte{tableObjects, tableVersions, tablePast, tableParts, tableRuns, tableQueue} {
		if err := scanTable(t.db, []byte{table}, t.rewrite); err != nil {
			return err
		}
	}
	dropped := []byte{
		tableMoved, tableSuccessors, // these only serve reads that were in flight
		tableMissing, tableMissingCounts, tableRebalance, tablePools, tableVolumes, tableShards,
	}
	for _, table := range dropped {
		if err := t.b.DeleteRange([]byte{table}, []byte{table + 1}); err != nil {
			return err
		}
	}
	for _, row := range to.Ring {
		if err := putRow(t.b, ringKey(row.Number), row); err != nil {
			return err
		}
	}
	if err := t.takeLayout(to.Layout); err != nil {
		return err
	}
	if err := t.recordLost(to); err != nil {
		return err
	}
	return putRow(t.b, statsKey, stats)
}

// findObsolete finds the runs with lost blobs that nobody can read any longer. A deleted body keeps
// its runs alive until the collector releases its parts, which a paused store does not do. Without
// this, the status would report lost data that belongs to no object.
func (t *transplanter) findObsolete(lost []object.BlobID) error {
	if len(lost) == 0 {
		return nil
	}
	deadReferences := map[object.RunBase]uint64{}
	for _, blob := range lost {
		deadReferences[blob.Run()] = 0
	}
	err := scanQueuedSlices(t.db, func(s *metapb.Slice) {
		base, err := object.BlobIDFrom(object.RunOfSlice(s).GetBase())
		if _, isLost := deadReferences[base.Run()]; isLost && err == nil {
			deadReferences[base.Run()]++
		}
	})
	if err != nil {
		return err
	}
	t.obsolete = map[object.RunBase]bool{}
	for base, dead := range deadReferences {
		row := new(metapb.RunRow)
		if _, err := load(t.db, runKey(base[:]), row); err != nil {
			return err
		}
		t.obsolete[base] = dead > 0 && dead == row.References
	}
	return nil
}

// scanQueuedSlices visits the slices of the bodies in the deletion queue.
func scanQueuedSlices(db *kv.DB, visit func(*metapb.Slice)) error {
	visitPart := func(_, value []byte) (bool, error) {
		part := new(metapb.PartRow)
		err := decodeRow(value, part)
		for _, s := range part.Slices {
			visit(s)
		}
		return true, err
	}
	return scanTable(db, []byte{tableQueue}, func(_, value []byte) (bool, error) {
		row := new(metapb.QueueRow)
		if err := decodeRow(value, row); err != nil || len(row.BodyId) == 0 {
			return true, err
		}
		return true, scanTable(db, tableKey(tableParts, row.BodyId), visitPart)
	})
}

// rewrite gives the runs in a row their new pools. It drops the rows of unreferenced runs, whose
// blobs are not in a backup.
func (t *transplanter) rewrite(key, value []byte) (bool, error) {
	var row proto.Message
	switch key[0] {
	case tablePast:
		row = new(metapb.PastRow)
	case tableParts:
		row = new(metapb.PartRow)
	case tableRuns:
		row = new(metapb.RunRow)
	case tableQueue:
		row = new(metapb.QueueRow)
	default:
		row = new(metapb.ObjectRow)
	}
	if err := decodeRow(value, row); err != nil {
		return false, err
	}
	if err := t.commitIfLarge(); err != nil {
		return false, err
	}
	changed := false
	recode := func(run *metapb.Run) {
		if ranges, differs := layout.Recode(run, t.code); differs {
			run.Ranges, changed = ranges, true
		}
	}
	switch row := row.(type) {
	case *metapb.ObjectRow:
		recode(object.RunOf(row))
	case *metapb.PastRow:
		recode(object.RunOf(row.Was))
	case *metapb.PartRow:
		for _, s := range row.Slices {
			recode(object.RunOfSlice(s))
		}
	case *metapb.RunRow:
		if row.References == 0 {
			return true, t.b.Delete(key)
		}
		recode(row.Run)
		if base, err := object.BlobIDFrom(row.Run.GetBase()); err == nil && t.obsolete[base.Run()] {
			// The row stays for its parts, but no volume is expected to have a blob of it.
			row.Run.Ranges, changed = nil, true
		}
		// Many rows can share a run, so the pools' totals are counted from its one RunRow.
		t.counts.txn.stripes = t.counts.txn.stripes[:0]
		t.counts.txn.countStripes(row.Run, 1)
		t.counts.absorbStripes(t.counts.txn.stripes)
	case *metapb.QueueRow:
		// Unreferenced runs and MovedRows are dropped, which leaves nothing to collect.
		if row.Run != nil || len(row.Moved) > 0 {
			t.counts.stats.Queued--
			return true, t.b.Delete(key)
		}
	}
	if !changed {
		return true, nil
	}
	return true, putRow(t.b, key, row)
}

func (t *transplanter) commitIfLarge() (err error) {
	if t.b.Len() >= transplantBatchBytes {
		err = t.b.Commit()
		t.b = t.db.NewBatch()
	}
	return cmp.Or(err, t.ctx.Err())
}

// takeLayout stores the volumes, shards and pools of l. The trusted time, the soft delete period
// and the storage rules stay those of the backup.
func (t *transplanter) takeLayout(l *metapb.Layout) error {
	c, to := new(metapb.ClusterRow), l.Cluster
	if _, err := load(t.db, clusterKey, c); err != nil {
		return err
	}
	c.Loaded = true
	c.Level = max(c.Level, to.Level)
	c.Epoch = max(c.Epoch, to.Epoch)
	c.Horizon = to.Horizon
	c.Fsync = to.Fsync
	c.LastVolume = to.LastVolume
	c.DefaultPool = to.DefaultPool
	for _, row := range l.Pools {
		if err := putRow(t.b, poolKey(row.Pool), row); err != nil {
			return err
		}
	}
	for _, row := range l.Volumes {
		if err := putRow(t.b, volumeKey(row.Number), row); err != nil {
			return err
		}
	}
	for _, row := range layout.All(l) {
		if err := putRow(t.b, shardKey(layout.PoolOf(row.Shard), row.Shard), row); err != nil {
			return err
		}
	}
	return putRow(t.b, clusterKey, c)
}

// recordLost adds missing rows for the blobs that no volume has, so that the status reports them.
func (t *transplanter) recordLost(to Destination) error {
	counts := map[string]uint64{}
	for _, blob := range to.Lost {
		if t.obsolete[blob.Run()] {
			continue
		}
		for slot := range max(1, blob.Code().Pieces()) {
			id := blob.Sibling(slot)
			shard := layout.Of(to.Layout, id)
			for _, volume := range shard.GetMembers() {
				t.counts.stats.Missing++
				counts[string(missingCountKey(shard.Shard, volume))]++
				row := &metapb.MissingRow{Blob: id[:], Volume: volume, SinceMs: to.Layout.Cluster.CreatedMs, Reason: MissingLost}
				if err := putRow(t.b, missingKey(id[:], volume), row); err != nil {
					return err
				}
				if err := t.commitIfLarge(); err != nil {
					return err
				}
			}
		}
	}
	for key, n := range counts {
		if err := putRow(t.b, []byte(key), &metapb.MissingCountRow{Count: n}); err != nil {
			return err
		}
	}
	return nil
}

// DropOrigins makes the buckets in the database of a backup show only the objects that it has.
func DropOrigins(db *kv.DB) error {
	b := db.NewBatch()
	err := scanTable(db, []byte{tableBuckets}, func(key, value []byte) (bool, error) {
		row := new(metapb.BucketRow)
		if err := decodeRow(value, row); err != nil {
			return false, err
		}
		row.Origin = 0
		return true, putRow(b, key, row)
	})
	if err != nil {
		b.Close()
		return err
	}
	return b.Commit()
}
