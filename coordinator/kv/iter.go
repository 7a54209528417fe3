package kv

import (
	"time"

	"github.com/cockroachdb/pebble/v2"

	"minikv/internal/errs"
)

// Iter stands on a row or on none. Key and Value are valid until the next move. Not for concurrent
// use.
type Iter struct {
	it *pebble.Iterator
	db *DB // whose memtable may be in the way; nil: no matter
}

func newIter(db *DB, r pebble.Reader, lower, upper []byte) (*Iter, error) {
	it, err := r.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return nil, errs.Wrap("kv.Iter", err)
	}
	return &Iter{it, db}, nil
}

// First goes to the first row; like all moves it says whether there is one. False may be
// an error: see Close.
func (i *Iter) First() bool { return i.it.First() }

// Last goes to the last row.
func (i *Iter) Last() bool { return i.it.Last() }

// Next goes to the next row.
func (i *Iter) Next() bool { return i.it.Next() }

// Prev goes to the row before.
func (i *Iter) Prev() bool { return i.it.Prev() }

// SeekGE goes to the first row at or after key.
func (i *Iter) SeekGE(key []byte) bool { return i.it.SeekGE(key) }

// SeekLT goes to the last row before key.
func (i *Iter) SeekLT(key []byte) bool { return i.it.SeekLT(key) }

// Valid says whether the iterator stands on a row.
func (i *Iter) Valid() bool { return i.it.Valid() }

// Key of the row.
func (i *Iter) Key() []byte { return i.it.Key() }

// Value of the row.
func (i *Iter) Value() ([]byte, error) {
	v, err := i.it.ValueAndErr()
	return v, errs.Wrap("kv.Iter.Value", err)
}

// Err says why the last move found nothing, if not for lack of rows.
func (i *Iter) Err() error { return errs.Wrap("kv.Iter", i.it.Error()) }

// Close ends the iteration and gives the first error of it.
func (i *Iter) Close() error {
	if i.db != nil && !i.db.readOnly {
		i.db.tidy(i.it.Stats())
	}
	return errs.Wrap("kv.Iter", i.it.Close())
}

// skippedRowsMax is how many overwritten values an iteration may pass before the store has the
// memtable written to a table, which keeps only the newest of each key. One key that is written
// again and again would else slow down all listings around it, until enough else is written:
// 100,000 values take 19 ms.
const skippedRowsMax = 5000

// A flush does not remove dead rows that are in tables. It only lets a compaction find the
// deletions for them, which rewrites many tables: that pays off after far more rows. An iteration
// does not say where its rows were, so the bytes that it read from tables give an estimate.
const (
	skippedInTablesMax = 100_000
	tableRowBytesMin   = 4
)

// Bounds of those flushes. Each adds a sublevel to level 0, and at 12 Pebble stalls all writes.
const (
	tidyIntervalMin  = time.Second
	tidySublevelsMax = 4
)

// tidy starts a flush if an iteration passed many dead rows that may be in the memtable.
func (d *DB) tidy(s pebble.IteratorStats) {
	steps := func(k pebble.IteratorStatsKind) int { return s.ForwardStepCount[k] + s.ReverseStepCount[k] }
	skipped := int64(steps(pebble.InternalIterCall) - steps(pebble.InterfaceCall))
	inTables := min(int64(s.InternalStats.BlockBytes)/tableRowBytesMin, skippedInTablesMax)
	if skipped < max(skippedRowsMax, inTables) || !d.tidyMu.TryLock() {
		return
	}
	defer d.tidyMu.Unlock()
	if d.rowsSinceTidy.Load() < skipped {
		return // too few rows were written since the last flush: only compactions remove the others
	}
	if time.Since(d.tidiedAt) < tidyIntervalMin {
		return
	}
	select {
	case <-d.tidyDone:
	default:
		if d.tidyDone != nil {
			return // a flush is on its way
		}
	}
	m := d.p.Metrics()
	if m.Levels[0].Sublevels >= tidySublevelsMax || m.MemTable.Size >= (memTablesMax-1)*d.memTableBytes {
		return // the disk is behind, and a flush that has to wait blocks all writes
	}
	d.rowsSinceTidy.Store(0)
	d.tidiedAt = time.Now()
	d.tidyDone, _ = d.p.AsyncFlush() // an error is that of the next write, too
}
