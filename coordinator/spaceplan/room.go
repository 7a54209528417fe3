package spaceplan

import (
	"math"
	"slices"

	"minikv/coordinator/meta"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// One full volume does not make the store refuse writes, because gateways choose shards and groups
// that have room. The functions in this file compute how close the store as a whole is to refusing
// writes. Their argument room has the room of each volume that is not down, by its number.

// RoomOf returns the room of a volume with the given writable bytes. It is negative exactly if the
// volume is full.
func RoomOf(bytes int64, full bool) int64 {
	if full {
		return min(bytes, -1)
	}
	return max(bytes, 0)
}

// nthLargest returns the nth largest room, counting from 1. With fewer than n rooms, it returns
// Unlimited, because volumes are lacking rather than space.
func nthLargest(rooms []int64, n int) int64 {
	if len(rooms) < n {
		return Unlimited
	}
	slices.Sort(rooms)
	return rooms[len(rooms)-n]
}

// roomsOf returns the room of each member of the given shards that is not down.
func roomsOf(room map[uint32]int64, shards ...*metapb.ShardRow) (rooms []int64) {
	for _, s := range shards {
		for _, v := range s.Members {
			if r, up := room[v]; up {
				rooms = append(rooms, r)
			}
		}
	}
	return rooms
}

// ReplicaRoom returns the room for replicated blobs, which is the most that a write quorum of any
// one shard has. That quorum includes a second zone or node, because writes do not go on without
// one that is full.
func ReplicaRoom(l *metapb.Layout, room map[uint32]int64) int64 {
	var shards []int64
	for _, s := range l.GetShards() {
		if rooms, quorum := roomsOf(room, s), len(s.Members)/2+1; len(rooms) >= quorum {
			shards = append(shards, nthLargest(rooms, quorum))
		}
	}
	return spanningRoom(l, room, nthLargest(shards, 1))
}

// spanningRoom lowers the room of a majority to that of the second zone or node. Volumes without
// shards do not count, because no delete frees space on them.
func spanningRoom(l *metapb.Layout, room map[uint32]int64, least int64) int64 {
	members := map[uint32]int64{}
	for _, s := range l.GetShards() {
		for _, v := range s.Members {
			if r, up := room[v]; up {
				members[v] = r
			}
		}
	}
	down := func(v uint32) bool {
		_, up := members[v]
		return !up
	}
	fillsFirst := func(v uint32) bool { return members[v] < least }
	for {
		zone := layout.FullZoneOf(l, fillsFirst, down)
		if zone == nil {
			return least
		}
		least = math.MinInt64
		for _, v := range zone.Volumes {
			least = max(least, members[v])
		}
	}
}

// StripeRoom returns the room that at least object.GroupsWritableMin groups of a pool have on each
// of their volumes. If too many groups lack a volume, it returns Unlimited, because gateways
// then write replicas instead.
func StripeRoom(l *metapb.Layout, pool uint32, room map[uint32]int64) int64 {
	var groups []int64
	for group := range layout.GroupsOf(l, pool) {
		if rooms := roomsOf(room, group...); len(rooms) == len(group) {
			groups = append(groups, slices.Min(rooms))
		}
	}
	return nthLargest(groups, object.GroupsWritableMin)
}

// EnoughStripeRoom returns the room from which an erasure-coded pool does not limit a store of the
// given size.
func EnoughStripeRoom(size meta.Space) int64 { return int64(size.Volumes / codedRoomShare) }
