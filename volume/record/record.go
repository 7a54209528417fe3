// Package record encodes and decodes the log records of a segment: blobs, and the small control
// records that change the state of blobs or segments. Header is the main type, and Layout computes
// offsets and sizes. Start reading at record.go; payload.go encodes the data of control records.
//
// A record consists of a 64-byte header, a table of block checksums, and the data. The record and
// its data begin at multiples of the segment's alignment A. A is 8 in segments of small blobs, and
// 4,096 in segments of large blobs, which are written with direct I/O:
//
//	0        64                   D = up(64 + 4n, A)        D + length    up(D + length, A)
//	| header | table: n x u32     | zeros | data            | zeros       |
//
// Here up(x, A) rounds x up to a multiple of A, n is the number of 64 KiB blocks of the data, and
// table[i] is the masked CRC32C of block i.
//
// The header is little-endian:
//
//	 0  u32  CRC32C of bytes 4 to 63, masked
//	 4  u8   type
//	 5  u8   flags
//	 6  u16  length of the header: 64
//	 8  16B  blob ID; zero in control records
//	24  u64  cluster epoch
//	32  u64  shard epoch
//	40  u64  sequence number: increases with every record of the volume and never repeats
//	48  u32  length of the data in bytes, at most 8 MiB
//	52  u32  zero
//	56  u64  durable_to: the offset up to which the segment was synced when the record was written
//
// Invariants:
//
//  1. A stored checksum is the plain CRC32C XOR Mask(segment seed, record offset, blob ID). The
//     mask of a block also depends on the block's number. A record that was copied, moved, or left
//     over from an earlier use of the file is therefore never mistaken for a record of this
//     segment.
//  2. A record never changes after it is written. Later records change the state of a blob.
//  3. The state of a blob is the highest state that any record gives it, in the order prepared,
//     committed, dropped. Records may therefore be read in any order, and more than once.
package record

import (
	"encoding/binary"

	"minikv/internal/digest/crc32c"
	"minikv/internal/errs"
	"minikv/internal/object"
)

// Sizes in bytes.
const (
	HeaderLen = 64
	// BlockLen is the amount of data that one checksum covers. It is small enough for range reads, and
	// large enough that the checksums take negligible space.
	BlockLen = 64 << 10
	// DataMax is the size of the largest blob. It limits the memory that a reader needs.
	DataMax   = 8 << 20
	BlocksMax = DataMax / BlockLen
)

// Type is the type of a record.
type Type uint8

// The record types. The values are stored on disk and must not change.
const (
	// A Blob record holds the data of a prepared blob.
	Blob Type = 1
	// A Commit record lists the IDs of blobs whose run was published.
	Commit Type = 2
	// An Abort record lists the IDs of blobs that their writer has abandoned.
	Abort Type = 3
	// A Tombstone record lists the IDs of blobs whose run was deleted.
	Tombstone Type = 4
	// A Mark record has no data. Its DurableTo proves that the records before it were synced.
	Mark Type = 5
	// A Seal record lists the offsets at which other segments end.
	Seal    Type = 6
	typeEnd Type = 7
)

var typeNames = [typeEnd]string{"none", "blob", "commit", "abort", "tombstone", "mark", "seal"}

func (t Type) String() string {
	if t < typeEnd {
		return typeNames[t]
	}
	return "unknown"
}

// Flags is the set of flag bits in a record header.
type Flags uint8

// The flags of a record header.
const (
	// Committed is set on the copy of a blob that was already committed when it was copied.
	Committed Flags = 1 << 0
	// Clean is set on a Mark record that was written because the volume was being closed.
	Clean    Flags = 1 << 1
	flagsAll       = Committed | Clean
)

// Header is the decoded header of a record. The package comment describes its fields.
type Header struct {
	Type      Type
	Flags     Flags
	ID        object.BlobID
	Epochs    object.Epochs
	Sequence  uint64
	Length    uint32
	DurableTo uint64
}

// CRC returns the plain (unmasked) CRC32C of b.
func CRC(b []byte) uint32 { return crc32c.Checksum(b) }

// UpdateCRC returns the result of adding the bytes of b to the plain CRC32C crc.
func UpdateCRC(crc uint32, b []byte) uint32 { return crc32c.Update(crc, b) }

// Mask returns the value that is XORed with the checksums of the record at offset off in the
// segment with the given seed.
func Mask(seed, off uint64, id object.BlobID) uint32 {
	h := mix(seed ^ off)
	h = mix(h ^ binary.LittleEndian.Uint64(id[0:8]))
	h = mix(h ^ binary.LittleEndian.Uint64(id[8:16]))
	return uint32(h >> 32)
}

func mix(h uint64) uint64 {
	h ^= h >> 32
	h *= 0xD6E8FEB86659FD93
	h ^= h >> 32
	h *= 0xD6E8FEB86659FD93
	h ^= h >> 32
	return h
}

