package node

import (
	"context"
	"errors"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/cmd/minikv/datadir"
	"minikv/cmd/minikv/operate"
	"minikv/coordinator"
	"minikv/coordinator/member"
	"minikv/coordinator/rebalance"
	"minikv/gateway/objects"
	"minikv/internal/certs"
	"minikv/internal/config"
	"minikv/internal/disks"
	"minikv/internal/errs"
	"minikv/internal/metaclient"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/rpc"
	"minikv/internal/rpc/raftnet"
	"minikv/internal/rpc/secure"
	"minikv/internal/telemetry"
	"minikv/internal/vfs"
	"minikv/proto/coordpb"
)

// cluster is this process as one node of several. It wires the roles that the node has, and the
// calls to those of others; package member has its life among them.
type cluster struct {
	*volumes
	cfg       *config.Config
	log       *zap.Logger
	volumeLog *zap.Logger
	set       *disks.Set // nil: the node has one disk

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	tasks  sync.WaitGroup // that end with ctx

	security *secure.Config
	ports    *member.Ports
	pool     *rpc.Pool
	server   *rpc.Server
	serving  chan error
	served   atomic.Pointer[[]rpc.LocalVolume] // the open volumes, for server
	remote   *rpc.CoordinatorClient
	leader   *member.Leader
	coord    *coordinator.Coordinator // nil: not here
	operator *operate.Operator
	peers    *peers
	relay    *rpc.Relay
	bad      atomic.Uint64
	front    front
	report   *metaclient.Reports

	about    *about
	awaiting member.Waiting
	member   *member.Node
}

var (
	_ backend                = (*cluster)(nil)
	_ metaclient.Coordinator = (*member.Leader)(nil)
)

