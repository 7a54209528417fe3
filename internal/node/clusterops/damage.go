package clusterops

import (
	"context"
	"fmt"
	"slices"
	"time"

	"minikv/coordinator/meta"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/storage/layout"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// describeDamage adds to a status how the missing replicas and pieces affect their objects. It has
// its own timeout, because a hanging volume may have used up the timeout of the status.
func describeDamage(ctx context.Context, a *ops.StatusAnswer, v View, replies []*coordpb.StatusReply) {
	if a.Counts == nil || a.Counts.UnderReplicated == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), statusMax)
	defer cancel()
	q := &metapb.StatsQuery{Damage: true, NowMs: time.Now().UnixMilli()}
	for _, volume := range a.Volumes {
		if !volume.Up {
			q.Away = append(q.Away, volume.Number)
		}
	}
	s, err := queryStats(ctx, v, q)
	d := s.GetDamage()
	if err != nil || d == nil {
		return
	}
	a.Counts.UnderReplicated = s.Missing
	a.Damage = &ops.StatusDamage{
		Repairable:     s.Missing - min(s.Missing, d.UnrepairableRows+d.OnTheirWay),
		OnTheirWay:     d.OnTheirWay,
		Volumes:        d.Volumes,
		Unreadable:     d.Unreadable,
		UnreadableKept: d.UnreadableKept,
		Partial:        d.More,
		OneZone:        d.OneZone,
		OneNode:        d.OneNode,
		RepairFailed:   slices.ContainsFunc(replies, func(r *coordpb.StatusReply) bool { return r.Ready && r.Unrepairable > 0 }),
		Refused:        slices.ContainsFunc(replies, func(r *coordpb.StatusReply) bool { return r.Ready && r.Refused > 0 }),
	}
	for _, p := range d.Pools {
		a.Damage.Pools = append(a.Damage.Pools, ops.StatusPoolDamage{Pool: p.Pool, Survives: int(p.Spare)})
	}
}

// toleranceAfterDamage lowers volumes, the number of disks that a pool can lose, to the number that
// its most damaged blob can lose. Damage in the replicated pool 0 counts too, because that pool
// holds the small blobs of all pools.
func toleranceAfterDamage(a *ops.StatusAnswer, pool uint32, volumes int) int {
	if a.Damage != nil {
		for _, p := range a.Damage.Pools {
			if p.Pool == pool || p.Pool == 0 {
				volumes = min(volumes, p.Survives)
			}
		}
	}
	return volumes
}

// hasUnreadableData reports whether some blobs have too few intact replicas or pieces on the
// volumes that are up.
func hasUnreadableData(a *ops.StatusAnswer) bool { return a.Damage != nil && a.Damage.Unreadable > 0 }

// judgeSegments reports the volumes with damaged segments. A verification ends the report only if
// it can check every replica and finds no loss, so it is no remedy until then.
func judgeSegments(a *ops.StatusAnswer, r *report) {
	const command = "minikv verify --deep --repair"
	remedy, again := command, ""
	if slices.ContainsFunc(a.Volumes, func(v ops.StatusVolume) bool { return !v.Up && v.Shards > 0 }) {
		remedy, again = "", ", and again once the volumes that are down are back or rebuilt"
	} else if hasUnreadableData(a) {
		remedy, again = "", ", and again once every object can be read"
	}
	for _, v := range a.Volumes {
		if v.Damaged > 0 {
			r.addWithRemedy(ops.ProblemVolumeDamaged, remedy, "%s of volume %d on %s cannot be read: run %s to find out which data is affected%s",
				ops.CountText(v.Damaged, "damaged range"), v.Number, v.Node, command, again)
		}
	}
}

// judgeDamage reports the replicas and pieces that reads, the scrub or a verification have found
// missing or damaged.
func judgeDamage(a *ops.StatusAnswer, l *metapb.Layout, r *report) {
	const missing = "%d replicas are missing and will be repaired%s"
	d := a.Damage
	if d == nil {
		if a.Counts != nil && a.Counts.UnderReplicated > 0 {
			r.addWithRemedy(ops.ProblemReplicasMissing, "minikv repair", missing, a.Counts.UnderReplicated, "")
		}
		return
	}
	if d.Unreadable > 0 {
		judgeUnreadable(a, l, r)
	}
	if d.UnreadableKept > 0 {
		a.Notes = append(a.Notes, fmt.Sprintf("%s of deleted objects cannot be read: do not undelete those objects", ops.CountText(d.UnreadableKept, "blob")))
	}
	if d.OnTheirWay > 0 {
		a.Notes = append(a.Notes, fmt.Sprintf("recent writes were acknowledged by their quorums, and still have %s on the way, or not yet confirmed",
			ops.CountText(d.OnTheirWay, "replica")))
	}
	judgeConfined(d, r)
	if d.Repairable == 0 {
		return
	}
	if d.Refused {
		r.add(ops.ProblemReplicasRefused, "%d replicas are missing, and volumes refuse some of them, which they have deleted since the restored backup. "+
			"minikv verify names the objects: download them and upload them again, or delete them. "+
			"Then remove the versions and snapshots that it still names, and the soft-deleted ones with minikv undo purge BUCKET/KEY --exact --yes", d.Repairable)
		return
	}
	remedy, detail := "minikv repair", ""
	canBeRepaired := func(v ops.StatusVolume) bool { return v.Up && !v.Full && slices.Contains(d.Volumes, v.Number) }
	if len(d.Volumes) > 0 && !slices.ContainsFunc(a.Volumes, canBeRepaired) {
		remedy, detail = "", " once their volumes are back and have space"
	} else if len(d.Pools) > 0 && !d.Partial {
		worst := slices.MinFunc(d.Pools, func(a, b ops.StatusPoolDamage) int { return a.Survives - b.Survives })
		detail = "; until then, some data " + toleranceText(worst.Survives)
	}
	r.addWithRemedy(ops.ProblemReplicasMissing, remedy, missing, d.Repairable, detail)
}

