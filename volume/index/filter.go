package index

import (
	"encoding/binary"
	"math"

	"github.com/bits-and-blooms/bloom/v3"

	"minikv/internal/digest/crc32c"
	"minikv/internal/errs"
	"minikv/internal/object"
)

// Filter is a Bloom filter of blob IDs. Its results must never be used as proof that a blob may be
// dropped. One goroutine fills it with Add, after which any number of goroutines may query it. Its
// encoding is:
//
//	0         4      5   8       12      16     24        32
//	| "mkvf"  | ver  | k | words | crc   | seed | entries | words x u64 |
//	| 4 B     | u8   |u24| u32   | u32   | u64  | u64     |
//
// Numbers are little-endian, and crc is the CRC32C of all other bytes. The k bits of an ID are the
// locations that bits-and-blooms/bloom computes for the 24 bytes of the seed and the ID.
type Filter struct {
	bits    *bloom.BloomFilter
	words   []uint64
	k       uint
	seed    uint64
	entries uint64
}

const (
	filterMagic   = "mkvf"
	filterVersion = 1
	filterHeadLen = 32
	filterKMax    = 32
	// FilterLenMax is the maximum size in bytes of a marshaled Filter from NewFilter. It holds 875,000
	// IDs at a false positive rate of 1 %. More IDs raise that rate, not the size.
	FilterLenMax = 1 << 20
	// The filter of an index table has tableFilterBits bits for each entry and tableFilterK hash
	// functions, which gives a false positive rate of 1 in 47.
	tableFilterBits, tableFilterK = 8, 5
	tableFilterMax                = 1 << 34 // maximum size in bytes of an index table's filter
)

// NewFilter returns an empty filter that is sized for the given number of IDs. wrong is the desired
// false positive rate, between 0 and 1. Filters with different seeds have different false
// positives.
func NewFilter(ids int64, wrong float64, seed uint64) *Filter {
	n := uint(max(ids, 1))
	m, _ := bloom.EstimateParameters(n, wrong)
	words := min((m+63)/64, (FilterLenMax-filterHeadLen)/8)
	k := uint(math.Round(math.Ln2 * float64(words*64) / float64(n)))
	return newFilter(make([]uint64, words), min(max(k, 1), filterKMax), seed, 0)
}

// NewTableFilter returns an empty filter for all IDs of an index table. It uses one byte for each
// ID, and is not limited to FilterLenMax.
func NewTableFilter(ids int64, seed uint64) *Filter {
	return newFilter(make([]uint64, max(ids, 1)*tableFilterBits/64+1), tableFilterK, seed, 0)
}

func newFilter(words []uint64, k uint, seed, entries uint64) *Filter {
	return &Filter{bits: bloom.From(words, k), words: words, k: k, seed: seed, entries: entries}
}

func (f *Filter) key(id object.BlobID) (b [8 + object.BlobIDLen]byte) {
	binary.LittleEndian.PutUint64(b[:], f.seed)
	copy(b[8:], id[:])
	return b
}

// Add adds id to the filter.
func (f *Filter) Add(id object.BlobID) {
	b := f.key(id)
	f.bits.Add(b[:])
	f.entries++
}

// Lacks reports whether id was definitely not added to the filter.
func (f *Filter) Lacks(id object.BlobID) bool {
	b := f.key(id)
	return !f.bits.Test(b[:])
}

// Bytes returns the memory size of the filter's bits.
func (f *Filter) Bytes() int64 { return int64(len(f.words)) * 8 }

// Entries returns the number of IDs that were added.
func (f *Filter) Entries() uint64 { return f.entries }

// MarshalBinary encodes the filter. The result has at most FilterLenMax bytes, unless the filter is
// from NewTableFilter. The error is always nil.
func (f *Filter) MarshalBinary() ([]byte, error) {
	b := make([]byte, 0, filterHeadLen+8*len(f.words))
	b = append(b, filterMagic...)
	b = binary.LittleEndian.AppendUint32(b, filterVersion|uint32(f.k)<<8)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(f.words)))
	b = binary.LittleEndian.AppendUint32(b, 0)
	b = binary.LittleEndian.AppendUint64(b, f.seed)
	b = binary.LittleEndian.AppendUint64(b, f.entries)
	for _, w := range f.words {
		b = binary.LittleEndian.AppendUint64(b, w)
	}
	binary.LittleEndian.PutUint32(b[12:], filterSum(b))
	return b, nil
}

func filterSum(b []byte) uint32 {
	sum := checksum(0, b[:12])
	return checksum(sum, b[16:])
}

// ParseFilter decodes the output of MarshalBinary. It returns errs.Unsupported for a newer version,
// and errs.Invalid for any other invalid input.
func ParseFilter(b []byte) (*Filter, error) { return parseFilter(b, FilterLenMax) }

// ParseTableFilter is like ParseFilter, but accepts filters larger than FilterLenMax.
func ParseTableFilter(b []byte) (*Filter, error) { return parseFilter(b, tableFilterMax) }

func parseFilter(b []byte, most int) (*Filter, error) {
	const op = "index.ParseFilter"
	if len(b) < filterHeadLen || len(b) > most || string(b[:4]) != filterMagic {
		return nil, errs.E(op, errs.Invalid, "invalid filter size: %d bytes", len(b))
	}
	if binary.LittleEndian.Uint32(b[12:]) != filterSum(b) {
		return nil, errs.E(op, errs.Invalid, "the filter fails its checksum")
	}
	if b[4] != filterVersion {
		return nil, errs.E(op, errs.Unsupported, "filter of version %d; this program reads version %d", b[4], filterVersion)
	}
	k, n := uint(binary.LittleEndian.Uint32(b[4:])>>8), int64(binary.LittleEndian.Uint32(b[8:]))
	if k < 1 || k > filterKMax || n < 1 || int64(len(b)) != filterHeadLen+8*n {
		return nil, errs.E(op, errs.Invalid, "a filter of %d bytes with %d locations and %d words", len(b), k, n)
	}
	words := make([]uint64, n)
	for i := range words {
		words[i] = binary.LittleEndian.Uint64(b[filterHeadLen+8*i:])
	}
	return newFilter(words, k, binary.LittleEndian.Uint64(b[16:]), binary.LittleEndian.Uint64(b[24:])), nil
}

func checksum(sum uint32, b []byte) uint32 { return crc32c.Update(sum, b) }
