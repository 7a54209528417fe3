package collectors

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"minikv/coordinator"
	"minikv/coordinator/liveness"
	"minikv/internal/cluster/leadership"
	"minikv/internal/config"
	"minikv/internal/telemetry"
	"minikv/proto/metapb"
)

// Coordinator returns the metrics of this process's coordinator. The counts of objects and other
// metadata reflect the log entries that it has applied.
func Coordinator(c *coordinator.Coordinator) []telemetry.Sample {
	st := c.Status()
	out := []telemetry.Sample{
		telemetry.CoordinatorReady.Sample(boolValue(st.Ready)),
		telemetry.CoordinatorStorageFull.Sample(boolValue(st.StorageFull)),
		telemetry.CoordinatorDamagedFiles.Sample(float64(len(c.Damage().Findings))),
		telemetry.RaftTerm.Sample(float64(st.Term)),
		telemetry.RaftLeader.Sample(boolValue(st.State == "Leader")),
		telemetry.RaftLeaderKnown.Sample(boolValue(st.Leader != "")),
		telemetry.RaftCommitIndex.Sample(float64(st.CommitIndex)),
		telemetry.RaftAppliedIndex.Sample(float64(st.AppliedIndex)),
		telemetry.RaftApplyLag.Sample(float64(st.CommitIndex - min(st.CommitIndex, st.AppliedIndex))),
		telemetry.RaftSnapshotIndex.Sample(float64(st.SnapshotIndex)),
		telemetry.RaftLogBytes.Sample(float64(st.LogBytes)),
		telemetry.RaftProposals.Sample(float64(st.Proposed)),
		telemetry.MetadataWriteFailures.Sample(float64(st.FailedWrites)),
		telemetry.RaftProposalsQueued.Sample(float64(st.Queued)),
		telemetry.RaftProposalsInFlight.Sample(float64(st.InFlight)),
		telemetry.RaftProposalsUnknown.Sample(float64(st.Unknown)),
		telemetry.RaftEntries.Sample(float64(st.Entries)),
		telemetry.RaftReads.Sample(float64(st.Reads)),
		telemetry.RaftReadRounds.Sample(float64(st.ReadRounds)),
	}
	for _, reason := range leadership.Reasons {
		out = append(out, telemetry.RaftHandovers.Sample(float64(c.Handovers().Count(reason)), string(reason)))
	}
	if h := c.Held(); h != nil {
		age := 0.0
		if h.UploadOldestMs > 0 {
			age = max(0, time.Since(time.UnixMilli(h.UploadOldestMs)).Seconds())
		}
		out = append(out,
			telemetry.MetaUploadBytes.Sample(float64(h.UploadBytes)),
			telemetry.MetaUploadOldestSeconds.Sample(age),
			telemetry.MetaQueuedBytes.Sample(float64(h.DeletedBytes)))
	}
	out = append(append(out, memberSamples(c)...), countSamples(c.Counts())...)
	return append(out, repairSamples(c)...)
}

// Cluster returns the metrics of the cluster's nodes, volumes and moves. It returns none unless c
// is the leader.
func Cluster(c *coordinator.Coordinator) []telemetry.Sample {
	return slices.Concat(moveSamples(c), nodeSamples(c))
}

// nodeSamples returns the number of nodes by role and state, and the settings that differ between
// nodes. It returns nil unless c is the leader.
func nodeSamples(c *coordinator.Coordinator) (out []telemetry.Sample) {
	known, err := c.Nodes(context.Background())
	if err != nil {
		return nil
	}
	up, down := map[string]int{}, map[string]int{}
	for _, k := range known.Nodes {
		for _, role := range k.Info.GetRoles() {
			if k.SilentMs < liveness.NodeUp.Milliseconds() {
				up[role]++
			} else {
				down[role]++
			}
		}
	}
	for _, role := range []string{config.RoleGateway, config.RoleCoordinator, config.RoleVolume} {
		for state, counts := range map[string]map[string]int{"up": up, "down": down} {
			out = append(out, telemetry.ClusterNodes.Sample(float64(counts[role]), role, state))
		}
	}
	for _, d := range known.Differences {
		out = append(out, telemetry.ClusterSettingDiffers.Sample(1, d.Setting))
	}
	return out
}

func memberSamples(c *coordinator.Coordinator) []telemetry.Sample {
	members, err := c.Members()
	if err != nil {
		return nil
	}
	voters := 0
	for _, m := range members {
		if m.Voter {
			voters++
		}
	}
	member := func(kind string, n int) telemetry.Sample {
		return telemetry.RaftMembers.Sample(float64(n), kind)
	}
	return []telemetry.Sample{member("voter", voters), member("non_voter", len(members)-voters)}
}