// BlockMask derives the mask for the checksum of block i from the mask of its record.
func BlockMask(mask uint32, i int) uint32 { return mask + uint32(i+1)*0x9E3779B1 }

// Blocks returns the number of checksum blocks that length bytes of data occupy.
func Blocks(length int) int { return (length + BlockLen - 1) / BlockLen }

// Layout computes the offsets and sizes of records for the alignment of a segment.
type Layout struct {
	Align int // in bytes; a power of two
}

func (l Layout) up(n int) int { return (n + l.Align - 1) &^ (l.Align - 1) }

// DataOff returns the offset of the data from the start of a record with length bytes of data.
func (l Layout) DataOff(length int) int { return l.up(HeaderLen + 4*Blocks(length)) }

// Size returns the total size of a record with length bytes of data, including its padding.
func (l Layout) Size(length int) int { return l.up(l.DataOff(length) + length) }

// Put encodes h into b[:HeaderLen], for a record at offset off in the segment with the given seed.
func (h *Header) Put(b []byte, seed, off uint64) {
	b = b[:HeaderLen]
	b[4], b[5] = byte(h.Type), byte(h.Flags)
	binary.LittleEndian.PutUint16(b[6:], HeaderLen)
	copy(b[8:24], h.ID[:])
	binary.LittleEndian.PutUint64(b[24:], h.Epochs.Cluster)
	binary.LittleEndian.PutUint64(b[32:], h.Epochs.Shard)
	binary.LittleEndian.PutUint64(b[40:], h.Sequence)
	binary.LittleEndian.PutUint32(b[48:], h.Length)
	binary.LittleEndian.PutUint32(b[52:], 0)
	binary.LittleEndian.PutUint64(b[56:], h.DurableTo)
	binary.LittleEndian.PutUint32(b, CRC(b[4:])^Mask(seed, off, h.ID))
}

// Parse decodes the header of the record at offset off in the segment with the given seed. ok is
// false if b holds no header or a damaged header.
func Parse(b []byte, seed, off uint64) (h Header, ok bool) {
	if len(b) < HeaderLen || b[4] == 0 || binary.LittleEndian.Uint16(b[6:]) != HeaderLen {
		return Header{}, false
	}
	b = b[:HeaderLen]
	id := object.BlobID(b[8:24])
	if CRC(b[4:])^Mask(seed, off, id) != binary.LittleEndian.Uint32(b) {
		return Header{}, false
	}
	h = Header{
		Type: Type(b[4]), Flags: Flags(b[5]), ID: id,
		Epochs:    object.Epochs{Cluster: binary.LittleEndian.Uint64(b[24:]), Shard: binary.LittleEndian.Uint64(b[32:])},
		Sequence:  binary.LittleEndian.Uint64(b[40:]),
		Length:    binary.LittleEndian.Uint32(b[48:]),
		DurableTo: binary.LittleEndian.Uint64(b[56:]),
	}
	return h, h.Length <= DataMax
}

// Check returns errs.Unsupported if the header has a type or flags that this release does not know.
func (h *Header) Check() error {
	if h.Type >= typeEnd || h.Flags&^flagsAll != 0 {
		return errs.E("record.Check", errs.Unsupported, "record type %d with flags %#x is newer than this program, which knows types up to %d", h.Type, h.Flags, typeEnd-1)
	}
	return nil
}

// PutTable masks the plain block checksums crcs and writes them to b.
func PutTable(b []byte, crcs []uint32, mask uint32) {
	for i, c := range crcs {
		binary.LittleEndian.PutUint32(b[4*i:], c^BlockMask(mask, i))
	}
}

// TableEntry returns the plain checksum of block i from a stored, masked checksum table.
func TableEntry(table []byte, i int, mask uint32) uint32 {
	return binary.LittleEndian.Uint32(table[4*i:]) ^ BlockMask(mask, i)
}

// Verify checks data, which begins at block number first, against the stored checksum table. Only
// the last block of a blob may be incomplete. Verify returns the number of the first damaged block,
// or -1 if all are intact.
func Verify(data, table []byte, first int, mask uint32) (bad int) {
	for i := first; len(data) > 0; i++ {
		n := min(BlockLen, len(data))
		if CRC(data[:n]) != TableEntry(table, i, mask) {
			return i
		}
		data = data[n:]
	}
	return -1
}

// Sums appends the plain checksums of the blocks of the concatenated buffers to crcs.
func Sums(crcs []uint32, data [][]byte) []uint32 {
	crc, room := uint32(0), BlockLen
	for _, b := range data {
		for len(b) > 0 {
			n := min(room, len(b))
			crc = UpdateCRC(crc, b[:n])
			b = b[n:]
			if room -= n; room == 0 {
				crcs = append(crcs, crc)
				crc, room = 0, BlockLen
			}
		}
	}
	if room < BlockLen {
		crcs = append(crcs, crc)
	}
	return crcs
}
