package objects

import (
	"slices"
	"sync"
	"sync/atomic"
)

// readers tracks the reads in progress on this gateway, so that the blobs of deleted objects are
// not removed while they may still be read. A read sees the metadata as of its start or later, so
// it never needs data that was deleted before it began.
type readers struct {
	newest atomic.Pointer[readerGroup] // the last of groups, which new reads join without the lock

	mu     sync.Mutex
	groups []*readerGroup // oldest first
}

// readerGroup counts the open reads that began after the Raft index from was known to be committed.
type readerGroup struct {
	from uint64
	open atomic.Int64
}

// enter registers a read, and must be called before the read queries the metadata. Call leave when
// the data has been read; further calls of leave have no effect.
func (r *readers) enter() (leave func()) {
	for {
		g := r.newest.Load()
		if g == nil {
			r.safeIndex(0) // creates the first group
			continue
		}
		g.open.Add(1)
		// safeIndex replaces the newest group before it looks for empty ones. So if g is still the
		// newest, safeIndex will see this read.
		if r.newest.Load() == g {
			var left atomic.Bool
			return func() {
				if !left.Swap(true) {
					g.open.Add(-1)
				}
			}
		}
		g.open.Add(-1)
	}
}

// safeIndex records that the Raft index decided is committed. It returns an index such that no
// current or future read on this gateway needs data that was deleted at or before it. Reads are
// linearizable, so every later read sees the metadata at decided or newer.
func (r *readers) safeIndex(decided uint64) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n := len(r.groups); n == 0 || r.groups[n-1].from < decided {
		r.groups = append(r.groups, &readerGroup{from: decided})
	}
	last := r.groups[len(r.groups)-1]
	r.newest.Store(last)
	r.groups = slices.DeleteFunc(r.groups, func(g *readerGroup) bool { return g.open.Load() == 0 && g != last })
	return r.groups[0].from
}

// Unread records that the Raft index decided is committed. It returns an index such that no current
// or future read on this gateway needs data that was deleted at or before it, or 0 if no such index
// is known.
func (o *Objects) Unread(decided uint64) uint64 { return o.readers.safeIndex(decided) }

// Reading registers a read, so that data deleted after this call stays readable until leave is
// called. Open does this automatically.
func (o *Objects) Reading() (leave func()) { return o.readers.enter() }
