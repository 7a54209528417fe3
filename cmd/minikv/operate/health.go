package operate

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"minikv/coordinator/member"
	"minikv/internal/config"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// lagMax is how many entries a coordinator may be behind before that is worth a word.
const lagMax = 8192

// judge gives the verdict on a status and its reasons.
func judge(a *ops.StatusAnswer, l *metapb.Layout) {
	a.Health = ops.Healthy
	worse := func(h ops.Health, format string, args ...any) {
		a.Reasons = append(a.Reasons, fmt.Sprintf(format, args...))
		if h == ops.Unavailable || a.Health == ops.Healthy {
			a.Health = h
		}
	}
	for _, lack := range a.Waiting {
		worse(ops.Unavailable, "waiting for the cluster: %s", lack)
	}
	if a.Leader != "" && a.Cluster == "" && len(a.Waiting) == 0 { // what it waits for is looked up only now and then
		worse(ops.Unavailable, "the cluster is not initialized yet: nothing can be read or written")
	}
	judgeCoordinators(a, worse)
	judgeReplicas(a, worse)
	judgeNodes(a, worse)
	judgeCopies(a, worse)
	judgeClocks(a, worse)
	judgeDisks(a, worse)
	judgeVolumes(a, worse)
	judgeShards(a, l, worse)
	judgePools(a, l, worse)
	judgeRoom(a, worse)
	judgeWorkers(a, worse)
	judgeBucketWorkers(a, worse)
	if a.Counts != nil && a.Counts.UnderReplicated > 0 {
		worse(ops.Degraded, "%d replicas are missing and will be repaired", a.Counts.UnderReplicated)
	}
}

// untilFree says what a full disk waits for; nothing of nodes that do not tell.
func untilFree(lacking uint64) string {
	if lacking == 0 {
		return ""
	}
	return fmt.Sprintf(" until %s more are free", ops.BytesText(lacking))
}

// judgeRoom says what comes back by itself where a disk is full.
func judgeRoom(a *ops.StatusAnswer, worse func(ops.Health, string, ...any)) {
	full := slices.ContainsFunc(a.Coordinators, func(c ops.StatusCoordinator) bool { return c.StorageFull }) ||
		slices.ContainsFunc(a.Volumes, func(v ops.StatusVolume) bool { return v.Full })
	if !full || a.Counts == nil {
		return
	}
	if text := ops.ComesBack(a.Counts.QueuedBytes, time.UnixMilli(a.Counts.QueuedDueMs)); text != "" {
		worse(ops.Degraded, "%s", text)
	}
}

func judgeCoordinators(a *ops.StatusAnswer, worse func(ops.Health, string, ...any)) {
	var commit uint64
	for _, c := range a.Coordinators {
		if c.State == "leader" {
			commit = max(commit, c.CommitIndex)
		}
	}
	switch {
	case a.Leader == "":
		worse(ops.Unavailable, "the cluster has no leader: nothing can be read or written%s", lostMajority(a))
	case a.Counts == nil:
		worse(ops.Unavailable, "the leader %s is unreachable", a.Leader)
	}
	for _, c := range a.Coordinators {
		switch {
		case !c.Up:
			worse(ops.Degraded, "coordinator %s at %s is unreachable%s", c.Node, c.Address, because(c.Cause))
		case !c.Voter && c.Address == "" && c.AppliedIndex > 0 && a.Leader != "": // it was removed, and its node goes on
		case !c.Voter:
			worse(ops.Degraded, "coordinator %s is not a voter yet", c.Node)
		case a.Leader != "" && c.State != "leader" && (c.State == "candidate" || c.CommitIndex == 0 && commit > 0):
			// Its node may have come back at another address. Who stops the next one now stops the cluster.
			worse(ops.Degraded, "coordinator %s has no contact with the leader %s yet", c.Node, a.Leader)
		case commit > c.AppliedIndex+lagMax:
			worse(ops.Degraded, "coordinator %s is %d entries behind", c.Node, commit-c.AppliedIndex)
		}
		switch {
		case c.StorageFull && c.State == "leader":
			worse(ops.Unavailable, "the disk of the leader %s is full: writes are refused%s%s", c.Node, untilFree(c.SpaceLacking), successorNote(a))
		case c.StorageFull:
			worse(ops.Degraded, "the disk of coordinator %s is full%s; it will not lead while another voter has free space", c.Node, untilFree(c.SpaceLacking))
		}
	}
}

