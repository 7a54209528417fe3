package node

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/cmd/minikv/datadir"
	"minikv/cmd/minikv/measure"
	"minikv/cmd/minikv/operate"
	"minikv/cmd/minikv/process"
	"minikv/coordinator"
	"minikv/gateway/objects"
	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/metaclient"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/telemetry"
	"minikv/internal/vfs"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// Who satisfies whom.
var (
	_ objects.Metadata       = (*metaclient.Client)(nil)
	_ objects.Volumes        = (*storage)(nil)
	_ metaclient.Coordinator = (*coordinator.Coordinator)(nil)
)

// volumeNumber is that of the only volume.
const volumeNumber = 1

// backend is what the front doors of a node stand on.
type backend interface {
	objects.Volumes
	metadata() objects.Metadata // nil: this node is no gateway
	ready(ctx context.Context) error
	status(ctx context.Context) (map[string]any, error)
	samples() []telemetry.Sample
	badReplica(volume uint32, blob object.BlobID, err error)
	operations() ops.Caller
	serves(*objects.Objects)         // the gateway of this process, from now on
	distance(*metapb.VolumeRow) int  // from this process: 0 in it, then its machine, its zone, elsewhere
	slow(volume uint32) bool         // the leader says that requests should avoid it
	away(volume uint32) bool         // that it is down
	full(volume uint32) bool         // that it has no space
	claimed(volume uint32) bool      // that a rebuild needs its free space
	held() *coordpb.Held             // while writes are refused for want of space: what comes back; else nil
	enter(ctx context.Context) error // waits until there is something to serve; nothing but operations is answered before
	Close() error
}

// storage is coordinator and volume in this process.
type storage struct {
	coord       *coordinator.Coordinator
	volume      *volumePart
	meta        *metaclient.Client
	log         *zap.Logger
	cfg         *config.Config
	bad         atomic.Uint64
	report      *metaclient.Reports
	stopReports func()
	about       *about
	front       front
}

// startTimeout bounds the wait for the coordinator, which may have a log to replay.
const startTimeout = 10 * time.Minute

// openStorage opens the volume, then the coordinator, and waits until it answers.
func openStorage(ctx context.Context, cfg *config.Config, dir *datadir.Dir, log *zap.Logger, fatal func(error), self *about) (s *storage, err error) {
	s = &storage{log: log, cfg: cfg, about: self}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.Close())
		}
	}()
	old, err := dir.HasVolume(volumeNumber)
	if err != nil {
		return s, err
	}
	if s.volume, err = openVolume(cfg, vfs.OS(), dir.Volume(volumeNumber), log.Named("volume")); err != nil {
		return s, err
	}
	if err = s.volume.checkMetadata(dir, old); err != nil {
		return s, err
	}
	cc := coordinatorConfig(cfg, dir, s.volume, log, fatal)
	cc.VolumeFull, cc.Unread = func() bool { return s.volume.Stats().Full }, s.front.unreadAt
	s.coord, err = coordinator.Open(ctx, cc)
	if err != nil {
		return s, err
	}
	if err = lonely(s.coord, dir.Path); err != nil {
		return s, err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err = s.coord.WaitReady(ctx); err != nil {
		return s, err
	}
	s.meta, err = metaclient.New(ctx, s.coord, metaclient.Config{Log: log.Named("meta"), RenewEvery: cfg.EpochInterval / 2})
	if err != nil {
		return s, err
	}
	if err = s.volume.check(s.meta.Layout(), dir.Volume(volumeNumber)); err != nil {
		return s, err
	}
	if err := dir.Found(); err != nil { // on a full disk what is stored is served all the same
		log.Warn("cannot write the FOUNDED marker", zap.Error(err))
	}
	s.volume.Start(runs{s.coord})
	s.volume.number.Store(volumeNumber)
	s.report = metaclient.NewReports(s.coord, log.Named("reports"))
	s.stopReports = along(func(ctx context.Context) { reportVolume(ctx, s.coord, s.volume, log.Named("reports")) })
	self.disks.single(s.volume, true)
	checkPolicy(log, cfg, s.meta.Layout())
	checkFixed(log, cfg, s.meta.Layout())
	return s, nil
}

func (s *storage) own() []*volumePart { return []*volumePart{s.volume} }

