package clusterops

import (
	"cmp"
	"context"
	"encoding/hex"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"minikv/coordinator/liveness"
	"minikv/coordinator/membership"
	"minikv/coordinator/meta"
	"minikv/internal/buildinfo"
	"minikv/internal/cluster/linkprobe"
	"minikv/internal/cluster/rpc"
	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/internal/storage/layout"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
	"minikv/proto/volumepb"
)

// View gives access to the cluster as one node sees it. A status is assembled from its results.
type View interface {
	Self() (node string, roles []string)
	Stats(ctx context.Context) (*metapb.StatsAnswer, error)
	Read(ctx context.Context, q *metapb.Query) (*metapb.Answer, error)
	CurrentLayout(ctx context.Context) *metapb.Layout
	Coordinators(ctx context.Context) []*coordpb.StatusReply
	VolumeStats(ctx context.Context, number uint32) (*volumepb.StatsReply, error)
	Nodes(ctx context.Context) (*coordpb.NodesReply, error) // all nodes, as the leader knows them
	Waiting() []string                                      // the reasons why the node still waits for the cluster
	WhySilent(coordinator string) error                     // the error of the last request to this address, or nil
	Certificates() []*coordpb.Certificate                   // this node's certificates, available without a leader
}

// StatsQuerier is an optional interface of a View. Without it, the status shows how many replicas
// are missing, but not how that affects their objects.
type StatsQuerier interface {
	QueryStats(ctx context.Context, q *metapb.StatsQuery) (*metapb.StatsAnswer, error)
}

func queryStats(ctx context.Context, v View, q *metapb.StatsQuery) (*metapb.StatsAnswer, error) {
	if querier, ok := v.(StatsQuerier); ok {
		return querier.QueryStats(ctx, q)
	}
	return v.Stats(ctx)
}

func statusOp(p Parts, d *ops.Dispatcher, moves func(context.Context) *ops.RebalanceAnswer) ops.Handler {
	return ops.Handle(ops.Status, func(ctx context.Context, _ *ops.None, _ ops.Progress) (*ops.StatusAnswer, error) {
		// Queries can wait longer for a leader than the client waits for the status.
		ctx, cancel := context.WithTimeout(ctx, ops.Status.Timeout-statusMax)
		defer cancel()
		backups := make(chan *ops.RepoStatusAnswer, 1)
		go func() { backups <- askBackups(ctx, d, p.Config) }()
		unprobed := probeDisks(ctx, p.View)
		a := collectStatus(ctx, p.View, p.Config, moves)
		a.Notes = append(a.Notes, unprobed...)
		describeBackups(a, <-backups)
		if p.Notes != nil {
			p.Notes.AddStatusNotes(ctx, a)
		}
		return a, nil
	})
}

// statusMax is the timeout of one status request to another node. Longer timeouts are multiples of
// it.
const statusMax = time.Second

// statusLayout returns the leader's layout, or else the last known one. With a long election
// timeout, a silent leader is not replaced in time, so it must not use up the time for the others.
func statusLayout(ctx context.Context, v View, cfg *config.Config) *metapb.Layout {
	ctx, cancel := context.WithTimeout(ctx, max(2*statusMax, cfg.ElectionTimeout.ScaleStatus(statusMax)))
	defer cancel()
	return v.CurrentLayout(ctx)
}

