package object

import "minikv/proto/metapb"

// LevelSealed is the level of commands that a cluster must be at before it stores sealed bytes.
const LevelSealed = 9

// Kinds of seals. The numbers are those of proto/meta.proto.
const (
	SealedByStore    = 1 // SSE-S3
	SealedByMaster   = 2 // SSE-KMS
	SealedByCustomer = 3 // SSE-C
)

// Sealed bytes are blocks of SealedBlockBytes, each with a tag of SealTagBytes behind it: 64 KiB
// together, which is also what volumes verify at once. The last block of a blob may be shorter.
const (
	SealedBlockBytes = 64<<10 - SealTagBytes
	SealTagBytes     = 16
)

// SealedLen is how long n bytes are once they are sealed.
func SealedLen(n uint64) uint64 {
	return n + SealTagBytes*((n+SealedBlockBytes-1)/SealedBlockBytes)
}

// SealableLen is how many bytes fit into n once they are sealed.
func SealableLen(n uint64) uint64 {
	const block = SealedBlockBytes + SealTagBytes
	rest := n % block
	return n/block*SealedBlockBytes + max(rest, SealTagBytes) - SealTagBytes
}

// StoredRun is how long the blobs of a run are, but the last, and all of them together, as volumes
// have them: after compression and encryption, and before erasure coding.
func StoredRun(r *metapb.Run) (blob uint32, length uint64) {
	blob, length = StreamOf(r)
	size := uint64(blob)
	if r.GetCipher() == nil || size == 0 {
		return blob, length
	}
	return uint32(SealedLen(size)), length/size*SealedLen(size) + SealedLen(length%size)
}

// RunOf is the run that is the whole body of an object, sealed or not; nil: it has none.
func RunOf(row *metapb.ObjectRow) *metapb.Run {
	if r := row.GetRun(); r != nil {
		return r
	}
	return row.GetSealed()
}

// SetRun makes a run the body of an object.
func SetRun(row *metapb.ObjectRow, r *metapb.Run) {
	if r.GetCipher() != nil {
		row.Sealed = r
		return
	}
	row.Run = r
}

// RunOfSlice is the run that a slice is of, sealed or not.
func RunOfSlice(s *metapb.Slice) *metapb.Run {
	if r := s.GetRun(); r != nil {
		return r
	}
	return s.GetSealed()
}

// NewSlice is a piece of a run.
func NewSlice(r *metapb.Run, offset, length uint64) *metapb.Slice {
	if r.GetCipher() != nil {
		return &metapb.Slice{Sealed: r, Offset: offset, Length: length}
	}
	return &metapb.Slice{Run: r, Offset: offset, Length: length}
}

// InlineBytes are the bytes of a small object as they are stored.
func InlineBytes(row *metapb.InlineRow) []byte {
	if row.GetCipher() != nil {
		return row.Sealed
	}
	return row.GetData()
}

// InlineLen is how long the row's bytes are that an object of a size has in the metadata.
func InlineLen(row *metapb.InlineRow, size uint64) uint64 {
	if row.GetCipher() != nil {
		return SealedLen(size)
	}
	return size
}

// SealedAlike says whether bytes that are sealed one way may stand where they are to be sealed the
// other: keys of customers are compared by who has them.
func SealedAlike(a, b *metapb.Seal) bool {
	return (a == nil) == (b == nil) && a.GetKind() == b.GetKind() && a.GetMaster() == b.GetMaster() && a.GetContext() == b.GetContext()
}

// HidesMD5 says that the ETag of an object is not the MD5 of its bytes.
func HidesMD5(s *metapb.Seal) bool { return s.GetKind() > SealedByStore }
