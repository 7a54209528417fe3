package kv

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"minikv/internal/errs"
)

// Batch is a group of changes that become visible atomically (K1). Reads through a batch see the
// store with the batch's changes on top. They may miss batches that are committed after the first
// read, which is safe because the state machine is the only writer of its rows. A Batch is not safe
// for concurrent use.
type Batch struct {
	db *DB
	// buffer has the newest changes, and is nil once the batch is closed. Changes move to indexed when
	// an iterator or a range deletion needs them there.
	buffer  *buffer
	indexed *pebble.Batch

	size    int
	count   uint32
	deleted int64 // the number of calls of Delete

	// seeks makes Get use Seek, which can save a disk read for an absent key; see DB.lookupOptions. It
	// is not set while all rows fit in the cache, because Pebble's own Get, which stops at the newest
	// value, is then faster.
	seeks bool
	// it is the iterator that all calls of Seek share, because creating one costs as much as a lookup.
	// It is nil until the first Seek.
	it        *pebble.Iterator
	iterCount uint32 // the number of changes in indexed that the iterator sees
}

// compressionRatioMax is the largest assumed ratio between the size of rows in the cache and their
// size on disk.
const compressionRatioMax = 4

// NewBatch creates an empty batch, which the caller must end with Commit or Close. Any goroutine
// may call it.
func (d *DB) NewBatch() *Batch {
	if d.backoff.tablesChanged.CompareAndSwap(true, false) {
		d.diskBytes.Store(int64(d.p.Metrics().DiskSpaceUsage()))
	}
	b := d.NewScratch()
	b.seeks = d.diskBytes.Load() > d.cacheBytes/compressionRatioMax
	return b
}

// NewScratch creates a batch for a dry run, which is never committed.
func (d *DB) NewScratch() *Batch {
	buffer, _ := buffers.Get().(*buffer)
	return &Batch{db: d, buffer: buffer, indexed: d.p.NewIndexedBatch()}
}

// Set sets the value of key. It copies both arguments.
func (b *Batch) Set(key, value []byte) error {
	b.noteChange(key, value)
	b.buffer.add(key, value, false)
	return nil
}

// Delete removes key. It is not an error if key does not exist.
func (b *Batch) Delete(key []byte) error {
	b.noteChange(key, nil)
	b.deleted++
	b.buffer.add(key, nil, true)
	return nil
}

// DeleteRange removes all keys with lower <= key < upper.
func (b *Batch) DeleteRange(lower, upper []byte) error {
	const op = "kv.DeleteRange"
	b.noteChange(lower, upper)
	if err := b.buffer.move(b.indexed, lower, upper); err != nil {
		return errs.Wrap(op, err)
	}
	return errs.Wrap(op, b.indexed.DeleteRange(lower, upper, nil))
}

func (b *Batch) noteChange(key, value []byte) {
	const kindAndLengths = 6 // enough for a key of 16 KiB and a value of 2 MiB
	b.size += kindAndLengths + len(key) + len(value)
	b.count++
}

// Get appends the value of key to dst.
func (b *Batch) Get(dst, key []byte) (value []byte, found bool, err error) {
	return b.lookup(dst, key, b.seeks)
}

// Seek is like Get, but faster for many keys in sorted order, because it keeps its position in the
// tables between calls.
func (b *Batch) Seek(dst, key []byte) (value []byte, found bool, err error) {
	return b.lookup(dst, key, true)
}

func (b *Batch) lookup(dst, key []byte, seeks bool) (value []byte, found bool, err error) {
	if c, ok := b.buffer.find(key); ok {
		return append(dst, b.buffer.value(c)...), !c.deletes, nil
	}
	if b.filteredOut(key) {
		return dst, false, nil
	}
	if seeks {
		value, found, err = b.seekIndexed(dst, key)
	} else {
		value, found, err = pebbleGet(b.indexed, dst, key)
	}
	if !found {
		b.db.noteMiss(key)
	}
	return value, found, errs.Wrap("kv.Get", err)
}

func (b *Batch) seekIndexed(dst, key []byte) (value []byte, found bool, err error) {
	switch {
	case b.it == nil:
		b.it, err = b.indexed.NewIter(b.db.lookupOptions())
	case b.iterCount != b.indexed.Count():
		b.it.SetOptions(b.db.lookupOptions()) // makes the iterator see the batch's new changes
	}
	b.iterCount = b.indexed.Count()
	if err != nil {
		return dst, false, err
	}
	return seek(b.it, dst, key)
}

// Iter returns an iterator over lower <= key < upper. The iterator does not see changes that are
// made after the call.
func (b *Batch) Iter(lower, upper []byte) (*Iter, error) {
	if err := b.buffer.move(b.indexed, lower, upper); err != nil {
		return nil, errs.Wrap("kv.Iter", err)
	}
	return newIter(b.db, b.indexed, lower, upper)
}

