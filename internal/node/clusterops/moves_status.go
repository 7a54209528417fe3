package clusterops

import (
	"fmt"
	"slices"

	"minikv/coordinator/meta"
	"minikv/coordinator/rebalance"
	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

const (
	movesPaused  = "paused"
	resumeRemedy = "minikv rebalance resume"
)

// movesObstacle returns the reason why the shard moves cannot finish without an operator, or "" if
// there is none. moves is nil if there is no leader.
func movesObstacle(moves *ops.RebalanceAnswer) string {
	switch {
	case moves == nil:
		return "no moves run without a leader"
	case moves.State == movesPaused:
		return "moves are paused: run " + resumeRemedy
	}
	for _, b := range moves.Blocks {
		if b.Cause != rebalance.CauseMeasuring {
			return "moves are blocked: " + b.Detail
		}
	}
	return ""
}

// movesOutlook returns the end of a message about data that has to move. It advises waiting only if
// the moves are not paused or blocked.
func movesOutlook(moves *ops.RebalanceAnswer) string {
	if why := movesObstacle(moves); why != "" {
		return ", but " + why
	}
	return ": wait, or see minikv rebalance status"
}

// lastCopies returns the number of blobs whose only copy is on a volume. They keep the volume from
// being removed even if it has no shards.
func lastCopies(moves *ops.RebalanceAnswer, volume uint32) int64 {
	if moves != nil {
		for _, v := range moves.Volumes {
			if v.Volume == volume {
				return v.LastCopies
			}
		}
	}
	return 0
}

// reachable returns a function that reports whether a volume serves reads.
func reachable(a *ops.StatusAnswer, l *metapb.Layout) func(volume uint32) bool {
	up := map[uint32]bool{}
	for _, v := range a.Volumes {
		up[v.Number] = v.Up
	}
	for _, v := range l.GetVolumes() {
		up[v.Number] = up[v.Number] && v.State != meta.VolumeRemoved
	}
	return func(volume uint32) bool { return up[volume] }
}

func declaredLost(l *metapb.Layout, volume uint32) bool {
	return slices.ContainsFunc(l.GetVolumes(), func(v *metapb.VolumeRow) bool { return v.Number == volume && meta.DeclaredLost(v) })
}

// removedButRunning returns a working disk whose volume was removed, or nil. The status does not
// list that volume once it has no shards.
func removedButRunning(a *ops.StatusAnswer) *ops.Disk {
	for i, d := range a.Disks {
		if d.Health == ops.DiskUp && d.State == meta.VolumeStateText(meta.VolumeRemoved) {
			return &a.Disks[i]
		}
	}
	return nil
}

// returnedVolume returns a running volume that was removed, or was declared lost and still has
// shards. The number is 0 if there is none.
func returnedVolume(a *ops.StatusAnswer, l *metapb.Layout) (number uint32, node string) {
	for _, v := range a.Volumes {
		if v.Up && v.Shards > 0 && declaredLost(l, v.Number) {
			return v.Number, v.Node
		}
	}
	if d := removedButRunning(a); d != nil {
		return d.Number, d.Node
	}
	return 0, ""
}

// addCommand returns the command that uses a removed or lost volume again.
func addCommand(a *ops.StatusAnswer, volume uint32) string {
	return "minikv node add " + volumeArgument(a, volume)
}

// removeCommand returns the command that removes one volume.
func removeCommand(a *ops.StatusAnswer, volume uint32) string {
	return "minikv node remove " + volumeArgument(a, volume)
}

// volumeArgument returns the quoted argument that names a volume for minikv node. The number gets a
// "#" prefix if a node has the same name.
func volumeArgument(a *ops.StatusAnswer, volume uint32) string {
	name := fmt.Sprint(volume)
	if slices.ContainsFunc(a.Volumes, func(v ops.StatusVolume) bool { return v.Node == name }) {
		name = "#" + name
	}
	return errs.ShellWord(name)
}

// canGiveUpVolumes reports whether the unreachable volumes can be declared lost. That is refused
// without a leader, and if some data is on none of the reachable volumes.
func canGiveUpVolumes(a *ops.StatusAnswer, l *metapb.Layout) bool {
	return a.Leader != "" && a.Counts != nil && !hasUnreadableShards(a, l)
}

// judgeMoves reports rebuilds of lost redundancy that are paused or blocked. Other waiting moves do
// not reduce redundancy, so they only appear in the notes.
func judgeMoves(a *ops.StatusAnswer, l *metapb.Layout, r *report) {
	up, moves := reachable(a, l), a.Rebalance
	lacks := func(row *metapb.ShardRow) bool {
		tooFewReplicas := !layout.IsSlot(row.Shard) && len(row.Members) < int(a.Replicas)
		return tooFewReplicas || slices.ContainsFunc(row.Members, func(v uint32) bool { return !up(v) })
	}
	if moves == nil {
		return
	}
	if !slices.ContainsFunc(layout.All(l), lacks) {
		judgeReturnedVolumes(a, l, r)
		return
	}
	if moves.State == movesPaused && moves.Rebuilds > 0 {
		r.addWithRemedy(ops.ProblemRebuildPaused, resumeRemedy, "%d shard moves would restore redundancy, but %s",
			moves.Rebuilds, movesObstacle(moves))
	}
	returned, node := returnedVolume(a, l)
	for _, b := range moves.Blocks {
		if b.Rebuilds == 0 || b.Cause == rebalance.CauseMeasuring {
			continue
		}
		remedy := ""
		// The block becomes a problem, so a note with the same text would repeat it.
		text := rebalance.Block{Cause: rebalance.Cause{Detail: b.Detail}, Moves: b.Moves}.String()
		a.Notes = slices.DeleteFunc(a.Notes, func(note string) bool { return note == text })
		if returned != 0 && b.Cause == rebalance.CauseNoTarget {
			remedy = addCommand(a, returned)
			text += fmt.Sprintf(". Volume %d on %s was removed or declared lost, but is running: to use it again, run %s", returned, node, remedy)
		}
		r.addWithRemedy(ops.ProblemRebuildBlocked, remedy, "%s", text)
	}
}

// judgeReturnedVolumes reports the volumes that are running although they were declared lost, if no
// other volume can take their shards.
func judgeReturnedVolumes(a *ops.StatusAnswer, l *metapb.Layout, r *report) {
	if !slices.ContainsFunc(a.Rebalance.Blocks, func(b ops.RebalanceBlock) bool { return b.Cause == rebalance.CauseNoTarget }) {
		return
	}
	for _, v := range a.Volumes {
		if v.Up && v.Shards > 0 && declaredLost(l, v.Number) {
			remedy := addCommand(a, v.Number)
			r.addWithRemedy(ops.ProblemVolumeLost, remedy, "volume %d on %s was declared lost, but is running, and no other volume can take "+
				"its %d shards: add a disk or a node, or use it again with %s", v.Number, v.Node, v.Shards, remedy)
		}
	}
}

// roomyPercent is the disk usage up to which a volume is certain to accept the moves of a
// rebalancing.
const roomyPercent = 85

// judgeConfinedShards reports the shards that have only one zone or node, although the store has
// another, even one that is out for its silence. No missing rows show that (I38).
func judgeConfinedShards(a *ops.StatusAnswer, l *metapb.Layout, r *report) {
	var usable []uint32
	for _, v := range l.GetVolumes() {
		if v.Silent || meta.TakesShards(v) {
			usable = append(usable, v.Number)
		}
	}
	possible := layout.SpreadOf(l, usable, nil)
	var oneZone, oneNode int
	for _, row := range l.GetShards() {
		switch {
		case len(row.Members) < 2 || layout.SpreadOf(l, row.Members, nil) >= possible:
		case possible == layout.SeveralZones && layout.Volume(l, row.Members[0]).GetZone() != "":
			oneZone++
		default:
			oneNode++
		}
	}
	until, wait := "rebalancing has moved replicas to another", "wait for the rebalancing"
	if a.LoweredFrom > 0 {
		until, wait = "the replication factor is raised again", "raise the replication factor again"
	}
	if oneZone > 0 {
		r.add(ops.ProblemDataInOneZone, "the data of %s exists in only one zone, and would be lost with it, until %s", ops.CountText(oneZone, "shard"), until)
		r.last().Steps = []ops.Step{{Text: wait}}
	}
	if oneNode > 0 {
		r.add(ops.ProblemDataOnOneNode, "the data of %s exists on only one node, and would be lost with it, until %s", ops.CountText(oneNode, "shard"), until)
		r.last().Steps = []ops.Step{{Text: wait}}
	}
}

// judgeFailureDomains reports shards that have too many replicas or pieces in one zone or on one
// node, although the store has enough zones or nodes to spread them.
func judgeFailureDomains(a *ops.StatusAnswer, l *metapb.Layout, r *report) {
	crowded, moves := layout.Crowded(l, meta.TakesShards), a.Rebalance
	if crowded == 0 || moves == nil {
		return
	}
	roomy := func(row *metapb.VolumeRow) bool {
		return meta.TakesShards(row) && !slices.ContainsFunc(moves.Volumes, func(v ops.RebalanceVolume) bool {
			return v.Volume == row.Number && v.DiskPercent > roomyPercent
		})
	}
	remedy, advice := "", ". Rebalancing spreads them"+movesOutlook(moves)
	switch {
	case a.LoweredFrom > 0:
		advice = ", until the replication factor is raised again or accepted"
	case moves.State == movesPaused:
		remedy = resumeRemedy
	case moves.Moving+moves.Planned+moves.Blocked > 0:
	case layout.Crowded(l, roomy) == 0:
		advice = ". The disks of the other zones or nodes are too full to take them: add a disk there, or free disk space"
	default:
		remedy = "minikv rebalance start"
		advice = ". Run " + remedy + " to spread them now"
	}
	r.addWithRemedy(ops.ProblemFailureDomainShared, remedy, "%d shards or groups have too many of their replicas or pieces in one zone or on one node%s", crowded, advice)
}
