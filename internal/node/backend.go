package node

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator"
	"minikv/coordinator/member"
	"minikv/gateway"
	"minikv/gateway/objects"
	"minikv/internal/config"
	"minikv/internal/disks"
	"minikv/internal/errs"
	"minikv/internal/metaclient"
	"minikv/internal/node/admin"
	"minikv/internal/node/datadir"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/rpc"
	"minikv/internal/rpc/secure"
	"minikv/internal/telemetry"
	"minikv/proto/coordpb"
)

// backend is what the gateway of a node stands on: the coordinator and the volumes of this process,
// and the connections to those of other nodes. A single process is a cluster of one node without
// ports. Package member has the node's life among the others.
type backend struct {
	*volumes
	cfg       *config.Config
	opt       *Options
	dir       *datadir.Dir
	fatal     func(error)
	nodeLog   *zap.Logger // without a name
	log       *zap.Logger
	volumeLog *zap.Logger
	diskSet   *disks.Set // nil: the node has one disk

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	tasks  sync.WaitGroup // that end with ctx

	security    *secure.Config
	ports       *member.Ports
	pool        *rpc.Pool
	server      *rpc.Server
	serveDone   chan error
	rpcVolumes  atomic.Pointer[[]rpc.LocalVolume] // the open volumes, for server
	remote      *rpc.CoordinatorClient
	leader      *member.Leader
	coord       *coordinator.Coordinator // nil: not here
	peers       *peers
	relay       *rpc.Relay
	badReplicas atomic.Uint64
	hints       leaderHints
	reports     *metaclient.Reports

	operations *ops.Dispatcher
	gateway    atomic.Pointer[gateway.Gateway] // nil: none yet, or never

	info     *nodeInfo
	awaiting member.Waiting
	member   *member.Node
}

var (
	_ objects.Metadata       = (*metaclient.Client)(nil)
	_ metaclient.Coordinator = (*member.Leader)(nil)
)

func newBackend(n *Node, self *nodeInfo) *backend {
	b := &backend{
		cfg: n.cfg, opt: &n.opt, dir: n.dir, diskSet: n.dir.Disks, fatal: n.fatal, info: self,
		nodeLog: n.log, log: n.log.Named("cluster"), volumeLog: n.log.Named("volume"),
	}
	b.ctx, b.cancel = context.WithCancel(context.Background())
	return b
}

// openInCluster starts the roles of a cluster's node; enter makes it one of the cluster. After a
// failure, the caller closes the backend.
func (b *backend) openInCluster(ctx context.Context, calls *telemetry.Calls) (err error) {
	cfg := b.cfg
	b.peers, b.relay = &peers{b: b}, rpc.NewRelay(b.ctx)
	if err = b.setUpSecurity(); err != nil {
		return err
	}
	if b.ports, err = member.ListenOn(ctx, b.opt.Listen, cfg, b.security.CheckListener, &b.awaiting, b.log); err != nil {
		return err
	}
	if b.pool, err = rpc.NewPool(b.security); err != nil {
		return err
	}
	if b.opt.DialNode != nil {
		b.pool.SetDialer(b.opt.DialNode)
	}
	b.pool.Observe = func(peer, method string, took time.Duration, err error, traceID string) {
		kind := ""
		if err != nil {
			kind = errs.KindOf(err).String()
		}
		calls.Ended(peer, method, took, kind, traceID)
	}
	b.remote = rpc.NewCoordinatorClient(b.pool, rpc.CoordinatorConfig{}, cfg.Coordinators()...)
	b.leader = member.NewLeader(b.remote)
	b.volumes = &volumes{cfg: cfg, log: b.log, leader: b.leader, pool: b.pool, address: b.ports.RPCAddress, clients: map[uint32]cachedClient{}}
	b.member = member.New(cfg, b.ports, member.Parts{
		Leader: b.leader, Others: b.remote, Layout: b.volumes, Volumes: b.members, Status: b.coordinatorReply, Info: b.heartbeatInfo, Heard: b.handleJoinReply,
		Fatal: b.fatal, Dial: b.opt.DialNode, HeartbeatEvery: b.opt.Intervals.Heartbeat,
	}, &b.awaiting, b.log)
	if err = b.openVolumes(); err != nil {
		return err
	}
	if cfg.Has(config.RoleCoordinator) {
		if err = b.openCoordinator(ctx); err != nil {
			return err
		}
		b.member.Group = b.coord
		b.leader.Own(b.coord)
		b.remote.SendTerm(b.coord.CurrentTerm)
	}
	if err = b.watchDisks(); err != nil {
		return err
	}
	if err = b.serve(); err != nil {
		return err
	}
	b.reports = metaclient.NewReports(b.leader, b.nodeLog.Named("reports"))
	return nil
}

