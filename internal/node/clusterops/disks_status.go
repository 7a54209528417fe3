package clusterops

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"minikv/coordinator/liveness"
	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/internal/storage/space"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// describeDisks builds the list of disks by joining the disks that the nodes report with the
// volumes of the layout.
func describeDisks(known *coordpb.NodesReply, l *metapb.Layout, volumes []ops.StatusVolume, moves *ops.RebalanceAnswer) []ops.Disk {
	shards := map[uint32]uint32{}
	for _, s := range slices.Concat(l.GetShards(), l.GetSlots()) {
		for _, number := range s.Members {
			shards[number]++
		}
	}
	all := []ops.Disk{}
	add := func(d ops.Disk, row *metapb.VolumeRow) {
		if row != nil {
			d.Number = row.Number
			d.State = meta.VolumeStateText(row.State)
			d.Shards = shards[row.Number]
			d.Capacity = row.Capacity
		}
		if i := slices.IndexFunc(volumes, func(v ops.StatusVolume) bool { return v.Number == d.Number }); i >= 0 {
			v := &volumes[i]
			d.Capacity = v.Capacity
			d.Used = v.Used
			d.Free = v.Free
			d.Full = v.Full
			d.Quota, d.NotFreeing = v.Quota, v.NotFreeing
			if d.Health == "" && v.Up {
				d.Health = ops.DiskUp
			}
		}
		d.Health = cmp.Or(d.Health, ops.DiskUnreachable)
		all = append(all, d)
	}
	replacedBy := map[uint32]uint32{}
	for _, k := range known.GetNodes() {
		for _, d := range k.Info.GetDisks() {
			var row *metapb.VolumeRow
			if i := slices.IndexFunc(l.GetVolumes(), func(v *metapb.VolumeRow) bool { return bytes.Equal(v.Id, d.Volume) }); i >= 0 {
				row = l.Volumes[i]
			}
			disk := ops.Disk{
				ID: d.Id, Node: k.Node, Path: d.Path, Metadata: d.Metadata, Unlisted: d.Unlisted,
				Health: d.State, Cause: d.Cause, DeclaredLost: d.DeclaredLost, ReadOnly: d.ReadOnly, Warning: d.Warning,
			}
			if k.SilentMs >= liveness.NodeUp.Milliseconds() {
				disk.Health = ""
			}
			add(disk, row)
			if d.Replaces != 0 && d.State == ops.DiskUp {
				replacedBy[d.Replaces] = row.GetNumber()
			}
		}
	}
	for _, row := range l.GetVolumes() {
		retired := row.State == meta.VolumeRemoved && shards[row.Number] == 0
		reported := slices.ContainsFunc(all, func(d ops.Disk) bool { return d.Number == row.Number })
		if !retired && !reported {
			d := ops.Disk{Node: cmp.Or(row.Node, Alone)}
			if slices.ContainsFunc(all, func(o ops.Disk) bool { return o.Node == d.Node && o.Path != "" && o.Health == ops.DiskUp }) {
				d.Health, d.Cause = ops.DiskMissing, "its node no longer has it"
			}
			add(d, row)
		}
	}
	for i := range all {
		all[i].ReplacedBy = replacedBy[all[i].Number]
		all[i].Advice = diskAdvice(&all[i], pathTaken(all, &all[i]), moves)
	}
	slices.SortStableFunc(all, func(a, b ops.Disk) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Number-1, b.Number-1)) // the number 0 wraps around, so disks without one sort last
	})
	return all
}

// pathTaken reports whether another disk is in use at the path of d, so that no replacement can be
// added there.
func pathTaken(all []ops.Disk, d *ops.Disk) bool {
	return slices.ContainsFunc(all, func(o ops.Disk) bool {
		return o.Node == d.Node && o.Path == d.Path && o.ID != d.ID && o.Health == ops.DiskUp
	})
}

