package rebalance

import (
	"cmp"
	"slices"

	"minikv/coordinator/placement"
	"minikv/internal/layout"
)

// planRequired plans the moves that need no rebalancing to be running: they give each shard the
// number of replicas that its pool asks for, on volumes that are in.
func (p *planner) planRequired() {
	for _, shard := range p.order {
		var cause Cause
		var hindered bool
		for {
			joining, leaving := p.resize(shard)
			if len(joining)+len(leaving) == 0 {
				joining, leaving = p.replace(shard)
			} else if _, waits := p.moveBlocked(shard, leaving); waits { // perhaps for a member that is lost
				if to, from := p.replace(shard); len(from) > 0 {
					joining, leaving = to, from
				}
			}
			if len(joining)+len(leaving) == 0 {
				break
			}
			if cause, hindered = p.moveBlocked(shard, leaving); hindered {
				break
			}
			p.moves = append(p.moves, p.apply(shard, joining, leaving))
		}
		members := p.members[shard]
		if p.busy[shard] || len(members) == p.width(shard) && !slices.ContainsFunc(members, notIn) {
			continue
		}
		restores := len(members) < p.width(shard) || slices.ContainsFunc(members, (*volume).urgent)
		if !hindered {
			cause = p.causeOf(shard, restores)
		}
		p.block(p.size(shard), restores, cause)
	}
}

func notIn(v *volume) bool { return !v.in() }

// causeOf explains why a shard has no move although it needs one.
func (p *planner) causeOf(shard uint32, restores bool) Cause {
	if len(p.members[shard]) > p.width(shard) {
		return causeDown
	}
	cause, slot := causeFew, layout.IsSlot(shard)
	if slot {
		cause = causeSpare
	}
	for _, v := range p.plan.volumes {
		switch {
		case v.room == 0 || slices.Contains(p.members[shard], v):
		case slot && !slices.ContainsFunc(p.members[shard], func(from *volume) bool { return !from.in() && p.mayReplace(shard, from, v) }):
			if cause == causeSpare {
				cause = causeZone
			}
		case v.down:
			return causeDown
		case v.unreported:
			return causeMeasuring
		case slot && !v.takesSlots():
			cause = causeOld
		case restores:
			cause = causeNoSpace
		default:
			cause = causeFull
		}
	}
	return cause
}

// staying are the members that are on volumes that are in.
func (p *planner) staying(shard uint32) []*volume {
	return slices.DeleteFunc(slices.Clone(p.members[shard]), notIn)
}

// resize gives a shard the number of members that its pool asks for, as far as there are volumes.
func (p *planner) resize(shard uint32) (joining, leaving []*volume) {
	lacks := p.width(shard) - len(p.members[shard])
	if lacks < 0 {
		return p.lowerReplication(shard)
	}
	for range lacks {
		if v := p.target(shard, append(p.staying(shard), joining...), nil); v != nil {
			joining = append(joining, v)
		}
	}
	return joining, nil
}

// lowerReplication lets go of members that are too many: those that are not in or not up, and those
// that placement would take last. The members that stay are all in and up, since with fewer of them
// each counts for more. If there are not enough such members, nothing happens.
func (p *planner) lowerReplication(shard uint32) (joining, leaving []*volume) {
	var healthy []placement.Volume
	for _, v := range p.staying(shard) {
		if !v.down {
			healthy = append(healthy, VolumeOf(v.row))
		}
	}
	numbers := placement.Shard(shard, uint32(p.replication), healthy)
	for _, v := range healthy { // of weight 0
		if len(numbers) < p.replication && !slices.Contains(numbers, v.Number) {
			numbers = append(numbers, v.Number)
		}
	}
	if len(numbers) < p.replication {
		return nil, nil
	}
	stay, apart := p.lookup(numbers), gain(&volume{}, nil, nil)
	if diversity(stay) < apart*len(stay) { // one that is to go may be replaced from another failure domain first
		if joining, leaving = p.replace(shard); len(joining) > 0 && gain(joining[0], p.staying(shard), nil) == apart {
			return joining, leaving
		}
	}
	return nil, replaced(p.members[shard], nil, stay)
}

// replace moves replicas off volumes that are not in: all that are lost and down at once, as far as
// there are volumes for them, or else one.
func (p *planner) replace(shard uint32) (joining, leaving []*volume) {
	if layout.IsSlot(shard) {
		return p.replaceSlot(shard)
	}
	for _, from := range p.members[shard] {
		if !from.lost() || !from.down {
			continue
		}
		if to := p.target(shard, append(p.staying(shard), joining...), from); to != nil {
			joining, leaving = append(joining, to), append(leaving, from)
		}
	}
	if len(joining) > 0 {
		return joining, leaving
	}
	i := slices.IndexFunc(p.members[shard], notIn)
	if i < 0 {
		return nil, nil
	}
	v := p.target(shard, p.staying(shard), p.members[shard][i])
	if v == nil {
		return nil, nil
	}
	return []*volume{v}, []*volume{p.members[shard][i]}
}

// target chooses the volume for one more replica beside those that stay: in a failure domain of its
// own, then not slow, then the emptiest. It returns nil if no volume accepts the shard. Staying
// volumes count for failure domains whether they are up or not. from is the member that it
// replaces, if any.
func (p *planner) target(shard uint32, stay []*volume, from *volume) (best *volume) {
	slow := func(v *volume) int {
		if v.slow {
			return 1
		}
		return 0
	}
	extra := p.weightOf(shard)
	for _, v := range p.plan.volumes {
		if !p.accepts(v, shard, from) || slices.Contains(stay, v) || !p.mayReplace(shard, from, v) {
			continue
		}
		if best == nil || cmp.Or(
			cmp.Compare(p.gainFor(shard, best, stay, nil), p.gainFor(shard, v, stay, nil)),
			cmp.Compare(slow(v), slow(best)),
			cmp.Compare(v.fill(extra), best.fill(extra)),
		) < 0 {
			best = v
		}
	}
	return best
}
