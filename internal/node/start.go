package node

import (
	"cmp"
	"context"
	"errors"
	"time"

	"minikv/gateway"
	"minikv/gateway/keyring"
	"minikv/gateway/objects"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/node/clusterops"
	"minikv/internal/object"
	"minikv/internal/telemetry"
)

// start opens the gateway. The gateway first begins to serve health checks, and then calls connect
// to open the store.
func (n *Node) start(ctx context.Context) error {
	if n.opt.ownsProcess {
		n.stopWatchdog = startTask(n.feedWatchdog)
		defer startTask(n.reportStartup)()
	}
	self, err := n.buildNodeInfo()
	if err != nil {
		return err
	}
	self.monitor = n.monitor
	self.disks = n.disks
	self.now = n.opt.Now
	n.accounts = gateway.NewAccounts(n.users, n.cfg.Former.Owners)
	n.background("reloading", func(ctx context.Context) { n.reloadLoop(ctx, self) })
	opt := n.gatewayOptions()
	if opt.Vault, err = n.vault(); err != nil {
		return err
	}
	registry := opt.Metrics
	opt.Connect = func(ctx context.Context) (gateway.Backend, error) { return n.connect(ctx, registry, self) }
	if n.opt.AdjustGateway != nil {
		n.opt.AdjustGateway(&opt)
	}
	n.gateway, err = gateway.Open(ctx, opt)
	if errors.As(err, new(gateway.OptionError)) {
		return SettingError{err}
	}
	if err != nil {
		return err
	}
	n.onClose("the gateway", func() error { n.gateway.Close(); return nil })
	n.onClose("the jobs", n.monitor.Jobs.Close) // jobs use the gateway, so they must be closed before it
	if n.opt.AsMinIO && n.backend.RingTrouble(ctx) != "" {
		n.log.Error("the key ring is locked: if the store was first started with " + keyring.MinIOKeyName + ", set it to the same value again")
	}
	n.protectRingKey(ctx, n.gateway)
	if b := n.backend.backups; b != nil {
		n.background("the backups", b.Run)
	}
	return nil
}

// gatewayOptions converts the settings to the options of the gateway.
func (n *Node) gatewayOptions() gateway.Options {
	c := n.cfg
	compression, _ := object.ParseCompression(c.Compression)
	opt := gateway.Options{
		Accounts: n.accounts, Alone: !c.Clustered(),
		S3: n.s3L, REST: n.restL, TLS: n.tlsc, IdleTimeout: c.IdleTimeout, TrustedProxies: c.TrustedProxies,
		Region: c.Region, RequiredRegion: c.RequiredRegion(), Domains: c.Domains, Websites: c.WebsiteDomains, CORS: c.CORS,
		AsMinIO: n.opt.AsMinIO, MinIOSettings: n.opt.MinIOSettings,

		RESTBucket: c.RESTBucket, RESTBucketOnDemand: c.RESTBucketOnDemand, RESTAnonymousRoot: c.Dev,
		PlaintextBasic: c.PlaintextBasic, PublicMetrics: c.PublicMetrics, MetricsToken: c.MetricsToken,
		Console: n.consoleOptions(), Iceberg: c.Iceberg,
		FormerBuckets: c.Former.Buckets, Provision: n.provision,

		RingSlots: n.ringSlots(), RingKeyPath: n.dir.RingKeyPath(),
		Encrypt: c.Encrypt, CustomerKeysPlain: c.CustomerKeysPlaintext,

		BodyBudgetBytes: c.BodyBudget, BodySpoolBytes: c.BodySpool,
		InlineMax: c.InlineMax, WriteLimit: n.writeLimit(), LifecycleDay: c.LifecycleDay,
		Staging: objects.Staging{
			On:  c.Stages(),
			Max: c.StagingMax, InlineMax: c.InlineMaxWhileStaging(), BacklogBytes: uint64(c.StagingBacklog),
		},
		Compression: compression, CodedBytesMin: int(c.Disks.CodeMinSize),
		Node: cmp.Or(c.Node, clusterops.Alone), ReachAllow: c.ReachAllow, NotifyTargets: c.NotifyTargets, S3URL: c.S3URL,
		Dial: n.opt.DialOutside, Now: n.opt.Now, WorkerInterval: n.opt.Intervals.Workers,

		Log: n.log, Metrics: telemetry.NewRegistry(), Rates: n.rates, Requests: n.monitor.Requests,
		Audit: n.audit, AuditBucket: c.AuditBucket, LogInterval: c.AccessLogsInterval,
		Waiting: n.waiting, ComesBack: n.reclaimNotice, StatusNotes: n.opt.StatusNotes,
		IgnoredRestrictions: n.opt.IgnoredRestrictions, LocalSecret: n.opt.LocalSecret,
	}
	opt.MinIOKeyName, _, _ = miniofolder.ParseKMSKey(n.opt.MinIOKey.Value) // A malformed value names no key.
	opt.LDAP = c.LDAP
	opt.LDAP.Dial = n.opt.DialOutside
	if n.opt.MinIO != nil {
		opt.MinIOFolder = &n.opt.MinIO.Folder
		opt.MinIOFolder.Move = n.cfg.TakeoverMove
	}
	if c.Pprof {
		opt.Pprof = telemetry.PprofHandler()
	}
	return opt
}

