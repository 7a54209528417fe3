package object

import (
	"encoding/binary"
	"hash/crc32"

	"minikv/proto/metapb"
)

// OriginDocument is the name of the bucket document that configures the bucket's origin.
const OriginDocument = "origin"

// OriginVersion returns the version of an object that has not yet been copied from its bucket's
// origin. The version is older than all versions that this store writes, and it changes with the
// object's ETag at the origin.
func OriginVersion(etag string) []byte {
	return binary.BigEndian.AppendUint32(make([]byte, VersionLen-4), crc32.ChecksumIEEE([]byte(etag)))
}

// AtOrigin reports whether a row describes an object that has not yet been copied from its bucket's
// origin. The version of such a row has the commit index 0, which no Raft entry has.
func AtOrigin(row *metapb.ObjectRow) bool {
	return len(row.GetVersion()) == VersionLen && binary.BigEndian.Uint64(row.Version) == 0
}
