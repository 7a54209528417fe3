package clusterops

import (
	"fmt"
	"slices"
	"strings"

	"minikv/coordinator/meta"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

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
			if waiting = append(waiting, fmt.Sprint(v.Number)); len(waiting) == 1 && canGiveUpVolumes(a, l) {
				giveUp = removeCommand(a, v.Number) + " --force"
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
