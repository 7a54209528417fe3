package repair

import (
	"cmp"
	"slices"

	"minikv/coordinator/meta"
	"minikv/internal/layout"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// census counts the living blobs of each shard on each volume, and derives the shard table from the
// counts. It does no I/O.
type census struct {
	t         *topology
	presences map[uint32]Presence
	responded map[uint32]bool
	living    map[uint32]bool  // the shards that have living blobs
	held      map[holder]int64 // good copies of living blobs
	shards    map[uint32]int   // by volume, with what is planned so far
}

// reassignment gives a shard other members, as many as it has.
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

// seat is the place of one member in a replicated shard, or in a group of slots. No volume has two
// seats of the same shard or group.
type seat struct {
	shard      uint32
	member     uint32
	next       uint32   // who gets it
	candidates []uint32 // who should rather have it than the member, the best first
}

// plan returns the steps for each shard or group that changes.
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

// assign decides who gets the seats of a shard or group.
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
	// Seats are filled in this order: those that must keep their member, then those whose member is
	// absent or has least, and among these the ones with the least choice.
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
		if s.next == 0 { // it is vacant, or its member has the pieces of another slot
			s.next = cmp.Or(c.chooseSpare(s, seats, free), s.member)
		}
		c.shards[s.member]--
		c.shards[s.next]++
	}
	return seats
}

// memberPriority orders members by how much they are needed.
func (c *census) memberPriority(s *seat) int64 {
	if !c.responded[s.member] {
		return -1 - int64(c.presences[s.member])
	}
	return c.held[holder{s.shard, s.member}]
}

// candidates returns the volumes outside a shard that hold more of it than the seat's member. A
// member that may still report gives way only to a volume that has as much as any other.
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

// canJoin reports whether Apply lets a volume join a shard.
func (c *census) canJoin(v *metapb.VolumeRow, shard uint32) bool {
	return c.responded[v.Number] && v.State == meta.VolumeIn && (!layout.IsSlot(shard) || v.Format >= object.VolumeFormatPieces)
}

// vacant reports whether a seat may go to a volume that has none of its blobs. That needs the word
// of an operator, or a shard that has nothing to lose. A replicated shard has removed members only
// if restore --lost-volumes has named all of them, and no move could end without a source.
func (c *census) vacant(s *seat) bool {
	p := c.presences[s.member]
	allLost := !layout.IsSlot(s.shard) && c.t.volumes[s.member].GetState() == meta.VolumeRemoved
	return p == Retired || allLost || p == Down && !c.living[s.shard]
}

// chooseSpare chooses a volume for a seat that has no candidate: in the least used zone, then with
// the fewest shards. It returns 0 if there is none.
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
		if c.canJoin(row, s.shard) && meta.TakesShards(row) && free(v) &&
			(best == 0 || cmp.Or(cmp.Compare(crowding(v), crowding(best)), cmp.Compare(c.shards[v], c.shards[best])) < 0) {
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
