package clusterops

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"minikv/coordinator/membership"
	"minikv/coordinator/meta"
	"minikv/gateway/keyring"
	"minikv/internal/cluster/rpc"
	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/storage/space"
	"minikv/proto/metapb"
)

// lagMax is how many committed entries a coordinator may have left to apply before the status
// reports it.
const lagMax = 8192

// report collects the problems of a status.
type report struct{ problems []ops.Problem }

// add reports a problem that no single command resolves.
func (r *report) add(kind ops.ProblemKind, format string, args ...any) {
	r.addWithRemedy(kind, "", format, args...)
}

// addWithRemedy reports a problem with the command that resolves it, or "" if there is none.
// Scripts run the command as it is: it has no placeholders, and errs.ShellWord quotes its
// arguments.
func (r *report) addWithRemedy(kind ops.ProblemKind, remedy, format string, args ...any) {
	r.problems = append(r.problems, ops.Problem{Code: kind.Code, Health: kind.Health, Message: fmt.Sprintf(format, args...), Remedy: remedy})
}

// addAbout reports a problem of a node that does not respond, or has lost a volume.
func (r *report) addAbout(node string, kind ops.ProblemKind, format string, args ...any) {
	r.add(kind, format, args...)
	r.last().Node = node
}

// last returns the problem that was added last.
func (r *report) last() *ops.Problem { return &r.problems[len(r.problems)-1] }

// conclude stores the problems in a status, copies their messages to its Reasons, and sets its
// Health to that of the worst problem.
func (r *report) conclude(a *ops.StatusAnswer) {
	a.Health = ops.Healthy
	a.Reasons = []string{}
	a.Problems = []ops.Problem{}
	for _, p := range r.problems {
		a.AddProblem(p)
	}
}

// judge finds the problems of a status, and sets its health. See describeOutage for ownData.
func judge(a *ops.StatusAnswer, l *metapb.Layout, ownData string) {
	r := new(report)
	for _, lack := range a.Waiting {
		r.add(ops.ProblemClusterWaiting, "waiting for the cluster: %s", lack)
	}
	if a.Level != 0 && a.Level < object.LevelFloor { // This node contacts no volume yet, so it can judge none.
		r.add(ops.ProblemClusterWaiting, "the store is not migrated to format level %d yet: this node serves nothing", object.LevelFloor)
		r.conclude(a)
		return
	}
	// The list of things that the node waits for is updated only periodically, so it can be empty
	// although the cluster is not founded yet.
	if a.Leader != "" && a.Cluster == "" && len(a.Waiting) == 0 {
		r.add(ops.ProblemClusterUninitialized, "the cluster is not initialized yet: nothing can be read or written")
	}
	if a.Searching {
		r.add(ops.ProblemRestoreSearching, "the store was restored, and is searching its volumes for the data: some objects may be unreadable until it is done")
	}
	if l.GetCluster().GetLoading() {
		r.add(ops.ProblemRestoreUnfinished, "the restore of a backup is not finished: nothing can be read or written")
	}
	judgeCoordinators(a, r)
	judgeVoters(a, r)
	judgeLinks(a, r)
	judgeSnapshotRoom(a, r)
	judgeMetadataConsistency(a, r)
	judgeMetadata(a, r)
	judgeNodes(a, r)
	judgeCopiedDirectories(a, r)
	judgeClocks(a, r)
	judgeDisks(a, r)
	judgeVolumes(a, l, r)
	judgeShards(a, l, r)
	judgeFullZone(a, l, r)
	judgeFactor(a, l, r)
	judgePools(a, l, r)
	judgeMoves(a, l, r)
	judgeFailureDomains(a, l, r)
	judgeConfinedShards(a, l, r)
	judgeSegments(a, r)
	judgeSpace(a, r)
	judgeWorkers(a, r)
	judgeBucketWorkers(a, r)
	judgeDamage(a, l, r)
	if a.Searching {
		r.withholdRemedies()
	}
	describeOutage(a, l, r, ownData)
	r.conclude(a)
}

// withholdRemedies removes the remedies that would give up a volume, and adds a warning to their
// messages. Until a restored store has searched its volumes for the data, those problems are
// derived from the backup's shard table, which may be outdated.
func (r *report) withholdRemedies() {
	kinds := []ops.ProblemKind{
		ops.ProblemVolumeGone, ops.ProblemVolumeUnreachable, ops.ProblemShardsUnreadable, ops.ProblemShardsReadOnly,
		ops.ProblemNoWritableShard, ops.ProblemPoolUnreadable, ops.ProblemPoolDegraded,
	}
	for i := range r.problems {
		if p := &r.problems[i]; isOf(p, kinds...) {
			p.Remedy, p.Message = "", p.Message+". The backup may be outdated here: remove no volume, and declare none lost, until the search has ended"
		}
	}
}

