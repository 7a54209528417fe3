package rebalance

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"

	"google.golang.org/protobuf/proto"

	"minikv/coordinator/meta"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// This file has the planner's rules for erasure-coded pools. The planner treats a group as one
// shard with k+m members in slot order, which has the shard number of the first slot. As a result,
// only one slot of a group moves at a time.

func codeOf(shard uint32) object.Code { return object.Code(layout.PoolOf(shard)) }

// width returns the number of members that a shard or group should have.
func (p *planner) width(shard uint32) int {
	if layout.IsSlot(shard) {
		return codeOf(shard).Pieces()
	}
	return p.replication
}

func (v *volume) takesSlots() bool { return v.room > 0 && v.row.Format >= object.VolumeFormatPieces }

// gainFor scores v as a member of a shard whose other members are others, ignoring except. Higher
// is better. For an erasure-coded group the score is 0, or negative if v crowds a failure domain. A
// zone with more than m slots is worst, then a node with more than m, and then a zone with more
// than its share.
func (p *planner) gainFor(shard uint32, v *volume, others []*volume, except *volume) int {
	if !layout.IsSlot(shard) {
		return gain(v, others, except)
	}
	code := codeOf(shard)
	zone, node := 1, 1 // the slots in v's zone and on its node, including its own
	for _, w := range others {
		if w != except && w.zone == v.zone {
			zone++
		}
		if w != except && w.node == v.node {
			node++
		}
	}
	return -(max(0, zone-code.Parity())<<16 + max(0, node-code.Parity())<<8 + max(0, zone-p.zoneShares(code)[v.zone]))
}

// zoneShares returns the most slots of a group that each zone should have, which is its share by
// weight, rounded up. A group then survives the loss of as many zones as it can without wasting
// space.
func (p *planner) zoneShares(code object.Code) map[int]int {
	if shares := p.shares[code]; shares != nil {
		return shares
	}
	type zone struct {
		id, most int
		weight   float64
	}
	var zones []zone
	total := 0.0
	for _, v := range p.plan.volumes {
		if !v.takesSlots() {
			continue
		}
		i := slices.IndexFunc(zones, func(z zone) bool { return z.id == v.zone })
		if i < 0 {
			i, zones = len(zones), append(zones, zone{id: v.zone})
		}
		weight := VolumeOf(v.row).Weight // The weight is stable, whereas the room drifts.
		zones[i].most = min(zones[i].most+1, code.Parity())
		zones[i].weight += weight
		total += weight
	}
	// The slots that a large zone cannot take are divided among the other zones.
	slices.SortStableFunc(zones, func(a, b zone) int { return cmp.Compare(b.weight/float64(b.most), a.weight/float64(a.most)) })
	shares, left := map[int]int{}, float64(code.Pieces())
	for _, z := range zones {
		const slack = 0.05 // treats zones of nearly equal weight as equal
		share := min(left*z.weight/max(total, z.weight), float64(z.most))
		shares[z.id] = max(1, int(math.Ceil(share-slack)))
		left -= share
		total -= z.weight
	}
	p.shares[code] = shares
	return shares
}

// mayReplace reports whether the state machine's limit on the slots in a zone allows a slot to move
// between two volumes; see meta.ZoneTakes. It is always true for a replicated shard.
func (p *planner) mayReplace(shard uint32, from, to *volume) bool {
	if !layout.IsSlot(shard) || from.zone == to.zone || from.row.State == meta.VolumeRemoved {
		return true
	}
	source, target := 0, 0
	for _, v := range p.members[shard] {
		switch v.zone {
		case from.zone:
			source++
		case to.zone:
			target++
		}
	}
	return meta.ZoneTakes(codeOf(shard), source, target)
}

