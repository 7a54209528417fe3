package clusterops

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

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
		lacking := lackingText(a, c)
		switch {
		case c.SnapshotRefused && c.SnapshotLacking == 0:
			r.add(ops.ProblemCoordinatorBehind, "coordinator %s has room again, and waits for a copy of the metadata from the leader", c.Node)
		case c.SnapshotRefused:
			r.add(ops.ProblemCoordinatorNoRoom, "coordinator %s cannot catch up: %s for a copy of the metadata. "+
				"Free that much space or enlarge the disk, and it catches up by itself%s", c.Node, lacking, deletionAdvice(a, c))
		case c.Voter && c.SnapshotLacking > 0:
			r.add(ops.ProblemCoordinatorLowRoom, "coordinator %s could not catch up after an outage: %s for a second copy "+
				"of the metadata. Free that much space or enlarge the disk before you stop its node", c.Node, lacking)
		}
	}
}

// lackingText says which disks of a coordinator lack how much for a snapshot.
func lackingText(a *ops.StatusAnswer, c ops.StatusCoordinator) string {
	disks := disksByRoom(a, c.Node, true)
	if len(disks) == 0 {
		return "its disk lacks " + ops.BytesText(c.SnapshotLacking)
	}
	// A mirror has the free space of its second best disk.
	enough := disks[min(1, len(disks)-1)].Free + c.SnapshotLacking
	var texts []string
	for _, d := range disks {
		if d.Free < enough {
			texts = append(texts, fmt.Sprintf("its disk %s lacks %s", d.Path, ops.BytesText(enough-d.Free)))
		}
	}
	return strings.Join(texts, " and ")
}

// disksByRoom returns a node's working disks with or without the metadata, by descending free
// space. It returns none for a node with one disk.
func disksByRoom(a *ops.StatusAnswer, node string, withMetadata bool) (disks []ops.Disk) {
	for _, d := range a.Disks {
		works := d.ID != "" && d.Health == ops.DiskUp
		if works && d.Node == node && d.Metadata == withMetadata {
			disks = append(disks, d)
		}
	}
	slices.SortStableFunc(disks, func(x, y ops.Disk) int { return cmp.Compare(y.Free, x.Free) })
	return disks
}

// copyLackingText says what a node lacks for another copy of the metadata, if that is known.
func copyLackingText(a *ops.StatusAnswer, n ops.StatusNode) string {
	if n.MetadataCopyLacking == 0 {
		return ""
	}
	text := "; the disk with the most room lacks " + ops.BytesText(n.MetadataCopyLacking)
	var paths []string
	for _, d := range disksByRoom(a, n.Node, false) {
		paths = append(paths, d.Path)
	}
	if len(paths) == 0 {
		return text
	}
	return text + " (without a copy: " + strings.Join(paths, ", ") + ")"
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
