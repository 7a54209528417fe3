package index

import (
	"encoding/binary"
	"errors"
	"math/bits"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"

	"minikv/internal/digest/crc32c"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/vfs"
)

// Base is an immutable hash table in a memory-mapped file. Like Table, it uses open addressing and
// keeps its entries in hash order, but it is not split into parts. Its layout is:
//
//	slots: 32 B each (Entry.AppendTo), zero when empty, padded to a multiple of a page
//	sums:  u32 for each page of slots: CRC32C XOR pageMask(seed, page)
//
// A page is verified on its first use, by every scan, and whenever a lookup does not find an entry
// in the slot that the in-memory tags indicate. Lookups that the tags resolve take no lock and do
// not allocate. A nil Base is empty.
//
// Invariant: the entries are in strictly ascending order of (hash, ID). The home slot of an entry
// is hash * homes / 2^64. No entry is before its home slot, and no empty slot lies between the two.
type Base struct {
	slots   []byte
	sums    []byte
	homes   uint64
	pages   uint64
	entries int64
	seed    uint64
	checked []atomic.Uint32 // one bit for each page, set once it is verified and has tags
	tags    tags
	tagsMu  sync.Mutex // held while the tags of a page are computed
	filter  atomic.Pointer[Filter]
}

// PageLen is the length in bytes of a page of a Base. Each page has one checksum.
const PageLen = 4096

const (
	pageSlots = uint64(PageLen / EntryLen)
	// A new base has fullOf home slots for every fullHomes entries, a load factor of 85 %. That takes
	// 37.7 bytes for each entry, including checksums.
	fullHomes, fullOf = 85, 100
)

// pageMask returns the value that is XORed with a page's checksum, so that a page from another
// position or another file fails verification.
func pageMask(seed, page uint64) uint32 {
	return uint32((seed^page*0x9E3779B97F4A7C15)*0xD6E8FEB86659FD93>>32) | 1
}

// BaseSize returns the size in bytes of a base with the given number of slots, including its
// checksums.
func BaseSize(slots int64) int64 { return slots * int64(EntryLen) / PageLen * (PageLen + 4) }

// OpenBase returns the Base that is stored in b, which must have BaseSize(slots) bytes. unmap, if
// not nil, is called after the Base has become unreachable.
func OpenBase(b []byte, slots int64, homes uint64, entries int64, seed uint64, unmap func() error) (*Base, error) {
	validSlots := slots >= 0 && slots%int64(pageSlots) == 0 && int64(len(b)) == BaseSize(slots)
	validEntries := entries >= 0 && entries <= slots
	validHomes := homes <= uint64(slots) && (homes > 0 || entries == 0)
	if !validSlots || !validEntries || !validHomes {
		return nil, errs.E("index.OpenBase", errs.Corrupt, "%d slots, %d homes and %d entries in %d bytes", slots, homes, entries, len(b))
	}
	pages := uint64(slots) / pageSlots
	t := &Base{
		slots: b[:slots*int64(EntryLen)], sums: b[slots*int64(EntryLen):], homes: homes, pages: pages, entries: entries, seed: seed,
		checked: make([]atomic.Uint32, pages/32+1), tags: newTags(slots),
	}
	t.checked[pages/32].Store(1 << (pages % 32)) // the page after the last has only empty tags and counts as verified
	if unmap != nil {
		runtime.AddCleanup(t, func(unmap func() error) { _ = unmap() }, unmap) // nothing can be done about an error
	}
	return t, nil
}

// Len returns the number of entries.
func (t *Base) Len() int64 {
	if t == nil {
		return 0
	}
	return t.entries
}

// Bytes returns the size of the mapped table plus that of its tags and filter in memory.
func (t *Base) Bytes() int64 {
	if t == nil {
		return 0
	}
	n := int64(len(t.slots) + len(t.sums) + len(t.tags))
	if f := t.filter.Load(); f != nil {
		n += f.Bytes()
	}
	return n
}

// Get returns the entry for id. An error means that the file is damaged or cannot be read.
func (t *Base) Get(id object.BlobID) (e Entry, found bool, err error) {
	found, err = t.get(keyOf(&id), &e)
	return e, found, err
}