// spaceNeededText returns the end of a message that says how many more bytes a full disk needs. It
// returns "" if the node does not report that number.
func spaceNeededText(lacking uint64) string {
	if lacking == 0 {
		return ""
	}
	return fmt.Sprintf(" until %s more are free, or volume.reserve is lowered", ops.BytesText(lacking))
}

// shortageText is like spaceNeededText for a coordinator, whose disk may have a quota.
func shortageText(c ops.StatusCoordinator) string {
	if c.Quota {
		return " (" + space.QuotaIsUsedUp + ")"
	}
	return spaceNeededText(c.SpaceLacking)
}

// judgeSpace reports how much space will be reclaimed from deleted data, if a disk is full.
func judgeSpace(a *ops.StatusAnswer, r *report) {
	full := slices.ContainsFunc(a.Coordinators, func(c ops.StatusCoordinator) bool { return c.StorageFull }) ||
		slices.ContainsFunc(a.Volumes, func(v ops.StatusVolume) bool { return v.Full })
	if !full || a.Counts == nil || anyNotFreeing(a) {
		return
	}
	if text := ops.ComesBack(a.Counts.QueuedBytes, time.UnixMilli(a.Counts.QueuedDueMs)); text != "" {
		r.add(ops.ProblemSpacePending, "%s", text)
	}
}

// judgeLeader reports why the answering node cannot read the metadata, if it cannot.
func judgeLeader(a *ops.StatusAnswer, r *report) {
	responds := slices.ContainsFunc(a.Coordinators, func(c ops.StatusCoordinator) bool { return c.Node == a.Leader && c.Up })
	switch {
	case a.Leader == "":
		r.add(ops.ProblemNoLeader, "the cluster has no leader: nothing can be read or written%s", lostMajorityAdvice(a))
	case a.Counts != nil:
	case !responds:
		r.add(ops.ProblemLeaderUnreachable, "the leader %s is unreachable", a.Leader)
	case a.Leader == a.Node:
		r.add(ops.ProblemNoLeader, "a majority of the voters has not confirmed the leader %s in time: nothing can be read or written", a.Leader)
	default:
		r.add(ops.ProblemLeaderUnreachable, "the leader %s responds, but has not answered a read in time: it may have lost its quorum", a.Leader)
	}
}

func judgeCoordinators(a *ops.StatusAnswer, r *report) {
	var commit uint64
	for _, c := range a.Coordinators {
		if c.State == "leader" {
			commit = max(commit, c.CommitIndex)
		}
	}
	judgeLeader(a, r)
	mixed := judgeMixedClusters(a, r)
	for _, c := range a.Coordinators {
		noContact := c.State == "candidate" || (c.CommitIndex == 0 && commit > 0)
		switch {
		case mixed && c.Up: // Roles and log positions in different clusters cannot be compared.
		case !c.Up && isBeyondBrokenLink(a, c.Node):
		case !c.Up && slices.ContainsFunc(a.Coordinators, func(old ops.StatusCoordinator) bool { return hasReplaced(a, c, old) }):
		case slices.ContainsFunc(a.Coordinators, func(member ops.StatusCoordinator) bool { return hasReplaced(a, member, c) }):
			r.add(ops.ProblemCoordinatorOutdated, "coordinator %s runs with an old directory, which a newer one has replaced in the Raft group: "+
				"stop its node, put back its current disks or move the directory coordinator aside on each disk, and start it", c.Node)
		case !c.Up && rpc.IsDamaged(c.Cause):
			r.add(ops.ProblemCoordinatorDamaged, "coordinator %s at %s is waiting: %s", c.Node, c.Address, c.Cause)
		case !c.Up:
			r.addAbout(c.Node, ops.ProblemCoordinatorUnreachable, "coordinator %s at %s is unreachable%s", c.Node, c.Address, causeSuffix(c.Cause))
		case !c.Voter && c.Address == "" && c.AppliedIndex > 0 && a.Leader != "": // the coordinator was removed, but its node still runs
			a.Notes = append(a.Notes, removedCoordinatorNote(a, c.Node))
		case c.SnapshotRefused: // judgeSnapshotRoom names the cause
		case !c.Voter:
			r.addAbout(c.Node, ops.ProblemCoordinatorNotVoter, "coordinator %s is not a voter yet", c.Node)
		case a.Leader != "" && c.State != "leader" && noContact:
			// The node may have restarted at another address. This counts as a problem because stopping one
			// more coordinator could then stop the cluster.
			r.add(ops.ProblemCoordinatorNoContact, "coordinator %s has no contact with the leader %s yet", c.Node, a.Leader)
		case c.Behind:
			r.add(ops.ProblemCoordinatorBehind, "coordinator %s is catching up: its Raft log is %.1f s behind", c.Node, c.Lag)
		case commit > c.AppliedIndex+lagMax:
			r.add(ops.ProblemCoordinatorBehind, "coordinator %s is %d entries behind", c.Node, commit-c.AppliedIndex)
		}
		switch {
		case c.StorageFull && c.State == "leader":
			note, remedy := leaderSuccessor(a)
			r.addWithRemedy(ops.ProblemLeaderFull, remedy, "the disk of the leader %s is full: writes are refused%s%s",
				c.Node, shortageText(c), note)
		case c.StorageFull:
			r.add(ops.ProblemCoordinatorFull, "the disk of coordinator %s is full%s; it will not lead while another voter has free space", c.Node, shortageText(c))
		}
	}
}

