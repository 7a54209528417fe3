package index

import "sync/atomic"

// partFilter is a Bloom filter of the hashes in one part of a Table. A query reads one word and
// takes no lock, so lookups of entries in the Base can skip the overlay cheaply. Bits are set under
// the part's lock during an insert, and are never cleared. A part that never had entries has no
// filter.
//
// The filter has blocks of 64 bits and sets three bits for each entry. A block has at most 3.2
// entries on average, which gives a false positive rate of about 1 in 150.
type partFilter struct {
	words []atomic.Uint64
	shift uint
}

// homesPerFilterWord is the number of a part's home slots that share one word of its Bloom filter.
const homesPerFilterWord = 4

// newPartFilter returns an empty Bloom filter for a part with 1 << bits home slots.
func newPartFilter(bits uint) *partFilter {
	return &partFilter{words: make([]atomic.Uint64, 1<<bits/homesPerFilterWord), shift: 64 - bits + 2}
}

// word returns the filter word for a hash. The high bits that select the home slot also select the
// word, while the lowest bits of the hash select the bits within it.
func (m *partFilter) word(hash uint64) *atomic.Uint64 { return &m.words[hash<<partBits>>m.shift] }

func filterBits(hash uint64) uint64 { return 1<<(hash&63) | 1<<(hash>>6&63) | 1<<(hash>>12&63) }

func (m *partFilter) add(hash uint64) { m.word(hash).Or(filterBits(hash)) }

func (m *partFilter) has(hash uint64) bool {
	b := filterBits(hash)
	return m.word(hash).Load()&b == b
}
