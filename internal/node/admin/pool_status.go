package admin

import (
	"fmt"
	"slices"
	"strings"

	"minikv/coordinator/meta"
	"minikv/internal/layout"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// survivalText describes in plain words which failures the data survives.
func survivalText(s layout.Survival, l *metapb.Layout) string {
	switch {
	case s.Volumes < 0:
		return "some data cannot be read, because too many disks are unavailable"
	case s.Volumes == 0:
		return "does not survive the loss of a disk"
	}
	nodes, zones := map[string]bool{}, map[string]bool{}
	for _, v := range l.GetVolumes() {
		if v.State != meta.VolumeRemoved {
			nodes[v.Node], zones[v.Zone] = true, true
		}
	}
	text := "survives the loss of any " + ops.CountText(s.Volumes, "disk")
	if len(nodes) == 1 {
		return text + ", but not of the whole machine"
	}
	alternatives := false
	if s.Nodes > 0 {
		text, alternatives = text+" or any "+ops.CountText(s.Nodes, "node"), s.Nodes < s.Volumes
	}
	if s.Zones > 0 && len(zones) > 1 {
		text, alternatives = text+" or any "+ops.CountText(s.Zones, "zone"), alternatives || s.Zones < s.Volumes
	}
	if alternatives {
		text += " (not at the same time)"
	}
	switch {
	case s.Nodes == 0:
		text += ", but not of a whole node"
	case s.Zones == 0:
		text += ", but not of a whole zone"
	}
	return text
}

// hasSpare reports whether more volumes can hold pieces than the code needs, so that the pool can
// be rebuilt after the loss of one.
func hasSpare(l *metapb.Layout, code object.Code) bool {
	n := 0
	for _, v := range l.GetVolumes() {
		if meta.TakesSlots(v) {
			n++
		}
	}
	return n > code.Pieces()
}

// statusPools lists the erasure-coded pools.
func statusPools(l *metapb.Layout, stats *metapb.StatsAnswer) (out []ops.StatusPool) {
	for _, p := range layout.Coded(l) {
		s := meta.StatsOfPool(stats, p.Pool)
		out = append(out, ops.StatusPool{
			Code: object.Code(p.Pool).String(), Default: l.GetCluster().GetDefaultPool() == p.Pool, Stripes: s.GetStripes(), Bytes: s.GetBytes(),
		})
	}
	return out
}

// judgePools reports erasure-coded pools whose volumes are unreachable, and what to do about it.
func judgePools(a *ops.StatusAnswer, l *metapb.Layout, r *report) {
	up := reachable(a, l)
	for i, p := range layout.Coded(l) {
		code, h := object.Code(p.Pool), layout.HealthOf(l, p.Pool, up, nil)
		empty := a.Counts != nil && i < len(a.Pools) && a.Pools[i].Stripes == 0
		switch {
		case h.Unreadable > 0 && !empty:
			r.add(ops.ProblemPoolUnreadable, "%d of %d groups of the pool %v have fewer than %d reachable volumes: their objects cannot be read. "+
				"Start the volumes that are down; if they are permanently lost, run minikv restore --lost-volumes, and then minikv verify to list the lost objects",
				h.Unreadable, object.Groups, code, code.Data())
		case h.Unreadable > 0:
			r.add(ops.ProblemPoolDegraded, "%d of %d groups of the pool %v have fewer than %d reachable volumes, and cannot be rebuilt. The pool has no objects. "+
				"Start the volumes that are down; if they are permanently lost, run minikv restore --lost-volumes", h.Unreadable, object.Groups, code, code.Data())
		case h.Degraded > 0:
			r.add(ops.ProblemPoolDegraded, "%d of %d groups of the pool %v lack a volume; the pool now %s. %s", h.Degraded, object.Groups, code,
				toleranceText(min(toleranceAfterDamage(a, p.Pool, h.Volumes), layout.HealthOf(l, 0, up, nil).Volumes)), rebuildAdvice(a, l, p.Pool, up))
		}
	}
}

func toleranceText(volumes int) string {
	if volumes <= 0 {
		return "has no redundancy"
	}
	return "survives the loss of " + ops.CountText(volumes, "more disk")
}

// rebuildAdvice returns advice on how to restore the redundancy of a pool that has unreachable
// volumes.
func rebuildAdvice(a *ops.StatusAnswer, l *metapb.Layout, pool uint32, up func(uint32) bool) string {
	var waiting []string
	usable, giveUp := 0, ""
	for _, v := range l.GetVolumes() {
		holds := func(row *metapb.ShardRow) bool { return layout.PoolOf(row.Shard) == pool && row.Members[0] == v.Number }
		switch {
		case up(v.Number) && meta.TakesSlots(v):
			usable++
		case !up(v.Number) && v.State == meta.VolumeIn && slices.ContainsFunc(l.Slots, holds):
			if waiting = append(waiting, fmt.Sprint(v.Number)); len(waiting) == 1 {
				giveUp = giveUpCommand(a, l, v.Number)
			}
		}
	}
	switch {
	case usable < object.Code(pool).Pieces():
		return "There is no spare disk to rebuild on: bring the volume back, or add a disk. Until then, new objects are stored as replicas"
	case len(waiting) > 0 && (giveUp == "" || movesObstacle(a.Rebalance) != ""):
		return fmt.Sprintf("Bring volume %s back", strings.Join(waiting, ", "))
	case len(waiting) > 0:
		return fmt.Sprintf("Bring volume %s back; otherwise its pieces are rebuilt after out-after, or at once after %s", strings.Join(waiting, ", "), giveUp)
	}
	return "The pieces are to be rebuilt on other disks" + movesOutlook(a.Rebalance)
}

// loweringAdvice returns sentences on how to resume writes while every shard has at least the given
// number of responding volumes, or "" if a lower replication factor cannot do that.
func loweringAdvice(a *ops.StatusAnswer, responding int) string {
	switch {
	case responding == 0:
		return ""
	case responding >= int(a.Replicas):
		return "The lowered replication factor resumes writes once the shards have moved" + movesOutlook(a.Rebalance) + ". "
	}
	return fmt.Sprintf("To resume large writes until then, run minikv pool set-replication %d --yes. All data then depends on the volumes that are up, "+
		"and is lost with them, until you have raised the factor to %d again. ", responding, max(a.Replicas, a.LoweredFrom))
}

// judgeLowering reports a replication factor that was lowered during an outage.
func judgeLowering(a *ops.StatusAnswer, l *metapb.Layout, r *report) {
	if a.LoweredFrom == 0 {
		return
	}
	raise := fmt.Sprintf("minikv pool set-replication %d", a.LoweredFrom)
	remedy, when := raise, ""
	up, usable := reachable(a, l), uint32(0)
	for _, v := range l.GetVolumes() {
		if up(v.Number) && meta.TakesShards(v) {
			usable++
		}
	}
	if usable < a.LoweredFrom {
		remedy, when = "", fmt.Sprintf(" once %d volumes are up", a.LoweredFrom)
	}
	r.addWithRemedy(ops.ProblemReplicationLowered, remedy, "the replication factor was lowered from %d to %d during an outage: run %s%s, "+
		"or keep it with minikv pool set-replication %d --accept", a.LoweredFrom, a.Replicas, raise, when, a.Replicas)
}