func newCluster(cfg *config.Config, dir *datadir.Dir, log *zap.Logger, self *about) *cluster {
	c := &cluster{cfg: cfg, log: log.Named("cluster"), volumeLog: log.Named("volume"), set: dir.Disks, about: self}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// openCluster starts the node's roles; enter makes it one of the cluster. begun gets the cluster at
// once, to be asked what it waits for.
func openCluster(ctx context.Context, cfg *config.Config, dir *datadir.Dir, log *zap.Logger, fatal func(error), calls *telemetry.Calls, self *about, begun func(*cluster)) (c *cluster, err error) {
	c = newCluster(cfg, dir, log, self)
	c.peers, c.relay = &peers{c: c}, rpc.NewRelay(c.ctx)
	begun(c)
	defer func() {
		if err != nil {
			err = errors.Join(err, c.Close())
		}
	}()
	if err = c.secure(); err != nil {
		return c, err
	}
	if c.ports, err = member.Listen(ctx, cfg, c.security.CheckListener, &c.awaiting, c.log); err != nil {
		return c, err
	}
	if c.pool, err = rpc.NewPool(c.security); err != nil {
		return c, err
	}
	if calls != nil {
		c.pool.Observe = func(peer, method string, took time.Duration, err error, traceID string) {
			kind := ""
			if err != nil {
				kind = errs.KindOf(err).String()
			}
			calls.Ended(peer, method, took, kind, traceID)
		}
	}
	c.remote = rpc.NewCoordinatorClient(c.pool, rpc.CoordinatorConfig{}, cfg.Coordinators()...)
	c.leader = member.NewLeader(c.remote)
	c.volumes = &volumes{cfg: cfg, log: c.log, leader: c.leader, pool: c.pool, address: c.ports.RPCAddress, clients: map[uint32]volumeAt{}}
	c.member = member.New(cfg, c.ports, member.Parts{
		Leader: c.leader, Others: c.remote, Layout: c.volumes, Volumes: c.members, Status: c.coordinatorReply, Info: c.nodeInfo, Heard: c.heard, Fatal: fatal,
	}, &c.awaiting, c.log)
	if err = c.openVolumes(dir); err != nil {
		return c, err
	}
	if cfg.Has(config.RoleCoordinator) {
		if err = c.openCoordinator(ctx, dir, log, fatal); err != nil {
			return c, err
		}
		c.member.Group = c.coord
		c.leader.Own(c.coord)
		c.remote.SendTerm(c.coord.CurrentTerm)
	}
	if err = c.watchDisks(); err != nil {
		return c, err
	}
	if err = c.serve(fatal); err != nil {
		return c, err
	}
	c.report = metaclient.NewReports(c.leader, log.Named("reports"))
	return c, nil
}

func (c *cluster) openVolumes(dir *datadir.Dir) error {
	switch {
	case !c.cfg.Has(config.RoleVolume):
		return nil
	case c.set != nil:
		return c.openDisks()
	}
	v, err := openVolume(c.cfg, vfs.OS(), dir.Volume(volumeNumber), c.volumeLog)
	if err != nil {
		return err
	}
	c.addVolume(v)
	c.about.disks.single(v, c.cfg.Has(config.RoleCoordinator))
	if c.cfg.Disks.NamesCode() && v.Stats().Blobs == 0 {
		return v.RaiseFormat() // a new cluster places its pool only on volumes that accept pieces
	}
	return nil
}

// watchDisks follows the failures of several disks and their changes, until Close.
func (c *cluster) watchDisks() error {
	if c.set == nil {
		return nil
	}
	err := c.set.Watch()
	if err == nil && c.cfg.Has(config.RoleVolume) {
		c.tasks.Go(c.followDisks)
		c.tasks.Go(c.settleDisks)
	}
	return err
}

func (c *cluster) secure() error {
	roles, err := certs.ParseRoles(joined(c.cfg.Roles))
	if err != nil {
		return err
	}
	secret, err := secure.NewSecret([]byte(c.cfg.ClusterSecret))
	if err != nil {
		return err
	}
	c.security = &secure.Config{
		Self: certs.Identity{Node: c.cfg.Node, Roles: roles}, Secret: secret, AllowPlaintext: c.cfg.ClusterPlaintext,
	}
	if old := c.cfg.ClusterSecretOld; old != "" {
		if c.security.Old, err = secure.NewSecret([]byte(old)); err != nil {
			return err
		}
	}
	switch c.cfg.ClusterTLS {
	case "":
		return nil
	case config.ClusterTLSAuto:
		c.security.TLS, err = secure.OwnSource(c.security.Self)
		return errs.Wrap("cluster-tls", err)
	}
	cert, key := certs.NodeFiles(c.cfg.ClusterTLS, c.cfg.Node)
	files := secure.Files{Cert: cert, Key: key, CA: filepath.Join(c.cfg.ClusterTLS, certs.CACertFile)}
	c.security.TLS, err = secure.OpenSource(files, func(err error) { c.log.Warn("cannot load the changed certificates", zap.Error(err)) })
	if err != nil {
		return errs.Wrap("cluster-tls", err)
	}
	if id := c.security.TLS.Identity(); id.Node != c.cfg.Node || id.Roles&roles != roles {
		return errs.E("cluster-tls", errs.Invalid, "the certificate was issued for %s, but this node is %s", id, c.security.Self)
	}
	return nil
}

func joined(list []string) (s string) {
	for i, x := range list {
		if i > 0 {
			s += ","
		}
		s += x
	}
	return s
}

// coordinatorConfig is that of a coordinator that moves shards and watches volumes.
func (c *cluster) coordinatorConfig(dir *datadir.Dir, log *zap.Logger, fatal func(error)) coordinator.Config {
	cc := baseCoordinatorConfig(c.cfg, dir, log, fatal)
	cc.DownAfter, cc.OutAfter = c.cfg.DownAfter, c.cfg.OutAfter
	cc.Blobs, cc.Moves, cc.Care, cc.RepairRate, cc.CompareEvery = c.volumes, c.volumes, c.care(), orNone(c.cfg.RepairRate), c.cfg.CompareInterval
	cc.Spread, cc.Probe = c.cfg.RebalanceAuto, c.VolumeStats
	cc.Balance = rebalance.Policy{
		Delay: c.cfg.RebalanceDelay, SlowWindow: c.cfg.RebalanceSlowWindow, LoadWindow: c.cfg.RebalanceLoadWindow, Load: c.cfg.RebalanceLoad,
	}
	return cc
}

func (c *cluster) openCoordinator(ctx context.Context, dir *datadir.Dir, log *zap.Logger, fatal func(error)) (err error) {
	cc := c.coordinatorConfig(dir, log, fatal)
	cc.Pool.Replication = uint32(c.cfg.Replication)
	cc.FoundWith = c.cfg.ClusterVolumes
	if cc.FoundWith == 0 {
		cc.FoundWith = max(c.cfg.Replication, len(c.cfg.Cluster))
		cc.FoundWithNodes = cc.FoundWith
	}
	if c.cfg.Disks.NamesCode() { // auto keeps replicas in a cluster
		cc.Code = c.cfg.Disks.Code
	}
	cc.LevelOf, cc.StatusOf = c.member.LevelOf, c.member.StatusOf
	cc.Raft.Transport = raftnet.Opener(c.ports.Raft, raftnet.Config{
		Security: c.security, Advertise: raftnet.JoinAddresses(c.ports.RPCAddress, c.ports.RaftAddress), Log: log.Named("raft"),
	})
	cc.Raft.Confirmer = raftnet.Confirmer{Client: c.remote, Address: raftnet.RPCAddress}
	cc.BackupOfLeader = c.backupOfLeader
	return c.openOrReplaceCoordinator(ctx, cc, dir)
}

func (c *cluster) operatorParts() operate.Parts {
	name, _ := c.Self()
	p := operate.Parts{
		Config: c.cfg, View: c, Volumes: c.care(), Coordinator: c.coord, Jobs: c.about.monitor.Jobs,
		Disks: allDisks{own: c.about.disks, name: name, others: c.peers}, Layout: c.volumes, Erasers: c.eraser(),
	}
	if !c.alone() {
		p.Remote, p.Scrubs = c.remote, c
	}
	return p
}

// setVolumes replaces the open volumes of this node. One goroutine at a time calls it.
func (c *cluster) setVolumes(all []*volumePart) {
	served := make([]rpc.LocalVolume, len(all))
	for i, v := range all {
		served[i] = rpc.LocalVolume{Volume: v.blobs(), Care: &careHere{v, c.care()}, Number: v.number.Load, Incarnation: v.incarnation(), Stats: v.statsReply}
	}
	c.local.Store(&all)
	c.served.Store(&served)
}

// serve answers other nodes.
func (c *cluster) serve(fatal func(error)) (err error) {
	if c.server, err = rpc.NewServer(rpc.ServerConfig{Security: c.security, Log: c.log}); err != nil {
		return err
	}
	c.operator = operate.New(c.operatorParts())
	self := rpc.LocalNode{Name: c.cfg.Node, Handler: c.eraser().answering(c.answeringScrub(c.about.disks.answering(c.about.monitor.Answer)))}
	if c.coord != nil {
		self.Relay = c.relay
		rpc.RegisterCoordinator(c.server, rpc.LocalCoordinator{
			Coordinator: c.coord, Status: c.coordinatorReply, Confirm: c.coord.Confirm, Members: c.coord, Reports: c.coord, Leader: c.leaderAddress,
			Admin: c.operator.Leading(), ConfirmedBy: c.coord.ConfirmedBy,
		})
	}
	rpc.RegisterNode(c.server, self)
	if c.cfg.Has(config.RoleVolume) {
		rpc.RegisterChangingVolumes(c.server, func() []rpc.LocalVolume { return *c.served.Load() })
	}
	c.serving = make(chan error, 1)
	go func() {
		err := c.server.Serve(c.ports.RPC)
		if err != nil && c.ctx.Err() == nil {
			fatal(err)
		}
		c.serving <- nil
	}()
	return nil
}

// enter makes this node one of the cluster, and its gateway ready.
func (c *cluster) enter(ctx context.Context) error {
	if err := c.member.Enter(ctx); err != nil || !c.cfg.Has(config.RoleGateway) {
		return err
	}
	mc := metaclient.Config{Log: c.log.Named("meta"), RenewEvery: c.cfg.EpochInterval / 2}
	if !c.alone() {
		mc.MajorityUp = c.remote.MajorityUp
	}
	m, err := metaclient.New(ctx, c.leader, mc)
	if err == nil {
		c.meta.Store(m)
	}
	return err
}

// waiting is what keeps this node from serving; empty: nothing that it knows of.
func (c *cluster) Waiting() []string { return c.awaiting.Get() }

// heard takes in what the leader says of the store.
func (c *cluster) heard(r *coordpb.JoinReply) {
	c.front.heard(r)
	if c.coord != nil {
		c.coord.HeardOfReaders(r)
	}
}

// nodeInfo is what this node tells of itself.
func (c *cluster) nodeInfo() *coordpb.NodeInfo {
	i := c.about.info(c.cfg.Roles)
	if c.cfg.ClusterSecretOld == "" && !c.alone() { // else those of other nodes may be made with the other secret
		i.Settings = c.about.shared(c.cfg, c.security.Secret, c.layout.Load() != nil)
	}
	if c.coord != nil {
		i.Coordinator = c.coord.ID()
	}
	i.Unresolved, i.Unread = uint64(c.unresolved()), c.front.unread(c.cfg.Has(config.RoleGateway))
	if e := c.front.newest.Load(); e != nil {
		i.Decided, i.DecidedIn = e.index, e.cluster
	}
	return i
}

// Close stops in an order that keeps what others rely on until the end: leadership is handed over
// first.
func (c *cluster) Close() error {
	c.cancel()
	if c.member == nil { // it got no further than its ports
		if c.ports != nil {
			c.ports.Close()
		}
		return nil
	}
	c.member.Stop()
	c.tasks.Wait()
	if c.report != nil {
		c.report.Close()
	}
	var all []error
	if m := c.meta.Load(); m != nil {
		all = append(all, errs.Wrap("metaclient", m.Close()))
	}
	if !c.alone() {
		c.leave()
	}
	for _, v := range c.own() {
		v.Stop()
	}
	if c.server != nil {
		all = append(all, errs.Wrap("rpc", c.server.Stop(context.Background())))
		if c.serving != nil {
			<-c.serving
		}
	}
	if c.coord != nil {
		all = append(all, errs.Wrap("coordinator", c.coord.Close()))
	}
	if c.pool != nil {
		all = append(all, errs.Wrap("rpc", c.pool.Close()))
	}
	c.ports.Close() // their servers have, as a rule
	closed := make([]error, len(c.own()))
	var wg sync.WaitGroup
	for i, v := range c.own() {
		wg.Go(func() { closed[i] = errs.Wrap("volume", v.Close()) })
	}
	wg.Wait()
	return errors.Join(append(all, closed...)...)
}

// leave hands leadership over, and tells whoever leads then that this node ends.
func (c *cluster) leave() {
	led := c.leader.IsHere()
	if c.coord != nil {
		if err := c.coord.StepDown(); err != nil {
			c.log.Warn("cannot transfer leadership", zap.Error(err))
		}
	}
	c.member.Leave(led)
}

func (c *cluster) operations() ops.Caller { return c.operator }

func (c *cluster) metadata() objects.Metadata {
	if m := c.meta.Load(); m != nil {
		return m
	}
	return nil
}

// badReplica counts and logs a replica that failed.
func (c *cluster) badReplica(volume uint32, blob object.BlobID, err error) {
	c.bad.Add(1)
	c.report.Bad(volume, blob, err)
	c.log.Debug("a replica failed", zap.Uint32("volume", volume), zap.Stringer("blob", blob), zap.Error(err))
}