// diskAdvice returns a message that describes a disk's state and what the operator should do, or ""
// if the disk is healthy. taken is the result of pathTaken.
func diskAdvice(d *ops.Disk, taken bool, moves *ops.RebalanceAnswer) string {
	handle := cmp.Or(d.ID, d.Path)
	place := cmp.Or(d.Path, "unknown path")
	add := "minikv disk add " + errs.ShellWord(cmp.Or(d.Path, "PATH"))
	if d.Number != 0 {
		handle = strconv.Itoa(int(d.Number))
	}
	if d.Node != Alone {
		place += " on " + d.Node
		add += " --node " + d.Node
	}
	name := fmt.Sprintf("disk %s (%s)", handle, place)
	trouble := fmt.Sprintf("%s is missing: %s", name, d.Cause)
	if d.Health == ops.DiskFailed {
		trouble = fmt.Sprintf("%s has failed: %s", name, d.Cause)
	}
	broken := d.Health == ops.DiskFailed || d.Health == ops.DiskMissing
	in := d.State == meta.VolumeStateText(meta.VolumeIn)
	// Several cases can apply to one disk. Last copies come before the advice to remove a disk without
	// shards, and a running replacement comes before the advice to start one.
	switch {
	case d.Health == ops.DiskUnreachable:
		return name + " is unreachable: start its node"
	case d.DeclaredLost && d.ReplacedBy == 0:
		return fmt.Sprintf("%s is back, but %s. To use it again, run %s, which keeps that metadata in coordinator.old-N. To go back to that "+
			"metadata instead, see \"Start with missing disks\" in docs/guides/disks.md", name, d.Cause, add)
	case d.ReadOnly && d.ReplacedBy == 0 && d.Shards > 0:
		return fmt.Sprintf("%s is read-only. Check its file system, mount it writable and run %s; to replace it, mount an empty disk and run %[2]s --replace %d",
			name, add, d.Number)
	case d.Health == ops.DiskUnused:
		return fmt.Sprintf("%s is not used: %s. Remove it from the settings, or mount an empty disk there and run %s", place, d.Cause, add)
	case d.Health == ops.DiskPending:
		return fmt.Sprintf("%s is used from the next start: restart the server, with --data for each of its disks", place)
	case d.Shards == 0 && lastCopies(moves, d.Number) > 0:
		back := "Repair copies them if they are intact"
		if broken {
			back = "If the disk can be read again, mount it and run minikv disk add with its path"
		}
		return fmt.Sprintf("%s has the only copy of %d blobs; minikv verify names their objects. %s; to give them up, run minikv disk remove %s --force",
			name, lastCopies(moves, d.Number), back, handle)
	case d.ReplacedBy != 0 && d.Shards > 0:
		return fmt.Sprintf("%s is being replaced by disk %d, with %d shards to go%s", name, d.ReplacedBy, d.Shards, movesOutlook(moves))
	case d.ReplacedBy != 0:
		return fmt.Sprintf("%s was replaced by disk %d, and is about to be removed", name, d.ReplacedBy)
	case broken && d.Shards == 0:
		return fmt.Sprintf("%s. It holds no data: remove it with minikv disk remove %s", trouble, handle)
	case broken && taken:
		return fmt.Sprintf("%s. Mount it at another path and run minikv disk add with that path. If it is lost, mount an empty disk at another path "+
			"and run minikv disk add PATH --replace %d, or rebuild it on the other disks with minikv disk remove %[2]d --force", trouble, d.Number)
	case broken && !in:
		return fmt.Sprintf("%s. Its %d shards are to be rebuilt on other disks%s. To replace it, mount an empty disk and run %s --replace %d",
			trouble, d.Shards, movesOutlook(moves), add, d.Number)
	case d.Health == ops.DiskFailed:
		return fmt.Sprintf("%s. If it is repaired, run %s; to replace it, mount an empty disk and run %[2]s --replace %d", trouble, add, d.Number)
	case broken:
		return fmt.Sprintf("%s. Mount it again; to replace it, mount an empty disk and run %s --replace %d", trouble, add, d.Number)
	case d.Number != 0 && !in && d.Shards == 0:
		return fmt.Sprintf("%s is empty: remove it with minikv disk remove %s", name, handle)
	case d.Number != 0 && !in:
		return fmt.Sprintf("%s is being drained, with %d shards to go%s", name, d.Shards, movesOutlook(moves))
	case d.Full && d.Quota:
		return name + " accepts no new objects, because " + space.QuotaIsUsedUp
	case d.Full && d.NotFreeing:
		return name + " is full and accepts no new objects: free space on it, or add a disk with minikv disk add PATH"
	case d.Full:
		return name + " is full and accepts no new objects: free space on it, delete objects, or add a disk with minikv disk add PATH"
	case d.Unlisted:
		return fmt.Sprintf("%s is not in the server's settings, and is found only while another disk is: add --data %s", name, errs.ShellWord(d.Path))
	}
	return ""
}

