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

// These constants limit the resources that a Newest keeps.
const (
	iteratorsMax = 16
	// newestAgeMax is how long a Newest is reused while there are no writes. It bounds how long
	// readers keep alive the files and memtables that compactions have replaced.
	newestAgeMax = 10 * time.Second
)

// Newest is a snapshot of the newest state, which all readers share until the next batch is
// committed. A snapshot for each read would be expensive, because closing one makes Pebble look for
// a compaction under its main lock.
type Newest struct {
	Snapshot
	Index uint64 // the applied Raft index of the state
	// Memo caches a value that readers derive from this state. It is discarded with the snapshot.
	Memo atomic.Value

	db      *DB
	created time.Time
	refs    int // guarded by db.mu; includes the DB's own reference

	mu sync.Mutex // guards idle
	// idle holds iterators for later calls of Get, because creating one costs as much as a lookup.
	idle []*pebble.Iterator
}

// Newest returns a shared snapshot that includes every batch whose Commit has returned. The caller
// must close it soon.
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

// Close releases the caller's reference to the snapshot.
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

// dropNewest makes the next call of Newest take a new snapshot. Earlier readers keep the old
// snapshot until they close it.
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
