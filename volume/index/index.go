// Package index is the blob index of a volume. It maps a blob ID to an Entry with the blob's
// segment, offset, length, state and epoch. While a volume is open, the index determines which
// blobs it holds. The index can be rebuilt from the segments.
//
// Index is the main type; start reading at levels.go. It combines an immutable, memory-mapped Base
// with an in-memory Table of newer entries, the overlay. Filter is a Bloom filter of blob IDs.
//
// A Table stores pointer-free entries of 32 bytes with open addressing. An ID's hash selects its
// home slot, and colliding entries move to later slots so that all stay in hash order. A miss
// therefore ends at the first higher hash, a paginated scan survives growth, and merging or writing
// tables takes linear time. The top bits of the hash split a Table into 64 parts, which are locked
// and grown independently.
//
// Invariants of each part:
//
//  1. The entries are in strictly ascending order of (hash, ID).
//  2. No entry is before its home slot, and no empty slot lies between the two.
package index

import (
	"encoding/binary"
	"math/bits"
	"sync"
	"sync/atomic"
	"unsafe"

	"minikv/internal/object"
)

// State is the state of a blob in the index. A higher state overrides a lower one, except that a
// new record of the blob replaces Evicted.
type State uint8

// The blob states, in ascending order of precedence (see invariant 3 of package record).
const (
	Prepared  State = 1
	Committed State = 2
	// Dropped means that the blob was aborted. Like a Deleted entry, the entry is kept until the
	// blob's segment is removed.
	Dropped State = 3
	Deleted State = 4 // the blob has a durable tombstone
	// Evicted means that the blob has moved to other volumes. No log record stores this state, so the
	// blob may reappear after a restart. It may also be prepared again.
	Evicted State = 5
)

// Entry is the index entry of a blob.
type Entry struct {
	ID          object.BlobID
	Segment     uint32
	Unit        uint32 // offset of the record in the segment, in units of 8 bytes
	lengthState uint32 // length in the low 24 bits, state in the high 8
	Epoch       uint32 // the cluster epoch in which the blob was prepared
}

// EntryLen is the size of an entry in memory.
const EntryLen = int(unsafe.Sizeof(Entry{}))

// MakeEntry returns an entry with the given values. off must be a multiple of 8, and length must be
// below 16 MiB.
func MakeEntry(id object.BlobID, segment uint32, off int64, length int, state State, epoch uint64) Entry {
	return Entry{ID: id, Segment: segment, Unit: uint32(off / 8), lengthState: uint32(length) | uint32(state)<<24, Epoch: uint32(epoch)}
}

// Off returns the offset in bytes of the blob's record in its segment.
func (e *Entry) Off() int64 { return int64(e.Unit) * 8 }

// Length returns the blob's length in bytes.
func (e *Entry) Length() int { return int(e.lengthState & (1<<24 - 1)) }

// State returns the blob's state.
func (e *Entry) State() State { return State(e.lengthState >> 24) }

// SetState sets the blob's state.
func (e *Entry) SetState(s State) { e.lengthState = e.lengthState&(1<<24-1) | uint32(s)<<24 }

const (
	partBits      = 6
	parts         = 1 << partBits
	sizeMin       = 16  // number of home slots that a part starts with
	overflow      = 64  // extra slots after the last home slot, for collisions
	emptySlotsMax = 512 // a larger part frees its slots when its last entry is deleted
	maxLoadTenths = 8   // a part grows when its load factor reaches this many tenths
)

// Table is an in-memory hash table of entries. The zero value is an empty table. All methods may be
// called concurrently.
type Table struct {
	filters [parts]atomic.Pointer[partFilter] // the Bloom filter of each part, read without a lock
	_       [64]byte                          // keeps the read-mostly filters off the cache line of a lock
	parts   [parts]part
	count   atomic.Int64
}

type part struct {
	mu     sync.RWMutex
	filter *partFilter
	slots  []Entry // a slot is empty if its lengthState is 0
	bits   uint    // the part has 1 << bits home slots
	used   int
	_      [64]byte // keeps the locks of different parts on separate cache lines
}

func split(h uint64) (int, uint64) { return int(h >> (64 - partBits)), h << partBits }

func (p *part) home(h uint64) int { return int(h >> (64 - p.bits)) }

// find returns the slot that holds id, or the slot where id would be inserted. h is the hash
// without the bits that select the part.
func (p *part) find(h uint64, id object.BlobID) (slot int, found bool) {
	if p.slots == nil {
		return 0, false
	}
	for i := p.home(h); i < len(p.slots); i++ {
		e := &p.slots[i]
		if e.lengthState == 0 {
			return i, false
		}
		if e.ID == id {
			return i, true
		}
		if _, eh := split(e.ID.Hash()); eh > h || (eh == h && less(id, e.ID)) {
			return i, false
		}
	}
	return len(p.slots), false
}

