package pairing

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/proto"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

// VersionOf returns the fields of a version that a standby copies, other than its data and headers.
func VersionOf(o *metapb.ObjectRow) *metapb.ReplicaVersion {
	return &metapb.ReplicaVersion{
		Version: o.Version, NullVersion: o.NullVersion, DeleteMarker: o.DeleteMarker, Etag: o.Etag, EtagParts: o.EtagParts,
		ModifiedMs: o.ModifiedMs, ReplacedMs: o.ReplacedMs, ExpiresMs: o.ExpiresMs, Checksum: o.Checksum, Tags: o.Tags,
		Lock: o.Lock, StorageClass: o.Attributes.GetStorageClass(), Amended: o.Amended,
		Uuid: o.Uuid, OpaqueEtag: o.OpaqueEtag, Split: object.IsSplit(o),
	}
}

// OtherContent is the result of Differs for two different objects that have the same version id,
// which can happen after a rollback.
const OtherContent = "content"

// Differs returns the name of a property in which two copies of a version differ, or "" if they are
// equal.
func Differs(a, b *metapb.ObjectRow) string {
	switch {
	case a.DeleteMarker != b.DeleteMarker || a.NullVersion != b.NullVersion || a.Size != b.Size || a.ModifiedMs != b.ModifiedMs,
		!bytes.Equal(a.Etag, b.Etag) || a.EtagParts != b.EtagParts || !proto.Equal(a.Checksum, b.Checksum) || !bytes.Equal(a.Uuid, b.Uuid):
		return OtherContent
	case !SameTags(a, b):
		return "tags"
	case !proto.Equal(a.Lock, b.Lock):
		return "lock"
	case a.Attributes.GetStorageClass() != b.Attributes.GetStorageClass():
		return "storage class"
	case proto.Size(a.Attributes)+proto.Size(b.Attributes) > 0 && !proto.Equal(a.Attributes, b.Attributes):
		return "headers"
	}
	return ""
}

// SameTags reports whether two versions have the same tags.
func SameTags(a, b *metapb.ObjectRow) bool {
	return slices.EqualFunc(a.Tags, b.Tags, func(x, y *metapb.Pair) bool { return x.Name == y.Name && x.Value == y.Value })
}

// LastChange returns the term and stamp (log position) at which a version was written or last
// amended, for example by a change of its tags or lock.
func LastChange(o *metapb.ObjectRow) []byte {
	if bytes.Compare(o.Amended, o.Version) > 0 {
		return o.Amended
	}
	return o.Version
}
