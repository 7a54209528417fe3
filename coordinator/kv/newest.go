package kv

import (
	"cmp"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"minikv/internal/errs"
)

// Bounds of what a Newest keeps.
const (
	iteratorsMax = 16
	// newestAgeMax bounds how long files and memtables that were merged away are kept for readers
	// while nobody writes.
	newestAgeMax = 10 * time.Second
)

// Newest is a snapshot of the newest state, shared by all who ask for it before the next batch is
// committed. Closing one of Pebble's makes it look for a compaction under its main lock: one for
// each read took 8 % of a small GET.
type Newest struct {
	Snapshot
	Index uint64 // of the state
	// Memo keeps what readers derive from the state; it goes with it.
	Memo atomic.Value

	db      *DB
	created time.Time
	refs    int // guarded by db.mu; the DB's own is one of them

	mu   sync.Mutex         // guards what follows
	idle []*pebble.Iterator // for the next gets: to make one takes as long as to use it
}

// Newest pins the state after every batch whose Commit has returned. The caller closes it soon.
func (d *DB) Newest() (*Newest, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if n := d.newest; n != nil && time.Since(n.created) > newestAgeMax {
		d.newest = nil
		if n.refs--; n.refs == 0 {
			if err := n.free(); err != nil {
				return nil, err
			}
		}
	}
	if d.newest == nil {
		n := &Newest{Snapshot: *d.Snapshot(), db: d, created: time.Now(), refs: 1}
		var err error
		if n.Index, _, err = n.Applied(); err != nil {
			return nil, errors.Join(err, n.free())
		}
		d.newest = n
	}
	d.newest.refs++
	return d.newest, nil
}

// Close lets go of the state.
func (n *Newest) Close() error {
	n.db.mu.Lock()
	n.refs--
	last := n.refs == 0
	n.db.mu.Unlock()
	if last {
		return n.free()
	}
	return nil
}

func (n *Newest) free() error {
	var err error
	for _, it := range n.idle {
		err = errors.Join(err, it.Close())
	}
	n.idle = nil
	return errors.Join(errs.Wrap("kv.Newest.Close", err), n.Snapshot.Close())
}

// Get appends the value of key to dst.
func (n *Newest) Get(dst, key []byte) (value []byte, found bool, err error) {
	var it *pebble.Iterator
	n.mu.Lock()
	if last := len(n.idle) - 1; last >= 0 {
		it, n.idle = n.idle[last], n.idle[:last]
	}
	n.mu.Unlock()
	if it == nil {
		if it, err = n.s.NewIter(withFilters); err != nil {
			return dst, false, errs.Wrap("kv.Get", err)
		}
	}
	if value, found, err = seek(it, dst, key); err == nil {
		n.mu.Lock()
		if len(n.idle) < iteratorsMax {
			n.idle, it = append(n.idle, it), nil
		}
		n.mu.Unlock()
	}
	if it != nil {
		err = cmp.Or(err, it.Close())
	}
	return value, found && err == nil, errs.Wrap("kv.Get", err)
}

// dropNewest makes the next reader pin a newer state. What those before have pinned stays
// until they close it.
func (d *DB) dropNewest() error {
	d.mu.Lock()
	n := d.newest
	d.newest = nil
	d.mu.Unlock()
	if n == nil {
		return nil
	}
	return n.Close()
}