func less(a, b object.BlobID) bool { return string(a[:]) < string(b[:]) }

// Get returns the entry for id. Most lookups of absent IDs take no lock.
func (t *Table) Get(id object.BlobID) (e Entry, found bool) {
	h := id.Hash()
	found = t.mayContain(h) && t.get(h, &id, &e)
	return e, found
}

// mayContain reports whether the table may have an entry with this hash, according to the Bloom
// filter of its part.
func (t *Table) mayContain(hash uint64) bool {
	m := t.filters[hash>>(64-partBits)].Load()
	return m != nil && m.has(hash)
}

// get copies the entry for id to e, and reports whether it exists.
func (t *Table) get(hash uint64, id *object.BlobID, e *Entry) bool {
	n, h := split(hash)
	p := &t.parts[n]
	p.mu.RLock()
	slot, found := p.find(h, *id)
	if found {
		*e = p.slots[slot]
	}
	p.mu.RUnlock()
	return found
}

// Put adds an entry or replaces the entry with the same ID. It returns the replaced entry, if any.
func (t *Table) Put(e Entry) (old Entry, replaced bool) {
	hash := e.ID.Hash()
	n, h := split(hash)
	p := &t.parts[n]
	p.mu.Lock()
	defer p.mu.Unlock()
	slot, found := p.find(h, e.ID)
	if found {
		old, p.slots[slot] = p.slots[slot], e
		return old, true
	}
	t.insert(slot, hash, &e)
	return Entry{}, false
}

// add inserts e unless the table already has its ID, and reports whether it did. hash is the hash
// of e.ID.
func (t *Table) add(hash uint64, e *Entry) bool {
	n, h := split(hash)
	p := &t.parts[n]
	p.mu.Lock()
	defer p.mu.Unlock()
	slot, found := p.find(h, e.ID)
	if !found {
		t.insert(slot, hash, e)
	}
	return !found
}

// insert adds a new entry at the slot that part.find returned for it. The caller must hold the lock
// of the entry's part.
func (t *Table) insert(slot int, hash uint64, e *Entry) {
	n, h := split(hash)
	p := &t.parts[n]
	t.count.Add(1)
	p.insert(slot, h, e)
	p.filter.add(hash)
	if t.filters[n].Load() != p.filter {
		t.filters[n].Store(p.filter)
	}
}

func (p *part) insert(slot int, h uint64, e *Entry) {
	if p.slots == nil {
		p.reset(bits.Len(sizeMin) - 1)
		p.rebuildFilter()
		slot = p.home(h)
	}
	if p.used*10 >= (1<<p.bits)*maxLoadTenths {
		p.grow()
		slot, _ = p.find(h, e.ID)
	}
	for !p.put(slot, e) {
		p.grow()
		slot, _ = p.find(h, e.ID)
	}
}

// put stores e at slot, and shifts the following entries to make room. It returns false if there is
// no empty slot between slot and the end of the part.
func (p *part) put(slot int, e *Entry) bool {
	end := slot
	for end < len(p.slots) && p.slots[end].lengthState != 0 {
		end++
	}
	if end >= len(p.slots) {
		return false
	}
	copy(p.slots[slot+1:end+1], p.slots[slot:end])
	p.slots[slot] = *e
	p.used++
	return true
}

func (p *part) reset(bits int) {
	p.bits = uint(bits)
	p.slots = make([]Entry, 1<<bits+overflow)
	p.used = 0
}

// rebuildFilter builds a new Bloom filter for the part after its slots were reallocated.
func (p *part) rebuildFilter() {
	p.filter = newPartFilter(p.bits)
	for i := range p.slots {
		if p.slots[i].lengthState != 0 {
			p.filter.add(p.slots[i].ID.Hash())
		}
	}
}

// grow doubles the part's size, repeatedly if the entries overflow its end. The entries are already
// sorted, so each one is placed in its home slot or directly after the previous entry.
func (p *part) grow() {
	old := p.slots
	for b := int(p.bits) + 1; ; b++ {
		p.reset(b)
		if p.refill(old) {
			p.rebuildFilter()
			return
		}
	}
}

func (p *part) refill(old []Entry) bool {
	next := 0
	for i := range old {
		if old[i].lengthState == 0 {
			continue
		}
		_, h := split(old[i].ID.Hash())
		next = max(next, p.home(h))
		if next >= len(p.slots) {
			return false
		}
		p.slots[next] = old[i]
		p.used++
		next++
	}
	return true
}

