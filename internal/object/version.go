package object

import (
	"encoding/binary"
	"encoding/hex"
	"uuid"

	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// NullVersion is the version id by which clients address the null version of a key.
const NullVersion = "null"

// VersionLen is the length of a version in bytes. A version is a stamp, that is, a position in the
// Raft log: the commit index (8 bytes, big-endian), the command in that entry (2), and the
// operation in that command (2). Later versions are greater in byte order.
const VersionLen = 12

// Versioned is a message that describes one version, such as an ObjectRow or a ChangeRow.
type Versioned interface {
	GetVersion() []byte
	GetNullVersion() bool
	GetUuid() []byte
}

// VersionID returns the id by which clients know a version: "null", the UUID of an imported
// version, or the hexadecimal stamp. No other text names the version, so that a policy condition on
// the id cannot be evaded.
func VersionID(v Versioned) string {
	if u := v.GetUuid(); len(u) == UUIDLen {
		return uuid.UUID(u).String()
	}
	return VersionText(v.GetVersion(), v.GetNullVersion())
}

// CheckVersionID returns errs.Invalid unless s is in a format of VersionID.
func CheckVersionID(s string) error {
	if _, ok := ParseUUID(s); ok {
		return nil
	}
	_, _, err := ParseVersion(s)
	return err
}

// UUIDLen is the length of the UUID of an imported version, in bytes.
const UUIDLen = 16

// ParseUUID parses a version id that is a UUID in lower case, with hyphens.
func ParseUUID(s string) (id []byte, ok bool) {
	if len(s) != 2*UUIDLen+4 {
		return nil, false
	}
	parsed, err := uuid.Parse(s)
	if err != nil || parsed.String() != s {
		return nil, false
	}
	return parsed[:], true
}

// VersionText formats the id of a version without a UUID: 24 lower-case hexadecimal digits, or
// "null".
func VersionText(version []byte, null bool) string {
	if null {
		return NullVersion
	}
	return hex.EncodeToString(version)
}

// ParseVersion parses a version id that is not a UUID. It returns errs.Invalid unless s is exactly
// in the format of VersionText.
func ParseVersion(s string) (version []byte, null bool, err error) {
	if s == NullVersion {
		return nil, true, nil
	}
	b, err := hex.DecodeString(s)
	if err != nil || len(b) != VersionLen || hex.EncodeToString(b) != s {
		return nil, false, errs.E("object.ParseVersion", errs.Invalid, BadVersion)
	}
	return b, false, nil
}

// TermMax is the highest term of a primary bucket and its standby. The term increases when the
// standby takes over; it is unrelated to Raft terms.
const TermMax = 1<<16 - 1

// TermOf returns the term of the primary and standby pair in which a version was written. The term
// is in the version's first two bytes, which no commit index uses. It is 0 in a bucket that has
// never exchanged roles with a standby.
func TermOf(version []byte) uint32 {
	if len(version) != VersionLen {
		return 0
	}
	return uint32(binary.BigEndian.Uint16(version))
}

// WithTerm returns a copy of a stamp or version with a different term (see TermOf). With term 0,
// the result is the position at which the version was written, in the Raft log of the site that
// wrote it.
func WithTerm(version []byte, term uint32) []byte {
	return append(binary.BigEndian.AppendUint16(make([]byte, 0, VersionLen), uint16(term)), version[2:]...)
}

// termShift is the position of the term in a term index.
const termShift = 48

// TermIndex combines the term of a pair with an index in its primary's log. Term indexes compare by
// term first. StampIndex returns that of a version.
func TermIndex(term uint32, index uint64) uint64 { return uint64(term)<<termShift | IndexOf(index) }

// IndexOf returns a term index without its term.
func IndexOf(termIndex uint64) uint64 { return termIndex & (1<<termShift - 1) }

// ReplicaLanes is the number of independent sequences (lanes) of numbered requests that a standby
// bucket tracks.
const ReplicaLanes = 64

// The error messages of a standby bucket that its primary needs to distinguish.
const (
	ReplicaOtherPair = "the bucket is not the standby of this primary"
	ReplicaOtherTerm = "the bucket is not a standby in the term of the request"
	ReplicaLate      = "the standby has already applied a later request"
	ReplicaUnchecked = "one of the sites has a new timeline, and they have not compared their positions since"
)

// TakesOver reports whether a change to a bucket's row turns a standby or diverged bucket into one
// that accepts writes, at once or after its cut.
func TakesOver(before, after *metapb.BucketRow) bool {
	was := before.GetPair().GetState().GetRole()
	wasPassive := was == metapb.PairRole_ROLE_STANDBY || was == metapb.PairRole_ROLE_DIVERGED
	return wasPassive && (ReadOnly(after) == "" || Cutting(after))
}

// Cutting reports whether a promoted bucket is still returning to the objects of an earlier moment.
// Until then it serves no client.
func Cutting(b *metapb.BucketRow) bool {
	return b.GetPair().GetCut().GetRunning() && b.Pair.State.Role == metapb.PairRole_ROLE_PRIMARY
}

// ReadOnly returns the reason why a bucket refuses writes from clients, or "" if it accepts them.
func ReadOnly(b *metapb.BucketRow) string {
	if Cutting(b) {
		return "the bucket " + b.Name + " is unavailable until minikv replicate promote --consistent has ended: see minikv replicate status"
	}
	switch b.GetPair().GetState().GetRole() {
	case metapb.PairRole_ROLE_STANDBY:
		return "the bucket " + b.Name + " is a standby and read-only: write to its primary, or run minikv replicate switch there"
	case metapb.PairRole_ROLE_LEAVING:
		return "the bucket " + b.Name + " is read-only while minikv replicate switch makes its standby the primary"
	case metapb.PairRole_ROLE_DIVERGED:
		return "the bucket " + b.Name + " has diverged from the other site and is read-only: see minikv replicate status"
	}
	return ""
}
