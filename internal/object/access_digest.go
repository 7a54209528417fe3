package object

import (
	"crypto/sha256"
	"encoding/binary"

	"minikv/proto/metapb"
)

// seenBytes is the length to which Seen truncates its SHA-256. It is long enough that finding
// another row with the same digest is infeasible.
const seenBytes = 16

// Seen returns a digest of everything in an object's row that authorization can depend on: the
// version, owner, ACL and tags. A command that carries the digest has no effect if any of these has
// changed since the gateway read the row.
func Seen(row *metapb.ObjectRow) []byte {
	var b []byte
	text := func(s string) {
		b = binary.AppendUvarint(b, uint64(len(s)))
		b = append(b, s...)
	}
	text(string(row.GetVersion()))
	text(row.GetOwner())
	if acl := row.GetAcl(); acl != nil { // an ACL without grants differs from none, which means private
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
