package objects

import (
	"slices"
	"sync"
)

// readers knows which deleted bytes may still be read here. A read uses the metadata as it was when
// the read began, or later, so it needs nothing that was deleted before.
type readers struct {
	mu     sync.Mutex
	groups []*readerGroup // those of now are last
}

// readerGroup are readers that began when the entry from was known to be decided.
type readerGroup struct {
	from uint64
	open int
}

// enter is called before the metadata is read; leave, once or more often, when the
// bytes are.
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

// safeIndex hears of a decided entry and gives one up to which nobody here, now or later,
// reads what was deleted. Reads are linearizable: whoever enters from now on finds the
// metadata at decided or later.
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

// Unread hears of an entry that the coordinators have decided and gives one up to which nobody
// reads through this gateway, now or later, what was deleted. 0: none is known.
func (o *Objects) Unread(decided uint64) uint64 { return o.readers.safeIndex(decided) }

// Reading keeps what is deleted from now on readable until leave is called. Open does it by itself.
func (o *Objects) Reading() (leave func()) { return o.readers.enter() }