// connect opens the coordinator and the volumes of this node, and its connections to the others.
func (n *Node) connect(ctx context.Context, registry metricsRegistry, self *nodeInfo) (gateway.Backend, error) {
	if !n.cfg.Clustered() {
		if err := refuseFormerMember(n.dir); err != nil {
			return gateway.Backend{}, err
		}
	}
	store := newBackend(n, self)
	var err error
	if n.cfg.Clustered() {
		n.startingBackend.Store(store)
		err = store.openInCluster(ctx, telemetry.NewCalls(registry))
	} else {
		err = store.openAlone(ctx)
	}
	if err != nil {
		return gateway.Backend{}, errors.Join(err, store.Close())
	}
	n.backend = store
	n.onClose("the store", store.Close)
	n.onClose("the jobs", n.monitor.Jobs.Close) // also registered here in case the gateway fails to open
	sources := []func() []telemetry.Sample{
		store.samples, n.disks.samples, n.certs.samples, n.audit.Samples, n.rates.Samples, n.spans.Samples, n.listenerSamples,
		n.monitor.Requests.Samples,
	}
	for _, samples := range sources {
		if err := registry.Register(&telemetry.Gauges{Samples: samples}); err != nil {
			return gateway.Backend{}, err
		}
	}
	n.startMonitor()
	return gateway.Backend{
		Metadata: func(ctx context.Context) (objects.Metadata, error) {
			if err := store.enter(ctx); err != nil {
				return nil, err
			}
			return store.metadata(), nil
		},
		Attach: func(g *gateway.Gateway) {
			self.ring.Store(g.Ring)
			n.monitor.SetNotifier(g)
			n.updateNotifyTargets(g)
			store.attach(g)
			n.servingBackend.Store(store)
		},
		Volumes: store, Operations: store.operations, Ready: store.ready, Status: n.status,
		Distance: store.distance, Slow: store.slow, Away: store.away, Full: store.full, Claimed: store.claimed,
		OutOfSpace:   store.outOfSpace,
		OnBadReplica: store.badReplica,
		Spool:        &spoolDir{b: store, path: n.dir.Path},
		Unsynced:     n.cfg.Fsync != "always",
	}, nil
}

func (n *Node) listenerSamples() []telemetry.Sample {
	if n.s3L == nil {
		return nil
	}
	return []telemetry.Sample{telemetry.GatewayConnectionsRefused.Sample(float64(n.refused.Load()))}
}

// buildNodeInfo returns the description that this node reports to other nodes.
func (n *Node) buildNodeInfo() (*nodeInfo, error) {
	s3 := ""
	if n.s3L != nil {
		s3 = n.s3L.Addr().String()
	}
	var id []byte
	if n.cfg.Clustered() {
		var err error
		if id, err = n.dir.NodeID(); err != nil {
			return nil, err
		}
	}
	return newNodeInfo(id, s3, n.restL.Addr().String(), n.users, n.certs), nil
}

// waiting returns the known reasons why the start of a cluster node has not finished.
func (n *Node) waiting() []string {
	if c := n.startingBackend.Load(); c != nil {
		return c.Waiting()
	}
	return nil
}

// writeLimit returns the maximum duration of a write request, at most 24 hours. It is half of the
// time after which the horizon passes the request's blobs, so that they can no longer be published.
func (n *Node) writeLimit() time.Duration {
	return min(24*time.Hour, n.cfg.EpochInterval*time.Duration(n.cfg.HorizonLag)/2)
}
