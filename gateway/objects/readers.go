package objects

import (
	"slices"
	"sync"
	"sync/atomic"

	"minikv/internal/object"
)

// readers tracks the reads in progress on this gateway, so that the blobs of deleted objects are
// not removed while they may still be read. A read sees the metadata as of its start or later, so
// it never needs data that was deleted before it began. A download then names its data, so that a
// slow client does not hold everything that is deleted later.
type readers struct {
	newest atomic.Pointer[readerGroup] // the last of groups, which new reads join without the lock

	mu     sync.Mutex
	groups []*readerGroup        // oldest first
	named  map[object.DataID]int // the number of downloads of each
}

// readerGroup counts the open reads that began after the Raft index from was known to be committed.
type readerGroup struct {
	from  uint64
	open  atomic.Int64 // the reads that may need any data
	named int          // the others; guarded by readers.mu
}

// openRead is a registered read.
type openRead struct {
	all   *readers
	group *readerGroup
	data  object.DataID // zero unless the read has named its data
	left  atomic.Bool
}

// enter registers a read, and must be called before the read queries the metadata.
func (r *readers) enter() *openRead {
	for {
		g := r.newest.Load()
		if g == nil {
			r.safeIndex(0) // creates the first group
			continue
		}
		g.open.Add(1)
		// advance replaces the newest group before it looks for empty ones. So if g is still the
		// newest, advance will see this read.
		if r.newest.Load() == g {
			return &openRead{all: r, group: g}
		}
		g.open.Add(-1)
	}
}

// namedBytesMin is the size of the smallest object that a read names. A smaller one fits into the
// buffers of a connection, so its read is not worth the lock.
const namedBytesMin = 64 << 10

// limitTo declares that the read needs only the data of obj. It must be called before leave.
func (x *openRead) limitTo(obj *Object) {
	data := object.DataIDOf(object.RunOf(obj.Row), obj.Row.GetBodyId())
	if obj.Size < namedBytesMin || data == (object.DataID{}) {
		return
	}
	r := x.all
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.named) >= object.OpenReadsMax {
		return
	}
	if r.named == nil {
		r.named = map[object.DataID]int{}
	}
	r.named[data]++
	x.data = data
	x.group.named++
	x.group.open.Add(-1)
}

// leave ends the read. Further calls have no effect.
func (x *openRead) leave() {
	if x.left.Swap(true) {
		return
	}
	if x.data == (object.DataID{}) {
		x.group.open.Add(-1)
		return
	}
	r := x.all
	r.mu.Lock()
	defer r.mu.Unlock()
	x.group.named--
	r.named[x.data]--
	if r.named[x.data] == 0 {
		delete(r.named, x.data)
	}
}

// advance records that the Raft index decided is committed. Reads are linearizable, so every later
// read sees the metadata at decided or newer. The caller must hold r.mu.
func (r *readers) advance(decided uint64) {
	if n := len(r.groups); n == 0 || r.groups[n-1].from < decided {
		r.groups = append(r.groups, &readerGroup{from: decided})
	}
	last := r.groups[len(r.groups)-1]
	r.newest.Store(last)
	r.groups = slices.DeleteFunc(r.groups, func(g *readerGroup) bool { return g.open.Load() == 0 && g.named == 0 && g != last })
}

func (r *readers) safeIndex(decided uint64) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.advance(decided)
	return r.groups[0].from
}

// Unread records that the Raft index decided is committed. It returns an index such that no current
// or future read on this gateway needs data that was deleted at or before it, or 0 if no such index
// is known.
func (o *Objects) Unread(decided uint64) uint64 { return o.readers.safeIndex(decided) }

// OpenReads is like Unread, but downloads do not hold the index back. It names their data instead.
func (o *Objects) OpenReads(decided uint64) object.OpenReads {
	r := &o.readers
	r.mu.Lock()
	defer r.mu.Unlock()
	r.advance(decided)
	reads := object.OpenReads{Data: make(map[object.DataID]bool, len(r.named))}
	for data := range r.named {
		reads.Data[data] = true
	}
	for _, g := range r.groups {
		reads.Unread = g.from
		if g.open.Load() > 0 {
			break
		}
	}
	return reads
}

// Reading registers a read, so that data deleted after this call stays readable until leave is
// called. Open does this automatically.
func (o *Objects) Reading() (leave func()) { return o.readers.enter().leave }
