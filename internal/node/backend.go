package node

import (
	"context"
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator"
	"minikv/coordinator/membership"
	"minikv/gateway"
	"minikv/gateway/keyring"
	"minikv/gateway/objects"
	"minikv/internal/cluster/linkprobe"
	"minikv/internal/cluster/metaclient"
	"minikv/internal/cluster/rpc"
	"minikv/internal/cluster/rpc/secure"
	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/node/backups"
	"minikv/internal/node/clusterops"
	"minikv/internal/node/datadir"
	"minikv/internal/node/disks"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/telemetry"
	"minikv/proto/coordpb"
)

// backend is the storage side of a node, on which its gateway is built: the coordinator and the
// volumes of this process, and the connections to those of other nodes. A single process is a
// cluster of one node without RPC or Raft ports. Package membership handles joining the cluster and
// heartbeats.
type backend struct {
	*volumes
	cfg       *config.Config
	opt       *Options
	dir       *datadir.Dir
	fatal     func(error)
	nodeLog   *zap.Logger // the node's unnamed root logger
	log       *zap.Logger
	volumeLog *zap.Logger
	diskSet   *disks.Set // nil if the node has one disk

	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	tasks  sync.WaitGroup // goroutines that end when ctx is canceled

	security    *secure.Config
	ports       *membership.Ports
	pool        *rpc.Pool
	server      *rpc.Server
	serveDone   chan error
	rpcVolumes  atomic.Pointer[[]rpc.LocalVolume] // the open volumes, as the RPC server serves them
	remote      *rpc.CoordinatorClient
	leader      *membership.Leader
	coord       *coordinator.Coordinator                // nil without the coordinator role
	openedCoord atomic.Pointer[coordinator.Coordinator] // coord, for the volumes, which start before it
	peers       *peers
	links       *linkprobe.Monitor // nil for a single process
	relay       *rpc.Relay
	badReplicas atomic.Uint64
	hints       leaderHints
	reports     *metaclient.Reports

	operations *ops.Dispatcher
	backups    *backups.Service // nil without the coordinator role
	ringSlots  []keyring.Slot
	gateway    atomic.Pointer[gateway.Gateway] // nil until the gateway is attached

	info      *nodeInfo
	awaiting  membership.Waiting
	member    *membership.Node
	wasMember atomic.Bool // this node has joined a cluster, in this run or an earlier one

	diskUse       diskUseMeter
	openedBackups atomic.Pointer[backups.Service] // backups, for the repair, which starts before it
}

var (
	_ objects.Metadata       = (*metaclient.Client)(nil)
	_ metaclient.Coordinator = (*membership.Leader)(nil)
)

func newBackend(n *Node, self *nodeInfo) *backend {
	b := &backend{
		cfg: n.cfg, opt: &n.opt, dir: n.dir, diskSet: n.dir.Disks, fatal: n.fatal, info: self, ringSlots: n.ringSlots(),
		nodeLog: n.log, log: n.log.Named("cluster"), volumeLog: n.log.Named("volume"),
	}
	b.ctx, b.cancel = context.WithCancel(context.Background())
	return b
}

// openInCluster opens the roles of a cluster node and starts its RPC server. The node joins the
// cluster later, in enter. If openInCluster fails, the caller must close the backend.
func (b *backend) openInCluster(ctx context.Context, calls *telemetry.Calls) (err error) {
	cfg := b.cfg
	b.peers = &peers{b: b}
	b.relay = rpc.NewRelay(b.ctx)
	if err = b.setUpSecurity(); err != nil {
		return err
	}
	if b.ports, err = membership.Listen(ctx, b.opt.Listen, cfg, b.security.CheckListener, &b.awaiting, b.log); err != nil {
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
	b.remote = rpc.NewCoordinatorClient(b.pool, rpc.CoordinatorConfig{ElectionTimeout: cfg.ElectionTimeout}, cfg.Coordinators()...)
	b.leader = membership.NewLeader(b.remote)
	b.volumes = &volumes{cfg: cfg, log: b.log, leader: b.leader, pool: b.pool, address: b.ports.RPCAddress, clients: map[uint32]cachedClient{}}
	b.links = b.newLinkMonitor()
	b.member = membership.New(cfg, b.ports, membership.Parts{
		Leader: b.leader, Others: b.remote, Layout: b.volumes, Volumes: b.members,
		Status: b.coordinatorReply, Info: b.heartbeatInfo, Heard: b.handleJoinReply,
		Fatal: b.fatal, Dial: b.opt.DialNode, HeartbeatEvery: b.opt.Intervals.Heartbeat, Reaches: b.links.Reaches,
	}, &b.awaiting, b.log)
	hadVolume, err := b.dir.HasVolume(volumeNumber)
	if err != nil {
		return err
	}
	if err = b.openVolumes(); err != nil {
		return err
	}
	if err = b.recallMembership(hadVolume); err != nil {
		return err
	}
	if cfg.Has(config.RoleCoordinator) {
		if err = b.openCoordinator(ctx); err != nil {
			return err
		}
		b.member.Group = b.coord
		b.leader.Own(b.coord)
		b.remote.SendTerm(b.coord.CurrentTerm)
		b.remote.UseOwnMembers(b.memberAddresses)
	}
	if err = b.watchDisks(); err != nil {
		return err
	}
	b.reports = metaclient.NewReports(b.leader, b.nodeLog.Named("reports"))
	if err = b.serve(); err != nil {
		return err
	}
	b.tasks.Go(func() { b.links.Run(b.ctx) })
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
		// A new cluster places its erasure-coded pool only on volumes whose format accepts pieces.
		return v.RaiseFormat()
	}
	return nil
}