// get is like Get, but stores the entry in e. It is written so that the CPU can overlap consecutive
// lookups. It avoids branches that would be mispredicted, and it stores data in the same sizes in
// which it loads it, because a mismatch would stall all later loads.
func (t *Base) get(k key, e *Entry) (found bool, err error) {
	if t == nil || t.entries == 0 {
		return false, nil
	}
	home, _ := bits.Mul64(k.h, t.homes)
	if !t.verified(home/pageSlots) || !t.verified((home+tagReach-1)/pageSlots) {
		return t.getUnverified(k, home, e)
	}
	at, conclusive := t.tags.find(home, k.h)
	if at < 0 && conclusive {
		return false, nil
	}
	if at >= 0 {
		if found, err = t.load(k, home+uint64(at), e); found || err != nil {
			return found, err
		}
	}
	return t.probe(k, home, e)
}

// getUnverified looks up a key whose pages have not been verified yet. It consults the Bloom filter
// first, which may rule the key out without reading those pages.
func (t *Base) getUnverified(k key, home uint64, e *Entry) (found bool, err error) {
	if f := t.filter.Load(); f != nil && f.Lacks(k.id()) {
		return false, nil
	}
	return t.probe(k, home, e)
}

// getUnfiltered is like get, but always probes the table and never consults the Bloom filter.
func (t *Base) getUnfiltered(k key, e *Entry) (found bool, err error) {
	if t == nil || t.entries == 0 {
		return false, nil
	}
	home, _ := bits.Mul64(k.h, t.homes)
	return t.probe(k, home, e)
}

// SetFilter sets a Bloom filter of all IDs in the base. Lookups consult it before they touch a page
// for the first time, so that most misses need no read from a cold disk. f must have been built
// from this base, because another filter would hide entries.
func (t *Base) SetFilter(f *Filter) {
	if t != nil {
		t.filter.Store(f)
	}
}

// Filtered reports whether the base has a Bloom filter.
func (t *Base) Filtered() bool { return t != nil && t.filter.Load() != nil }

// MakeFilter builds a Bloom filter of all IDs in the base, which reads the whole base. It calls
// more periodically, and stops and returns nil if more returns false.
func (t *Base) MakeFilter(more func() bool) (*Filter, error) {
	if t == nil {
		return nil, nil
	}
	f, stopped := NewTableFilter(t.entries, t.seed), false
	err := t.Scan(object.BlobID{}, func(e *Entry) bool {
		f.Add(e.ID)
		stopped = f.entries%4096 == 0 && !more()
		return !stopped
	})
	if err != nil || stopped {
		return nil, err
	}
	return f, nil
}

// load reports whether the slot, whose page must have been verified, holds the entry for k. If so,
// it copies the entry to e.
func (t *Base) load(k key, slot uint64, e *Entry) (found bool, err error) {
	old, ended := debug.SetPanicOnFault(true), false
	defer func() {
		if !ended {
			debug.SetPanicOnFault(old)
			found, err = false, t.faultError("index.Get", recover())
		}
	}()
	s := t.slots[slot*uint64(EntryLen):][:EntryLen]
	if found = binary.LittleEndian.Uint64(s) == k.lo && binary.LittleEndian.Uint64(s[8:]) == k.hi; found {
		loadEntry(e, s)
	}
	runtime.KeepAlive(t)
	ended = true
	debug.SetPanicOnFault(old)
	return found, nil
}

// damagedBase is the error of a base that is damaged or cannot be read.
type damagedBase struct {
	error
	base *Base
}

func (d *damagedBase) Unwrap() error { return d.error }

// DamagedBase returns the Base whose damage caused err, or nil if err has another cause. That Base
// may have been replaced in the meantime.
func DamagedBase(err error) *Base {
	var d *damagedBase
	if errors.As(err, &d) {
		return d.base
	}
	return nil
}

// faultError converts a recovered memory fault in the mapped file to an errs.Corrupt error.
func (t *Base) faultError(op string, recovered any) error {
	return &damagedBase{errs.WrapKind(op, errs.Corrupt, vfs.FaultError(recovered)), t}
}

// probe searches for k slot by slot, starting at its home slot, and verifies each page that it
// reads.
func (t *Base) probe(k key, home uint64, e *Entry) (found bool, err error) {
	old := debug.SetPanicOnFault(true)
	defer func() {
		debug.SetPanicOnFault(old)
		if r := recover(); r != nil {
			found, err = false, t.faultError("index.Get", r)
		}
		runtime.KeepAlive(t)
	}()
	for slot := home; slot < t.pages*pageSlots; slot++ {
		if slot == home || slot%pageSlots == 0 {
			if err := t.check(slot / pageSlots); err != nil {
				return false, err
			}
		}
		s := t.slots[slot*uint64(EntryLen):][:EntryLen]
		lo, hi := binary.LittleEndian.Uint64(s), binary.LittleEndian.Uint64(s[8:])
		taken := binary.LittleEndian.Uint32(s[24:]) != 0
		switch {
		case lo == k.lo && hi == k.hi && taken:
			loadEntry(e, s)
			return true, nil
		case !taken || k.before(lo, hi):
			return false, nil
		}
	}
	return false, nil
}

