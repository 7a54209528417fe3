package repair

import (
	"slices"

	"minikv/coordinator/meta"
	"minikv/internal/layout"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Bounds of the search for detours in one group.
const (
	detoursMax = 4       // in a row
	triesMax   = 1 << 14 // detours in all
)

// regrouping finds an order in which the slots of a group can reach their volumes. Apply keeps a
// volume from having two slots, and a zone from having too many, at every step (I23), so slots that
// wait for each other need detours through other volumes.
type regrouping struct {
	*census
	group []*metapb.ShardRow
	goal  []uint32 // by slot
	tries int
}

// route is the volume of each slot after some steps.
type route struct {
	at    []uint32
	steps []reassignment
}

// slotSteps returns the steps that give the seats of a group to their next members, as far as it
// finds a way. Repair copies the pieces of the other slots.
func (c *census) slotSteps(group []*metapb.ShardRow, seats []*seat) []reassignment {
	g := &regrouping{census: c, group: group, goal: make([]uint32, len(group))}
	for _, s := range seats {
		g.goal[layout.SlotOf(s.shard)] = s.next
	}
	var r route
	for _, row := range group {
		r.at = append(r.at, row.Members[0])
		if meta.Moving(row) { // its target may be needed, so the move is canceled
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
	for slot, v := range r.at { // repair needs a member that answers
		if v == g.goal[slot] || c.presences[v] < Down {
			continue
		}
		if i := slices.IndexFunc(c.t.Volumes, func(to *metapb.VolumeRow) bool { return meta.TakesShards(to) && g.allowed(r, slot, to.Number) }); i >= 0 {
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

// allowed reports whether Apply accepts the move of a slot.
func (g *regrouping) allowed(r route, slot int, volume uint32) bool {
	shard, from, to := g.group[slot].Shard, g.t.volumes[r.at[slot]], g.t.volumes[volume]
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

// direct moves slots to their goals while that is allowed.
func (g *regrouping) direct(r route) route {
	for slot := 0; slot < len(r.at); slot++ {
		if g.allowed(r, slot, g.goal[slot]) {
			r, slot = g.move(r, slot, g.goal[slot]), -1
		}
	}
	return r
}

// detour looks for depth moves after which direct ones leave fewer than misplaced slots misplaced.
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
