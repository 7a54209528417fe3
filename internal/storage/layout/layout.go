// Package layout looks up pools and shards in the cluster's layout (metapb.Layout), and computes
// how many failures a pool survives. Begin with Shard and Group in layout.go, and HealthOf in
// survival.go.
//
// A shard's number includes its pool. The shards of the replicated pool 0 are numbered from 0. A
// shard of an erasure-coded pool is a slot, with one member and the number pool<<16 | group<<8 |
// slot. The slots of a group hold the pieces of the same stripes.
package layout

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

// PoolOf returns the pool of a shard.
func PoolOf(shard uint32) uint32 { return shard >> 16 }

// IsSlot reports whether a shard belongs to an erasure-coded pool.
func IsSlot(shard uint32) bool { return PoolOf(shard) != 0 }

// Name formats a shard for display: the number of a replicated shard, or CODE/GROUP/SLOT for a
// slot.
func Name(shard uint32) string {
	if code, group, slot := object.SplitShard(shard); code != 0 {
		return fmt.Sprintf("%v/%d/%d", code, group, slot)
	}
	return fmt.Sprint(shard)
}

// ValidSlot reports whether a shard number denotes a slot of a valid erasure code.
func ValidSlot(shard uint32) bool {
	code, ok := object.CodeOf(PoolOf(shard))
	return ok && SlotOf(shard) < code.Pieces()
}

// SlotOf returns the position of a slot in its group.
func SlotOf(shard uint32) int { return int(shard & 0xff) }

// GroupOf returns the number of the first slot of a slot's group. A replicated shard is its own
// group.
func GroupOf(shard uint32) uint32 {
	if IsSlot(shard) {
		return shard &^ 0xff
	}
	return shard
}

// Pool returns the row of a pool, or nil.
func Pool(l *metapb.Layout, pool uint32) *metapb.PoolRow {
	for _, p := range l.GetPools() {
		if p.Pool == pool {
			return p
		}
	}
	return nil
}

// Volume returns the row of a volume, or nil.
func Volume(l *metapb.Layout, number uint32) *metapb.VolumeRow {
	for _, v := range l.GetVolumes() {
		if v.Number == number {
			return v
		}
	}
	return nil
}

// Coded returns the erasure-coded pools.
func Coded(l *metapb.Layout) []*metapb.PoolRow { return l.GetPools()[min(1, len(l.GetPools())):] }

// Shard returns the row of a shard of any pool, or nil.
func Shard(l *metapb.Layout, shard uint32) *metapb.ShardRow {
	if rows, i := find(l, shard); i >= 0 {
		return rows[i]
	}
	return nil
}

// Set replaces the row of a shard in l. It does nothing if l has no such shard.
func Set(l *metapb.Layout, row *metapb.ShardRow) {
	if rows, i := find(l, row.Shard); i >= 0 {
		rows[i] = row
	}
}

func find(l *metapb.Layout, shard uint32) (rows []*metapb.ShardRow, i int) {
	if rows = l.GetShards(); !IsSlot(shard) && int(shard) < len(rows) {
		return rows, int(shard)
	}
	if rows, i = l.GetSlots(), search(l, shard); i < len(rows) && rows[i].Shard == shard {
		return rows, i
	}
	return nil, -1
}

// search returns the index of the first slot whose number is not below shard.
func search(l *metapb.Layout, shard uint32) int {
	i, _ := slices.BinarySearchFunc(l.GetSlots(), shard, func(row *metapb.ShardRow, n uint32) int { return cmp.Compare(row.Shard, n) })
	return i
}

// Of returns the row of the shard of a blob or piece, or nil.
func Of(l *metapb.Layout, id object.BlobID) *metapb.ShardRow {
	if len(l.GetShards()) == 0 {
		return nil
	}
	return Shard(l, id.Shard(uint32(len(l.Shards))))
}

// Group returns the slots of the group that a slot belongs to, in order.
func Group(l *metapb.Layout, shard uint32) []*metapb.ShardRow {
	first := shard &^ 0xff
	return slices.Clip(l.GetSlots()[search(l, first):search(l, first+0x100)])
}

// GroupsOf returns the groups of an erasure-coded pool.
func GroupsOf(l *metapb.Layout, pool uint32) iter.Seq[[]*metapb.ShardRow] {
	slots := l.GetSlots()[search(l, pool<<16):search(l, (pool+1)<<16)]
	return slices.Chunk(slots, max(1, len(slots)/object.Groups))
}

// All returns the shards of all pools, sorted by number.
func All(l *metapb.Layout) []*metapb.ShardRow {
	if len(l.GetSlots()) == 0 {
		return l.GetShards()
	}
	return slices.Concat(l.Shards, l.Slots)
}
