package object

import (
	"fmt"
	"strconv"
	"strings"

	"minikv/internal/errs"
)

// Code is a Reed-Solomon code of k data pieces and m parity pieces, as k<<4 | m. It is also the
// number of the pool that stores blobs with this code. Pool 0 stores replicas.
type Code uint8

// Limits of codes and stripes.
const (
	ParityMax = 4
	PiecesMax = 16 // a blob id has four bits for the slot
	// Groups is the number of placement groups of a coded pool. Each has one slot for each piece.
	Groups = 256
	// GroupsWritableMin is the number of usable groups that a pool needs to accept new stripes. Fewer
	// groups would concentrate the writes on a few volumes.
	GroupsWritableMin = Groups / 16
	// StripeCountersMax is the exclusive upper limit of a stripe's counter. It is lower than
	// CountersMax because the slot takes the upper four bits.
	StripeCountersMax = 1 << 20
)

// NewCode returns the code of k data pieces and m parity pieces, or errs.Invalid if that code is
// not supported.
func NewCode(k, m int) (Code, error) {
	if !validCode(k, m) {
		return 0, errs.E("object.NewCode", errs.Invalid,
			"the code %d+%d is not supported; K+M needs K of 2 or more, M from 1 to %d and at most K, and at most %d pieces in all",
			k, m, ParityMax, PiecesMax)
	}
	return Code(k<<4 | m), nil
}

func validCode(k, m int) bool { return k >= 2 && m >= 1 && m <= min(k, ParityMax) && k <= PiecesMax-m }

// ParseCode parses a code such as "4+2". It returns errs.Invalid if the code is malformed or not
// supported.
func ParseCode(s string) (Code, error) {
	data, parity, _ := strings.Cut(s, "+")
	k, kErr := strconv.ParseUint(data, 10, 16)
	m, mErr := strconv.ParseUint(parity, 10, 16)
	if kErr != nil || mErr != nil {
		return 0, errs.E("object.ParseCode", errs.Invalid, "%q is not an erasure code; write data pieces + parity pieces, such as 4+2", s)
	}
	return NewCode(int(k), int(m))
}

// CodeOf returns the code of a pool. It returns false for pool 0, and for a number that is not a
// valid code.
func CodeOf(pool uint32) (Code, bool) {
	c := Code(pool)
	return c, pool <= 0xff && c.Valid()
}

// Valid reports whether c is a supported erasure code.
func (c Code) Valid() bool { return validCode(c.Data(), c.Parity()) }

// Data returns k, the number of data pieces. They have the slots 0 to k-1.
func (c Code) Data() int { return int(c >> 4) }

// Parity returns m, the number of parity pieces. They have the slots after the data pieces.
func (c Code) Parity() int { return int(c & 0xf) }

// Pieces returns k+m, the number of pieces in a stripe.
func (c Code) Pieces() int { return c.Data() + c.Parity() }

// String formats the code like "4+2". It returns "replicas" for pool 0.
func (c Code) String() string {
	if c == 0 {
		return "replicas"
	}
	return fmt.Sprintf("%d+%d", c.Data(), c.Parity())
}

// Shard returns the number of the shard that is one slot of a group. The number is at least
// ShardsMax, so it differs from every shard of pool 0.
func (c Code) Shard(group uint32, slot int) uint32 { return uint32(c)<<16 | group<<8 | uint32(slot) }

// SplitShard is the inverse of Code.Shard. For a shard of pool 0, c is 0, and group and slot are
// meaningless.
func SplitShard(shard uint32) (c Code, group uint32, slot int) {
	return Code(shard >> 16), shard >> 8 & 0xff, int(shard & 0xff)
}

// Piece returns the id of one piece of a stripe in the run. counter must be below
// StripeCountersMax. With code 0 and slot 0, Piece is equivalent to Blob.
func (b RunBase) Piece(c Code, counter uint32, slot int) BlobID {
	id := b.Blob(uint32(slot)<<20 | counter)
	id[0] = byte(c)
	return id
}

// Coded reports whether the id belongs to a piece of an erasure-coded blob.
func (id BlobID) Coded() bool { return id[0] != 0 }

// Code returns the erasure code of a piece, or 0 for a replicated blob. Check Code.Valid if the id
// is untrusted.
func (id BlobID) Code() Code { return Code(id[0]) }

// Slot returns the position of a piece in its stripe, or 0 for a replicated blob.
func (id BlobID) Slot() int {
	if !id.Coded() {
		return 0
	}
	return int(id[13] >> 4)
}

// Sibling returns the id of the piece in the given slot of the same stripe. For a replicated blob,
// it returns id.
func (id BlobID) Sibling(slot int) BlobID {
	if id.Coded() {
		id[13] = byte(slot)<<4 | id[13]&0xf
	}
	return id
}

// Group returns the placement group of a piece. All pieces of a stripe are in the same group.
func (id BlobID) Group() uint32 { return uint32(id.Hash() % Groups) }
