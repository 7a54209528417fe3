package objects

import (
	"slices"
	"sync"
)

// readers tracks the reads in progress on this gateway, so that the blobs of deleted objects are
// not removed while they may still be read. A read sees the metadata as of its start or later, so
// it never needs data that was deleted before it began.
type readers struct {
	mu     sync.Mutex
	groups []*readerGroup // oldest first
}

// readerGroup counts the open reads that began after the Raft index from was known to be committed.
type readerGroup struct {
	from uint64
	open int
}

// enter registers a read, and must be called before the read queries the metadata. Call leave when
// the data has been read; further calls of leave have no effect.
func (r *readers) enter() (leave func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.groups) == 0 {
		r.groups = append(r.groups, &readerGroup{})
	}
	g := r.groups[len(r.groups)-1]
	g.open++
	left := false
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if !left {
			left = true
			g.open--
		}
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
	r.groups = slices.DeleteFunc(r.groups, func(g *readerGroup) bool { return g.open == 0 && g != last })
	return r.groups[0].from
}

// Unread records that the Raft index decided is committed. It returns an index such that no current
// or future read on this gateway needs data that was deleted at or before it, or 0 if no such index
// is known.
func (o *Objects) Unread(decided uint64) uint64 { return o.readers.safeIndex(decided) }

// Reading registers a read, so that data deleted after this call stays readable until leave is
// called. Open does this automatically.
func (o *Objects) Reading() (leave func()) { return o.readers.enter() }
