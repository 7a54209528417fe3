package object

import (
	"crypto/sha256"
	"encoding/binary"

	"minikv/proto/metapb"
)

// seenBytes is how much of the digest is kept: enough that nobody finds another row with the same.
const seenBytes = 16

// Seen is a digest of all that may allow something with an object: its version, owner,
// ACL and tags. A command that names it takes no effect on an object that is another
// since it was looked at.
func Seen(row *metapb.ObjectRow) []byte {
	var b []byte
	text := func(s string) {
		b = binary.AppendUvarint(b, uint64(len(s)))
		b = append(b, s...)
	}
	text(string(row.GetVersion()))
	text(row.GetOwner())
	if acl := row.GetAcl(); acl != nil { // an empty one is not private
		b = binary.AppendUvarint(b, uint64(1+len(acl.Grants)))
	} else {
		b = append(b, 0)
	}
	for _, g := range row.GetAcl().GetGrants() {
		text(g.Id)
		b = binary.AppendUvarint(b, uint64(g.Group))
		b = binary.AppendUvarint(b, uint64(g.Permission))
	}
	for _, t := range row.GetTags() {
		text(t.Name)
		text(t.Value)
	}
	sum := sha256.Sum256(b)
	return sum[:seenBytes]
}
