package node

import (
	"context"
	"time"

	"minikv/coordinator"
	"minikv/coordinator/rebalance"
	"minikv/internal/cluster/rpc/raftnet"
	"minikv/internal/node/process"
)

// baseCoordinatorConfig returns the coordinator settings that apply to all stores, including one
// with a single disk.
func (b *backend) baseCoordinatorConfig() coordinator.Config {
	cfg := b.cfg
	cc := coordinator.Config{
		FS: b.opt.files(), Dir: b.dir.Coordinator(), Log: b.nodeLog.Named("coordinator"), Fatal: b.fatal, Fsync: cfg.Fsync,
		Clock:         nodeClock{opt: b.opt, started: time.Now()},
		Pool:          coordinator.Pool{Shards: uint32(cfg.Shards), BlobSize: uint32(cfg.BlobSize)},
		EpochInterval: cfg.EpochInterval, Day: cfg.LifecycleDay, HorizonLag: uint64(cfg.HorizonLag), QueueDelay: disabledIfZero(cfg.QueueDelay),
		BallastBytes: cfg.Ballast, SoftDelete: cfg.SoftDelete, SoftDeleteLimit: uint64(cfg.SoftDeleteLimit),
		ChangesKeep: cfg.ChangesKeep, ChangesUnsent: cfg.ChangesUnsent, ChangesLimit: uint64(cfg.ChangesLimit),
		ScrubRegularly: true, ScrubInterval: cfg.ScrubInterval, ScrubFiles: b.dir.ScrubFiles,
	}
	caches := process.CachesForLimit()
	cc.KV.MemTableBytes = uint64(caches.MemTable)
	cc.KV.CacheBytes = caches.Blocks
	cc.Raft.LogCacheBytes = int(caches.Log)
	if cfg.VolumeReserve > 0 {
		cc.MinFree = func(uint64) uint64 { return uint64(cfg.VolumeReserve) }
	}
	cc.Raft.ElectionTimeout = time.Duration(cfg.ElectionTimeout)
	return cc
}

// disabledIfZero converts 0, which turns a setting off, to -1. The options of other packages use 0
// for their default and a negative value for "off".
func disabledIfZero[T ~int64](v T) T {
	if v == 0 {
		return -1
	}
	return v
}

// coordinatorConfig returns the settings of a coordinator that moves shards and monitors volumes:
// that of a cluster node, or of a single process with several disks.
func (b *backend) coordinatorConfig() coordinator.Config {
	cc := b.baseCoordinatorConfig()
	cc.DownAfter, cc.OutAfter = b.cfg.DownAfter, b.cfg.OutAfter
	cc.Blobs, cc.Moves = b.volumes, b.volumes
	cc.Care = b.rescuingVolumes()
	cc.RepairRate = b.cfg.RepairRate
	cc.CompareEvery = b.cfg.CompareInterval
	cc.Spread = b.cfg.RebalanceAuto
	cc.Probe = b.VolumeStats
	cc.Balance = rebalance.Policy{
		Delay: b.cfg.RebalanceDelay, SlowWindow: b.cfg.RebalanceSlowWindow, LoadWindow: b.cfg.RebalanceLoadWindow, Load: b.cfg.RebalanceLoad,
	}
	return cc
}

// openCoordinator opens the coordinator of a cluster node.
func (b *backend) openCoordinator(ctx context.Context) (err error) {
	cc := b.coordinatorConfig()
	cc.Pool.Replication = uint32(b.cfg.Replication)
	cc.FoundWith = b.cfg.ClusterVolumes
	if cc.FoundWith == 0 {
		cc.FoundWith = max(b.cfg.Replication, len(b.cfg.Cluster))
		cc.FoundWithNodes = cc.FoundWith
	}
	if b.cfg.Disks.NamesCode() { // in a cluster, the code "auto" means replicas
		cc.Code = b.cfg.Disks.Code
	}
	cc.LevelOf, cc.StatusOf = b.member.LevelOf, b.member.StatusOf
	cc.Measured = b.measuredCluster
	cc.Raft.Transport = raftnet.Opener(b.ports.Raft, raftnet.Config{
		Security: b.security, Advertise: raftnet.JoinAddresses(b.ports.RPCAddress, b.ports.RaftAddress),
		Dial: b.opt.DialNode, Log: b.nodeLog.Named("raft"), ElectionTimeout: b.cfg.ElectionTimeout,
	})
	cc.Raft.Confirmer = raftnet.Confirmer{Client: b.remote, Address: raftnet.RPCAddress}
	cc.BackupOfLeader = b.backupOfLeader
	return b.openOrReplaceCoordinator(ctx, cc)
}