func countSamples(n *metapb.StatsAnswer) []telemetry.Sample {
	if n == nil {
		return nil
	}
	out := []telemetry.Sample{
		telemetry.MetaBuckets.Sample(float64(n.Buckets)),
		telemetry.MetaObjects.Sample(float64(n.Objects)),
		telemetry.MetaBytes.Sample(float64(n.Bytes)),
		telemetry.MetaInlineObjects.Sample(float64(n.InlineObjects)),
		telemetry.MetaInlineBytes.Sample(float64(n.InlineBytes)),
		telemetry.StagedObjects.Sample(float64(n.StagedObjects)),
		telemetry.StagedBytes.Sample(float64(n.StagedBytes)),
		telemetry.KeptObjects.Sample(float64(n.KeptRows)),
		telemetry.KeptBytes.Sample(float64(n.KeptBytes)),
		telemetry.KeptMetadataBytes.Sample(float64(n.KeptMetadataBytes)),
		telemetry.KeptPushedOut.Sample(float64(n.PushedOut)),
		telemetry.SnapshotBytes.Sample(float64(n.SnapshotBytes)),
		telemetry.RestoreJobs.Sample(float64(n.Restoring)),
		telemetry.WorkersFailing.Sample(float64(len(n.Failing))),
		telemetry.MetaUploads.Sample(float64(n.Uploads)),
		telemetry.MetaUnderReplicated.Sample(float64(n.Missing)),
		telemetry.MetaQueuedRuns.Sample(float64(n.Queued)),
		telemetry.MetaSessions.Sample(float64(n.Sessions)),
	}
	out = append(out, feedSamples(n)...)
	out = append(out, replicationSamples(n)...)
	return append(out, expiredSamples(n.Walk)...)
}

// expiredSamples returns the metrics of lifecycle expiration. They are zero until the first pass
// has run.
func expiredSamples(w *metapb.WalkRow) []telemetry.Sample {
	e, walking := w.GetAll(), 0.0
	if w.GetWalk().GetBucket() != "" {
		walking = 1
	}
	return []telemetry.Sample{
		telemetry.LifecycleExpiredObjects.Sample(float64(e.GetObjects())),
		telemetry.LifecycleExpiredVersions.Sample(float64(e.GetVersions())),
		telemetry.LifecycleExpiredMarkers.Sample(float64(e.GetMarkers())),
		telemetry.LifecycleExpiredUploads.Sample(float64(e.GetUploads())),
		telemetry.LifecycleExpiredBytes.Sample(float64(e.GetBytes())),
		telemetry.LifecycleExpiredKept.Sample(float64(e.GetKept())),
		telemetry.LifecycleRunning.Sample(walking),
		telemetry.LifecycleLastRun.Sample(float64(w.GetWalk().GetEndedMs() / 1000)),
	}
}

// moveSamples returns the metrics of shard moves and of the volumes' states. It returns nil unless
// coord is the leader.
func moveSamples(coord *coordinator.Coordinator) []telemetry.Sample {
	p, ok := coord.Moves()
	if !ok {
		return nil
	}
	out := []telemetry.Sample{
		telemetry.MovesRunning.Sample(float64(p.Moving)),
		telemetry.MovesPlanned.Sample(float64(p.Planned)),
		telemetry.MovesBlocked.Sample(float64(p.Blocked)),
		telemetry.MovesRemainingBytes.Sample(float64(p.RemainingBytes)),
		telemetry.MovesRemainingSeconds.Sample(p.ETA.Seconds()),
		telemetry.Moves.Sample(float64(p.Moved)),
		telemetry.MovedBytes.Sample(float64(p.CopiedBytes)),
		telemetry.ShardsUnderReplicated.Sample(float64(p.UnderReplicated)),
	}
	for _, v := range p.Volumes {
		label := strconv.FormatUint(uint64(v.Row.Number), 10)
		out = append(out,
			telemetry.RebalanceDiskUsedRatio.Sample(v.Fill, label),
			telemetry.RebalanceSlow.Sample(boolValue(v.Slow), label),
			telemetry.RebalanceBusyRatio.Sample(v.Busy, label),
			telemetry.RebalanceShareRatio.Sample(float64(10-v.Row.LoadSteps)/10, label))
	}
	counts := coord.VolumeCounts()
	for _, state := range slices.Sorted(maps.Keys(counts)) {
		for _, health := range slices.Sorted(maps.Keys(counts[state])) {
			out = append(out, telemetry.Volumes.Sample(float64(counts[state][health]), state, string(health)))
		}
	}
	return out
}
