package pairing

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/proto"

	"minikv/proto/metapb"
)

// VersionOf returns what a standby takes over from a version, beside its data and headers.
func VersionOf(o *metapb.ObjectRow) *metapb.ReplicaVersion {
	return &metapb.ReplicaVersion{
		Version: o.Version, NullVersion: o.NullVersion, DeleteMarker: o.DeleteMarker, Etag: o.Etag, EtagParts: o.EtagParts,
		ModifiedMs: o.ModifiedMs, ReplacedMs: o.ReplacedMs, ExpiresMs: o.ExpiresMs, Checksum: o.Checksum, Tags: o.Tags,
		Lock: o.Lock, StorageClass: o.Attributes.GetStorageClass(), Amended: o.Amended,
	}
}

// OtherContent is what Differs returns for two objects that only share their version id, as after a
// rollback.
const OtherContent = "content"

// Differs names a property in which two copies of a version differ; "": they are equal.
func Differs(a, b *metapb.ObjectRow) string {
	switch {
	case a.DeleteMarker != b.DeleteMarker || a.NullVersion != b.NullVersion || a.Size != b.Size || a.ModifiedMs != b.ModifiedMs,
		!bytes.Equal(a.Etag, b.Etag) || a.EtagParts != b.EtagParts || !proto.Equal(a.Checksum, b.Checksum):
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

// LastChange returns the term and stamp at which a version was written or last amended.
func LastChange(o *metapb.ObjectRow) []byte {
	if bytes.Compare(o.Amended, o.Version) > 0 {
		return o.Amended
	}
	return o.Version
}