// judgeMixedClusters reports whether some coordinators were left in place when another one was
// restored, and names them. They may be the majority. A restore founds a new cluster, whose log
// begins above those of all earlier ones.
func judgeMixedClusters(a *ops.StatusAnswer, r *report) (mixed bool) {
	var newest ops.StatusCoordinator
	for _, c := range a.Coordinators {
		if c.Cluster != "" && c.AppliedIndex > max(newest.AppliedIndex, meta.RestoredIndexMin) {
			newest = c
		}
	}
	for _, c := range a.Coordinators {
		if newest.Up && c.Cluster != "" && c.Cluster != newest.Cluster {
			mixed = true
			r.add(ops.ProblemCoordinatorOutdated, "coordinator %s has the metadata from before the restore on %s: to finish that restore, stop all such nodes, "+
				"move the directory coordinator aside on each of their disks, and start them", c.Node, newest.Node)
		}
	}
	return mixed
}

// hasReplaced reports whether member has replaced the coordinator old in the Raft group, while
// their node runs old again. That is the case if member is down, and old has a log, is not a
// member, and responds at member's address.
func hasReplaced(a *ops.StatusAnswer, member, old ops.StatusCoordinator) bool {
	runsOutsideGroup := old.Up && old.Address == "" && old.LastIndex > 0
	atMembersAddress := func(n ops.StatusNode) bool { return n.Node == old.Node && n.Address == member.Address }
	return a.Leader != "" && !member.Up && runsOutsideGroup && slices.ContainsFunc(a.Nodes, atMembersAddress)
}

// removedCoordinatorNote returns a note that explains how to add a removed coordinator again. That
// needs minikv raft add, because minikv node add only brings back the node's volumes.
func removedCoordinatorNote(a *ops.StatusAnswer, node string) string {
	command := "minikv raft add with its RPC address"
	if i := slices.IndexFunc(a.Nodes, func(n ops.StatusNode) bool { return n.Node == node && n.Address != "" }); i >= 0 {
		command = "minikv raft add " + errs.ShellWord(a.Nodes[i].Address)
	}
	return fmt.Sprintf("coordinator %s is running, but was removed and does not vote: to use it again, run %s", node, command)
}

// leaderSuccessor returns a note on whether another coordinator can take over from a leader with a
// full disk. If one can, remedy is the command that transfers leadership to it.
func leaderSuccessor(a *ops.StatusAnswer) (note, remedy string) {
	if len(a.Coordinators) < 2 {
		return "", ""
	}
	for _, c := range a.Coordinators {
		if c.Up && c.Voter && !c.StorageFull {
			remedy = "minikv raft transfer " + errs.ShellWord(c.Node)
			return fmt.Sprintf("; %s has free space: if leadership does not move within seconds, run %s", c.Node, remedy), remedy
		}
	}
	return "; no other reachable voter has free space", ""
}

