package coordinator

import (
	"cmp"
	"context"
	"io"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/consensus"
	"minikv/coordinator/kv"
	"minikv/coordinator/rebalance"
	"minikv/coordinator/repair"
	"minikv/coordinator/upkeep"
	"minikv/internal/cluster/leadership"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/integrity"
	"minikv/internal/vfs"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
	"minikv/proto/volumepb"
)

// The default values of Config, and the intervals of garbage collection.
const (
	shardsDefault        = 256
	replicationDefault   = 1
	blobSizeDefault      = 4 << 20
	epochIntervalDefault = time.Hour
	horizonLagDefault    = 48 // in epochs; longer than a request, which ends after 24 h at most
	queueDelayDefault    = 15 * time.Minute
	completedKeepDefault = 7 * 24 * time.Hour
	downAfterDefault     = 30 * time.Second
	outAfterDefault      = 10 * time.Minute
	collectEveryMax      = time.Minute
	collectSoon          = time.Second
)

// Pool configures how a new cluster stores blobs. It is used only when the cluster is founded.
type Pool struct {
	Shards      uint32 // the default is 256
	Replication uint32 // the default is 1
	BlobSize    uint32 // in bytes; the default is 4 MiB
}

// Config configures a coordinator. FS, Dir and Fatal are required. In all other fields, the zero
// value selects the default.
type Config struct {
	FS  vfs.FS
	Dir string
	Log *zap.Logger
	// Fatal is called with an error after which it is unsafe to continue. It should end the process.
	// If it returns, the coordinator refuses all work.
	Fatal func(error)

	// Fsync, Pool and Volumes are used to found a new cluster. If neither Volumes nor FoundWith is
	// set, no cluster is founded.
	Fsync   string // "always" (default), "interval", "never"
	Pool    Pool
	Volumes []*metapb.VolumeRow

	// Code is the erasure code of a new cluster's default pool, as "K+M" or CodeAuto. The volumes must
	// have raised their format to store pieces. The values "" and "off" select replicas.
	Code string

	// FoundLevel is the format level of a new cluster. If it is 0, the newest level is used, unless
	// one of the nodes runs an older release.
	FoundLevel uint32

	// OwnInfo describes the node of a single process, which need not send heartbeats. It is nil in a
	// cluster.
	OwnInfo func() *coordpb.NodeInfo

	// FoundWith, if not 0, is the number of volumes that must have joined before a new cluster is
	// founded with them. Volumes is then ignored.
	FoundWith int
	// FoundWithNodes is the number of different nodes that the volumes of FoundWith must be on.
	FoundWithNodes int

	EpochInterval time.Duration // length of an epoch; the default is 1 h
	HorizonLag    uint64        // epochs by which the horizon lags; the default is 48
	// QueueDelay is how long deleted data stays in the deletion queue before it is freed. The default
	// is 15 minutes, and a negative value means no delay.
	QueueDelay time.Duration
	// CompletedKeep is how long the results of completed uploads are kept for retries. The default is
	// 7 days.
	CompletedKeep time.Duration

	// SoftDelete is the default soft delete period of a new cluster. If it is 0, soft delete is off.
	SoftDelete time.Duration
	// SoftDeleteLimit is the total size of the soft-deleted objects above which new writes push out
	// the oldest of them. The default is a tenth of the volumes' capacity.
	SoftDeleteLimit uint64

	// ChangesKeep is how long a change feed keeps a change. The default is 1 hour.
	ChangesKeep time.Duration
	// ChangesUnsent is how long a change feed keeps a change that a worker has not sent yet. The
	// default is 7 days.
	ChangesUnsent time.Duration
	// ChangesLimit limits the total size of all change feeds, in bytes. The default is a tenth of the
	// coordinator's disk.
	ChangesLimit uint64

	// Day is the length of a day in lifecycle rules. The default is 24 hours, and tests shorten it.
	Day time.Duration

	// DownAfter is how long a volume may send no heartbeat before it counts as down. The default is 30
	// seconds.
	DownAfter time.Duration
	// OutAfter is how long a volume may send no heartbeat before its shards move to other volumes. The
	// default is 10 minutes.
	OutAfter time.Duration

	// Blobs deletes blobs on volumes. If it is nil, the deletion queue is not collected.
	Blobs upkeep.Volumes
	// VolumeFull reports whether the volume of a single process refuses writes. If it is nil, the
	// leader learns that from the heartbeats of nodes.
	VolumeFull func() bool
	// VolumeRoom, if not nil, returns the room of that volume.
	VolumeRoom func() *coordpb.VolumeRoom
	// Unread is Objects.Unread of the gateway of a single process, which returns the log index up to
	// which no read needs deleted data. If it is nil, the leader learns that from heartbeats.
	Unread func(decided uint64) uint64
	// OpenReads, if not nil, is Objects.OpenReads of that gateway.
	OpenReads func(decided uint64) object.OpenReads
	// Moves copies blobs between volumes. If it is nil, shards never move.
	Moves rebalance.Volumes
	// Spread turns on automatic rebalancing, by the policy in Balance, whenever the volumes are
	// unevenly full.
	Spread  bool
	Balance rebalance.Policy
	// Probe requests the load statistics of a volume. If it is nil, no volume counts as slow.
	Probe func(ctx context.Context, volume uint32) (*volumepb.StatsReply, error)
	// Care sends repair requests, to fetch or check blobs, to volumes. If it is nil, nothing is
	// repaired.
	Care repair.Volumes
	// RepairRate limits the copying of repairs, in bytes per second. The default is 64 MiB, or
	// upkeep.IdleRate while clients are idle. A negative value means no limit.
	RepairRate int64
	// CompareEvery is the time between two comparisons of all replicas. The default is 1 hour.
	CompareEvery time.Duration

	// LevelOf requests the highest format level that another coordinator supports. If it is nil, all
	// coordinators are assumed to support the same level as this one.
	LevelOf func(ctx context.Context, m consensus.Member) (uint32, error)
	// StatusOf requests the status of another coordinator. If it is nil, a leader with a full disk or
	// a wrong clock does not transfer leadership.
	StatusOf func(ctx context.Context, m consensus.Member) (*coordpb.StatusReply, error)
	// Measured returns what the nodes have measured of their links and logs, given the incarnations of
	// the leader and the voters. If it is nil, leadership does not move for speed or reach.
	Measured func(leader string, voters []string) leadership.Cluster

	// ScrubRegularly makes the coordinator verify and repair its files in the background.
	ScrubRegularly bool
	// ScrubInterval is the time between the starts of two regular scrubs. The default is 30 days.
	ScrubInterval time.Duration
	// Copies is the same file system as FS if that keeps copies on several disks. It is nil otherwise.
	Copies Copies
	// ScrubFiles, if not nil, verifies the node's files outside Dir during a scrub.
	ScrubFiles func(repair bool) []integrity.Finding
	// BackupOfLeader fetches a backup from the leader, from which a damaged database is rebuilt. It is
	// nil if there are no other coordinators.
	BackupOfLeader func(ctx context.Context, w io.Writer) error

	// BallastBytes is the size of the ballast file in Dir, which is deleted when space is short. The
	// default grows with the metadata, from 6 to 256 MiB. A negative value means no ballast.
	BallastBytes int64
	// Space returns the free and total bytes of Dir's file system. If it is nil, FS is queried.
	Space func() (free, total uint64, err error)
	// MinFree returns the free space in bytes below which writes are refused. The default grows with
	// total and with the metadata, from 8 MiB to 16 GiB.
	MinFree func(total uint64) uint64

	Clock upkeep.Clock // if nil, the system's clock is used
	KV    kv.Options   // options of the metadata database

	// Raft holds rarely used settings of the Raft member. Open overwrites its fields FS, Dir, Log, KV,
	// Fatal, Bootstrap and Now.
	Raft consensus.Options
}

