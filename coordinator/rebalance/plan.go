package rebalance

import (
	"slices"

	"minikv/coordinator/meta"
	"minikv/coordinator/placement"
	"minikv/coordinator/register"
	"minikv/internal/layout"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Move is a change of a shard's replicas: one goes from a volume to another, some are added,
// or some are too many.
type Move struct {
	Shard   uint32
	Epoch   uint64 // of the row that it was planned by
	Joining []uint32
	Leaving []uint32
	Bytes   int64 // to copy, as last measured
	Reason  Reason

	lost     int     // of a rebuild: the members of its shard or group that are out or removed
	restores bool    // it restores redundancy or empties a replaced disk, so it may use all space down to the reserve
	deferred bool    // another move must finish first
	gap      float64 // by which share its source is fuller than its target; 0 unless that is why it moves
}

// VolumeOf is a volume's row as placement sees it: it weighs as an operator said, or by its
// capacity.
func VolumeOf(r *metapb.VolumeRow) placement.Volume {
	weight := max(r.Capacity, 1)
	if r.Weight != nil {
		weight = *r.Weight
	}
	return placement.Volume{Number: r.Number, Weight: float64(weight), Node: r.Node, Zone: r.Zone}
}

// Plan returns the moves that can start now, at most one for each shard that is not moving, for
// shards of equal size on disks that have space. Shards get as many members as their pool asks for,
// and replicas leave volumes that are not in. With spread, replicas also move until the volumes are
// equally full. Only volumes for which up is true get replicas, or are left with fewer others. Plan
// depends on its arguments alone. An empty plan means that nothing is left that could be moved.
func Plan(l *metapb.Layout, spread bool, up func(volume uint32) bool) []Move {
	return factsOf(l, up).plan(spread).ready()
}

// Due is the plan of a layout as its operator asks for it, and the number of shards that should
// move and cannot: their volumes are down, or too few are in.
func Due(l *metapb.Layout, up func(volume uint32) bool) (moves []Move, blocked int) {
	p := factsOf(l, up).plan(l.GetRebalance().GetRunning())
	return p.ready(), p.blocked
}

// EvenOut changes the shard table of a cluster that has no data yet, so that it starts balanced.
func EvenOut(l *metapb.Layout) {
	for _, m := range factsOf(l, allUp).plan(true).moves {
		row := l.Shards[m.Shard]
		row.Members = meta.Next(&metapb.ShardRow{Members: row.Members, Joining: m.Joining, Leaving: m.Leaving})
		slices.Sort(row.Members)
	}
}

func allUp(uint32) bool { return true }

// facts are everything that a plan depends on.
type facts struct {
	layout  *metapb.Layout
	volumes map[uint32]condition
	sizes   []int64          // bytes of each shard; nil: none has any
	pieces  map[uint32]int64 // bytes of each slot of a group
	missing missingByShard
	failing map[uint32]failedMove // the moves that keep failing
	// measuring means that the sizes are not known yet. Only required moves are planned.
	measuring bool
}

// condition is what the leader knows of a volume besides its row.
type condition struct {
	down       bool
	unreported bool // it has not reported its disk to this leader yet
	slow       bool
	replaced   bool // an operator has added a disk in its place
	fresh      bool // it had no shards when the current rebalancing began
	disk       register.Disk
	received   int64 // bytes that moves have copied to it and that disk may not include yet
}

func factsOf(l *metapb.Layout, up func(volume uint32) bool) *facts {
	f := &facts{layout: l, volumes: map[uint32]condition{}}
	for _, r := range l.GetVolumes() {
		f.volumes[r.Number] = condition{down: !up(r.Number)}
	}
	return f
}

func (f *facts) size(shard uint32) int64 {
	if int(shard) < len(f.sizes) {
		return f.sizes[shard]
	}
	return f.pieces[shard]
}

// restores is Move.restores for a move that is in the layout.
func (f *facts) restores(row *metapb.ShardRow) bool {
	return len(meta.Next(row)) > len(row.Members) || slices.ContainsFunc(row.Members, func(v uint32) bool {
		return slices.Contains(row.Leaving, v) && (f.volumes[v].replaced || volumeRows(f.layout.Volumes).state(v) >= meta.VolumeOut)
	})
}

// plan is all the moves that lead from a layout to its goal, in order.
type plan struct {
	moves        []Move
	running      []Move // the moves that are in the layout
	retries      []Move // blocked moves that the mover tries again from time to time
	blocked      int    // moves that are needed and cannot start or finish
	blockedBytes int64
	blocks       []Block
	volumes      []*volume
	widest       int  // the most volumes that a shard or group needs
	unfinished   bool // a rebalancing has more to do once an obstacle is gone
}

// ready returns the moves that can start now.
func (p *plan) ready() []Move {
	return slices.DeleteFunc(slices.Clone(p.moves), func(m Move) bool { return m.deferred })
}

// plan returns the required moves, and with even also those that even out the volumes.
func (f *facts) plan(even bool) *plan {
	if len(f.layout.GetPools()) == 0 {
		return &plan{}
	}
	p := newPlanner(f)
	p.planRequired()
	if !even {
		return &p.plan
	}
	required, cause := len(p.moves), p.obstacle()
	if cause == (Cause{}) {
		p.planOptional()
		switch {
		case len(p.moves) > required:
			return &p.plan
		case len(f.missing) > 0:
			cause = causeMissing
		case slices.ContainsFunc(p.plan.volumes, func(v *volume) bool { return v.received > 0 }):
			cause = causeMeasuring
		default:
			return &p.plan
		}
	}
	// The work is not done if there would be moves without the obstacle.
	ideal := &facts{layout: f.layout, sizes: f.sizes, pieces: f.pieces, volumes: map[uint32]condition{}}
	for n, c := range f.volumes {
		ideal.volumes[n] = condition{slow: c.slow || c.down && p.byNumber[n].held == 0, disk: c.disk}
	}
	q := newPlanner(ideal)
	q.planRequired()
	required = len(q.moves)
	q.planOptional()
	for _, m := range q.moves[required:] {
		p.block(m.Bytes, false, cause)
	}
	p.unfinished = len(q.moves) > required || p.obstacle() == causeMeasuring
	return &p.plan
}

// volume is a volume as it will be after the moves that are planned so far.
type volume struct {
	condition
	row        *metapb.VolumeRow
	zone, node int                // equal for the volumes of one failure domain
	room       float64            // its share of the data is in proportion to it; 0: it takes no shards
	shards     []uint32           // sorted
	bytes      int64              // of the shards
	pools      map[uint32]float64 // weightOf the shards, by pool
	incoming   int64              // bytes that moves add to what its disk reports
	restoring  bool               // one of these moves restores redundancy
	held       int                // shards that it is a member of in the layout
	heldBytes  int64
}

func (v *volume) in() bool { return v.row.State == meta.VolumeIn }

func (v *volume) lost() bool { return v.row.State >= meta.VolumeOut }

// urgent reports whether moves off the volume may use all space down to the reserve.
func (v *volume) urgent() bool { return v.lost() || v.replaced }

// headroom is how many more bytes moves may bring from another volume. Without one, the moves give
// shards replicas that they lack.
func (v *volume) headroom(from *volume) int64 {
	switch {
	case from != nil && from.replaced:
		return v.disk.Replaceable() - v.incoming
	case from == nil || from.lost():
		return v.disk.Writable() - v.incoming
	}
	return v.disk.Headroom() - v.incoming
}

// roomOf returns a volume's weight, reduced by the space that other files take from it and by its
// load steps. A weight need not be a number of bytes.
func roomOf(row *metapb.VolumeRow, disk register.Disk) float64 {
	room := VolumeOf(row).Weight
	if row.State != meta.VolumeIn || room == 0 {
		return 0
	}
	if disk.Size > 0 && row.Capacity > 0 {
		room *= min(1, float64(max(disk.Available(), 1))/min(room, float64(row.Capacity)))
	}
	return room * float64(10-min(row.LoadSteps, meta.LoadStepsMax)) / 10
}

// planner simulates moves on a copy of the shard table.
type planner struct {
	plan
	*facts
	replication int
	byNumber    map[uint32]*volume
	order       []uint32                    // the shards and groups, sorted
	shares      map[object.Code]map[int]int // see zoneShares
	members     map[uint32][]*volume        // of each shard
	busy        map[uint32]bool             // the shard is moving, or has a planned move
	stalled     bool                        // an optional move has to wait, and so do those after it
}

func newPlanner(f *facts) *planner {
	l := f.layout
	p := &planner{
		facts: f, replication: int(l.Pools[0].Replication), byNumber: map[uint32]*volume{},
		members: make(map[uint32][]*volume, len(l.Shards)), busy: map[uint32]bool{}, shares: map[object.Code]map[int]int{},
	}
	zones, nodes := map[string]int{}, map[string]int{}
	domain := func(known map[string]int, name string, otherwise int) int {
		if name == "" {
			return otherwise
		}
		if known[name] == 0 {
			known[name] = len(zones) + len(nodes) + 1
		}
		return known[name]
	}
	for i, row := range l.Volumes {
		c := f.volumes[row.Number]
		v := &volume{condition: c, row: row, room: roomOf(row, c.disk), incoming: c.received, pools: map[uint32]float64{}}
		v.node = domain(nodes, row.Node, -i-1)
		v.zone = domain(zones, row.Zone, v.node)
		p.plan.volumes, p.byNumber[row.Number] = append(p.plan.volumes, v), v
	}
	rows := layout.All(l)
	for _, row := range rows {
		shard := layout.GroupOf(row.Shard)
		if shard == row.Shard {
			p.order, p.widest = append(p.order, shard), max(p.widest, p.width(shard))
		}
		for _, v := range p.lookup(row.Members) {
			p.members[shard] = append(p.members[shard], v)
			p.addShard(v, shard)
			v.held, v.heldBytes = v.held+1, v.bytes
		}
	}
	for _, row := range rows {
		if meta.Moving(row) {
			leaving := slices.DeleteFunc(p.lookup(row.Leaving), func(v *volume) bool { return !slices.Contains(row.Members, v.row.Number) })
			p.running = append(p.running, p.apply(layout.GroupOf(row.Shard), p.lookup(row.Joining), leaving))
		}
	}
	return p
}

func (p *planner) lookup(numbers []uint32) (out []*volume) {
	for _, n := range numbers {
		if v := p.byNumber[n]; v != nil {
			out = append(out, v)
		}
	}
	return out
}

func (p *planner) addShard(v *volume, shard uint32) {
	i, _ := slices.BinarySearch(v.shards, shard)
	v.shards, v.bytes = slices.Insert(v.shards, i, shard), v.bytes+p.size(shard)
	v.pools[layout.PoolOf(shard)] += p.weightOf(shard)
}

// apply simulates a move. A source gets no headroom back, because it deletes its blobs later.
func (p *planner) apply(shard uint32, joining, leaving []*volume) Move {
	members, number := p.members[shard], shard
	size, next := p.size(shard), replaced(members, joining, leaving)
	if layout.IsSlot(shard) {
		slot := slices.Index(members, leaving[0])
		number, next = shard+uint32(slot), slices.Clone(members)
		next[slot] = joining[0]
	}
	m := Move{
		Shard: number, Epoch: layout.Shard(p.layout, number).Epoch, Bytes: size * int64(len(joining)), deferred: p.busy[shard],
		Reason: p.reasonOf(shard, joining, leaving), restores: len(joining) > len(leaving) || slices.ContainsFunc(leaving, (*volume).urgent),
	}
	for _, v := range members {
		if v.lost() && m.Reason.Kind == ReasonRebuild {
			m.lost++
		}
	}
	for _, v := range joining {
		p.addShard(v, shard)
		v.incoming, v.restoring = v.incoming+size, v.restoring || m.restores
		m.Joining = append(m.Joining, v.row.Number)
	}
	for _, v := range leaving {
		i, _ := slices.BinarySearch(v.shards, shard)
		v.shards, v.bytes = slices.Delete(v.shards, i, i+1), v.bytes-size
		v.pools[layout.PoolOf(shard)] -= p.weightOf(shard)
		m.Leaving = append(m.Leaving, v.row.Number)
	}
	p.members[shard], p.busy[shard] = next, true
	return m
}

func replaced(members, joining, leaving []*volume) []*volume {
	return slices.DeleteFunc(slices.Concat(members, joining), func(v *volume) bool { return slices.Contains(leaving, v) })
}

// accepts reports whether a volume can get a replica of a shard now, in place of from if that is
// not nil.
func (p *planner) accepts(v *volume, shard uint32, from *volume) bool {
	return v.room > 0 && !v.down && !v.unreported && v.headroom(from) >= p.size(shard) && !slices.Contains(p.members[shard], v) &&
		(!layout.IsSlot(shard) || v.takesSlots())
}

// diversity ranks a set of replicas by its number of zones, and then by its number of nodes.
func diversity(volumes []*volume) (score int) {
	for i, v := range volumes {
		score += gain(v, volumes[:i], nil)
	}
	return score
}

// gain is what v adds to the diversity of others without the volume except.
func gain(v *volume, others []*volume, except *volume) int {
	zone, node := 1<<8, 1
	for _, w := range others {
		if w != except && w.zone == v.zone {
			zone = 0
		}
		if w != except && w.node == v.node {
			node = 0
		}
	}
	return zone + node
}
