package repair

import (
	"cmp"
	"slices"

	"minikv/coordinator/meta"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// census counts the live blobs of each shard on each volume of a restored store, and derives a
// corrected shard table from the counts. It does no I/O.
type census struct {
	t         *topology
	presences map[uint32]Presence
	// the volumes that responded to the search
	responded map[uint32]bool
	living    map[uint32]bool  // the shards that have live blobs
	held      map[holder]int64 // the number of intact live blobs, by shard and volume
	shards    map[uint32]int   // shards per volume, including the changes planned so far
}

// reassignment gives a shard a new list of members, of the same length as its current one.
type reassignment struct {
	shard   uint32
	members []uint32 // sorted
}

func newCensus(t *topology, presences map[uint32]Presence, answers map[uint32]bool) *census {
	return &census{t: t, presences: presences, responded: answers, living: map[uint32]bool{}, held: map[holder]int64{}}
}

func (c *census) tally(by map[uint32]*volumeCheck) {
	for v, e := range by {
		for i, verdict := range e.verdicts {
			if verdict == object.Good {
				c.held[holder{e.ids[i].Shard(c.t.Pools[0].Shards), v}]++
			}
		}
	}
}

// seat is the position of one member in a replicated shard, or in a group of slots. No volume has
// two seats of the same shard or group.
type seat struct {
	shard      uint32
	member     uint32
	next       uint32   // the volume that gets the seat; 0 until it is decided
	candidates []uint32 // volumes with a better claim than the member, best first
}

// plan returns one list of steps for each shard or group whose members change.
func (c *census) plan() (plans [][]reassignment) {
	c.shards = map[uint32]int{}
	for _, row := range layout.All(c.t.Layout) {
		for _, v := range row.Members {
			c.shards[v]++
		}
	}
	for _, row := range layout.All(c.t.Layout) {
		var steps []reassignment
		switch {
		case !layout.IsSlot(row.Shard):
			steps = replicaSteps(row, c.assign(row))
		case layout.SlotOf(row.Shard) == 0:
			group := layout.Group(c.t.Layout, row.Shard)
			steps = c.slotSteps(group, c.assign(group...))
		}
		if len(steps) > 0 {
			plans = append(plans, steps)
		}
	}
	return plans
}

// assign chooses the volume for each seat of a shard or group.
func (c *census) assign(rows ...*metapb.ShardRow) []*seat {
	var seats []*seat
	var most int64
	for _, row := range rows {
		for _, v := range row.Members {
			seats = append(seats, &seat{shard: row.Shard, member: v})
		}
		for v := range c.responded {
			most = max(most, c.held[holder{row.Shard, v}])
		}
	}
	for _, s := range seats {
		s.candidates = c.candidates(s, most)
	}
	// Seats without candidates are filled first, because they usually keep their member. Next come the
	// seats whose member is absent or holds the fewest blobs, and among those the ones with the fewest
	// candidates.
	slices.SortStableFunc(seats, func(a, b *seat) int {
		return cmp.Or(cmp.Compare(min(1, len(a.candidates)), min(1, len(b.candidates))), cmp.Compare(c.memberPriority(a), c.memberPriority(b)),
			cmp.Compare(len(a.candidates), len(b.candidates)))
	})
	free := func(v uint32) bool { return !slices.ContainsFunc(seats, func(s *seat) bool { return s.next == v }) }
	for _, s := range seats {
		if len(s.candidates) == 0 && !c.vacant(s) {
			s.next = s.member
		} else if i := slices.IndexFunc(s.candidates, free); i >= 0 {
			s.next = s.candidates[i]
		}
	}
	for _, s := range seats {
		if s.next == 0 && !c.vacant(s) && free(s.member) {
			s.next = s.member
		}
	}
	for _, s := range seats {
		// The seat is vacant, or its member was given another slot whose pieces it has.
		if s.next == 0 {
			s.next = cmp.Or(c.chooseSpare(s, seats, free), s.member)
		}
		c.shards[s.member]--
		c.shards[s.next]++
	}
	return seats
}

// memberPriority ranks a seat's member by how much of the shard it holds. Members that did not
// respond rank lowest.
func (c *census) memberPriority(s *seat) int64 {
	if !c.responded[s.member] {
		return -1 - int64(c.presences[s.member])
	}
	return c.held[holder{s.shard, s.member}]
}

// candidates returns the non-members that hold more of a shard's blobs than the seat's member, best
// first. A member that may still report is displaced only by a volume that holds as many blobs as
// any other. The caller passes that count as most.
func (c *census) candidates(s *seat, most int64) (better []uint32) {
	row, least := layout.Shard(c.t.Layout, s.shard), c.held[holder{s.shard, s.member}]+1
	if !c.responded[s.member] && c.presences[s.member] < Down {
		least = max(1, most)
	}
	for _, v := range c.t.Volumes {
		if c.canJoin(v, s.shard) && c.held[holder{s.shard, v.Number}] >= least && !slices.Contains(row.Members, v.Number) {
			better = append(better, v.Number)
		}
	}
	slices.SortStableFunc(better, func(a, b uint32) int { return cmp.Compare(c.held[holder{s.shard, b}], c.held[holder{s.shard, a}]) })
	return better
}

// canJoin reports whether a volume has responded, and the state machine would let it join the
// shard.
func (c *census) canJoin(v *metapb.VolumeRow, shard uint32) bool {
	return c.responded[v.Number] && v.State == meta.VolumeIn && (!layout.IsSlot(shard) || v.Format >= object.VolumeFormatPieces)
}

// vacant reports whether a seat may go to a volume that has none of its blobs. That requires that
// an operator has given up the member, or that the member is down and the shard has no live blobs.
//
// A replicated shard has removed members only if restore --lost-volumes has named all of them.
// Their seats are vacant because no ordinary move could finish without a source.
func (c *census) vacant(s *seat) bool {
	p := c.presences[s.member]
	allLost := !layout.IsSlot(s.shard) && c.t.volumes[s.member].GetState() == meta.VolumeRemoved
	downAndEmpty := p == Down && !c.living[s.shard]
	return p == Retired || allLost || downAndEmpty
}

// chooseSpare chooses a volume for a seat that has no candidate. It prefers the zone with the
// fewest seats of the shard, and then the volume with the fewest shards. It returns 0 if no volume
// qualifies.
func (c *census) chooseSpare(s *seat, seats []*seat, free func(uint32) bool) (best uint32) {
	crowding := func(v uint32) (n int) {
		for _, other := range seats {
			if other.next != 0 && layout.SameZone(c.t.volumes[other.next], c.t.volumes[v]) {
				n++
			}
		}
		return n
	}
	for _, row := range c.t.Volumes {
		v := row.Number
		if !c.canJoin(row, s.shard) || !meta.TakesShards(row) || !free(v) {
			continue
		}
		if best == 0 || cmp.Or(cmp.Compare(crowding(v), crowding(best)), cmp.Compare(c.shards[v], c.shards[best])) < 0 {
			best = v
		}
	}
	return best
}

func replicaSteps(row *metapb.ShardRow, seats []*seat) []reassignment {
	var members []uint32
	for _, s := range seats {
		members = append(members, s.next)
	}
	if len(without(members, row.Members)) == 0 {
		return nil
	}
	slices.Sort(members)
	return []reassignment{{row.Shard, members}}
}
