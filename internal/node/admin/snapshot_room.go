package admin

import (
	"cmp"
	"slices"

	"minikv/internal/ops"
	"minikv/proto/coordpb"
)

// describeSnapshotRoom records what each coordinator lacks to receive a Raft snapshot. all must
// begin with the coordinators of replies, in their order.
func describeSnapshotRoom(all []ops.StatusCoordinator, replies []*coordpb.StatusReply) {
	const mib = 1 << 20
	var largest int64 // any voter that is up to date may be the sender
	for i, r := range replies {
		if all[i].Voter && r.SnapshotRoom.GetRefusedBytes() == 0 {
			largest = max(largest, r.SnapshotRoom.GetMetadataBytes())
		}
	}
	for i, r := range replies {
		room := r.SnapshotRoom
		if room == nil {
			continue
		}
		all[i].MetadataBytes = uint64(room.MetadataBytes)
		all[i].SnapshotRefused = room.RefusedBytes > 0
		if lacking := cmp.Or(room.RefusedBytes, largest) - room.RoomBytes; lacking > 0 {
			// The amount is rounded up, and includes what the files' last blocks waste.
			all[i].SnapshotLacking = uint64((lacking+room.BallastBytes)/mib+2) * mib
		}
	}
}

// judgeSnapshotRoom reports the coordinators that cannot catch up for lack of space, and the voters
// to which that would happen after an outage.
func judgeSnapshotRoom(a *ops.StatusAnswer, r *report) {
	for _, c := range a.Coordinators {
		lacking := ops.BytesText(c.SnapshotLacking)
		switch {
		case c.SnapshotRefused && c.SnapshotLacking == 0:
			r.add(ops.ProblemCoordinatorBehind, "coordinator %s has room again, and waits for a copy of the metadata from the leader", c.Node)
		case c.SnapshotRefused:
			r.add(ops.ProblemCoordinatorNoRoom, "coordinator %s cannot catch up: its disk lacks %s for a copy of the metadata. "+
				"Free that much space or enlarge the disk, and it catches up by itself%s", c.Node, lacking, deletionAdvice(a, c))
		case c.Voter && c.SnapshotLacking > 0:
			r.add(ops.ProblemCoordinatorLowRoom, "coordinator %s could not catch up after an outage: its disk lacks %s for a second copy "+
				"of the metadata. Free that much space or enlarge the disk before you stop its node", c.Node, lacking)
		}
	}
}

// deletionAdvice tells how a coordinator can make room by giving up its outdated metadata. It
// returns "" if that would not be enough, or if the cluster may depend on that metadata.
func deletionAdvice(a *ops.StatusAnswer, c ops.StatusCoordinator) string {
	var voters, sound int
	for _, other := range a.Coordinators {
		if !other.Voter {
			continue
		}
		voters++
		if other.Up && !other.SnapshotRefused && other.Damage == "" {
			sound++
		}
	}
	writesAreLost := slices.ContainsFunc(a.Coordinators, func(o ops.StatusCoordinator) bool { return o.KeptFrom+o.LostEntries > 0 })
	switch {
	case a.Leader == "" || sound <= voters/2 || writesAreLost:
		return ""
	case c.AppliedIndex == 0:
		return ". If its former directory was moved aside on that disk, as coordinator.old-1 for example, delete that"
	case c.MetadataBytes < c.SnapshotLacking:
		return ""
	}
	return ". Or stop its node, delete the directory coordinator on each of its disks, and start it: the others have the metadata"
}