// lostMajorityAdvice returns advice if too few voters are reachable to elect a leader, and
// otherwise "".
func lostMajorityAdvice(a *ops.StatusAnswer) string {
	var voters, up, damaged int
	for _, c := range a.Coordinators {
		if c.Voter {
			voters++
			if c.Up || isBeyondBrokenLink(a, c.Node) {
				up++
			} else if rpc.IsDamaged(c.Cause) {
				damaged++
			}
		}
	}
	switch {
	case voters < 2 || up > voters/2:
		return ""
	case voters-damaged <= voters/2:
		return fmt.Sprintf("; %d of %d coordinators have damaged metadata and do not vote, so the rest cannot elect one. Stop all nodes, "+
			"compare what each has with minikv restore --from-coordinator DIR --data DIR, and restore the most complete one: "+
			"see \"Recover from one coordinator\" in docs/guides/recovery.md", damaged, voters)
	case damaged > 0:
		return fmt.Sprintf("; %d of %d coordinators can vote, but a quorum needs a majority: start those that are down. "+
			"If their data is permanently lost, minikv restore --from-coordinator recovers the store from a remaining one", up, voters)
	}
	return fmt.Sprintf("; %d of %d coordinators are reachable, but a quorum needs a majority: start the others. If their data is permanently lost, "+
		"minikv restore --from-coordinator recovers the store from a remaining one", up, voters)
}

// judgeNodes reports expiring certificates, key ring failures, gateway-only nodes that send no
// heartbeats, and settings that differ between nodes.
func judgeNodes(a *ops.StatusAnswer, r *report) {
	for _, n := range a.Nodes {
		judgeCertificates(&n, time.Now(), r)
		if keyring.IsFileChanged(n.Keyring) {
			r.add(ops.ProblemRingKeyChanged, "do not restart gateway %s, which has its keys only in memory: %s. "+
				"See \"If ring.key is lost while the server runs\" in docs/guides/encryption.md", n.Node, n.Keyring)
		} else if n.Keyring != "" {
			r.add(ops.ProblemKeyringLocked, "gateway %s rejects the access keys of stored users and cannot decrypt objects: %s", n.Node, n.Keyring)
		}
		if !n.Up && slices.Equal(n.Roles, []string{config.RoleGateway}) {
			r.add(ops.ProblemGatewaySilent, "gateway %s has sent no heartbeat for %.0f s", n.Node, n.Silent)
		}
	}
	for _, d := range a.Differences {
		var groups []string
		for _, g := range d.Groups {
			groups = append(groups, strings.Join(g, ", "))
		}
		r.add(ops.ProblemSettingsDiffer, "nodes have different values of %s: %s", d.Setting, strings.Join(groups, " | "))
	}
}

// successorVolume returns the number of another volume on the same node that is up, or 0. Such a
// volume suggests that the node has restarted with a different data directory or has lost a disk.
func successorVolume(a *ops.StatusAnswer, of *ops.StatusVolume) (number uint32) {
	for _, v := range a.Volumes {
		if v.Node == of.Node && v.Number != of.Number && v.Up {
			number = v.Number
		}
	}
	return number
}

// judgeUnreachable reports a volume that does not respond, unless it holds no needed data and has
// been declared lost or replaced.
func judgeUnreachable(a *ops.StatusAnswer, l *metapb.Layout, v *ops.StatusVolume, r *report) {
	name := fmt.Sprintf("volume %d on %s", v.Number, v.Node)
	canGiveUp := canGiveUpVolumes(a, l)
	unneeded := v.Shards == 0 && a.Counts != nil && a.Counts.UnderReplicated == 0
	next := successorVolume(a, v)
	switch lost := declaredLost(l, v.Number); {
	case lost && v.Shards > 0:
		r.add(ops.ProblemVolumeLost, "%s was declared lost, with %d shards to rebuild%s", name, v.Shards, movesOutlook(a.Rebalance))
	case lost && lastCopies(a.Rebalance, v.Number) > 0:
		r.add(ops.ProblemVolumeLost, "%s has the only copy of %d blobs; minikv verify names their objects. If it can be read again, bring it back; "+
			"to give them up, run %s --force", name, lastCopies(a.Rebalance, v.Number), removeCommand(a, v.Number))
	case lost, unneeded && next > 0:
	case rpc.IsDamaged(v.Cause):
		r.add(ops.ProblemCoordinatorDamaged, "%s is waiting: %s", name, v.Cause)
	case unneeded && slices.ContainsFunc(a.Nodes, func(n ops.StatusNode) bool { return n.Node == v.Node && n.Up }): // the volume may have just joined
		r.add(ops.ProblemVolumeUnreachable, "%s is unreachable%s", name, causeSuffix(v.Cause))
	case next > 0 && a.Leader != "" && (next > v.Number || hasSeveralDisks(a.Disks, v.Node)): // only the leader knows the disks of a node
		judgeGone(a, v, next, canGiveUp, r)
	case canGiveUp && isSilent(a, v.Node):
		r.addAbout(v.Node, ops.ProblemVolumeUnreachable, "%s is unreachable%s. Start its node; %s",
			name, causeSuffix(v.Cause), stepIfLost(a, l, v.Node))
	case canGiveUp:
		r.addAbout(v.Node, ops.ProblemVolumeUnreachable, "%s is unreachable%s. If it is permanently lost, run %s --force",
			name, causeSuffix(v.Cause), removeCommand(a, v.Number))
	default:
		r.addAbout(v.Node, ops.ProblemVolumeUnreachable, "%s is unreachable%s", name, causeSuffix(v.Cause))
	}
}