// key is a blob ID with its hash, in the form that lookups compare.
type key struct{ h, lo, hi uint64 } // the hash, and the ID's two halves as little-endian words

func keyOf(id *object.BlobID) key {
	lo, hi := binary.LittleEndian.Uint64(id[:8]), binary.LittleEndian.Uint64(id[8:])
	return key{object.HashWords(bits.ReverseBytes64(lo), bits.ReverseBytes64(hi)), lo, hi}
}

func (k *key) id() (id object.BlobID) {
	binary.LittleEndian.PutUint64(id[:], k.lo)
	binary.LittleEndian.PutUint64(id[8:], k.hi)
	return id
}

// before reports whether k sorts before the ID with the halves lo and hi, in the order of (hash,
// ID).
func (k *key) before(lo, hi uint64) bool {
	first, second := bits.ReverseBytes64(lo), bits.ReverseBytes64(hi)
	h := object.HashWords(first, second)
	if h != k.h {
		return h > k.h
	}
	f, s := bits.ReverseBytes64(k.lo), bits.ReverseBytes64(k.hi)
	return f < first || (f == first && s < second)
}

// after reports whether x sorts after id, whose hash is h, in the order of (hash, ID).
func after(x object.BlobID, h uint64, id object.BlobID) bool {
	xh := x.Hash()
	return xh > h || (xh == h && less(id, x))
}

// verified reports whether the page has been verified and has its tags. The page after the last one
// always counts as verified.
func (t *Base) verified(page uint64) bool {
	return t.checked[page/32].Load()&(1<<(page%32)) != 0
}

// Touched returns the number of pages that have been verified since the base was opened.
func (t *Base) Touched() (n int) {
	if t == nil {
		return 0
	}
	for i := range t.checked {
		n += bits.OnesCount32(t.checked[i].Load())
	}
	return n - 1 // OpenBase also sets the bit of the page after the last
}

// check verifies a page's checksum, and computes its tags on first use. It verifies the page on
// every call, because the kernel may have evicted the page and read it again from a bad sector.
func (t *Base) check(page uint64) error {
	slots := t.slots[page*PageLen : (page+1)*PageLen]
	if crc32c.Checksum(slots)^pageMask(t.seed, page) != binary.LittleEndian.Uint32(t.sums[4*page:]) {
		return &damagedBase{errs.E("index.Get", errs.Corrupt, "page %d of the index fails its checksum", page), t}
	}
	if t.verified(page) {
		return nil
	}
	t.tagsMu.Lock()
	defer t.tagsMu.Unlock()
	if !t.verified(page) { // lookups may already be reading the tags of a verified page
		t.tags.fill(slots, page*pageSlots, t.homes)
		t.checked[page/32].Or(1 << (page % 32))
	}
	return nil
}

// Scan calls visit for the entries after from, in the order of (hash, ID), until visit returns
// false. If from is the zero ID, it visits all entries.
func (t *Base) Scan(from object.BlobID, visit func(*Entry) bool) (err error) {
	if t == nil || t.entries == 0 {
		return nil
	}
	c := t.cursor(from)
	for {
		e, ok, err := c.peek()
		if err != nil || !ok || !visit(e) {
			return err
		}
		c.ready = false
	}
}

// Slotted reports whether any ID in the base has an erasure-coding slot other than 0, which the
// ID's hash leaves out. It reads the whole table, but verifies no checksums.
func (t *Base) Slotted() (slotted bool, err error) {
	old := debug.SetPanicOnFault(true)
	defer func() {
		debug.SetPanicOnFault(old)
		if r := recover(); r != nil {
			err = t.faultError("index.Slotted", r)
		}
		runtime.KeepAlive(t)
	}()
	for i := 0; i < len(t.slots) && !slotted; i += EntryLen {
		slotted = object.BlobID(t.slots[i:]).Slot() != 0
	}
	return slotted, nil
}

// cursor iterates over the entries of a Base in order.
type cursor struct {
	t     *Base
	i     int // byte offset of the next slot
	skip  object.BlobID
	skipH uint64
	e     Entry
	ready bool // whether e holds the next entry
}

