package object

import (
	"encoding/binary"
	"encoding/hex"

	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// NullVersion is the text that addresses the null version of a key.
const NullVersion = "null"

// VersionLen is the length of a version in bytes: commit index (8, BE), command (2), operation (2).
// Later ones are greater.
const VersionLen = 12

// VersionText is a version id as clients see it: 24 lower-case hexadecimal digits, or "null".
func VersionText(version []byte, null bool) string {
	if null {
		return NullVersion
	}
	return hex.EncodeToString(version)
}

// ParseVersion reads a version id as clients write it. It must be exactly what VersionText
// gives; else errs.Invalid.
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

// TermMax is the highest term of a primary and its standby.
const TermMax = 1<<16 - 1

// TermOf returns the term in which a version was written: its first two bytes, which no commit
// index uses. It is 0 in a bucket that has never changed places with a standby.
func TermOf(version []byte) uint32 {
	if len(version) != VersionLen {
		return 0
	}
	return uint32(binary.BigEndian.Uint16(version))
}

// WithTerm returns a copy of a stamp or version with another term. With term 0, that is the stamp
// at which the version was written, in the log of the site that wrote it.
func WithTerm(version []byte, term uint32) []byte {
	return append(binary.BigEndian.AppendUint16(make([]byte, 0, VersionLen), uint16(term)), version[2:]...)
}

// ReplicaLanes is how many sequences of numbered requests a standby keeps apart.
const ReplicaLanes = 64

// The refusals of a standby that its primary tells apart.
const (
	ReplicaOtherPair = "the bucket is not the standby of this primary"
	ReplicaOtherTerm = "the bucket is not a standby in the term of the request"
	ReplicaLate      = "the standby has already applied a later request"
	ReplicaUnchecked = "one of the sites has a new timeline, and they have not compared their positions since"
)

// TakesOver reports whether a change of its row makes a standby or a diverged bucket one that
// accepts writes.
func TakesOver(before, after *metapb.BucketRow) bool {
	was := before.GetPair().GetState().GetRole()
	return (was == metapb.PairRole_ROLE_STANDBY || was == metapb.PairRole_ROLE_DIVERGED) && ReadOnly(after) == ""
}

// ReadOnly says why a bucket refuses the writes of clients; "": it accepts them.
func ReadOnly(b *metapb.BucketRow) string {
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
