package rebalance

import (
	"slices"

	"minikv/coordinator/liveness"
	"minikv/coordinator/meta"
	"minikv/coordinator/placement"
	"minikv/coordinator/redundancy"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// Move is a change of a shard's members. It replaces volumes with others, adds replicas, or removes
// replicas.
type Move struct {
	Shard   uint32
	Epoch   uint64 // the shard's epoch when the move was planned
	Joining []uint32
	Leaving []uint32
	Bytes   int64 // the bytes to copy, by the last measurement
	Reason  Reason

	lost int // for a rebuild, how many members of the shard or group are out or removed
	// restores is set if the move restores redundancy or empties a replaced disk. Such a move may fill
	// its target beyond 90 %; see volume.headroom.
	restores bool
	deferred bool // another move must finish first
	// gap is the fraction by which the source is fuller than the target. It is 0 unless the move evens
	// out the fill.
	gap float64
}

// VolumeOf converts a volume's row for package placement. The weight is the one that an operator
// has set, or else the volume's capacity.
func VolumeOf(r *metapb.VolumeRow) placement.Volume {
	weight := max(r.Capacity, 1)
	if r.Weight != nil {
		weight = *r.Weight
	}
	return placement.Volume{Number: r.Number, Weight: float64(weight), Node: r.Node, Zone: r.Zone}
}

// Plan returns the moves that can start now, at most one for each shard that is not already moving.
// It assumes that shards are of equal size and that all disks have free space.
//
// The moves give each shard as many members as its pool's replication factor, and take replicas off
// volumes that are not in the state VolumeIn. If spread is true, replicas also move until the
// volumes are equally full. Only volumes for which up returns true receive replicas, or stay when a
// shard's replicas are reduced.
//
// The result depends only on the arguments. It is empty if nothing more can be moved.
func Plan(l *metapb.Layout, spread bool, up func(volume uint32) bool) []Move {
	return factsOf(l, up).plan(spread).ready()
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

// facts is the complete input of the planner.
type facts struct {
	layout  *metapb.Layout
	volumes map[uint32]condition
	sizes   []int64          // the bytes of each replicated shard; if nil, all count as empty
	pieces  map[uint32]int64 // by group, the bytes of each of its slots
	missing missingByShard
	failing map[uint32]failedMove // the moves that keep failing
	goal    redundancy.Goal
	// measuring means that the sizes are not known yet. Only required moves are planned.
	measuring bool
}

// condition is the leader's knowledge of a volume beyond its row in the metadata.
type condition struct {
	down       bool
	unreported bool // the volume has not reported its disk to this leader yet
	slow       bool
	replaced   bool // an operator has added a disk to replace this volume
	fresh      bool // the volume had no shards when the current rebalancing began
	disk       liveness.Disk
	received   int64 // bytes copied by moves that the numbers in disk may not include yet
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

// restores reports whether a move that is recorded in a shard's row restores redundancy or empties
// a replaced disk, like Move.restores.
func (f *facts) restores(row *metapb.ShardRow) bool {
	return len(meta.Next(row)) > len(row.Members) || slices.ContainsFunc(row.Members, func(v uint32) bool {
		return slices.Contains(row.Leaving, v) && (f.volumes[v].replaced || volumeRows(f.layout.Volumes).state(v) >= meta.VolumeOut)
	})
}

// plan lists, in order, all the moves that lead from a layout to its goal.
type plan struct {
	moves        []Move
	running      []Move // the moves that are already recorded in the layout
	retries      []Move // blocked moves that the mover tries again from time to time
	blocked      int    // moves that are needed and cannot start or finish
	blockedBytes int64
	blocks       []Block
	volumes      []*volume
	widest       int  // the largest number of volumes that any shard or group needs
	unfinished   bool // the rebalancing has more to do once an obstacle is gone
}

// ready returns the moves that can start now.
func (p *plan) ready() []Move {
	return slices.DeleteFunc(slices.Clone(p.moves), func(m Move) bool { return m.deferred })
}

// plan plans the required moves and, if even is true, the optional moves that even out the volumes.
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
	// The rebalancing is not finished if there would be moves without the obstacle. Plan again without
	// it, and count those moves as blocked.
	ideal := &facts{layout: f.layout, sizes: f.sizes, pieces: f.pieces, goal: f.goal, volumes: map[uint32]condition{}}
	for n, c := range f.volumes {
		downAndEmpty := c.down && p.byNumber[n].held == 0
		ideal.volumes[n] = condition{slow: c.slow || downAndEmpty, disk: c.disk}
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

// volume is the planner's model of a volume, as it will be after the moves planned so far.
type volume struct {
	condition
	row        *metapb.VolumeRow
	zone, node int // IDs that are equal for volumes in the same zone or on the same node
	// room is proportional to the volume's share of the data. A volume with room 0 takes no shards.
	room      float64
	shards    []uint32           // sorted
	bytes     int64              // the total size of the shards
	pools     map[uint32]float64 // by pool, the sum of weightOf over the shards
	incoming  int64              // bytes that moves will add to the usage that the disk reports
	restoring bool               // a move to this volume restores redundancy
	held      int                // the number of its shards before the moves
	heldBytes int64
}

func (v *volume) in() bool { return v.row.State == meta.VolumeIn }

func (v *volume) lost() bool { return v.row.State >= meta.VolumeOut }

// urgent reports whether the volume is lost or replaced, so that moves off it may fill their
// targets beyond 90 %.
func (v *volume) urgent() bool { return v.lost() || v.replaced }

// headroom returns how many more bytes v can take from the volume from. If from is nil, the moves
// add replicas that shards lack. Such moves, and those off a lost volume, may fill the disk down to
// its reserve. Moves off a replaced volume may also use half of the reserve.
func (v *volume) headroom(from *volume) int64 {
	switch {
	case from != nil && from.replaced:
		return v.disk.Replaceable() - v.incoming
	case from == nil || from.lost():
		return v.disk.Writable() - v.incoming
	}
	return v.disk.Headroom() - v.incoming
}

// roomOf returns a volume's weight, reduced for the disk space that other files occupy and for the
// volume's load steps. A weight need not be a number of bytes.
func roomOf(row *metapb.VolumeRow, disk liveness.Disk) float64 {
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
	shares      map[object.Code]map[int]int // caches the results of zoneShares
	members     map[uint32][]*volume        // by shard or group
	busy        map[uint32]bool             // the shards that are moving or have a planned move
	stalled     bool                        // an optional move is deferred, so all later ones are too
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

// apply simulates a move and returns it. The source gains no headroom, because it deletes its blobs
// only later.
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

// replaced returns members with the joining volumes added and the leaving volumes removed.
func replaced(members, joining, leaving []*volume) []*volume {
	return slices.DeleteFunc(slices.Concat(members, joining), func(v *volume) bool { return slices.Contains(leaving, v) })
}

// accepts reports whether v can receive a replica of the shard now. If from is not nil, it is the
// member that v would replace.
func (p *planner) accepts(v *volume, shard uint32, from *volume) bool {
	available := v.room > 0 && !v.down && !v.unreported
	fits := available && v.headroom(from) >= p.size(shard)
	if !fits || slices.Contains(p.members[shard], v) {
		return false
	}
	return !layout.IsSlot(shard) || v.takesSlots()
}

// diversity ranks a set of replicas by its number of zones, and then by its number of nodes.
func diversity(volumes []*volume) (score int) {
	for i, v := range volumes {
		score += gain(v, volumes[:i], nil)
	}
	return score
}

// gain returns how much v adds to the diversity of the volumes in others, ignoring except. A new
// zone outweighs a new node.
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