// diskRemedy returns the command that replaces or removes a failed or missing disk. It returns ""
// if the disk is already being replaced, if its path is unknown or taken, or if it has the only
// copy of some blobs.
func diskRemedy(d *ops.Disk, taken bool, moves *ops.RebalanceAnswer) string {
	switch {
	case d.ReplacedBy != 0 || lastCopies(moves, d.Number) > 0:
		return ""
	case d.Number == 0:
		return "minikv disk remove " + errs.ShellWord(d.ID)
	case d.Shards == 0:
		return fmt.Sprintf("minikv disk remove %d", d.Number)
	case d.Path == "" || taken:
		return ""
	}
	return fmt.Sprintf("minikv disk add %s --replace %d", errs.ShellWord(d.Path), d.Number)
}

// reportedByDisk reports whether judgeDisks covers the state of a volume, so that judgeVolumes need
// not.
func reportedByDisk(a *ops.StatusAnswer, volume uint32) bool {
	return slices.ContainsFunc(a.Disks, func(d ops.Disk) bool { return d.Number == volume && d.ID != "" && d.Health != ops.DiskUnreachable })
}

func hasSeveralDisks(disks []ops.Disk, node string) bool {
	return slices.ContainsFunc(disks, func(d ops.Disk) bool { return d.Node == node && d.ID != "" })
}

// noteDisks corrects the notes of noteSuccessors for nodes with several disks. There, a volume that
// is down next to a working one means a broken disk, not a new data directory.
func noteDisks(volumes []ops.NodeVolume, disks []ops.Disk) {
	for i := range volumes {
		for _, d := range disks {
			switch v := &volumes[i]; {
			case d.Number != v.Volume || v.Note == "":
			case d.ID != "":
				v.Note = d.Advice
			case hasSeveralDisks(disks, d.Node):
				v.Note = fmt.Sprintf("gone: %s no longer has its disk", d.Node)
			}
		}
	}
}

// judgeDisks reports failed, missing and full disks and missing metadata copies on nodes that have
// several disks.
func judgeDisks(a *ops.StatusAnswer, r *report) {
	for _, d := range a.Disks {
		if d.Warning != "" && d.Health == ops.DiskUp {
			a.Notes = append(a.Notes, fmt.Sprintf("disk %d (%s on %s): %s", d.Number, d.Path, d.Node, d.Warning))
		}
		switch {
		case d.Advice == "": // healthy
		case d.Health == ops.DiskUnreachable, d.ID == "" && d.Number != 0: // reported by judgeVolumes
		case d.DeclaredLost && d.ReplacedBy == 0:
			remedy := "minikv disk add " + errs.ShellWord(d.Path)
			if d.Node != Alone {
				remedy += " --node " + d.Node
			}
			r.addWithRemedy(ops.ProblemDiskDeclaredLost, remedy, "%s", d.Advice)
		case d.Health == ops.DiskFailed:
			r.addWithRemedy(ops.ProblemDiskFailed, diskRemedy(&d, pathTaken(a.Disks, &d), a.Rebalance), "%s", d.Advice)
		case d.Health == ops.DiskMissing:
			r.addWithRemedy(ops.ProblemDiskMissing, diskRemedy(&d, pathTaken(a.Disks, &d), a.Rebalance), "%s", d.Advice)
		case d.Full:
			r.add(ops.ProblemDiskFull, "%s", d.Advice)
		default:
			a.Notes = append(a.Notes, d.Advice)
		}
	}
	for _, n := range a.Nodes {
		copies := 0
		for _, d := range a.Disks {
			if d.Node == n.Node && d.Metadata {
				copies++
			}
		}
		if n.Up && copies < n.MetadataCopiesWanted {
			r.add(ops.ProblemMetadataCopiesMissing, "the metadata of %s is on %d disks instead of %d: another copy is made as soon as a disk has space for it%s",
				n.Node, copies, n.MetadataCopiesWanted, copyLackingText(a, n))
		}
	}
}