// watchDisks starts the background work that reacts to failed and added disks, which runs until
// Close. It does nothing on a node with one disk.
func (b *backend) watchDisks() error {
	if b.diskSet == nil {
		return nil
	}
	err := b.diskSet.Watch()
	if err == nil && b.cfg.Has(config.RoleVolume) {
		b.tasks.Go(b.followDisks)
		b.tasks.Go(b.settleDisks)
	}
	if err == nil && b.alone() {
		b.tasks.Go(b.probeAfterWrites)
	}
	return err
}

// openOperations creates the dispatcher of the admin operations. The monitor and the gateway add
// their handlers when they open.
func (b *backend) openOperations() {
	name, _ := b.Self()
	p := clusterops.Parts{
		Config: b.cfg, View: b, Volumes: b.repairVolumes(), Coordinator: b.coord, Jobs: b.info.monitor.Jobs,
		Disks: allDisks{own: b.info.disks, name: name, others: b.peers}, Layout: b.volumes, Erasers: b.eraser(),
		Notes: b, Resume: b,
	}
	if !b.alone() {
		p.Remote, p.Scrubs = b.remote, b
	}
	b.operations = clusterops.New(p)
	if b.coord != nil {
		b.openBackups()
	}
}

// AddStatusNotes implements clusterops.StatusNotes.
func (b *backend) AddStatusNotes(ctx context.Context, st *ops.StatusAnswer) {
	if g := b.gateway.Load(); g != nil {
		g.AddStatusNotes(ctx, st)
		b.noteRingKey(ctx, st)
	}
}

// setVolumes replaces the list of this node's open volumes. It must not be called concurrently.
func (b *backend) setVolumes(all []*localVolume) {
	served := make([]rpc.LocalVolume, len(all))
	for i, v := range all {
		served[i] = rpc.LocalVolume{
			Volume: v.served(), Care: &localRepairVolume{v, b.repairVolumes()},
			Number: v.number.Load, Incarnation: v.incarnation(), Stats: v.statsReply,
		}
	}
	b.local.Store(&all)
	b.rpcVolumes.Store(&served)
}

// nodeHandler returns the handler for the named calls of other nodes. It must be called after
// openOperations, which opens the backups.
func (b *backend) nodeHandler() rpc.NodeHandler {
	calls := map[string]func(ctx context.Context, request []byte) ([]byte, error){
		diskCall:    b.info.disks.serveChange,
		diskUseCall: b.serveDiskUse,
		eraseCall:   b.eraser().serveErase,
		pingCall:    servePing,
	}
	if b.coord != nil {
		calls[scrubCall] = b.serveScrub
	}
	if b.backups != nil {
		calls[probeCall] = b.serveProbe
	}
	return func(ctx context.Context, name string, request []byte) ([]byte, error) {
		if serve, ok := calls[name]; ok {
			return serve(ctx, request)
		}
		return b.info.monitor.Answer(ctx, name, request) // it also refuses unknown names
	}
}