// judgeGone reports a volume whose node runs with the volume next instead.
func judgeGone(a *ops.StatusAnswer, v *ops.StatusVolume, next uint32, canGiveUp bool, r *report) {
	why := fmt.Sprintf("restarted with a different data directory, which has volume %d", next)
	if hasSeveralDisks(a.Disks, v.Node) {
		why = "no longer has its disk"
	}
	var remedy, advice string
	switch {
	case !canGiveUp:
		advice = "Bring it back: other volumes cannot replace it"
	case hasUnreadableData(a): // only a person may decide to lose it
		advice = "Bring it back: it may have the data that cannot be read. To give that data up, run " + replaceCommand(v.Node)
	default:
		remedy = replaceCommand(v.Node)
		advice = "To rebuild its data from the other volumes now, run " + remedy
	}
	r.addAbout(v.Node, ops.ProblemVolumeGone, "volume %d is gone: %s %s. %s", v.Number, v.Node, why, advice)
	r.last().Remedy = remedy
}

func judgeVolumes(a *ops.StatusAnswer, l *metapb.Layout, r *report) {
	for _, v := range a.Volumes {
		switch {
		case reportedByDisk(a, v.Number):
		case !v.Up && isBeyondBrokenLink(a, v.Node):
		case !v.Up:
			judgeUnreachable(a, l, &v, r)
		case v.Full && v.Quota:
			r.add(ops.ProblemVolumeFull, "volume %d on %s accepts no new blobs, because %s", v.Number, v.Node, space.QuotaIsUsedUp)
		case v.Full:
			r.add(ops.ProblemVolumeFull, "volume %d on %s is full: it accepts no new blobs%s", v.Number, v.Node, spaceNeededText(v.SpaceLacking))
		}
		if v.NotFreeing {
			r.add(ops.ProblemVolumeNotFreeing, "volume %d on %s has paused compaction: %s", v.Number, v.Node, space.NotFreeing)
		}
		if v.WriteError != "" {
			r.add(ops.ProblemVolumeWritesFailing, "the writes of volume %d on %s keep failing: %s", v.Number, v.Node, v.WriteError)
		}
	}
}

// judgeMetadataConsistency reports coordinators whose metadata differs from the others', and
// acknowledged writes that some coordinators have lost.
func judgeMetadataConsistency(a *ops.StatusAnswer, r *report) {
	var same []string
	for _, c := range a.Coordinators {
		if c.Metadata == "same" {
			same = append(same, c.Node)
		}
	}
	for _, c := range a.Coordinators {
		if c.KeptFrom > 0 {
			r.add(ops.ProblemCoordinatorHalted, "coordinator %s has acknowledged writes that the others have lost, and has halted to preserve them: "+
				"see \"Acknowledged writes that were lost\" in docs/guides/recovery.md", c.Node)
		}
		if c.LostEntries > 0 {
			r.add(ops.ProblemWritesLost, "the coordinators have lost acknowledged writes, at least %d entries of the Raft log: start the coordinators that are down, "+
				"and see \"Acknowledged writes that were lost\" in docs/guides/recovery.md", c.LostEntries)
		}
		if c.Metadata == "differs" {
			r.add(ops.ProblemMetadataDiffers, "the metadata of coordinator %s differs from that of %s: %s", c.Node, strings.Join(same, ", "), c.Remedy)
		}
	}
}

func judgeCopiedDirectories(a *ops.StatusAnswer, r *report) {
	for _, x := range a.Copies {
		r.add(ops.ProblemDataDirectoryCopied, "%s and %s run with copies of the same data directory; the second is rejected: stop it permanently", x.First, x.Second)
	}
}

func judgeClocks(a *ops.StatusAnswer, r *report) {
	for _, n := range a.Nodes {
		d := time.Duration(n.ClockAhead * float64(time.Second))
		if n.Up && math.Abs(n.ClockAhead) >= membership.ClockWorth.Seconds() {
			r.add(ops.ProblemClockSkew, "%s's clock is %s the other nodes'", n.Node, membership.AheadText(d))
		}
	}
}
