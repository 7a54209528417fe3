package node

import (
	"context"
	"errors"
	"path/filepath"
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
	"minikv/internal/errs"
	"minikv/internal/metaclient"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/rpc"
	"minikv/internal/rpc/raftnet"
	"minikv/internal/rpc/secure"
	"minikv/internal/telemetry"
	"minikv/proto/coordpb"
)

// cluster is this process as one node of several. It wires the roles that the node has, and the
// calls to those of others; package member has its life among them.
type cluster struct {
	*volumes // its own is nil without the role
	cfg      *config.Config
	log      *zap.Logger

	ctx    context.Context // ends with Close
	cancel context.CancelFunc

	security *secure.Config
	ports    *member.Ports
	pool     *rpc.Pool
	server   *rpc.Server
	serving  chan error
	remote   *rpc.CoordinatorClient
	leader   *member.Leader
	coord    *coordinator.Coordinator // nil: not here
	operator *operate.Operator
	peers    *peers
	relay    *rpc.Relay
	bad      atomic.Uint64
	front    front
	report   *reporting

	about    *about
	awaiting member.Waiting
	member   *member.Node
}

var (
	_ backend                = (*cluster)(nil)
	_ metaclient.Coordinator = (*member.Leader)(nil)
)

// openCluster starts the node's roles; enter makes it one of the cluster. begun gets the cluster at
// once, to be asked what it waits for.
func openCluster(ctx context.Context, cfg *config.Config, dir *datadir.Dir, log *zap.Logger, fatal func(error), calls *telemetry.Calls, self *about, begun func(*cluster)) (c *cluster, err error) {
	c = &cluster{cfg: cfg, log: log.Named("cluster"), about: self}
	c.ctx, c.cancel = context.WithCancel(context.Background())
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
		Leader: c.leader, Others: c.remote, Layout: c.volumes, Status: c.coordinatorReply, Info: c.nodeInfo, Heard: c.heard, Fatal: fatal,
	}, &c.awaiting, c.log)
	if cfg.Has(config.RoleVolume) {
		if c.here, err = openVolume(cfg, dir.Volume(volumeNumber), log.Named("volume")); err != nil {
			return c, err
		}
		c.member.Volume = ownVolume{c.volumes}
	}
	if cfg.Has(config.RoleCoordinator) {
		if err = c.openCoordinator(ctx, dir, log, fatal); err != nil {
			return c, err
		}
		c.member.Group = c.coord
		c.leader.Own(c.coord)
		c.remote.SendTerm(c.coord.CurrentTerm)
	}
	if err = c.serve(fatal); err != nil {
		return c, err
	}
	c.report = newReporting(c.leader, c.here, c.number.Load, log.Named("reports"))
	return c, nil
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

func (c *cluster) openCoordinator(ctx context.Context, dir *datadir.Dir, log *zap.Logger, fatal func(error)) (err error) {
	cc := baseCoordinatorConfig(c.cfg, dir, log, fatal)
	cc.Pool.Replication = uint32(c.cfg.Replication)
	cc.FoundWith = c.cfg.ClusterVolumes
	if cc.FoundWith == 0 {
		cc.FoundWith = max(c.cfg.Replication, len(c.cfg.Cluster))
	}
	cc.DownAfter, cc.OutAfter = c.cfg.DownAfter, c.cfg.OutAfter
	cc.Blobs, cc.Moves, cc.Care, cc.RepairRate, cc.CompareEvery = c.volumes, c.volumes, c.care(), orNone(c.cfg.RepairRate), c.cfg.CompareInterval
	cc.Spread, cc.Probe = c.cfg.RebalanceAuto, c.VolumeStats
	cc.Balance = rebalance.Policy{
		Delay: c.cfg.RebalanceDelay, SlowWindow: c.cfg.RebalanceSlowWindow, LoadWindow: c.cfg.RebalanceLoadWindow, Load: c.cfg.RebalanceLoad,
	}
	cc.LevelOf, cc.StatusOf = c.member.LevelOf, c.member.StatusOf
	cc.Raft.Transport = raftnet.Opener(c.ports.Raft, raftnet.Config{
		Security: c.security, Advertise: raftnet.JoinAddresses(c.ports.RPCAddress, c.ports.RaftAddress), Log: log.Named("raft"),
	})
	cc.Raft.Confirmer = raftnet.Confirmer{Client: c.remote, Address: raftnet.RPCAddress}
	c.coord, err = coordinator.Open(ctx, cc)
	return err
}

// serve answers other nodes.
func (c *cluster) serve(fatal func(error)) (err error) {
	if c.server, err = rpc.NewServer(rpc.ServerConfig{Security: c.security, Log: c.log}); err != nil {
		return err
	}
	c.operator = operate.New(operate.Parts{Config: c.cfg, View: c, Volumes: c.care(), Coordinator: c.coord, Remote: c.remote, Jobs: c.about.monitor.Jobs})
	self := rpc.LocalNode{Name: c.cfg.Node, Handler: c.about.monitor.Answer}
	if c.coord != nil {
		self.Relay = c.relay
		rpc.RegisterCoordinator(c.server, rpc.LocalCoordinator{
			Coordinator: c.coord, Status: c.coordinatorReply, Confirm: c.coord.Confirm, Members: c.coord, Reports: c.coord, Leader: c.leaderAddress,
			Admin: c.operator.Leading(), ConfirmedBy: c.coord.ConfirmedBy,
		})
	}
	rpc.RegisterNode(c.server, self)
	if c.here != nil {
		rpc.RegisterVolumes(c.server, rpc.LocalVolume{
			Volume: c.here.Server, Care: c.careHere(), Number: c.number.Load, Incarnation: c.here.incarnation(), Stats: c.here.statsReply,
		})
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
	m, err := metaclient.New(ctx, c.leader, metaclient.Config{Log: c.log.Named("meta"), RenewEvery: c.cfg.EpochInterval / 2, MajorityUp: c.remote.MajorityUp})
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
	if c.cfg.ClusterSecretOld == "" { // else those of other nodes may be made with the other secret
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
	if c.report != nil {
		c.report.Close()
	}
	var all []error
	if m := c.meta.Load(); m != nil {
		all = append(all, errs.Wrap("metaclient", m.Close()))
	}
	led := c.leader.IsHere()
	if c.coord != nil {
		if err := c.coord.StepDown(); err != nil {
			c.log.Warn("cannot transfer leadership", zap.Error(err))
		}
	}
	c.member.Leave(led) // whoever leads by now hears it
	if c.here != nil {
		c.here.Stop()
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
	all = append(all, errs.Wrap("rpc", c.pool.Close()))
	c.ports.Close() // their servers have, as a rule
	if c.here != nil {
		all = append(all, errs.Wrap("volume", c.here.Close()))
	}
	return errors.Join(all...)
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
