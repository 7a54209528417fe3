package index

import (
	"encoding/binary"
	"math/bits"

	"minikv/internal/object"
)

// tags holds one byte for each slot of a Base, with the distance of the slot's entry from its home
// slot and four bits of its hash. One load thus examines eight slots without unpredictable
// branches. A miss usually touches no slot, and a hit touches one. Tags exist only in memory, and
// are computed when a page is first verified.
//
//	bits 4..7  0 for an empty slot, else 1 + the distance from the home slot, at most 15
//	bits 0..3  the lowest bits of the hash
type tags []byte

const (
	tagSlots   = 8 // number of tags that one load examines
	tagLows    = 0x0101010101010101
	tagHighs   = 0x8080808080808080
	tagNibbles = 0x0f0f0f0f0f0f0f0f
	tagReach   = 16
	// tagDistancesFirst holds, for each of the eight slots that start at a home slot, the distance
	// field that an entry with that home would have there. tagDistancesSecond holds the same for the
	// next eight slots, of which the last two share the maximum value 15.
	tagDistancesFirst  = 0x0807060504030201
	tagDistancesSecond = 0x0f0f0e0d0c0b0a09
)

// newTags returns empty tags for the given number of slots, plus padding so that a lookup can read
// past the last slot.
func newTags(slots int64) tags { return make(tags, slots+tagReach) }

// find searches the tagReach slots that start at home for a tag that matches the home slot and
// hash. at is the distance from home to the first match, or -1 if there is none. In that case,
// conclusive reports whether the entry cannot be in a later slot either.
func (t tags) find(home, hash uint64) (at int, conclusive bool) {
	if at, conclusive = t.findInWord(home, hash, tagDistancesFirst); at >= 0 || conclusive {
		return at, conclusive
	}
	if at, conclusive = t.findInWord(home+tagSlots, hash, tagDistancesSecond); at >= 0 {
		return at + tagSlots, false
	}
	return -1, conclusive
}

// findInWord is like find for the eight tags that start at slot. distances holds the distance field
// that a matching entry would have in each of them.
//
// Entries are sorted by home slot. An entry that lies n slots after the home of the searched key
// has the same home if its distance is n, and an earlier home if its distance is greater. If its
// distance is smaller or the slot is empty, no entry with the key's home can follow.
func (t tags) findInWord(slot, hash, distances uint64) (at int, conclusive bool) {
	w := binary.LittleEndian.Uint64(t[slot : slot+tagSlots])
	// The top bit of each byte of less stays set unless the tag's distance is smaller than expected.
	less := ((w>>4)&tagNibbles | tagHighs) - distances
	x := w ^ (distances<<4 | (hash&15)*tagLows)
	// same has the top bit set in each byte that is zero in x, that is, for each matching tag.
	same := ^((x&^tagHighs + ^uint64(tagHighs)) | x) & tagHighs
	if same != 0 {
		return bits.TrailingZeros64(same) / 8, false
	}
	return -1, less&tagHighs != tagHighs
}

// fill computes the tags for the bytes of verified slots. first is the number of the first of those
// slots.
func (t tags) fill(slots []byte, first, homes uint64) {
	for i := 0; i < len(slots); i += EntryLen {
		s, slot := slots[i:i+EntryLen], first+uint64(i/EntryLen)
		if binary.LittleEndian.Uint32(s[24:]) == 0 {
			t[slot] = 0
			continue
		}
		h := object.HashWords(binary.BigEndian.Uint64(s), binary.BigEndian.Uint64(s[8:]))
		home, _ := bits.Mul64(h, homes)
		t[slot] = byte(min(slot-home+1, 15)<<4 | h&15)
	}
}