func (t *Base) cursor(from object.BlobID) *cursor {
	c := &cursor{t: t}
	if from != (object.BlobID{}) && t != nil {
		c.skip, c.skipH = from, from.Hash()
		at, _ := bits.Mul64(c.skipH, t.homes)
		c.i = int(at) * EntryLen
	}
	return c
}

// peek returns the next entry. It returns the same entry again until the caller clears c.ready.
func (c *cursor) peek() (e *Entry, ok bool, err error) {
	if c.ready {
		return &c.e, true, nil
	}
	if c.t == nil || c.t.entries == 0 {
		return nil, false, nil
	}
	old := debug.SetPanicOnFault(true)
	defer func() {
		debug.SetPanicOnFault(old)
		if r := recover(); r != nil {
			e, ok = nil, false
			err = c.t.faultError("index.Scan", r)
		}
		runtime.KeepAlive(c.t)
	}()
	checked := -1
	for ; c.i < len(c.t.slots); c.i += EntryLen {
		if page := c.i / PageLen; page != checked {
			if err := c.t.check(uint64(page)); err != nil {
				return nil, false, err
			}
			checked = page
		}
		s := c.t.slots[c.i : c.i+EntryLen : c.i+EntryLen]
		if binary.LittleEndian.Uint32(s[24:]) == 0 {
			continue
		}
		c.e = ParseEntry(s)
		if c.skip != (object.BlobID{}) && !after(c.e.ID, c.skipH, c.skip) {
			continue
		}
		c.i += EntryLen
		c.ready = true
		return &c.e, true, nil
	}
	return nil, false, nil
}

// Writer writes a Base to a file. The entries must be added in the order of (hash, ID).
type Writer struct {
	f       vfs.File
	off     int64 // file offset of buf
	buf     []byte
	sums    []byte
	seed    uint64
	next    int64 // number of the next slot
	homes   uint64
	entries int64
	err     error
}

// writeStep is the size and the file alignment of a Writer's writes, and equals a huge page. If the
// file system caches such a write as one unit, the mapping uses huge pages too, and lookups have
// fewer TLB misses.
const writeStep = 2 << 20

// NewWriter returns a Writer for a base at offset off of f. entries is an upper bound on the number
// of entries that will be added.
func NewWriter(f vfs.File, off, entries int64, seed uint64) *Writer {
	homes := uint64(0)
	if entries > 0 {
		homes = uint64(entries)*fullOf/fullHomes + 1
	}
	pages := int64(homes)*int64(EntryLen)/PageLen + 2
	buf := make([]byte, 0, min(writeStep, pages*PageLen))
	return &Writer{f: f, off: off, homes: homes, seed: seed, buf: buf}
}

// Add appends an entry, which must sort after the previous one.
func (w *Writer) Add(e *Entry) {
	home, _ := bits.Mul64(e.ID.Hash(), w.homes)
	for w.next < int64(home) {
		w.put(nil)
	}
	w.put(e)
	w.entries++
}

var noEntry [EntryLen]byte

func (w *Writer) put(e *Entry) {
	if e == nil {
		w.buf = append(w.buf, noEntry[:]...)
	} else {
		w.buf = e.AppendTo(w.buf)
	}
	w.next++
	if (w.off+int64(len(w.buf)))%writeStep == 0 {
		w.flush()
	}
}

func (w *Writer) flush() {
	page := (uint64(w.next)*uint64(EntryLen) - uint64(len(w.buf))) / PageLen
	for b := w.buf; len(b) > 0; b = b[PageLen:] {
		w.sums = binary.LittleEndian.AppendUint32(w.sums, crc32c.Checksum(b[:PageLen])^pageMask(w.seed, page))
		page++
	}
	w.write(w.buf)
	w.buf = w.buf[:0]
}

func (w *Writer) write(b []byte) {
	if w.err == nil && len(b) > 0 {
		_, w.err = w.f.WriteAt(b, w.off)
	}
	w.off += int64(len(b))
}

// Err returns the first write error. After an error, nothing more is written.
func (w *Writer) Err() error { return w.err }

// Finish writes the remaining slots and the checksums, and returns the values that OpenBase needs.
func (w *Writer) Finish() (slots int64, homes uint64, entries int64, err error) {
	for w.next < int64(w.homes) || uint64(w.next)%pageSlots != 0 {
		w.put(nil)
	}
	w.flush()
	w.write(w.sums)
	return w.next, w.homes, w.entries, w.err
}
