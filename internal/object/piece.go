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
	PiecesMax = 16 // the slot has four bits in an id
	// Groups is the number of placement groups of a coded pool. Each has one slot for each piece.
	Groups = 256
	// GroupsWritableMin is the number of usable groups below which a pool takes no stripes. Fewer
	// would concentrate the writes on a few volumes.
	GroupsWritableMin = Groups / 16
	// StripeCountersMax bounds the counters of stripes: the slot takes the upper four bits.
	StripeCountersMax = 1 << 20
)

// NewCode makes the code of k data pieces and m parity pieces. Errors: errs.Invalid.
func NewCode(k, m int) (Code, error) {
	if !validCode(k, m) {
		return 0, errs.E("object.NewCode", errs.Invalid,
			"the code %d+%d is not supported; K+M needs K of 2 or more, M from 1 to %d and at most K, and at most %d pieces in all",
			k, m, ParityMax, PiecesMax)
	}
	return Code(k<<4 | m), nil
}

func validCode(k, m int) bool { return k >= 2 && m >= 1 && m <= min(k, ParityMax) && k <= PiecesMax-m }

// ParseCode reads a code such as "4+2". Errors: errs.Invalid.
func ParseCode(s string) (Code, error) {
	data, parity, _ := strings.Cut(s, "+")
	k, kErr := strconv.ParseUint(data, 10, 16)
	m, mErr := strconv.ParseUint(parity, 10, 16)
	if kErr != nil || mErr != nil {
		return 0, errs.E("object.ParseCode", errs.Invalid, "%q is not an erasure code; write data pieces + parity pieces, such as 4+2", s)
	}
	return NewCode(int(k), int(m))
}

// CodeOf is the code of a pool. It is false for pool 0, and for a number that is no code.
func CodeOf(pool uint32) (Code, bool) {
	c := Code(pool)
	return c, pool <= 0xff && c.Valid()
}

// Valid reports whether NewCode makes this code.
func (c Code) Valid() bool { return validCode(c.Data(), c.Parity()) }

// Data is k, the number of data pieces. They have the slots 0 to k-1.
func (c Code) Data() int { return int(c >> 4) }

// Parity is m, the number of parity pieces. They have the slots after the data pieces.
func (c Code) Parity() int { return int(c & 0xf) }

// Pieces is k+m.
func (c Code) Pieces() int { return c.Data() + c.Parity() }

// String is "4+2", or "replicas" for pool 0.
func (c Code) String() string {
	if c == 0 {
		return "replicas"
	}
	return fmt.Sprintf("%d+%d", c.Data(), c.Parity())
}

// Shard is the number of the shard that holds one slot of a group. It is at least ShardsMax, so it
// differs from every shard of pool 0.
func (c Code) Shard(group uint32, slot int) uint32 { return uint32(c)<<16 | group<<8 | uint32(slot) }

// SplitShard is the inverse of Code.Shard. The code of a shard of pool 0 is 0, and its group and
// slot mean nothing.
func SplitShard(shard uint32) (c Code, group uint32, slot int) {
	return Code(shard >> 16), shard >> 8 & 0xff, int(shard & 0xff)
}

// Piece is the id of one piece of the run's stripe with a counter below StripeCountersMax. With
// code 0 and slot 0 it is Blob.
func (b RunBase) Piece(c Code, counter uint32, slot int) BlobID {
	id := b.Blob(uint32(slot)<<20 | counter)
	id[0] = byte(c)
	return id
}

// Coded reports whether the id is that of a piece.
func (id BlobID) Coded() bool { return id[0] != 0 }

// Code is the code of a piece, or 0 for a replicated blob. Check Valid if the id is untrusted.
func (id BlobID) Code() Code { return Code(id[0]) }

// Slot is the position of a piece in its stripe, or 0 for a replicated blob.
func (id BlobID) Slot() int {
	if !id.Coded() {
		return 0
	}
	return int(id[13] >> 4)
}

// Sibling is the id of the piece of the same stripe in a slot. A replicated blob is its own
// sibling.
func (id BlobID) Sibling(slot int) BlobID {
	if id.Coded() {
		id[13] = byte(slot)<<4 | id[13]&0xf
	}
	return id
}

// Group is the placement group of a piece. All pieces of a stripe have the same one.
func (id BlobID) Group() uint32 { return uint32(id.Hash() % Groups) }