// successorNote says whether another coordinator can take over from a leader with a full disk.
func successorNote(a *ops.StatusAnswer) string {
	if len(a.Coordinators) < 2 {
		return ""
	}
	for _, c := range a.Coordinators {
		if c.Up && c.Voter && !c.StorageFull {
			return fmt.Sprintf("; %s has free space: if leadership does not move within seconds, run minikv raft transfer %[1]s", c.Node)
		}
	}
	return "; no other reachable voter has free space"
}

// lostMajority says what helps when too few coordinators are left to elect a leader.
func lostMajority(a *ops.StatusAnswer) string {
	voters, up := 0, 0
	for _, c := range a.Coordinators {
		if c.Voter {
			voters++
			if c.Up {
				up++
			}
		}
	}
	if voters < 2 || up > voters/2 {
		return ""
	}
	return fmt.Sprintf("; %d of %d coordinators are reachable, but a quorum needs a majority: start the others. If their data is permanently lost, "+
		"minikv restore --from-coordinator recovers the store from a remaining one", up, voters)
}

// judgeNodes tells of nodes that neither a coordinator nor a volume tells of, and of what an
// operator has set in two ways.
func judgeNodes(a *ops.StatusAnswer, worse func(ops.Health, string, ...any)) {
	for _, n := range a.Nodes {
		judgeCertificates(&n, time.Now(), worse)
		if n.Keyring != "" {
			worse(ops.Degraded, "gateway %s rejects the access keys of stored users and cannot decrypt objects: %s", n.Node, n.Keyring)
		}
		if !n.Up && slices.Equal(n.Roles, []string{config.RoleGateway}) {
			worse(ops.Degraded, "gateway %s has sent no heartbeat for %.0f s", n.Node, n.Silent)
		}
	}
	for _, d := range a.Differences {
		var groups []string
		for _, g := range d.Groups {
			groups = append(groups, strings.Join(g, ", "))
		}
		worse(ops.Degraded, "nodes have different values of %s: %s", d.Setting, strings.Join(groups, " | "))
	}
}

// successor is another volume of the node of a volume, one that is up: the node has come back with
// another data directory.
func successor(a *ops.StatusAnswer, of *ops.StatusVolume) (number uint32) {
	for _, v := range a.Volumes {
		if v.Node == of.Node && v.Number != of.Number && v.Up {
			number = v.Number
		}
	}
	return number
}

func judgeVolumes(a *ops.StatusAnswer, worse func(ops.Health, string, ...any)) {
	for _, v := range a.Volumes {
		switch {
		case reportedByDisk(a, v.Number):
		case !v.Up && successor(a, &v) > 0 && v.Shards == 0 && a.Counts != nil && a.Counts.UnderReplicated == 0: // nobody needs it any more
		case !v.Up && successor(a, &v) > 0:
			worse(ops.Degraded, "volume %d is gone: %s restarted with a different data directory, which has volume %d. Its data is copied from other "+
				"replicas once it is marked out (out-after), or immediately after minikv node remove %d --force", v.Number, v.Node, successor(a, &v), v.Number)
		case !v.Up && v.Shards == 0 && a.Counts != nil && a.Counts.UnderReplicated == 0:
			worse(ops.Degraded, "volume %d on %s is unreachable%s; no data depends on it: remove it with minikv node remove %s", v.Number, v.Node,
				because(v.Cause), v.Node)
		case !v.Up:
			worse(ops.Degraded, "volume %d on %s is unreachable%s", v.Number, v.Node, because(v.Cause))
		case v.Full:
			worse(ops.Degraded, "volume %d on %s is full: it accepts no new blobs%s", v.Number, v.Node, untilFree(v.SpaceLacking))
		}
		if v.Damaged > 0 {
			worse(ops.Degraded, "%d damaged ranges of volume %d on %s cannot be read", v.Damaged, v.Number, v.Node)
		}
	}
}