func (b *backend) openVolumes() error {
	switch {
	case !b.cfg.Has(config.RoleVolume):
		return nil
	case b.diskSet != nil:
		return b.openDisks()
	}
	v, err := b.openVolume(b.opt.files(), b.dir.Volume(volumeNumber), b.volumeLog)
	if err != nil {
		return err
	}
	b.addVolume(v)
	b.info.disks.setSingleDisk(v, b.cfg.Has(config.RoleCoordinator))
	if b.cfg.Disks.NamesCode() && v.Stats().Blobs == 0 {
		return v.RaiseFormat() // a new cluster places its pool only on volumes that accept pieces
	}
	return nil
}

// watchDisks follows the failures of several disks and their changes, until Close.
func (b *backend) watchDisks() error {
	if b.diskSet == nil {
		return nil
	}
	err := b.diskSet.Watch()
	if err == nil && b.cfg.Has(config.RoleVolume) {
		b.tasks.Go(b.followDisks)
		b.tasks.Go(b.settleDisks)
	}
	return err
}

// openOperations makes the dispatcher of the admin operations. The monitor and the gateway add
// theirs when they open.
func (b *backend) openOperations() {
	name, _ := b.Self()
	p := admin.Parts{
		Config: b.cfg, View: b, Volumes: b.repairVolumes(), Coordinator: b.coord, Jobs: b.info.monitor.Jobs,
		Disks: allDisks{own: b.info.disks, name: name, others: b.peers}, Layout: b.volumes, Erasers: b.eraser(),
		Notes: b,
	}
	if !b.alone() {
		p.Remote, p.Scrubs = b.remote, b
	}
	b.operations = admin.New(p)
}

// AddStatusNotes implements admin.StatusNotes.
func (b *backend) AddStatusNotes(ctx context.Context, st *ops.StatusAnswer) {
	if g := b.gateway.Load(); g != nil {
		g.AddStatusNotes(ctx, st)
	}
}

// setVolumes replaces the open volumes of this node. One goroutine at a time calls it.
func (b *backend) setVolumes(all []*localVolume) {
	served := make([]rpc.LocalVolume, len(all))
	for i, v := range all {
		served[i] = rpc.LocalVolume{Volume: v.blobs(), Care: &localRepairVolume{v, b.repairVolumes()}, Number: v.number.Load, Incarnation: v.incarnation(), Stats: v.statsReply}
	}
	b.local.Store(&all)
	b.rpcVolumes.Store(&served)
}

// serve answers other nodes.
func (b *backend) serve() (err error) {
	if b.server, err = rpc.NewServer(rpc.ServerConfig{Security: b.security, Log: b.log}); err != nil {
		return err
	}
	b.openOperations()
	self := rpc.LocalNode{Name: b.cfg.Node, Handler: b.eraser().wrapHandler(b.wrapScrubHandler(b.info.disks.wrapHandler(b.info.monitor.Answer)))}
	if b.coord != nil {
		self.Relay = b.relay
		rpc.RegisterCoordinator(b.server, rpc.LocalCoordinator{
			Coordinator: b.coord, Status: b.coordinatorReply, Confirm: b.coord.Confirm, Members: b.coord, Reports: b.coord, Leader: b.leaderAddress,
			Admin: b.operations.Leading(), ConfirmedBy: b.coord.ConfirmedBy,
		})
	}
	rpc.RegisterNode(b.server, self)
	if b.cfg.Has(config.RoleVolume) {
		rpc.RegisterChangingVolumes(b.server, func() []rpc.LocalVolume { return *b.rpcVolumes.Load() })
	}
	b.serveDone = make(chan error, 1)
	go func() {
		err := b.server.Serve(b.ports.RPC)
		if err != nil && b.ctx.Err() == nil {
			b.fatal(err)
		}
		b.serveDone <- nil
	}()
	return nil
}

