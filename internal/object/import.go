package object

import (
	"io"

	"minikv/proto/metapb"
)

// ImportedVersion is a version or delete marker of another store, which keeps its id, time and ETag
// in this one.
type ImportedVersion struct {
	// Row has Uuid or NullVersion, DeleteMarker, Size, Etag, EtagParts, Parts, ModifiedMs, Checksum,
	// Attributes, Tags and Lock, and the Kind and Context of Seal.
	Row *metapb.ObjectRow
	// Parts has the Number, Offset, Size and Checksums of each part of a multipart object.
	Parts []*metapb.PartRow
	// KMSKey is the name of the SSE-KMS key, or "" for the store's default key.
	KMSKey string
	// ETagIsMD5 is true if the ETag can be verified against the data or its parts.
	ETagIsMD5 bool
	// Open returns a range of the plain data. It is called for one range at a time, with rising
	// offsets, so a stream can be the source. It is not called for an empty range, or for a version
	// that an earlier import has written.
	Open func(offset, length int64) (io.ReadCloser, error)
}

// IsImport reports whether a command writes or discards imported versions.
func IsImport(c *metapb.Command) bool { return c.GetImport() != nil || c.GetDiscardImport() != nil }

// HasMD5ETag reports whether an object's ETag can be computed from its data or its parts.
func HasMD5ETag(row *metapb.ObjectRow) bool { return !row.GetOpaqueEtag() && !HidesMD5(row.GetSeal()) }

// IsSplit reports whether an object is stored in parts that clients do not see, because another
// store has accepted more than PartBytesMax in one request.
func IsSplit(row *metapb.ObjectRow) bool { return len(row.GetBodyId()) > 0 && row.Parts == 0 }