// pebbleGet appends the value of key to dst, using Pebble's own Get instead of an iterator.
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

// SetApplied records the Raft index and term that the store has reached once the batch is
// committed.
func (b *Batch) SetApplied(index, term uint64) error {
	var v [appliedBytes]byte
	binary.BigEndian.PutUint64(v[:], index)
	binary.BigEndian.PutUint64(v[8:], term)
	return b.Set(appliedKey, v[:])
}

// SetLocal writes a row that belongs only to this replica (K4). The row is durable after the batch
// is committed and flushed.
func (b *Batch) SetLocal(name string, value []byte) error { return b.Set(localKey(name), value) }

// Len returns the approximate size of the batch in bytes, including overwritten changes.
func (b *Batch) Len() int { return b.size }

// Count returns the number of changes in the batch, including overwritten ones.
func (b *Batch) Count() uint32 { return b.count }

// Commit makes the changes visible. They are durable after a later Flush or Checkpoint, and until
// then the Raft log can replay them. Commit closes the batch, even if it fails.
func (b *Batch) Commit() error {
	const spare = 64 // for Pebble's header, and the room that it reserves for the last change
	all := b.db.p.NewBatchWithSize(b.size+spare, pebble.WithMaxRetainedSizeBytes(b.db.reusedBytesMax()))
	err := b.apply(all)
	closeErr := errors.Join(all.Close(), b.Close())
	dropErr := b.db.dropNewest()
	return errs.Wrap("kv.Commit", cmp.Or(err, closeErr, dropErr))
}

// apply collects the changes in all, and writes them to the database. It closes neither batch.
func (b *Batch) apply(all *pebble.Batch) error {
	if err := b.closeIter(); err != nil {
		return err
	}
	if err := all.Apply(b.indexed, nil); err != nil {
		return err
	}
	if err := b.buffer.move(all, nil, nil); err != nil {
		return err
	}
	b.db.sweeper.written.Add(int64(all.Len()))
	b.db.noteWrites(int64(all.Count()), b.deleted)
	return b.db.commit(all)
}

// commit is the only function that writes rows to Pebble, which the key filter relies on (K5).
func (d *DB) commit(b *pebble.Batch) error {
	if err := d.throttle(); err != nil {
		return err
	}
	d.commitMu.Lock()
	defer d.commitMu.Unlock()
	if f := d.filter.Load(); f != nil {
		if err := f.addBatch(b, d.hints.Load()); err != nil {
			return err
		}
	}
	return b.Commit(pebble.NoSync)
}

// reusedBytesMax returns the size of the largest buffer that is kept for another batch. Like the
// size of the memtables, it follows the memory limit.
func (d *DB) reusedBytesMax() int { return int(d.memTableBytes / 6) }

// Close discards a batch without committing it. It does nothing if the batch is already closed.
func (b *Batch) Close() error {
	if b.buffer == nil {
		return nil
	}
	b.buffer.release(b.db.reusedBytesMax())
	b.buffer = nil
	return errs.Wrap("kv.Close", errors.Join(b.closeIter(), b.indexed.Close()))
}

// closeIter closes the iterator that Seek has opened, if any.
func (b *Batch) closeIter() error {
	if b.it == nil {
		return nil
	}
	it := b.it
	b.it = nil
	return it.Close()
}

// Snapshot is a read-only view of the state after some batch, which later batches do not change. It
// is safe for concurrent use.
type Snapshot struct {
	s *pebble.Snapshot
	d *DB
}

// Snapshot pins the current state. The caller must close it soon, because it keeps old rows alive.
func (d *DB) Snapshot() *Snapshot { return &Snapshot{d.p.NewSnapshot(), d} }

// Get appends the value of key to dst.
func (s *Snapshot) Get(dst, key []byte) (value []byte, found bool, err error) {
	return s.d.get(s.s, dst, key)
}

// Iter returns an iterator over lower <= key < upper.
func (s *Snapshot) Iter(lower, upper []byte) (*Iter, error) { return newIter(s.d, s.s, lower, upper) }

// Applied returns the Raft index and term of the snapshot's state.
func (s *Snapshot) Applied() (index, term uint64, err error) { return applied(s) }

// Close releases the snapshot.
func (s *Snapshot) Close() error { return errs.Wrap("kv.Snapshot.Close", s.s.Close()) }

func (l logger) fatal(format string, args []any) {
	msg := fmt.Sprintf(format, args...)
	if l.onFatal != nil {
		l.onFatal(msg)
	}
	panic("kv: " + msg)
}