// lonely refuses a coordinator that needs others, which a process alone never hears.
func lonely(c *coordinator.Coordinator, data string) error {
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

func coordinatorConfig(cfg *config.Config, dir *datadir.Dir, v *volumePart, log *zap.Logger, fatal func(error)) coordinator.Config {
	c := baseCoordinatorConfig(cfg, dir, log, fatal)
	c.Pool.Replication, c.Volumes, c.Blobs = 1, []*metapb.VolumeRow{v.row()}, v
	c.Care = care{own: func() []*volumePart { return []*volumePart{v} }}
	return c
}

// baseCoordinatorConfig is what a coordinator alone and one of several have in common.
func baseCoordinatorConfig(cfg *config.Config, dir *datadir.Dir, log *zap.Logger, fatal func(error)) coordinator.Config {
	c := coordinator.Config{
		FS: vfs.OS(), Dir: dir.Coordinator(), Log: log.Named("coordinator"), Fatal: fatal, Fsync: cfg.Fsync,
		Pool:          coordinator.Pool{Shards: uint32(cfg.Shards), BlobSize: uint32(cfg.BlobSize)},
		EpochInterval: cfg.EpochInterval, Day: cfg.LifecycleDay, HorizonLag: uint64(cfg.HorizonLag), QueueDelay: orNone(cfg.QueueDelay),
		BallastBytes: orNone(cfg.Ballast), SoftDelete: cfg.SoftDelete, SoftDeleteLimit: uint64(cfg.SoftDeleteLimit),
		ChangesKeep: cfg.ChangesKeep, ChangesUnsent: cfg.ChangesUnsent, ChangesLimit: uint64(cfg.ChangesLimit),
		ScrubRegularly: true, ScrubFiles: dir.ScrubFiles,
	}
	caches := process.CachesForLimit()
	c.KV.MemTableBytes, c.KV.CacheBytes, c.Raft.LogCacheBytes = uint64(caches.MemTable), caches.Blocks, int(caches.Log)
	if cfg.VolumeReserve > 0 {
		c.MinFree = func(uint64) uint64 { return uint64(cfg.VolumeReserve) }
	}
	return c
}

// orNone turns 0, which other packages take for their default, into their "none".
func orNone[T ~int64](v T) T {
	if v == 0 {
		return -1
	}
	return v
}

// checkPolicy tells when the running policy is not the one the store was founded with. A single
// process may change it.
func checkPolicy(log *zap.Logger, cfg *config.Config, l *metapb.Layout) {
	if was := l.GetCluster().GetFsync(); was != cfg.Fsync {
		log.Warn("the fsync policy differs from the one this store was created with", zap.String("was", was), zap.String("now", cfg.Fsync))
	}
	if cfg.Fsync != "always" {
		log.Warn("acknowledged writes can be lost when the power fails", zap.String("fsync", cfg.Fsync))
	}
}

// checkFixed tells of settings that were fixed when the store was made and are others now.
// Defaults ask for nothing.
func checkFixed(log *zap.Logger, cfg *config.Config, l *metapb.Layout) {
	pools := l.GetPools()
	if len(pools) == 0 {
		return
	}
	if code, used := cfg.Disks.Code, object.Code(l.GetCluster().GetDefaultPool()); code != config.CodeAuto &&
		(code == config.CodeOff && used != 0 || code != config.CodeOff && code != used.String()) {
		log.Warn("ignoring a setting that applies only to a new store; see minikv pool list and minikv pool add", zap.String("setting", "code"), zap.String("asked", code))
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
			log.Warn("ignoring a setting that was fixed when the store was created", zap.String("setting", f.key), zap.Int64("asked", f.asked), zap.Int64("used", f.used))
		}
	}
}

// Volume finds a volume by its number.
func (s *storage) Volume(number uint32) (objects.Volume, bool) {
	return s.volume, number == volumeNumber
}

// Close stops in the reverse order of the start. Parts that were never opened are left out.
func (s *storage) Close() error {
	var all []error
	if s.report != nil {
		s.stopReports()
		s.report.Close()
	}
	if s.meta != nil {
		all = append(all, errs.Wrap("metaclient", s.meta.Close()))
	}
	if s.volume != nil {
		s.volume.Stop()
	}
	if s.coord != nil {
		all = append(all, errs.Wrap("coordinator", s.coord.Close()))
	}
	if s.volume != nil {
		all = append(all, errs.Wrap("volume", s.volume.Close()))
	}
	return errors.Join(all...)
}

// enter has nothing to wait for: openStorage did.
func (s *storage) enter(context.Context) error { return nil }

func (s *storage) metadata() objects.Metadata { return s.meta }

func (s *storage) serves(o *objects.Objects) { s.front.objects.Store(o) }

func (s *storage) distance(*metapb.VolumeRow) int { return 0 }

func (s *storage) slow(uint32) bool    { return false }
func (s *storage) away(uint32) bool    { return false }
func (s *storage) full(uint32) bool    { return false }
func (s *storage) claimed(uint32) bool { return false }

func (s *storage) held() *coordpb.Held { return s.coord.HeldIfShort() }

func (s *storage) operations() ops.Caller {
	return operate.New(operate.Parts{
		Config: s.cfg, View: s, Volumes: care{own: s.own}, Disks: allDisks{own: s.about.disks, name: operate.Alone}, Coordinator: s.coord,
		Jobs: s.about.monitor.Jobs, Erasers: s.eraser(),
	})
}

// ready says whether metadata can be read and decided.
func (s *storage) ready(context.Context) error { return s.coord.Ready() }

// badReplica counts and logs a replica that failed.
func (s *storage) badReplica(volume uint32, blob object.BlobID, err error) {
	s.bad.Add(1)
	s.report.Bad(volume, blob, err)
	if errs.Is(err, errs.StorageFull) { // which the volume tells once
		return
	}
	s.log.Warn("a replica failed", zap.Uint32("volume", volume), zap.Stringer("blob", blob), zap.Error(err))
}

// stats asks the metadata for its counts.
func (s *storage) Stats(ctx context.Context) (*metapb.StatsAnswer, error) {
	a, err := s.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_Stats{Stats: &metapb.StatsQuery{}}})
	return a.GetStats(), err
}

// samples are the numbers for metrics.
func (s *storage) samples() []telemetry.Sample {
	out := append(measure.Coordinator(s.coord),
		telemetry.GatewayCommandsUnresolved.Sample(float64(s.meta.Unresolved())),
		telemetry.GatewayBadReplicas.Sample(float64(s.bad.Load())))
	return append(out, measure.Volume(s.volume.Server, volumeNumber)...)
}
