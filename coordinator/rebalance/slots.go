package rebalance

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"

	"google.golang.org/protobuf/proto"

	"minikv/coordinator/meta"
	"minikv/internal/layout"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// The planner treats a group of an erasure-coded pool as one shard with k+m members, in the order
// of their slots, under the number of its first slot. So one slot of a group moves at a time. This
// file has what differs from replicated shards.

func codeOf(shard uint32) object.Code { return object.Code(layout.PoolOf(shard)) }

// width is how many members a shard is to have.
func (p *planner) width(shard uint32) int {
	if layout.IsSlot(shard) {
		return codeOf(shard).Pieces()
	}
	return p.replication
}

func (v *volume) takesSlots() bool { return v.room > 0 && v.row.Format >= object.VolumeFormatPieces }

// gainFor ranks v as a member of a shard beside others, without except. For a group it is 0, or
// negative if v crowds a failure domain. The worst is a zone with more than m slots, then such a
// node, and then a zone with more than its share.
func (p *planner) gainFor(shard uint32, v *volume, others []*volume, except *volume) int {
	if !layout.IsSlot(shard) {
		return gain(v, others, except)
	}
	code, zone, node := codeOf(shard), 1, 1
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

// zoneShares returns how many slots of a group each zone should have at most: its share by weight,
// rounded up. So a group survives as many zones as it can without wasting space.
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
		weight := VolumeOf(v.row).Weight // not its room, which drifts
		zones[i].most, zones[i].weight, total = min(zones[i].most+1, code.Parity()), zones[i].weight+weight, total+weight
	}
	// What a large zone cannot take goes to the others.
	slices.SortStableFunc(zones, func(a, b zone) int { return cmp.Compare(b.weight/float64(b.most), a.weight/float64(a.most)) })
	shares, left := map[int]int{}, float64(code.Pieces())
	for _, z := range zones {
		const slack = 0.05 // zones of nearly equal size are equal
		share := min(left*z.weight/max(total, z.weight), float64(z.most))
		shares[z.id], left, total = max(1, int(math.Ceil(share-slack))), left-share, total-z.weight
	}
	p.shares[code] = shares
	return shares
}

// mayReplace reports whether Apply lets a volume take the place of a member; see meta.ZoneTakes.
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

// replaceSlot moves a slot off a volume that is not in: a lost one before one that drains.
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

// byExcess returns the shards of a volume, pool by pool. The pool of which it has most, compared
// with another volume, comes first. So volumes get their share of each pool, and stay even
// whichever grows.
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

// PlaceSlots chooses the volume of each slot of a new pool, group by group: apart in failure
// domains, and in proportion to the volumes' weights. It uses the volumes for which meta.TakesSlots
// is true, and returns nil if they are too few.
func PlaceSlots(volumes []*metapb.VolumeRow, code object.Code) (members []uint32) {
	p := newPlanner(&facts{layout: &metapb.Layout{Pools: []*metapb.PoolRow{{}}, Volumes: volumes}})
	all := slices.DeleteFunc(slices.Clone(p.plan.volumes), func(v *volume) bool { return !v.takesSlots() })
	if len(all) < code.Pieces() {
		return nil
	}
	// Ties are broken by chance, so that a volume shares its groups with all others, and has data and
	// parity slots alike.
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

// Stranded returns the code of a pool whose slots could not all leave the volumes, even with all
// other volumes up and empty, or 0. zones means that the limit of slots in a zone is in the way.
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