// collectStatus queries all coordinators and volumes in parallel, and builds the status from their
// replies. One that does not respond in time is shown as down.
func collectStatus(ctx context.Context, v View, cfg *config.Config, askMoves func(context.Context) *ops.RebalanceAnswer) *ops.StatusAnswer {
	request := ctx
	began := time.Now()
	layout := statusLayout(ctx, v, cfg)
	// Without a leader, the layout uses up its time. The nodes must still get theirs, or all of them
	// would be shown as down.
	left := max(cfg.ElectionTimeout.ScaleStatus(2*statusMax)-time.Since(began), cfg.ElectionTimeout.ScaleStatus(statusMax))
	ctx, cancel := context.WithTimeout(ctx, left)
	defer cancel()
	a := &ops.StatusAnswer{Fsync: cfg.Fsync, Coordinators: []ops.StatusCoordinator{}, Nodes: []ops.StatusNode{}}
	a.Version, _ = buildinfo.Get()
	a.Node, _ = v.Self()
	describeLayout(a, layout)
	var wg sync.WaitGroup
	var stats *metapb.StatsAnswer
	wg.Go(func() {
		if s, err := queryStats(ctx, v, &metapb.StatsQuery{}); err == nil {
			a.Counts = statusCounts(s)
			a.Lifecycle = statusLifecycle(s.Walk)
			a.ExpiryPaused = meta.ExpiryPaused(s)
			stats = s
			if s.LoweredFrom > a.Replicas {
				a.LoweredFrom = s.LoweredFrom
			}
			a.Pools = statusPools(layout, s)
			a.FailingWorkers = statusWorkers(s.Failing)
			a.SoftDelete = statusSoftDelete(layout.GetCluster(), s)
			a.BucketWorkers = ops.DescribeWorkers(s.BucketWorkers)
			a.WithoutStandby = withoutStandby(ctx, v, a.BucketWorkers)
		}
	})
	probed := startProbe(ctx, &wg, v, cfg, layout)
	var picture *linkprobe.Picture
	wg.Go(func() { picture = survey(ctx, v, cfg.ElectionTimeout) })
	var ldapRound ldapResult
	wg.Go(func() { ldapRound = lastLDAPRound(ctx, v, layout) })
	var moves *ops.RebalanceAnswer
	wg.Go(func() { moves = askMoves(ctx) })
	// The local key ring is checked directly, because the leader learns of a failure only with the
	// next heartbeat.
	ownRing := ""
	if r, ok := v.(interface{ RingTrouble(context.Context) string }); ok {
		wg.Go(func() { ownRing = r.RingTrouble(ctx) })
	}
	wg.Wait()
	replies, known := probed.replies, probed.known
	a.Coordinators, a.Volumes = probed.coordinators, probed.volumes
	for _, c := range a.Coordinators {
		if c.State == "leader" && c.Term >= a.Term {
			a.Leader, a.Term = c.Node, c.Term
		}
	}
	describeLinks(a, picture)
	nameCoordinators(a)
	a.Nodes = statusNodes(a, v, known)
	if i := slices.IndexFunc(a.Nodes, func(n ops.StatusNode) bool { return n.Node == a.Node }); i >= 0 && ownRing != "" {
		a.Nodes[i].Keyring = ownRing
	}
	addDiagnostics(a, v)
	a.Staging = cfg.Stages()
	a.CollectionPaused = layout.GetCluster().GetKeep() && !layout.GetCluster().GetLoading()
	a.Notes = append(a.Notes, formatNotes(a, layout.GetCluster(), known, cfg)...)
	if layout.GetCluster().GetIsolated() {
		a.Notes = append(a.Notes, "the store was restored: it contacts no standby, remote or notification target until you run minikv resume --yes")
	}
	a.Notes = append(a.Notes, expiryNotes(a, time.Now())...)
	for _, r := range replies {
		if r.Searching && a.CollectionPaused {
			a.Searching = true
		}
		if r.ClockWarning != "" {
			a.Notes = append(a.Notes, r.ClockWarning)
		}
	}
	a.Differences = statusDifferences(known)
	a.Copies = statusCopies(known)
	describeMoves(a, moves)
	if known != nil {
		a.Disks = describeDisks(known, layout, a.Volumes, moves)
	}
	a.InDoubt = statusInDoubt(a, replies, known)
	a.Waiting = v.Waiting()
	for _, r := range replies {
		if h := r.GetHeld(); h != nil && r.Ready && a.Counts != nil {
			a.Counts.QueuedBytes, a.Counts.QueuedDueMs = h.DeletedBytes, h.DeletedDueMs
			a.Counts.UploadBytes, a.Counts.UploadOldestMs = h.UploadBytes, h.UploadOldestMs
			a.Counts.HeldMore = h.More
		}
	}
	describeDamage(ctx, a, v, replies)
	describeDiskUse(request, a, v, cfg, layout, stats) // a hung node may have used up ctx
	noteWeakReplicas(a, layout)
	noteSlowLeader(a)
	unchecked := describeRedundancy(a, probed, stats)
	judge(a, layout, coordinatorData(cfg))
	if unchecked != nil {
		kind, message := ops.ProblemRedundancyUnknown, "what the store survives could not be checked: "+errs.Plain(unchecked)
		a.AddProblem(ops.Problem{Code: kind.Code, Health: kind.Health, Message: message})
	}
	reportOldNodes(a, known)
	describeACME(a, v)
	describeLDAP(a, ldapRound, cfg.LDAP.Enabled())
	return a
}