// serve starts the RPC server that handles the calls of other nodes.
func (b *backend) serve() (err error) {
	if b.server, err = rpc.NewServer(rpc.ServerConfig{Security: b.security, Log: b.log}); err != nil {
		return err
	}
	b.openOperations()
	self := rpc.LocalNode{Name: b.cfg.Node, Handler: b.nodeHandler()}
	if b.coord != nil {
		self.Relay = b.relay
		rpc.RegisterCoordinator(b.server, rpc.LocalCoordinator{
			Coordinator: b.coord, Status: b.coordinatorReply, Confirm: b.coord.Confirm, Members: b.coord, Reports: b.coord, Leader: b.leaderAddress,
			Admin: b.operations.Leading(), ConfirmedBy: b.coord.ConfirmedBy, Probe: b.answerProbe,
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

// layoutEveryMax is the longest time for which a gateway uses a layout without refreshing it.
const layoutEveryMax = 30 * time.Second

// enter joins the cluster and, if the node has a gateway, opens the gateway's metadata client.
func (b *backend) enter(ctx context.Context) error {
	if !b.oneDisk() {
		if err := b.member.Enter(ctx); err != nil {
			return err
		}
	}
	if !b.alone() {
		b.markJoined()
	}
	if !b.oneDisk() && !b.cfg.Has(config.RoleGateway) {
		return nil
	}
	mc := metaclient.Config{Log: b.log.Named("meta"), RenewEvery: b.cfg.EpochInterval / 2, ElectionTimeout: b.cfg.ElectionTimeout}
	// Writes are refused if the epoch of their layout is below the horizon.
	horizon := b.cfg.EpochInterval * time.Duration(b.cfg.HorizonLag)
	mc.LayoutEvery = min(horizon/2, layoutEveryMax)
	if b.alone() {
		mc.RenewEvery = math.MaxInt64 // a renewal would wake the disks, and the next write replaces an expired session
	} else {
		mc.MajorityUp = b.remote.MajorityUp
	}
	m, err := metaclient.New(ctx, b.leader, mc)
	if err == nil {
		b.meta.Store(m)
	}
	return err
}

// Waiting returns the known reasons why this node cannot serve yet.
func (b *backend) Waiting() []string { return b.awaiting.Get() }

// handleJoinReply processes the leader's reply to a join request or heartbeat.
func (b *backend) handleJoinReply(r *coordpb.JoinReply) {
	b.hints.update(r)
	if b.coord != nil {
		b.coord.HeardOfReaders(r)
	}
}

// heartbeatInfo returns the description of this node that is sent to the leader with each
// heartbeat.
func (b *backend) heartbeatInfo() *coordpb.NodeInfo {
	i := b.info.toProto(b.cfg.Roles)
	// The fingerprints are keyed with the cluster secret. They are omitted while the secret is being
	// rotated, because other nodes may be using the other secret.
	if b.cfg.ClusterSecretOld == "" && !b.alone() {
		i.Settings = b.info.settingFingerprints(b.cfg, b.security.Secret, b.layout.Load() != nil)
	}
	if b.coord != nil {
		i.Coordinator = b.coord.ID()
	}
	if b.cfg.IsSet("replication") {
		i.Replication = uint32(b.cfg.Replication)
	}
	i.WasMember, i.RaiseAfterMs = b.wasMember.Load(), b.cfg.FormatRaise.Milliseconds()
	i.Idle = b.info.monitor.Requests.Idle()
	i.Unresolved, i.Unread = uint64(b.unresolved()), b.hints.unread(b.cfg.Has(config.RoleGateway))
	i.Reads = b.hints.openReads()
	if e := b.hints.newest.Load(); e != nil {
		i.Decided, i.DecidedIn = e.index, e.cluster
	}
	return i
}

// Close stops the backend. It transfers leadership and leaves the cluster before it stops the RPC
// server, the coordinator and the volumes, on which other nodes rely until then.
func (b *backend) Close() error {
	b.cancel()
	if b.member == nil { // the start failed early, so at most the ports are open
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
	b.ports.Close() // usually the servers have already closed their listeners
	closed := make([]error, len(b.own()))
	var wg sync.WaitGroup
	for i, v := range b.own() {
		wg.Go(func() { closed[i] = errs.Wrap("volume", v.Close()) })
	}
	wg.Wait()
	return errors.Join(append(all, closed...)...)
}

// leave transfers leadership if this node has it, and notifies the leader that this node is
// shutting down.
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

// badReplica counts and logs a failed access to a replica. If the replica is damaged or missing, it
// also queues a report for the leader.
func (b *backend) badReplica(volume uint32, blob object.BlobID, err error) {
	b.badReplicas.Add(1)
	b.reports.Bad(volume, blob, err)
	level := zap.DebugLevel
	// With one disk there is no other replica, so the failure deserves a warning. A full disk is the
	// exception, because the volume already logs it once.
	if b.oneDisk() && !errs.Is(err, errs.StorageFull) {
		level = zap.WarnLevel
	}
	b.nodeLog.Log(level, "a replica failed", zap.Uint32("volume", volume), zap.Stringer("blob", blob), zap.Error(err))
}
