package rebalance

import (
	"cmp"
	"slices"

	"minikv/coordinator/meta"
	"minikv/internal/storage/layout"
)

// planRequired plans the moves that happen even if no rebalancing is running. They give each shard
// as many replicas as its pool requires, on volumes in the state VolumeIn.
func (p *planner) planRequired() {
	for _, shard := range p.order {
		var cause Cause
		var hindered bool
		for {
			joining, leaving := p.resize(shard)
			if len(joining)+len(leaving) == 0 {
				joining, leaving = p.replace(shard)
				// The resize is blocked, perhaps by a lost member, so try to replace that member first.
			} else if _, waits := p.moveBlocked(shard, leaving); waits {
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
		satisfied := len(members) == p.width(shard) && !slices.ContainsFunc(members, notIn)
		if p.busy[shard] || satisfied {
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

// causeOf explains why no move could be planned for a shard that needs one.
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

// staying returns the shard's members that are in the state VolumeIn.
func (p *planner) staying(shard uint32) []*volume {
	return slices.DeleteFunc(slices.Clone(p.members[shard]), notIn)
}

// resize returns the change that gives a shard the number of members that its pool requires, as far
// as volumes are available.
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

// replace chooses new volumes for members that are not in the state VolumeIn. Members that are both
// lost and down are replaced together, as far as there are volumes for them. Other members are
// replaced one at a time.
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

// target chooses the volume for a new replica of a shard, in addition to the volumes in stay. It
// prefers a separate failure domain, then a volume that is not slow, then the emptiest. The volumes
// in stay occupy their failure domains whether or not they are up. from is the member that is
// replaced, or nil. target returns nil if no volume accepts the shard.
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
			cmp.Compare(p.distanceFromKept(v), p.distanceFromKept(best)),
			cmp.Compare(slow(v), slow(best)),
			cmp.Compare(v.fill(extra), best.fill(extra)),
		) < 0 {
			best = v
		}
	}
	if best != nil && p.awaitsSecondZone(shard, stay, from, best) {
		return nil
	}
	return best
}

// awaitsSecondZone reports whether the move of a working replica would leave its shard in one zone
// or on one node, only because a better target is down or full (I38). The move then waits until
// that volume can take the shard, or no longer takes any.
func (p *planner) awaitsSecondZone(shard uint32, stay []*volume, from, to *volume) bool {
	if from == nil || from.lost() || from.down || layout.IsSlot(shard) {
		return false
	}
	spreadWith := func(v *volume) layout.Spread {
		numbers := []uint32{v.row.Number}
		for _, other := range stay {
			numbers = append(numbers, other.row.Number)
		}
		return layout.SpreadOf(p.layout, numbers, nil)
	}
	after := spreadWith(to)
	return after < spreadWith(from) && slices.ContainsFunc(p.plan.volumes, func(v *volume) bool {
		return meta.TakesShards(v.row) && spreadWith(v) > after
	})
}
