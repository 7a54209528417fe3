package object

import "minikv/proto/metapb"

// Kinds of server-side encryption (metapb.Seal). The numbers are those of proto/meta_common.proto.
const (
	SealedByStore    = 1 // SSE-S3
	SealedByMaster   = 2 // SSE-KMS
	SealedByCustomer = 3 // SSE-C
)

// Encrypted data consists of blocks of SealedBlockBytes, each followed by an authentication tag of
// SealTagBytes. Together they are 64 KiB, the unit that volumes verify. The last block of a blob
// may be shorter.
const (
	SealedBlockBytes = 64<<10 - SealTagBytes
	SealTagBytes     = 16
)

// SealedLen returns the length of n bytes after encryption.
func SealedLen(n uint64) uint64 {
	return n + SealTagBytes*((n+SealedBlockBytes-1)/SealedBlockBytes)
}

// SealableLen returns the largest number of plaintext bytes that fit into n bytes when encrypted.
func SealableLen(n uint64) uint64 {
	const block = SealedBlockBytes + SealTagBytes
	rest := n % block
	return n/block*SealedBlockBytes + max(rest, SealTagBytes) - SealTagBytes
}

// StoredRun returns the size of each blob of a run except the last, and the total size of all its
// blobs. Both are measured after compression and encryption, and before erasure coding.
func StoredRun(r *metapb.Run) (blob uint32, length uint64) {
	blob, length = StreamOf(r)
	size := uint64(blob)
	if r.GetCipher() == nil || size == 0 {
		return blob, length
	}
	return uint32(SealedLen(size)), length/size*SealedLen(size) + SealedLen(length%size)
}

// RunOf returns the run, encrypted or not, that holds the whole body of an object. It returns nil
// if the object is not stored as a single run.
func RunOf(row *metapb.ObjectRow) *metapb.Run {
	if r := row.GetRun(); r != nil {
		return r
	}
	return row.GetSealed()
}

// SetRun makes r the body of an object, in the field for encrypted or for unencrypted runs.
func SetRun(row *metapb.ObjectRow, r *metapb.Run) {
	if r.GetCipher() != nil {
		row.Sealed = r
		return
	}
	row.Run = r
}

// RunOfSlice returns the run, encrypted or not, that a slice refers to.
func RunOfSlice(s *metapb.Slice) *metapb.Run {
	if r := s.GetRun(); r != nil {
		return r
	}
	return s.GetSealed()
}

// NewSlice returns a slice that refers to a byte range of a run.
func NewSlice(r *metapb.Run, offset, length uint64) *metapb.Slice {
	if r.GetCipher() != nil {
		return &metapb.Slice{Sealed: r, Offset: offset, Length: length}
	}
	return &metapb.Slice{Run: r, Offset: offset, Length: length}
}

// InlineBytes returns the stored bytes of an inline object, which may be encrypted.
func InlineBytes(row *metapb.InlineRow) []byte {
	if row.GetCipher() != nil {
		return row.Sealed
	}
	return row.GetData()
}

// InlineLen returns the expected length of InlineBytes(row) for an object of the given size.
func InlineLen(row *metapb.InlineRow, size uint64) uint64 {
	if row.GetCipher() != nil {
		return SealedLen(size)
	}
	return size
}

// SealedAlike reports whether two encryption settings are the same, so that a copy can share the
// data of its source. It does not compare SSE-C keys: the gateway, which has them, must do that.
func SealedAlike(a, b *metapb.Seal) bool {
	return (a == nil) == (b == nil) && a.GetKind() == b.GetKind() && a.GetMaster() == b.GetMaster() && a.GetContext() == b.GetContext()
}

// HidesMD5 reports whether an object with this encryption has an ETag that is not the MD5 of its
// data. That is true of SSE-KMS and SSE-C.
func HidesMD5(s *metapb.Seal) bool { return s.GetKind() > SealedByStore }