// replaceSlot chooses a new volume for one slot of a group whose member is not in the state
// VolumeIn. Lost members come before draining ones.
func (p *planner) replaceSlot(shard uint32) (joining, leaving []*volume) {
	for _, lost := range []bool{true, false} {
		for _, from := range p.members[shard] {
			if from.in() || from.lost() != lost {
				continue
			}
			if to := p.target(shard, p.staying(shard), from); to != nil {
				return []*volume{to}, []*volume{from}
			}
		}
	}
	return nil, nil
}

// byExcess returns the shards of the volume from, grouped by pool. The pool in which from exceeds
// the other volume most comes first. Volumes thus get their share of each pool, and stay balanced
// whichever pool grows.
func byExcess(from, to *volume) [][]uint32 {
	var pools [][]uint32
	for rest := from.shards; len(rest) > 0; {
		n, _ := slices.BinarySearch(rest, (layout.PoolOf(rest[0])+1)<<16)
		pools, rest = append(pools, rest[:n]), rest[n:]
	}
	excess := func(shards []uint32) float64 {
		pool := layout.PoolOf(shards[0])
		return from.pools[pool]/from.room - to.pools[pool]/to.room
	}
	slices.SortStableFunc(pools, func(a, b []uint32) int { return cmp.Compare(excess(b), excess(a)) })
	return pools
}

// PlaceSlots chooses the volume for each slot of a new erasure-coded pool, group by group. It
// spreads a group across failure domains, and fills volumes in proportion to their weights. It uses
// only the volumes for which meta.TakesSlots is true, and returns nil if there are too few.
func PlaceSlots(volumes []*metapb.VolumeRow, code object.Code) (members []uint32) {
	p := newPlanner(&facts{layout: &metapb.Layout{Pools: []*metapb.PoolRow{{}}, Volumes: volumes}})
	all := slices.DeleteFunc(slices.Clone(p.plan.volumes), func(v *volume) bool { return !v.takesSlots() })
	if len(all) < code.Pieces() {
		return nil
	}
	// Ties are broken at random, so that each volume shares groups with all other volumes, and gets
	// both data and parity slots.
	random := rand.New(rand.NewPCG(uint64(code), 0))
	shuffle := func(s []*volume) { random.Shuffle(len(s), func(i, j int) { s[i], s[j] = s[j], s[i] }) }
	for g := range uint32(object.Groups) {
		shard := code.Shard(g, 0)
		var group []*volume
		shuffle(all)
		for len(group) < code.Pieces() {
			best := slices.MinFunc(replaced(all, nil, group), func(a, b *volume) int {
				return cmp.Or(
					cmp.Compare(p.gainFor(shard, b, group, nil), p.gainFor(shard, a, group, nil)),
					cmp.Compare(a.fill(shardBase/2), b.fill(shardBase/2)))
			})
			best.shards, group = append(best.shards, shard), append(group, best)
		}
		shuffle(group)
		for _, v := range group {
			members = append(members, v.row.Number)
		}
	}
	return members
}

// Stranded returns the code of an erasure-coded pool whose slots could not all move off the leaving
// volumes, even if all other volumes were up and empty. It returns 0 if there is no such pool.
// zones reports whether the limit on the slots in a zone is the obstacle.
func Stranded(l *metapb.Layout, leaving []*metapb.VolumeRow) (code object.Code, zones bool) {
	if len(l.GetSlots()) == 0 {
		return 0, false
	}
	drained := &metapb.Layout{Pools: l.Pools, Slots: l.Slots, Volumes: slices.Clone(l.Volumes)}
	for i, row := range drained.Volumes {
		if slices.Contains(leaving, row) && row.State == meta.VolumeIn {
			drained.Volumes[i] = proto.CloneOf(row)
			drained.Volumes[i].State = meta.VolumeDraining
		}
	}
	p := newPlanner(factsOf(drained, allUp))
	p.planRequired()
	for _, row := range leaving {
		if v := p.byNumber[row.Number]; len(v.shards) > 0 {
			return codeOf(v.shards[0]), p.causeOf(v.shards[0], false) == causeZone
		}
	}
	return 0, false
}