// nameCoordinators names the coordinators that are known only by their address after the volumes
// at that address.
func nameCoordinators(a *ops.StatusAnswer) {
	for i := range a.Coordinators {
		for _, v := range a.Volumes {
			if c := &a.Coordinators[i]; c.Node == v.Address {
				c.Node = v.Node
			}
		}
	}
}

// coordinatorData returns the absolute path of this node's data directory, or "" if it has several
// or no coordinator.
func coordinatorData(cfg *config.Config) string {
	paths := cfg.DataPaths()
	if len(paths) != 1 || !cfg.Has(config.RoleCoordinator) {
		return ""
	}
	dir, _ := filepath.Abs(paths[0]) // it is empty after an error
	return dir
}

func describeLayout(a *ops.StatusAnswer, l *metapb.Layout) {
	c := l.GetCluster()
	a.Cluster = hex.EncodeToString(c.GetId())
	a.Epoch = c.GetEpoch()
	a.Horizon = c.GetHorizon()
	a.Level = c.GetLevel()
	if len(l.GetPools()) > 0 {
		p := l.Pools[0]
		a.Shards = p.Shards
		a.Replicas = p.Replication
		a.BlobBytes = p.BlobSize
	}
}

func statusCounts(s *metapb.StatsAnswer) *ops.StatusCounts {
	return &ops.StatusCounts{
		Buckets: s.Buckets, Objects: s.Objects, Bytes: s.Bytes, InlineObjects: s.InlineObjects, InlineBytes: s.InlineBytes, Uploads: s.Uploads,
		StagedObjects: s.StagedObjects, StagedBytes: s.StagedBytes,
		UnderReplicated: s.Missing, Queued: s.Queued, Sessions: s.Sessions,
	}
}

func statusSoftDelete(c *metapb.ClusterRow, s *metapb.StatsAnswer) *ops.StatusSoftDelete {
	return &ops.StatusSoftDelete{
		DefaultSeconds: c.GetKeepS(), Objects: s.KeptRows, Bytes: s.KeptBytes, MetadataBytes: s.KeptMetadataBytes,
		SnapshotBytes: s.SnapshotBytes, RestoreJobs: s.Restoring, Evicted: s.PushedOut,
	}
}

func statusLifecycle(w *metapb.WalkRow) *ops.StatusLifecycle {
	if w == nil {
		return nil
	}
	expired := func(e *metapb.Expired) ops.StatusExpired {
		return ops.StatusExpired{
			Objects: e.GetObjects(), Versions: e.GetVersions(), Markers: e.GetMarkers(), Uploads: e.GetUploads(),
			Bytes: e.GetBytes(), Kept: e.GetKept(),
		}
	}
	return &ops.StatusLifecycle{
		Bucket: w.Walk.GetBucket(), StartedMs: w.Walk.GetStartedMs(), EndedMs: w.Walk.GetEndedMs(),
		Run: expired(w.Run), All: expired(w.All),
	}
}