// Update calls change, under the lock, to modify the entry for id in place. If there is no such
// entry, it returns false without calling change. change must not modify the ID.
func (t *Table) Update(id object.BlobID, change func(e *Entry)) bool {
	n, h := split(id.Hash())
	p := &t.parts[n]
	p.mu.Lock()
	defer p.mu.Unlock()
	slot, found := p.find(h, id)
	if found {
		change(&p.slots[slot])
	}
	return found
}

// Delete removes the entry for id if it refers to the given segment, and reports whether it did.
func (t *Table) Delete(id object.BlobID, segment uint32) bool {
	n, h := split(id.Hash())
	p := &t.parts[n]
	p.mu.Lock()
	defer p.mu.Unlock()
	slot, found := p.find(h, id)
	if !found || p.slots[slot].Segment != segment {
		return false
	}
	// Shift the following entries back by one slot, up to the first that is in its home slot.
	i := slot
	for ; i+1 < len(p.slots) && p.slots[i+1].lengthState != 0; i++ {
		if _, h := split(p.slots[i+1].ID.Hash()); p.home(h) == i+1 {
			break
		}
		p.slots[i] = p.slots[i+1]
	}
	p.slots[i] = Entry{}
	p.used--
	if p.used == 0 && len(p.slots) > emptySlotsMax {
		p.slots = nil
	}
	t.count.Add(-1)
	return true
}

// Reserve allocates room for n entries in an empty table. Without it, entries that are added in
// hash order would pile up at the start of parts that are still small.
func (t *Table) Reserve(n int64) {
	each := n/parts + n/parts/8 + sizeMin
	for i := range t.parts {
		p := &t.parts[i]
		p.mu.Lock()
		if p.used == 0 {
			p.reset(bits.Len64(uint64(each * 10 / maxLoadTenths)))
			p.rebuildFilter()
		}
		p.mu.Unlock()
	}
}

// Len returns the number of entries.
func (t *Table) Len() int64 { return t.count.Load() }

// Bytes returns the memory size of the table's slots.
func (t *Table) Bytes() int64 {
	var n int64
	for i := range t.parts {
		p := &t.parts[i]
		p.mu.RLock()
		n += int64(len(p.slots)) * int64(EntryLen)
		p.mu.RUnlock()
	}
	return n
}

// Scan calls visit for the entries that follow the ID after, in the order of (hash, ID), until
// visit returns false. If after is the zero ID, it starts at the first entry. Entries that are
// added or removed during the scan may be missed; all others are visited once. visit runs under a
// lock of the table and must not use the table.
func (t *Table) Scan(after object.BlobID, visit func(*Entry) bool) {
	n, h := split(after.Hash())
	from := after != object.BlobID{}
	for ; n < parts; n++ {
		if !t.parts[n].scan(from, h, after, visit) {
			return
		}
		from = false
	}
}

func (p *part) scan(from bool, h uint64, after object.BlobID, visit func(*Entry) bool) bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	i := 0
	if from {
		slot, found := p.find(h, after)
		i = slot
		if found {
			i++
		}
	}
	for ; i < len(p.slots); i++ {
		if p.slots[i].lengthState != 0 && !visit(&p.slots[i]) {
			return false
		}
	}
	return true
}

// AppendTo appends the entry to b in EntryLen bytes: the ID, segment, offset unit, length with
// state, and epoch. Numbers are little-endian.
func (e *Entry) AppendTo(b []byte) []byte {
	b = append(b, e.ID[:]...)
	b = binary.LittleEndian.AppendUint32(b, e.Segment)
	b = binary.LittleEndian.AppendUint32(b, e.Unit)
	b = binary.LittleEndian.AppendUint32(b, e.lengthState)
	return binary.LittleEndian.AppendUint32(b, e.Epoch)
}

// loadEntry decodes the entry in b into e. On little-endian machines it copies the entry as a
// whole, so that the stores are as wide as the loads that later read it.
func loadEntry(e *Entry, b []byte) {
	if !littleEndian {
		*e = ParseEntry(b)
		return
	}
	*e = *(*Entry)(unsafe.Pointer((*[EntryLen]byte)(b)))
}

// littleEndian reports whether this machine is little-endian, in which case an Entry has the same
// layout in memory as on disk.
var littleEndian = binary.NativeEndian.Uint16([]byte{1, 0}) == 1

// ParseEntry decodes an entry that AppendTo encoded. b must have at least EntryLen bytes.
func ParseEntry(b []byte) Entry {
	return Entry{
		ID: object.BlobID(b[:16]), Segment: binary.LittleEndian.Uint32(b[16:]), Unit: binary.LittleEndian.Uint32(b[20:]),
		lengthState: binary.LittleEndian.Uint32(b[24:]), Epoch: binary.LittleEndian.Uint32(b[28:]),
	}
}
