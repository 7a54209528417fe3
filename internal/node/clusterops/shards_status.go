package clusterops

import (
	"fmt"
	"slices"
	"strings"

	"minikv/coordinator/meta"
	"minikv/internal/ops"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// shardState counts the members of a replicated shard by what they can do. A former member does not
// count, because it lacks all that was written since it left.
type shardState struct {
	members    int
	responding int
	accepting  int // respond, and accept writes
	full       int
	awaited    int // do not respond, but may return
}

func shardStates(a *ops.StatusAnswer, l *metapb.Layout) (all []shardState) {
	volumes := map[uint32]ops.StatusVolume{}
	for _, v := range a.Volumes {
		volumes[v.Number] = v
	}
	for _, row := range l.GetShards() {
		s := shardState{members: len(row.Members)}
		for _, number := range row.Members {
			s.count(volumes[number], declaredLost(l, number))
		}
		all = append(all, s)
	}
	return all
}

func (s *shardState) count(v ops.StatusVolume, lost bool) {
	if v.Up {
		s.responding++
	}
	switch {
	case v.Up && v.Full:
		s.full++
	case v.Up && v.WriteError == "":
		s.accepting++
	case !v.Up && !lost:
		s.awaited++
	}
}

func (s shardState) isUnreadable() bool { return s.responding == 0 }
func (s shardState) isUnwritable() bool { return s.accepting < meta.Quorum(s.members) }

// lacksQuorum reports whether the shard can be read, but most of its members do not respond.
func (s shardState) lacksQuorum() bool {
	return s.responding > 0 && s.responding < meta.Quorum(s.members)
}

// mayBeLowered reports whether a lower factor would make the shard writable without its failed
// members. The others must have every write between them, unless the failed ones were given up.
func (s shardState) mayBeLowered() bool {
	hasFailed := s.accepting+s.full < s.members
	haveEveryWrite := s.responding > s.members-meta.Quorum(s.members)
	return hasFailed && s.accepting > 0 && (haveEveryWrite || s.awaited == 0)
}

func countShards(all []shardState, is func(shardState) bool) (n int) {
	for _, s := range all {
		if is(s) {
			n++
		}
	}
	return n
}

// judgeShards reports the shards that cannot be read, cannot be written, or have too few replicas.
func judgeShards(a *ops.StatusAnswer, l *metapb.Layout, r *report) {
	shards := shardStates(a, l)
	if n := countShards(shards, shardState.isUnreadable); n > 0 {
		r.add(ops.ProblemShardsUnreadable, "%d of %d shards have no reachable volume: their objects cannot be read. "+
			"Start the volumes that are down; if they are permanently lost, run minikv restore --lost-volumes", n, len(shards))
	}
	if n := countShards(shards, func(s shardState) bool { return s.members < int(a.Replicas) }); n > 0 {
		r.add(ops.ProblemShardsUnderReplicated, "%d of %d shards still have fewer than %d replicas%s",
			n, len(shards), a.Replicas, movesOutlook(a.Rebalance))
	}
	judgeUnwritable(a, shards, r)
}

func judgeUnwritable(a *ops.StatusAnswer, shards []shardState, r *report) {
	unwritable := countShards(shards, shardState.isUnwritable)
	if unwritable == 0 {
		return
	}
	message := fmt.Sprintf("%d of %d shards accept no writes: most of their volumes are unreachable or full", unwritable, len(shards))
	if slices.ContainsFunc(a.Volumes, func(v ops.StatusVolume) bool { return v.WriteError != "" }) {
		message += ", or fail to write"
	}
	switch {
	case slices.ContainsFunc(shards, func(s shardState) bool { return s.lacksQuorum() && s.awaited > 0 }):
		message += ". Bring those volumes back, or replace them"
	case slices.ContainsFunc(shards, shardState.lacksQuorum):
		message += ". They accept writes again once they are rebuilt" + movesOutlook(a.Rebalance)
	}
	if unwritable < len(shards) { // writes use the other shards
		r.add(ops.ProblemShardsReadOnly, "%s", message)
		return
	}
	factor := factorToResumeWrites(shards)
	switch {
	case factor == 0 || a.Counts == nil || a.Searching:
		r.add(ops.ProblemNoWritableShard, "%s", message)
	case factor >= a.Replicas:
		r.add(ops.ProblemNoWritableShard, "%s. The lowered replication factor resumes writes once the shards have moved%s", message, movesOutlook(a.Rebalance))
	default:
		lower := setReplicationCommand(factor, "--yes")
		r.add(ops.ProblemNoWritableShard, "%s. To resume large writes until then, run %s. All data then depends on the volumes that work, "+
			"and is lost with them, until you have raised the factor to %d again", message, lower, max(a.Replicas, a.LoweredFrom))
		r.last().Steps = []ops.Step{
			{Text: "bring back or replace the volumes that have failed"},
			{Text: "to resume large writes meanwhile, with all data on the volumes that work alone, run", Command: lower},
		}
	}
}

// factorToResumeWrites returns the highest replication factor at which all shards that a lower one
// can help accept writes, or 0 if there are none.
func factorToResumeWrites(shards []shardState) (factor uint32) {
	for _, s := range shards {
		if s.mayBeLowered() && (factor == 0 || uint32(s.accepting) < factor) {
			factor = uint32(s.accepting)
		}
	}
	return factor
}

// hasUnreadableShards reports whether some shard or group has too few reachable volumes to be read
// or rebuilt.
func hasUnreadableShards(a *ops.StatusAnswer, l *metapb.Layout) bool {
	up := reachable(a, l)
	return slices.ContainsFunc(l.GetPools(), func(p *metapb.PoolRow) bool { return layout.HealthOf(l, p.Pool, up, nil).Unreadable > 0 })
}

// judgeFullZone reports the full volumes that keep new data from a second zone or node (I38).
func judgeFullZone(a *ops.StatusAnswer, l *metapb.Layout, r *report) {
	works, full := map[uint32]bool{}, map[uint32]bool{}
	for _, v := range a.Volumes {
		works[v.Number], full[v.Number] = v.Up && v.WriteError == "", v.Full
	}
	z := layout.FullZoneOf(l, func(v uint32) bool { return full[v] }, func(v uint32) bool { return !works[v] })
	if z == nil {
		return
	}
	r.add(ops.ProblemZoneFull, "large writes are refused: %v", z)
	r.last().Steps = []ops.Step{
		{Text: "delete objects, or add or free space in " + strings.Join(z.Names, " or ")},
		{Text: "to go on without that redundancy, run", Command: commandToDoWithout(a, l, z.Volumes)},
	}
}

// commandToDoWithout returns the command after which writes no longer need some full volumes.
func commandToDoWithout(a *ops.StatusAnswer, l *metapb.Layout, full []uint32) string {
	others := uint32(len(slices.DeleteFunc(takers(a, l), func(v *metapb.VolumeRow) bool { return slices.Contains(full, v.Number) })))
	if others < 2 {
		return setReplicationCommand(1, "--yes")
	}
	var commands []string
	if others < a.Replicas { // a drain would be refused
		commands = append(commands, setReplicationCommand(others, "--yes", "--accept", "--force"))
	}
	for _, v := range full {
		commands = append(commands, "minikv node drain "+volumeArgument(a, v))
	}
	return strings.Join(commands, " && ")
}