// enter makes this node one of the cluster, and its gateway ready.
func (b *backend) enter(ctx context.Context) error {
	if !b.oneDisk() {
		if err := b.member.Enter(ctx); err != nil || !b.cfg.Has(config.RoleGateway) {
			return err
		}
	}
	mc := metaclient.Config{Log: b.log.Named("meta"), RenewEvery: b.cfg.EpochInterval / 2}
	if !b.alone() {
		mc.MajorityUp = b.remote.MajorityUp
	}
	m, err := metaclient.New(ctx, b.leader, mc)
	if err == nil {
		b.meta.Store(m)
	}
	return err
}

// Waiting is what keeps this node from serving; empty: nothing that it knows of.
func (b *backend) Waiting() []string { return b.awaiting.Get() }

// handleJoinReply takes in what the leader says of the store.
func (b *backend) handleJoinReply(r *coordpb.JoinReply) {
	b.hints.update(r)
	if b.coord != nil {
		b.coord.HeardOfReaders(r)
	}
}

// heartbeatInfo is what this node tells of itself.
func (b *backend) heartbeatInfo() *coordpb.NodeInfo {
	i := b.info.toProto(b.cfg.Roles)
	if b.cfg.ClusterSecretOld == "" && !b.alone() { // else those of other nodes may be made with the other secret
		i.Settings = b.info.settingFingerprints(b.cfg, b.security.Secret, b.layout.Load() != nil)
	}
	if b.coord != nil {
		i.Coordinator = b.coord.ID()
	}
	i.Unresolved, i.Unread = uint64(b.unresolved()), b.hints.unread(b.cfg.Has(config.RoleGateway))
	if e := b.hints.newest.Load(); e != nil {
		i.Decided, i.DecidedIn = e.index, e.cluster
	}
	return i
}

// Close stops in an order that keeps what others rely on until the end: leadership is handed over
// first.
func (b *backend) Close() error {
	b.cancel()
	if b.member == nil { // it got no further than its ports
		if b.ports != nil {
			b.ports.Close()
		}
		return nil
	}
	b.member.Stop()
	b.tasks.Wait()
	if b.reports != nil {
		b.reports.Close()
	}
	var all []error
	if m := b.meta.Load(); m != nil {
		all = append(all, errs.Wrap("metaclient", m.Close()))
	}
	if !b.alone() {
		b.leave()
	}
	for _, v := range b.own() {
		v.Stop()
	}
	if b.server != nil {
		all = append(all, errs.Wrap("rpc", b.server.Stop(context.Background())))
		if b.serveDone != nil {
			<-b.serveDone
		}
	}
	if b.coord != nil {
		all = append(all, errs.Wrap("coordinator", b.coord.Close()))
	}
	if b.pool != nil {
		all = append(all, errs.Wrap("rpc", b.pool.Close()))
	}
	b.ports.Close() // their servers have, as a rule
	closed := make([]error, len(b.own()))
	var wg sync.WaitGroup
	for i, v := range b.own() {
		wg.Go(func() { closed[i] = errs.Wrap("volume", v.Close()) })
	}
	wg.Wait()
	return errors.Join(append(all, closed...)...)
}

// leave hands leadership over, and tells whoever leads then that this node ends.
func (b *backend) leave() {
	led := b.leader.IsHere()
	if b.coord != nil {
		if err := b.coord.StepDown(); err != nil {
			b.log.Warn("cannot transfer leadership", zap.Error(err))
		}
	}
	b.member.Leave(led)
}

func (b *backend) metadata() objects.Metadata {
	if m := b.meta.Load(); m != nil {
		return m
	}
	return nil
}

// badReplica counts and logs a replica that failed.
func (b *backend) badReplica(volume uint32, blob object.BlobID, err error) {
	b.badReplicas.Add(1)
	b.reports.Bad(volume, blob, err)
	level := zap.DebugLevel
	if b.oneDisk() && !errs.Is(err, errs.StorageFull) { // there is no other replica; the volume logs a full disk once
		level = zap.WarnLevel
	}
	b.nodeLog.Log(level, "a replica failed", zap.Uint32("volume", volume), zap.Stringer("blob", blob), zap.Error(err))
}
