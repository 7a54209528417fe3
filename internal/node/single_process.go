package node

import (
	"context"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator"
	"minikv/coordinator/membership"
	"minikv/internal/cluster/metaclient"
	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/node/clusterops"
	"minikv/internal/object"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// A single process is a cluster of one node that has no RPC or Raft ports. With several disks, it
// moves shards and monitors its volumes as a cluster does.
//
// With one disk, it sends itself no heartbeats and so never registers its volume. The volume's row
// keeps an empty address, which every release treats as "always up". If the row had an address, a
// downgrade to a release that sends no heartbeats would make the only volume count as down.

// volumeNumber is the number of the volume of a single process with one disk. It also names the
// volume's directory on any node with one disk.
const volumeNumber = 1

// aloneAddress is the address of the volumes of a single process with several disks.
const aloneAddress = "in-process"

// startTimeout limits the wait for the coordinator, which may have to replay its log.
const startTimeout = 10 * time.Minute

// alone reports whether the store is a single process, as opposed to a cluster.
func (b *backend) alone() bool { return !b.cfg.Clustered() }

// oneDisk reports whether the whole store is a single process with one disk.
func (b *backend) oneDisk() bool { return b.alone() && b.diskSet == nil }

// openAlone opens the volumes and the coordinator of a single process, and waits until the
// coordinator is ready. If it fails, the caller must close the backend.
func (b *backend) openAlone(ctx context.Context) (err error) {
	sole := new(struct{ membership.Coordinator })
	b.ports, b.leader = &membership.Ports{RPCAddress: aloneAddress}, membership.NewLeader(sole)
	b.volumes = &volumes{cfg: b.cfg, log: b.log, leader: b.leader, address: aloneAddress, clients: map[uint32]cachedClient{}}
	named := *b.cfg
	named.Node = clusterops.Alone
	b.member = membership.New(&named, b.ports, membership.Parts{
		Leader: b.leader, Layout: b.volumes, Volumes: b.members, Info: b.heartbeatInfo, Heard: b.handleJoinReply, Fatal: b.fatal,
		HeartbeatEvery: b.opt.Intervals.Heartbeat,
	}, &b.awaiting, b.log)
	openVolumes := b.openSeveralDisks
	if b.oneDisk() {
		openVolumes = b.openOnlyDisk
	}
	cc, err := openVolumes()
	if err != nil {
		return err
	}
	cc.Unread, cc.OpenReads = b.hints.unreadAt, b.hints.openReadsAt
	cc.OwnInfo = func() *coordpb.NodeInfo {
		return &coordpb.NodeInfo{UptimeMs: time.Since(b.info.started).Milliseconds(), RaiseAfterMs: b.cfg.FormatRaise.Milliseconds()}
	}
	if err = b.openOwnCoordinator(ctx, cc); err != nil {
		return err
	}
	stored := b.coord.LastLayout() // read before any volume registers and changes the layout
	sole.Coordinator = b.coord
	b.leader.Own(b.coord)
	if err = requireSoleVoter(b.coord, b.dir.Path); err != nil {
		return err
	}
	// A new store creates all copies of its metadata before it accepts the first write.
	if b.diskSet != nil && !b.diskSet.Record().Metadata {
		b.diskSet.SetCopiesWanted(b.copiesWanted(foundingLayout(&cc)))
	}
	if err = b.watchDisks(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err = b.coord.WaitReady(ctx); err != nil {
		return err
	}
	l, err := b.leader.Layout(ctx)
	if err != nil {
		return err
	}
	if b.oneDisk() {
		if err = b.startOnlyVolume(l); err != nil {
			return err
		}
	} else if want := replicasAfterRestore(stored, b.own(), b.cfg.Replication); want > 0 {
		b.tasks.Go(func() { b.raiseReplication(stored.Pools[0].Replication, want) })
	}
	opened := b.own()
	b.tasks.Go(func() { b.dropInterruptedWrites(opened) })
	warnFsyncPolicy(b.nodeLog, b.cfg, l)
	warnFixedSettings(b.nodeLog, b.cfg, l)
	b.openOperations()
	b.reports = metaclient.NewReports(b.leader, b.nodeLog.Named("reports"))
	return nil
}

// openOnlyDisk opens the volume of a store with one disk, and returns the settings of its
// coordinator.
func (b *backend) openOnlyDisk() (cc coordinator.Config, err error) {
	old, err := b.dir.HasVolume(volumeNumber)
	if err != nil {
		return cc, err
	}
	v, err := b.openVolume(b.opt.files(), b.dir.Volume(volumeNumber), b.volumeLog)
	if err != nil {
		return cc, err
	}
	b.addVolume(v)
	cc = b.baseCoordinatorConfig()
	cc.Pool.Replication = 1
	cc.Volumes = []*metapb.VolumeRow{v.row()}
	cc.Blobs = v
	cc.Care = b.rescuingVolumes()
	cc.VolumeFull = func() bool { return v.Stats().Full }
	cc.VolumeRoom = func() *coordpb.VolumeRoom { return roomOf(v.Stats()) }
	return cc, v.checkMetadata(b.dir, old)
}

// startOnlyVolume starts the volume of a store with one disk, after checking that it is the volume
// that the metadata expects.
func (b *backend) startOnlyVolume(l *metapb.Layout) error {
	v := b.own()[0]
	if err := v.check(l, v.dir); err != nil {
		return err
	}
	// A full disk must not keep the node from serving its data, so a failure to write the marker is
	// only logged.
	if err := b.dir.Found(); err != nil {
		b.nodeLog.Warn("cannot write the FOUNDED marker", zap.Error(err))
	}
	b.Found(l)
	v.number.Store(volumeNumber)
	v.start(b.leader)
	b.info.disks.setSingleDisk(v, true)
	return nil
}

// openSeveralDisks opens the volumes of a single process with several disks, and returns the
// settings of its coordinator.
func (b *backend) openSeveralDisks() (cc coordinator.Config, err error) {
	if err := b.openDisks(); err != nil {
		return cc, err
	}
	cc = b.coordinatorConfig()
	err = b.foundWithOwnVolumes(&cc)
	return cc, err
}

// foundWithOwnVolumes sets the volumes, the replication factor and the erasure code with which a
// new store is created. It returns errs.Conflict if a volume holds blobs although no disk has
// metadata.
func (b *backend) foundWithOwnVolumes(cc *coordinator.Config) error {
	for i, v := range b.own() {
		report := memberVolume{b.volumes, v}.Told()
		if report.Blobs > 0 && !b.diskSet.Record().Metadata {
			return errs.E("node.Open", errs.Conflict, "%s holds %d blobs, but no disk has the store's metadata: restore a backup (minikv restore). "+
				"For a cluster node, set --node", v.dir, report.Blobs)
		}
		cc.Volumes = append(cc.Volumes, &metapb.VolumeRow{
			Number: uint32(i + 1), Id: report.Incarnation, Node: clusterops.Alone, Zone: b.cfg.Zone,
			Address: aloneAddress, Capacity: report.DiskTotal,
			Format: report.Format,
		})
	}
	cc.Pool.Replication = uint32(min(b.cfg.Replication, len(cc.Volumes)))
	cc.Code = b.cfg.Disks.Code
	return nil
}

// requireSoleVoter returns an error if the coordinator's Raft group has several voters. A single
// process has no connections to other coordinators, so it could never elect a leader.
func requireSoleVoter(c *coordinator.Coordinator, data string) error {
	members, err := c.Members()
	if err != nil {
		return err
	}
	voters := 0
	for _, m := range members {
		if m.Voter {
			voters++
		}
	}
	if voters < 2 {
		return nil
	}
	return badSetting("%s belongs to a node of a cluster with %d coordinators: start it with --node and --cluster or --join, as before. "+
		"If the other nodes are permanently lost, see minikv restore --help", data, voters)
}

// warnFsyncPolicy logs a warning if the fsync policy differs from the one that the store was
// created with, which a single process allows, or if the policy can lose acknowledged writes.
func warnFsyncPolicy(log *zap.Logger, cfg *config.Config, l *metapb.Layout) {
	if was := l.GetCluster().GetFsync(); was != cfg.Fsync {
		log.Warn("the fsync policy differs from the one this store was created with", zap.String("was", was), zap.String("now", cfg.Fsync))
	}
	if cfg.Fsync != "always" {
		log.Warn("acknowledged writes can be lost when the power fails", zap.String("fsync", cfg.Fsync))
	}
}

// warnFixedSettings logs a warning for each setting that was fixed when the store was created and
// is configured differently. A setting at its default value causes no warning.
func warnFixedSettings(log *zap.Logger, cfg *config.Config, l *metapb.Layout) {
	pools := l.GetPools()
	if len(pools) == 0 {
		return
	}
	code, used := cfg.Disks.Code, object.Code(l.GetCluster().GetDefaultPool())
	differs := code != used.String()
	if code == config.CodeOff {
		differs = used != 0
	}
	if code != config.CodeAuto && differs {
		log.Warn("ignoring a setting that applies only to a new store; see minikv pool list and minikv pool add",
			zap.String("setting", "code"), zap.String("asked", code))
	}
	usual := config.Default()
	for _, f := range []struct {
		key                string
		asked, usual, used int64
	}{
		{"shards", int64(cfg.Shards), int64(usual.Shards), int64(pools[0].GetShards())},
		{"blob.size", cfg.BlobSize, usual.BlobSize, int64(pools[0].GetBlobSize())},
	} {
		if f.asked != f.used && f.asked != f.usual {
			log.Warn("ignoring a setting that was fixed when the store was created",
				zap.String("setting", f.key), zap.Int64("asked", f.asked), zap.Int64("used", f.used))
		}
	}
}