// judgeShards counts the shards that cannot be read, or not be written.
func judgeShards(a *ops.StatusAnswer, l *metapb.Layout, worse func(ops.Health, string, ...any)) {
	up, roomy := map[uint32]bool{}, map[uint32]bool{}
	for _, v := range a.Volumes {
		up[v.Number], roomy[v.Number] = v.Up, v.Up && !v.Full
	}
	unread, unwritten, silent, few := 0, 0, 0, 0
	for _, s := range l.GetShards() {
		if len(s.Members) < int(a.Replicas) {
			few++
		}
		readable, writable, answer := false, 0, 0
		for _, m := range s.Members {
			readable = readable || up[m]
			if up[m] {
				answer++
			}
			if roomy[m] {
				writable++
			}
		}
		for _, m := range s.Leaving {
			readable = readable || up[m]
		}
		if !readable {
			unread++
		}
		if writable < len(s.Members)/2+1 {
			unwritten++
		}
		if answer < len(s.Members)/2+1 {
			silent++
		}
	}
	if unread > 0 {
		worse(ops.Unavailable, "%d of %d shards have no reachable volume: their objects cannot be read", unread, len(l.GetShards()))
	}
	if few > 0 {
		worse(ops.Degraded, "%d of %d shards still have fewer than %d replicas (minikv pool list)", few, len(l.GetShards()), a.Replicas)
	}
	if unwritten == 0 {
		return
	}
	h := ops.Degraded // writes go to other shards
	if unwritten == len(l.GetShards()) {
		h = ops.Unavailable
	}
	way := ""
	if silent > 0 {
		way = ". Start those volumes; if they are permanently lost, run minikv restore --lost-volumes"
	}
	worse(h, "%d of %d shards accept no writes: most of their volumes are unreachable or full%s", unwritten, len(l.GetShards()), way)
}

// judgeReplicas tells of coordinators whose metadata differ, or that have what the others have
// lost.
func judgeReplicas(a *ops.StatusAnswer, worse func(ops.Health, string, ...any)) {
	var same []string
	for _, c := range a.Coordinators {
		if c.Metadata == "same" {
			same = append(same, c.Node)
		}
	}
	for _, c := range a.Coordinators {
		if c.KeptFrom > 0 {
			worse(ops.Degraded, "coordinator %s has acknowledged writes that the others have lost, and has halted to preserve them: "+
				"see \"Acknowledged writes that were lost\" in docs/guides/backup.md", c.Node)
		}
		if c.LostEntries > 0 {
			worse(ops.Degraded, "the coordinators have lost acknowledged writes, at least %d entries of the Raft log: start the coordinators that are down, "+
				"and see \"Acknowledged writes that were lost\" in docs/guides/backup.md", c.LostEntries)
		}
		if c.Metadata == "differs" {
			worse(ops.Degraded, "the metadata of coordinator %s differs from that of %s: %s", c.Node, strings.Join(same, ", "), c.Remedy)
		}
	}
}

func judgeCopies(a *ops.StatusAnswer, worse func(ops.Health, string, ...any)) {
	for _, x := range a.Copies {
		worse(ops.Degraded, "%s and %s run with copies of the same data directory; the second is rejected: stop it permanently", x.First, x.Second)
	}
}

func judgeClocks(a *ops.StatusAnswer, worse func(ops.Health, string, ...any)) {
	for _, n := range a.Nodes {
		if d := time.Duration(n.ClockAhead * float64(time.Second)); n.Up && math.Abs(n.ClockAhead) >= member.ClockWorth.Seconds() {
			worse(ops.Degraded, "%s's clock is %s the other nodes'", n.Node, member.AheadText(d))
		}
	}
}
