package meta

import (
	"math/bits"
	"slices"

	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// replicasMax limits the members and joining volumes of a shard, so that a set of them fits into a
// uint64.
const replicasMax = 64

// shard is a ShardRow prepared for counting quorums. A set of replicas is a bit mask, in which bit
// i stands for volumes[i].
type shard struct {
	row     *metapb.ShardRow // must not be modified
	number  uint32
	slot    int // position in the erasure-coded group; 0 in pool 0
	epoch   uint64
	volumes []uint32 // members, then joining volumes
	members uint64   // set of the current members
	next    uint64   // set of the members after the move, if there is one
	all     uint64   // set of the members and joining volumes
}

func newShard(row *metapb.ShardRow) *shard {
	s := &shard{row: row, number: row.Shard, epoch: row.Epoch}
	if layout.IsSlot(row.Shard) {
		s.slot = layout.SlotOf(row.Shard)
	}
	for _, v := range row.Members {
		s.members |= s.bit(v)
	}
	s.next = s.members
	for _, v := range row.Joining {
		s.next |= s.bit(v)
	}
	s.all = s.next
	for _, v := range row.Leaving {
		s.next &^= s.find(v)
	}
	return s
}

// bit returns the bit of a volume, and adds the volume to s.volumes if it is not there yet.
func (s *shard) bit(volume uint32) uint64 {
	if b := s.find(volume); b != 0 {
		return b
	}
	s.volumes = append(s.volumes, volume)
	return 1 << (len(s.volumes) - 1)
}

// find returns the bit of a volume, or 0 if the volume is neither a member nor joining.
func (s *shard) find(volume uint32) uint64 {
	for i, v := range s.volumes {
		if v == volume {
			return 1 << i
		}
	}
	return 0
}

// quorum reports whether the set of confirmed replicas includes a majority of both the current and
// the future members (M5). It ignores the pool's replication factor, which is only a target that
// the shard may not have reached yet.
func (s *shard) quorum(confirmed uint64) bool {
	return majority(confirmed, s.members) && majority(confirmed, s.next)
}

func majority(have, of uint64) bool {
	return bits.OnesCount64(have&of) >= Quorum(bits.OnesCount64(of))
}

// Quorum returns how many of n replicas must confirm a blob, which is a majority.
func Quorum(n int) int { return n/2 + 1 }

// Moving reports whether a move of the shard is in progress.
func Moving(row *metapb.ShardRow) bool {
	return len(row.Joining) > 0 || slices.ContainsFunc(row.Leaving, func(v uint32) bool { return slices.Contains(row.Members, v) })
}

// Next returns the members that the shard will have when its move has ended. Without a move, those
// are its current members.
func Next(row *metapb.ShardRow) []uint32 {
	return slices.DeleteFunc(slices.Concat(row.Members, row.Joining), func(v uint32) bool {
		return slices.Contains(row.Leaving, v)
	})
}

// Towards reports whether a shard may change from members to next replicas, given the replication
// factor of its pool. The number must stay the same or move toward the replication factor, without
// passing it.
func Towards(members, next int, replication uint32) bool {
	r := int(replication)
	return next > 0 && next >= min(members, r) && next <= max(members, r)
}
