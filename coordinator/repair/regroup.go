package repair

import (
	"slices"

	"minikv/coordinator/meta"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// Limits of the search for detours in one group.
const (
	detoursMax = 4       // consecutive detour moves
	triesMax   = 1 << 14 // sequences of detours that are tried in total
)

// regrouping finds an order in which the slots of a group can move to their goal volumes. At every
// step, the state machine refuses to give a volume two slots, or a zone too many (I23). Slots that
// block each other therefore need detours through other volumes.
type regrouping struct {
	*census
	group []*metapb.ShardRow
	goal  []uint32 // the goal volume of each slot
	tries int
}

// route is a sequence of steps, and the volume that each slot is on after them.
type route struct {
	at    []uint32
	steps []reassignment
}

// slotSteps returns the steps that move the slots of a group to the volumes chosen in seats, as far
// as it finds an allowed order. Repair later copies the pieces of the slots that did not reach
// their goal.
func (c *census) slotSteps(group []*metapb.ShardRow, seats []*seat) []reassignment {
	g := &regrouping{census: c, group: group, goal: make([]uint32, len(group))}
	for _, s := range seats {
		g.goal[layout.SlotOf(s.shard)] = s.next
	}
	var r route
	for _, row := range group {
		r.at = append(r.at, row.Members[0])
		// A running move is canceled, because another slot may need its target.
		if meta.Moving(row) {
			r.steps = append(r.steps, reassignment{row.Shard, row.Members})
		}
	}
	if g.misplaced(r) == 0 {
		return nil
	}
	r = g.direct(r)
	for depth := 1; depth <= detoursMax && g.misplaced(r) > 0; depth++ {
		if better, ok := g.detour(r, g.misplaced(r), depth); ok {
			r, depth = better, 0
		}
	}
	// A slot that is stranded on a volume that is down or retired moves to any other, because repair
	// needs a member that responds.
	for slot, v := range r.at {
		if v == g.goal[slot] || c.presences[v] < Down {
			continue
		}
		takesSlot := func(to *metapb.VolumeRow) bool { return meta.TakesShards(to) && g.allowed(r, slot, to.Number) }
		if i := slices.IndexFunc(c.t.Volumes, takesSlot); i >= 0 {
			r = g.move(r, slot, c.t.Volumes[i].Number)
		}
	}
	return r.steps
}

func (g *regrouping) misplaced(r route) (n int) {
	for slot, v := range r.at {
		if v != g.goal[slot] {
			n++
		}
	}
	return n
}

// allowed reports whether the state machine would accept the move of a slot to a volume after the
// steps of r.
func (g *regrouping) allowed(r route, slot int, volume uint32) bool {
	shard := g.group[slot].Shard
	from, to := g.t.volumes[r.at[slot]], g.t.volumes[volume]
	if slices.Contains(r.at, volume) || !g.canJoin(to, shard) {
		return false
	}
	inZoneOf := func(of *metapb.VolumeRow) (n int) {
		for _, v := range r.at {
			if layout.SameZone(g.t.volumes[v], of) {
				n++
			}
		}
		return n
	}
	return layout.SameZone(from, to) || from.State == meta.VolumeRemoved ||
		meta.ZoneTakes(object.Code(layout.PoolOf(shard)), inZoneOf(from), inZoneOf(to))
}

func (g *regrouping) move(r route, slot int, to uint32) route {
	next := route{slices.Clone(r.at), append(slices.Clip(r.steps), reassignment{g.group[slot].Shard, []uint32{to}})}
	next.at[slot] = to
	return next
}

// direct moves slots straight to their goals for as long as any such move is allowed.
func (g *regrouping) direct(r route) route {
	for slot := 0; slot < len(r.at); slot++ {
		if g.allowed(r, slot, g.goal[slot]) {
			r, slot = g.move(r, slot, g.goal[slot]), -1
		}
	}
	return r
}

// detour searches for a sequence of depth moves after which direct moves leave fewer slots away
// from their goals than the given number.
func (g *regrouping) detour(r route, misplaced, depth int) (route, bool) {
	if depth == 0 {
		g.tries++
		r = g.direct(r)
		return r, g.misplaced(r) < misplaced
	}
	for slot := range r.at {
		for _, v := range g.t.Volumes {
			if g.tries >= triesMax || !g.allowed(r, slot, v.Number) {
				continue
			}
			if better, ok := g.detour(g.move(r, slot, v.Number), misplaced, depth-1); ok {
				return better, true
			}
		}
	}
	return r, false
}