// judgeConfined reports the data that would be lost with one zone or node (I38).
func judgeConfined(d *ops.StatusDamage, r *report) {
	if d.OneZone > 0 {
		r.add(ops.ProblemDataInOneZone, "the data of %s exists in only one zone, and would be lost with it, "+
			"until repair has copied it to another zone", blobsText(d, d.OneZone))
	}
	if d.OneNode > 0 {
		r.add(ops.ProblemDataOnOneNode, "the data of %s exists on only one node, and would be lost with it, "+
			"until repair has copied it to another node", blobsText(d, d.OneNode))
	}
}

// blobsText formats one of the counts of d.
func blobsText(d *ops.StatusDamage, count uint64) string {
	if d.Partial {
		return "at least " + ops.CountText(count, "blob")
	}
	return ops.CountText(count, "blob")
}

// judgeUnreadable reports blobs with too few intact replicas or pieces. It calls them lost only if
// repair has failed, and no unreachable or removed volume may still have them.
func judgeUnreadable(a *ops.StatusAnswer, l *metapb.Layout, r *report) {
	blobs := blobsText(a.Damage, a.Damage.Unreadable)
	mayReturn := func(row *metapb.VolumeRow) bool {
		return row.State != meta.VolumeRemoved && !meta.DeclaredLost(row) &&
			slices.ContainsFunc(a.Volumes, func(v ops.StatusVolume) bool { return v.Number == row.Number && !v.Up })
	}
	returned := slices.IndexFunc(a.Volumes, func(v ops.StatusVolume) bool { return v.Up && lastCopies(a.Rebalance, v.Number) > 0 })
	removed := removedButRunning(a)
	switch {
	case removed != nil && a.Damage.RepairFailed && !a.Searching: // repair does not read a removed volume
		remedy := addCommand(a, removed.Number)
		r.addWithRemedy(ops.ProblemDataUnreadable, remedy, "%s cannot be read, but the removed volume %d on %s is running and may have the data: "+
			"run %s, and give repair a minute to search it", blobs, removed.Number, removed.Node, remedy)
	case slices.ContainsFunc(l.GetVolumes(), mayReturn):
		r.add(ops.ProblemDataUnreadable, "%s cannot be read or repaired from the reachable volumes: bring the other volumes back", blobs)
	case !a.Damage.RepairFailed || a.Searching:
		r.addWithRemedy(ops.ProblemDataUnreadable, "minikv repair", "%s cannot be read; repair is looking for intact copies on all volumes", blobs)
	case returned >= 0: // repair may have failed before the volume came back
		r.addWithRemedy(ops.ProblemDataLost, "minikv repair", "repair has found no intact data of %s, but volume %d is back and may have it: run minikv repair. "+
			"If that does not help, minikv verify --deep names the objects: upload them again or delete them", blobs, a.Volumes[returned].Number)
	default:
		r.add(ops.ProblemDataLost, "the data of %s is lost: no volume has enough of it intact for a repair. minikv verify --deep names the objects: "+
			"upload them again or delete them, with their versions and snapshots", blobs)
	}
}

// noteWeakReplicas adds a note for each erasure-coded pool whose code survives more failures than
// the replicas that hold its small objects.
func noteWeakReplicas(a *ops.StatusAnswer, l *metapb.Layout) {
	for _, p := range layout.Coded(l) {
		if code := object.Code(p.Pool); code.Pieces()-code.Data() >= int(a.Replicas) {
			a.Notes = append(a.Notes, fmt.Sprintf("small objects of the pool %v, and those written while it lacked disks, have %s and survive "+
				"fewer failures than its code: see minikv pool list", code, ops.CountText(a.Replicas, "replica")))
		}
	}
}
