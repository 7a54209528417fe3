package index

import (
	"encoding/binary"
	"math/bits"
	"runtime"
	"runtime/debug"

	"minikv/internal/object"
)

// GetAll looks up many IDs and stores the entry for ids[i] in got[i], with State 0 if there is
// none. It is faster than separate calls of Get, because the CPU overlaps the memory accesses. An
// error means that the base is damaged or cannot be read, and the contents of got are then
// undefined.
func (x *Index) GetAll(ids []object.BlobID, got []Entry) error {
	for len(ids) > 0 {
		n := min(len(ids), batchLen)
		if err := x.getBatch(ids[:n], got[:n]); err != nil {
			return err
		}
		ids, got = ids[n:], got[n:]
	}
	return nil
}

// batchLen is the number of IDs that GetAll looks up together. It exceeds the number of memory
// loads that a CPU can have outstanding, but a batch still fits in the L1 cache.
const batchLen = 64

func (x *Index) getBatch(ids []object.BlobID, got []Entry) error {
	l := x.levels.Load()
	var keys [batchLen]key
	var slots [batchLen]uint64
	for i := range ids {
		keys[i], slots[i] = keyOf(&ids[i]), slotUnknown
	}
	if l.base != nil && l.base.entries > 0 {
		for i := range ids {
			slots[i] = l.base.slotOf(&keys[i])
		}
	}
	if err := l.base.loadAll(keys[:len(ids)], slots[:], got); err != nil {
		return err
	}
	for i := range ids {
		above := l.overlay.mayContain(keys[i].h) || (l.frozen != nil && l.frozen.mayContain(keys[i].h))
		if slots[i] != slotUnknown && !above && (got[i].lengthState == 0 || !x.isDead(got[i].Segment)) {
			continue
		}
		var err error
		if got[i], _, err = x.Get(ids[i]); err != nil {
			return err
		}
	}
	return nil
}

// slotOf returns these values if it cannot name a slot.
const (
	slotUnknown = ^uint64(0)     // the tags are inconclusive, so a full lookup is needed
	slotNone    = ^uint64(0) - 1 // there is no such entry
)

// slotOf returns the first slot whose tag matches k, or slotNone or slotUnknown.
func (t *Base) slotOf(k *key) uint64 {
	home, _ := bits.Mul64(k.h, t.homes)
	if !t.verified(home/pageSlots) || !t.verified((home+tagReach-1)/pageSlots) {
		return slotUnknown
	}
	at, conclusive := t.tags.find(home, k.h)
	switch {
	case at >= 0:
		return home + uint64(at)
	case conclusive:
		return slotNone
	}
	return slotUnknown
}

// loadAll copies the entry in slots[i] to got[i]. If that entry does not belong to keys[i], it sets
// slots[i] to slotUnknown.
func (t *Base) loadAll(keys []key, slots []uint64, got []Entry) (err error) {
	old := debug.SetPanicOnFault(true)
	defer func() {
		debug.SetPanicOnFault(old)
		if r := recover(); r != nil {
			err = t.faultError("index.Get", r)
		}
		runtime.KeepAlive(t)
	}()
	for i := range keys {
		if slots[i] >= slotNone {
			got[i] = Entry{}
			continue
		}
		s := t.slots[slots[i]*uint64(EntryLen):][:EntryLen]
		loadEntry(&got[i], s)
		if binary.LittleEndian.Uint64(s) != keys[i].lo || binary.LittleEndian.Uint64(s[8:]) != keys[i].hi {
			slots[i] = slotUnknown
		}
	}
	return nil
}