// statusCoordinators returns the coordinators that responded, and the members of the Raft group
// that did not.
func statusCoordinators(replies []*coordpb.StatusReply, cfg *config.Config) []ops.StatusCoordinator {
	all := []ops.StatusCoordinator{}
	best := membership.Newest(replies)
	for _, r := range replies {
		all = append(all, ops.StatusCoordinator{
			Node: r.Node, Incarnation: r.Incarnation, State: strings.ToLower(r.State), Up: true, Term: r.Term, CommitIndex: r.CommitIndex,
			AppliedIndex: r.AppliedIndex, LastIndex: r.LastIndex, SnapshotIndex: r.SnapshotIndex,
			StorageFull: r.StorageFull, SpaceLacking: r.SpaceLacking, Quota: r.Quota, Version: r.Version,
			Cluster: r.Cluster, KeptFrom: r.KeptFrom, LostEntries: r.LostEntries, Damage: r.Damage, RepairFailed: r.RepairFailed,
		})
		if c := &all[len(all)-1]; c.State == "leader" && !r.Ready {
			c.State = "candidate" // elected, but still applying the entries of earlier terms
		}
	}
	for _, m := range best.GetServers() {
		i := slices.IndexFunc(all, func(c ops.StatusCoordinator) bool { return c.Incarnation == m.Incarnation })
		if i < 0 {
			all = append(all, ops.StatusCoordinator{Node: nodeAt(cfg, m.Address), Incarnation: m.Incarnation, State: "down"})
			i = len(all) - 1
		}
		all[i].Address, all[i].Voter = m.Address, m.Voter
	}
	if len(all) > 1 {
		membership.Compare(replies).Describe(all)
		describeSnapshotRoom(all, replies)
	}
	slices.SortFunc(all, func(a, b ops.StatusCoordinator) int {
		return cmp.Or(strings.Compare(a.Node, b.Node), strings.Compare(a.Incarnation, b.Incarnation))
	})
	return all
}

// nodeAt returns the name that the cluster setting gives to the node at an address, or else the
// address.
func nodeAt(cfg *config.Config, addr string) string {
	for _, p := range cfg.Cluster {
		if p.Address == addr {
			return p.Name
		}
	}
	return addr
}

func statusVolumes(ctx context.Context, v View, l *metapb.Layout) []ops.StatusVolume {
	shards := map[uint32]uint32{}
	for _, s := range layout.All(l) {
		for _, m := range s.Members {
			shards[m]++
		}
	}
	rows := slices.DeleteFunc(slices.Clone(l.GetVolumes()), func(row *metapb.VolumeRow) bool {
		return row.State == meta.VolumeRemoved && shards[row.Number] == 0 // a removed volume without shards is no longer shown
	})
	all := make([]ops.StatusVolume, len(rows))
	var wg sync.WaitGroup
	for i, row := range rows {
		wg.Go(func() {
			s := ops.StatusVolume{
				Number: row.Number, ID: hex.EncodeToString(row.Id), Node: cmp.Or(row.Node, Alone), Zone: row.Zone, Address: row.Address,
				State: "down", Shards: shards[row.Number], Capacity: row.Capacity,
			}
			st, err := v.VolumeStats(ctx, row.Number)
			s.Cause = rpc.WhySilent(err)
			if err == nil {
				s.Up, s.State = true, "up"
				s.Full, s.SpaceLacking = st.Full, st.Lacking
				switch {
				case row.State != meta.VolumeIn:
					s.State = meta.VolumeStateText(row.State)
				case st.Full:
					s.State = "full"
				}
				s.Blobs, s.Bytes = st.Blobs, st.Bytes
				s.Used, s.Free = st.SegmentBytes, st.DiskFree
				disk := liveness.DiskOf(&coordpb.NodeVolume{DiskTotal: st.DiskTotal, DiskFree: st.DiskFree, DiskUsed: st.DiskUsed})
				s.DiskPercent = percent(disk.Fill())
				s.Damaged = st.Damaged
				s.InDoubt = st.InDoubt
				s.InDoubtEpoch = st.InDoubtEpoch
				s.InDoubtSeconds = seconds(st.InDoubtSeenMs)
				s.WriteError = st.WriteError
				s.Quota, s.NotFreeing = st.Quota, st.NotFreeing
				if st.DiskTotal > 0 {
					s.Capacity = st.DiskTotal
				}
			}
			all[i] = s
		})
	}
	wg.Wait()
	return all
}

// Alone is the node name of a single process that is not part of a cluster.
const Alone = "local"
