package rebalance

import (
	"cmp"
	"slices"

	"minikv/internal/storage/layout"
)

const (
	// shardBase is added to the size of each shard, so that an empty store is balanced by the number
	// of shards.
	shardBase = 16 << 20
	// Automatic rebalancing starts when a volume is fuller than another by the fraction startGap. Any
	// rebalancing ends when no volume is fuller than another by more than stopGap.
	startGap = 0.10
	stopGap  = 0.03
	// A shard moves only if its target would be no fuller than its source after the transfer of the
	// fraction moveMargin of the shard. A margin of one half would already make each move reduce the
	// sum of bytes²/room, so that plans end. The larger margin keeps a small change of the sizes from
	// sending the shard back.
	moveMargin = 0.75
)

// weightOf returns the size of a shard for the purpose of balancing, which includes shardBase.
func (p *planner) weightOf(shard uint32) float64 { return float64(p.size(shard) + shardBase) }

// fill returns how full the volume would be after the planned moves and extra more bytes. The
// result is meaningful only in comparison with that of other volumes.
func (v *volume) fill(extra float64) float64 {
	return (float64(v.bytes) + float64(len(v.shards))*shardBase + extra) / v.room
}

// obstacle returns the reason why no optional move should start now, or the zero Cause if there is
// none.
func (p *planner) obstacle() (cause Cause) {
	if p.measuring {
		cause = causeMeasuring
	}
	for _, v := range p.plan.volumes {
		switch {
		case !v.in():
		case v.down && v.held > 0:
			return causeDown
		case v.unreported && !v.down:
			cause = causeMeasuring
		}
	}
	return cause
}

// planOptional plans the moves of a rebalancing. They empty volumes of weight 0, separate replicas
// that share a failure domain, and even out the fill of the volumes.
func (p *planner) planOptional() {
	for _, shard := range p.order {
		for p.vacate(shard) {
		}
	}
	for {
		for _, shard := range p.order {
			for p.separate(shard) {
			}
		}
		planned := len(p.moves)
		for p.levelFill() {
		}
		// If levelFill has moved shards, it may have removed a member that kept separate from moving a
		// replica, so the loop repeats.
		if len(p.moves) == planned {
			return
		}
	}
}

// addOptional adds an optional move to the plan. Optional moves start in the order in which they
// were planned, because each is an improvement only after the moves before it.
func (p *planner) addOptional(shard uint32, from, to *volume, gap float64) {
	m := p.apply(shard, []*volume{to}, []*volume{from})
	p.stalled = p.stalled || m.deferred
	m.deferred, m.gap = p.stalled, gap
	p.moves = append(p.moves, m)
}

// movable reports whether a shard's replica can move off the volume from. A move cannot finish
// while another member lacks blobs. A slow member is exempt, because it lacks some blobs all the
// time, until the shard moves and writes wait for it.
func (p *planner) movable(shard uint32, from *volume) bool {
	members := p.members[shard]
	if layout.IsSlot(shard) { // A slot flips despite missing rows.
		return !slices.ContainsFunc(members, notIn)
	}
	if p.goal.HoldsReplicas() {
		return false
	}
	return len(members) == p.replication && !slices.ContainsFunc(members, func(v *volume) bool {
		mustBeComplete := v != from && !v.slow
		return !v.in() || (mustBeComplete && p.missing[shard][v.row.Number] > 0)
	})
}

// vacate plans to move one of the shard's replicas off a volume of weight 0, and reports whether it
// found such a move.
func (p *planner) vacate(shard uint32) bool {
	for _, from := range p.members[shard] {
		if from.room > 0 || !p.movable(shard, from) {
			continue
		}
		if to := p.target(shard, replaced(p.members[shard], nil, []*volume{from}), from); to != nil {
			p.addOptional(shard, from, to, 0)
			return true
		}
	}
	return false
}

// separate plans to move a replica that shares a failure domain with other replicas of the shard to
// a less crowded domain. It reports whether it found such a move.
func (p *planner) separate(shard uint32) bool {
	members := p.members[shard]
	var from, to *volume
	most := 0
	for _, source := range members {
		has := p.gainFor(shard, source, members, source)
		if has == p.gainFor(shard, source, nil, nil) || !p.movable(shard, source) {
			continue
		}
		v := p.target(shard, replaced(members, nil, []*volume{source}), source)
		if v == nil || v.slow {
			continue
		}
		more := p.gainFor(shard, v, members, source) - has
		winsTie := more == most && from != nil && source.fill(0) > from.fill(0)
		if more > most || winsTie {
			from, to = source, v
			most = more
		}
	}
	if from != nil {
		p.addOptional(shard, from, to, 0)
	}
	return from != nil
}

// levelFill plans to move one shard from the fullest volume that can give one to the emptiest
// volume that can take it. It reports whether it found such a move.
func (p *planner) levelFill() bool {
	byFill := slices.DeleteFunc(slices.Clone(p.plan.volumes), func(v *volume) bool { return v.room == 0 })
	slices.SortStableFunc(byFill, func(a, b *volume) int { return cmp.Compare(a.fill(0), b.fill(0)) })
	for _, from := range slices.Backward(byFill) {
		for _, to := range byFill {
			gap := 1 - to.fill(0)/from.fill(0)
			if !(gap > stopGap) {
				break
			}
			if shard, ok := p.pick(from, to); ok {
				p.addOptional(shard, from, to, gap)
				return true
			}
		}
	}
	return false
}

// pick finds a shard whose move brings the fill of two volumes closer together. It prefers a shard
// that has no other running or planned move, so that the move can start immediately.
func (p *planner) pick(from, to *volume) (shard uint32, ok bool) {
	closer := func(bytes float64) bool { return to.fill(moveMargin*bytes) <= from.fill(-moveMargin*bytes) }
	if to.slow || to.headroom(from) < 0 || !closer(shardBase) {
		return 0, false
	}
	for _, shards := range byExcess(from, to) {
		for _, s := range shards {
			members := p.members[s]
			if ok && p.busy[s] {
				continue // no better than the busy shard that was already found
			}
			if !p.accepts(to, s, from) || !closer(p.weightOf(s)) {
				continue
			}
			crowds := p.gainFor(s, to, members, from) < p.gainFor(s, from, members, from)
			if crowds || !p.movable(s, from) || !p.mayReplace(s, from, to) {
				continue
			}
			shard, ok = s, true
			if !p.busy[s] {
				break
			}
		}
		if ok {
			break
		}
	}
	return shard, ok
}
