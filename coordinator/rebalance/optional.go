package rebalance

import (
	"cmp"
	"slices"

	"minikv/internal/layout"
)

const (
	// shardBase is added to the size of each shard, so that an empty store is balanced by the number
	// of shards.
	shardBase = 16 << 20
	// Automatic rebalancing starts when a volume is fuller than another by startGap. Any rebalancing
	// ends when none is fuller by more than stopGap.
	startGap = 0.10
	stopGap  = 0.03
	// moveMargin is the part of a shard that a move must find on both sides of the gap. A half would
	// already reduce the sum of bytes²/room, so that plans end. More keeps a small change of the sizes
	// from sending the shard back.
	moveMargin = 0.75
)

func (p *planner) weightOf(shard uint32) float64 { return float64(p.size(shard) + shardBase) }

// fill is the volume's planned fill with extra bytes more. Only its ratio to others has a meaning.
func (v *volume) fill(extra float64) float64 {
	return (float64(v.bytes) + float64(len(v.shards))*shardBase + extra) / v.room
}

// obstacle returns why no optional move should start now, or the zero value.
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

// planOptional plans a rebalancing. It empties volumes of weight 0, separates replicas that share a
// failure domain, and evens out the fill.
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
		if len(p.moves) == planned { // otherwise a shard may have lost the member that held it up
			return
		}
	}
}

// addOptional plans an optional move. These start in their order, because each one is an
// improvement only after those before it.
func (p *planner) addOptional(shard uint32, from, to *volume, gap float64) {
	m := p.apply(shard, []*volume{to}, []*volume{from})
	p.stalled = p.stalled || m.deferred
	m.deferred, m.gap = p.stalled, gap
	p.moves = append(p.moves, m)
}

// movable reports whether a shard can give up a member. A move cannot finish while another member
// lacks blobs. Those of a slow volume do not count: it has some all the time, until the shard moves
// and writes wait for it.
func (p *planner) movable(shard uint32, from *volume) bool {
	members := p.members[shard]
	if layout.IsSlot(shard) { // it flips in spite of missing rows
		return !slices.ContainsFunc(members, notIn)
	}
	return len(members) == p.replication && !slices.ContainsFunc(members, func(v *volume) bool {
		return !v.in() || v != from && !v.slow && p.missing[shard][v.row.Number] > 0
	})
}

// vacate moves a replica off a volume of weight 0.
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

// separate moves a replica that shares a failure domain with another one to a free domain.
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
		if more := p.gainFor(shard, v, members, source) - has; more > most || more == most && from != nil && source.fill(0) > from.fill(0) {
			from, to, most = source, v, more
		}
	}
	if from != nil {
		p.addOptional(shard, from, to, 0)
	}
	return from != nil
}

// levelFill moves one shard from the fullest volume that can give one to the emptiest that can take
// it.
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

// pick finds a shard whose move brings two volumes closer, if possible one that can move at once.
func (p *planner) pick(from, to *volume) (shard uint32, ok bool) {
	closer := func(bytes float64) bool { return to.fill(moveMargin*bytes) <= from.fill(-moveMargin*bytes) }
	if to.slow || to.headroom(from) < 0 || !closer(shardBase) {
		return 0, false
	}
	for _, shards := range byExcess(from, to) {
		for _, s := range shards {
			members := p.members[s]
			if ok && p.busy[s] || !p.accepts(to, s, from) || !closer(p.weightOf(s)) ||
				p.gainFor(s, to, members, from) < p.gainFor(s, from, members, from) || !p.movable(s, from) || !p.mayReplace(s, from, to) {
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