func (c *Config) setDefaults() error {
	const op = "coordinator.Open"
	if c.FS == nil || c.Dir == "" || c.Fatal == nil {
		return errs.E(op, errs.Invalid, "FS, Dir and Fatal must be set")
	}
	if c.Log == nil {
		c.Log = zap.NewNop()
	}
	if c.Clock == nil {
		c.Clock = upkeep.RealClock{}
	}
	if c.Space == nil {
		c.Space = c.diskSpace
	}
	c.Fsync = cmp.Or(c.Fsync, "always")
	c.Pool.Shards = cmp.Or(c.Pool.Shards, shardsDefault)
	c.Pool.Replication = cmp.Or(c.Pool.Replication, replicationDefault)
	c.Pool.BlobSize = cmp.Or(c.Pool.BlobSize, blobSizeDefault)
	c.EpochInterval = cmp.Or(c.EpochInterval, epochIntervalDefault)
	c.HorizonLag = cmp.Or(c.HorizonLag, horizonLagDefault)
	c.QueueDelay = cmp.Or(c.QueueDelay, queueDelayDefault)
	c.CompletedKeep = cmp.Or(c.CompletedKeep, completedKeepDefault)
	c.ChangesKeep = cmp.Or(c.ChangesKeep, changesKeepDefault)
	c.ChangesUnsent = cmp.Or(c.ChangesUnsent, changesUnsentDefault)
	c.Day = cmp.Or(c.Day, 24*time.Hour)
	c.ScrubInterval = cmp.Or(c.ScrubInterval, scrubIntervalDefault)
	c.CompareEvery = cmp.Or(c.CompareEvery, repair.CompareEveryDefault)
	c.QueueDelay = max(c.QueueDelay, 0)
	c.DownAfter = cmp.Or(c.DownAfter, downAfterDefault)
	c.OutAfter = cmp.Or(c.OutAfter, outAfterDefault)
	c.OutAfter = max(c.OutAfter, c.DownAfter)
	switch c.Fsync {
	case "always", "interval", "never":
	default:
		return errs.E(op, errs.Invalid, "fsync is %q; allowed are always, interval and never", c.Fsync)
	}
	if n := len(c.Volumes); n > 0 && n < int(c.Pool.Replication) {
		return errs.E(op, errs.Invalid, "%d volumes can't hold %d replicas", n, c.Pool.Replication)
	}
	return nil
}

func (c *Config) diskSpace() (free, total uint64, err error) {
	u, err := c.FS.GetDiskUsage(c.Dir)
	return u.AvailBytes, u.TotalBytes, err
}
