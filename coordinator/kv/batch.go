package kv

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"minikv/internal/errs"
)

// Batch is a group of changes that become visible at once (K1). Reads see the store as it was at
// the first of them, with the batch's changes on top: there is one writer. Not for concurrent use.
type Batch struct {
	db *DB
	b  *pebble.Batch

	// filters has gets ask the filters of the last level, which spares those of absent keys a read of
	// the disk. While the cache has all rows, Pebble's own Get is quicker: it stops at the newest.
	filters   bool
	it        *pebble.Iterator // of all such gets, which take as long as making one; nil: there was none
	iterCount uint32           // changes that it shows
}

// compressionRatioMax is how much smaller rows are on disk than in the cache, at most.
const compressionRatioMax = 4

// NewBatch makes an empty batch, which ends with Commit or Close. Any goroutine may call it.
func (d *DB) NewBatch() *Batch {
	if d.backoff.tablesChanged.CompareAndSwap(true, false) {
		d.large.Store(d.p.Metrics().DiskSpaceUsage() > uint64(d.cacheBytes/compressionRatioMax))
	}
	return &Batch{db: d, b: d.p.NewIndexedBatch(), filters: d.large.Load()}
}

// NewScratch makes a batch that is never committed.
func (d *DB) NewScratch() *Batch { return &Batch{db: d, b: d.p.NewIndexedBatch()} }

// Set gives key a value; both are copied.
func (b *Batch) Set(key, value []byte) error { return errs.Wrap("kv.Set", b.b.Set(key, value, nil)) }

// Delete removes key, there or not.
func (b *Batch) Delete(key []byte) error { return errs.Wrap("kv.Delete", b.b.Delete(key, nil)) }

// DeleteRange removes lower <= key < upper.
func (b *Batch) DeleteRange(lower, upper []byte) error {
	return errs.Wrap("kv.DeleteRange", b.b.DeleteRange(lower, upper, nil))
}

// Get appends the value of key to dst.
func (b *Batch) Get(dst, key []byte) (value []byte, found bool, err error) {
	if b.filters {
		return b.Seek(dst, key)
	}
	dst, found, err = pebbleGet(b.b, dst, key)
	return dst, found, errs.Wrap("kv.Get", err)
}

// Seek is Get for many keys in sorted order. It keeps its position in the tables between them.
func (b *Batch) Seek(dst, key []byte) (value []byte, found bool, err error) {
	switch {
	case b.it == nil:
		b.it, err = b.b.NewIter(withFilters)
	case b.iterCount != b.b.Count():
		b.it.SetOptions(withFilters) // shows it what the batch has changed
	}
	b.iterCount = b.b.Count()
	if err == nil {
		dst, found, err = seek(b.it, dst, key)
	}
	return dst, found, errs.Wrap("kv.Get", err)
}

// Iter goes through lower <= key < upper; it does not see changes made after it was opened.
func (b *Batch) Iter(lower, upper []byte) (*Iter, error) { return newIter(nil, b.b, lower, upper) }

// pebbleGet is Pebble's own Get.
func pebbleGet(r pebble.Reader, dst, key []byte) ([]byte, bool, error) {
	v, c, err := r.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return dst, false, nil
	}
	if err != nil {
		return dst, false, err
	}
	return append(dst, v...), true, c.Close()
}

// SetApplied notes the Raft index and term that the store will stand at once the batch is
// committed.
func (b *Batch) SetApplied(index, term uint64) error {
	var v [appliedBytes]byte
	binary.BigEndian.PutUint64(v[:], index)
	binary.BigEndian.PutUint64(v[8:], term)
	return b.Set(appliedKey, v[:])
}

// SetLocal writes a row of this replica's own (K4). Durable with the next Flush.
func (b *Batch) SetLocal(name string, value []byte) error { return b.Set(localKey(name), value) }

// Len is the size of the batch in bytes; Count the number of changes.
func (b *Batch) Len() int { return b.b.Len() }

// Count is the number of changes in the batch.
func (b *Batch) Count() uint32 { return b.b.Count() }

// Commit makes the changes visible. They are durable after a later Flush or Checkpoint; until then
// the Raft log has them. The batch is closed, whatever the outcome.
func (b *Batch) Commit() error {
	err := b.closeIter()
	if err == nil {
		b.db.rowsSinceTidy.Add(int64(b.b.Count()))
		err = b.b.Commit(pebble.NoSync)
	}
	err = cmp.Or(err, b.b.Close())
	oerr := b.db.dropNewest()
	if err == nil {
		err = oerr
	}
	return errs.Wrap("kv.Commit", err)
}

// Close drops a batch that is not to be committed.
func (b *Batch) Close() error { return errs.Wrap("kv.Close", errors.Join(b.closeIter(), b.b.Close())) }

// closeIter ends the reads.
func (b *Batch) closeIter() error {
	if b.it == nil {
		return nil
	}
	it := b.it
	b.it = nil
	return it.Close()
}

// Snapshot is the state after some batch, unmoved by later ones. For concurrent use.
type Snapshot struct {
	s *pebble.Snapshot
	d *DB
}

// Snapshot pins the state of now. The caller closes it soon: it keeps old rows alive.
func (d *DB) Snapshot() *Snapshot { return &Snapshot{d.p.NewSnapshot(), d} }

// Get appends the value of key to dst.
func (s *Snapshot) Get(dst, key []byte) (value []byte, found bool, err error) {
	return get(s.s, dst, key)
}

// Iter goes through lower <= key < upper.
func (s *Snapshot) Iter(lower, upper []byte) (*Iter, error) { return newIter(s.d, s.s, lower, upper) }

// Applied is the Raft index and term of the snapshot's state.
func (s *Snapshot) Applied() (index, term uint64, err error) { return applied(s) }

// Close lets go of the state.
func (s *Snapshot) Close() error { return errs.Wrap("kv.Snapshot.Close", s.s.Close()) }

func (l logger) fatal(format string, args []any) {
	msg := fmt.Sprintf(format, args...)
	if l.onFatal != nil {
		l.onFatal(msg)
	}
	panic("kv: " + msg)
}
