package gateway

import (
	"context"
	"errors"
	"slices"
	"time"

	"go.uber.org/zap"
	"golang.org/x/time/rate"

	"minikv/gateway/auth/oidc"
	"minikv/gateway/events/feed"
	"minikv/gateway/identity"
	"minikv/gateway/keyring"
	"minikv/gateway/kms"
	"minikv/gateway/objects"
	"minikv/gateway/objects/convert"
	"minikv/gateway/origin"
	"minikv/gateway/replication"
	"minikv/gateway/server/accesslog"
	"minikv/gateway/server/httpserver"
	"minikv/gateway/server/watch"
	"minikv/gateway/worker"
	"minikv/internal/client/egress"
	"minikv/internal/object"
	"minikv/internal/telemetry"
)

// originIdle is how many idle connections to the origins of buckets are kept.
const originIdle = 64

// outbound returns the options for a client that connects to external servers. idle is how many
// idle connections the client keeps open.
func (o *Options) outbound(idle int) egress.Options {
	return egress.Options{Allowed: o.ReachAllow, Dial: o.Dial, Idle: idle}
}

// openParts builds the components that all protocols share.
func (g *Gateway) openParts(meta objects.Metadata, backend Backend) error {
	opt, directory := &g.opt, g.opt.Accounts.directory
	g.Ring = keyring.New(meta, opt.RingSlots...)
	g.Callers.Open(meta, g.Ring)
	g.Keys = kms.New(meta, g.Ring, kms.Options{
		Accounts: directory, Region: opt.Region, Vault: opt.Vault, RootAccount: opt.Accounts.Root().AccountID,
		First: g.warnAboutKeys, MinIOKey: opt.MinIOKeyName,
	})
	g.openObjects(meta, backend)
	g.openNotify(meta)
	g.storeID.Store(g.notify.DeploymentID())
	g.feed = feed.NewHub(feed.Config{Meta: meta, Node: opt.Node, Alone: opt.Alone, Every: opt.WorkerInterval, Log: g.log.Named("feed")})
	g.s3Watches = watch.NewPort(g.feed, g.Objects, directory, httpserver.Capacity(opt.S3))
	g.restWatches = watch.NewPort(g.feed, g.Objects, directory, httpserver.Capacity(opt.REST))

	g.replication = replication.New(replication.Config{
		Meta: meta, Objects: g.Objects, Keys: g.Keys, Ring: g.Ring, Accounts: directory, Reach: egress.New(opt.outbound(0)),
		Root: opt.Accounts.Root().CanonicalID, Region: opt.Region,
	})
	g.onClose(g.replication.Close)
	g.converter = convert.New(meta, g.Objects, backend.Operations, opt.WorkerInterval, opt.CodedBytesMin)

	g.AccessLogs = accesslog.New(accesslog.Config{
		Objects: g.Objects, Accounts: directory, Every: opt.LogInterval, Log: g.log.Named("access-logs"),
	})
	g.onClose(g.AccessLogs.Close)

	issuers := egress.New(opt.outbound(0))
	g.onClose(issuers.Close)
	g.issuers = oidc.New(issuers)
	g.Identities = identity.New(meta, g.Ring, directory, identity.Options{
		Region: opt.Region, Issuers: g.issuers, DataKeys: g.Keys, Objects: g.Objects, ShortenSessions: opt.AsMinIO,
		Callers: g.Callers,
		Decider: &identity.Decider{Principal: g.Callers.Principal, Bucket: g.Objects.Ruled},
		SignIn:  &identity.SignInOptions{Root: opt.Accounts.Root, LDAP: opt.LDAP, Log: g.log.Named("identity")},
	})

	if opt.Metrics == nil {
		return nil
	}
	return opt.Metrics.Register(&telemetry.Gauges{Samples: g.samples})
}

// openObjects opens the object layer. It reads the metadata through origin.Store, which adds the
// objects of a bucket's origin that have not been copied yet.
func (g *Gateway) openObjects(meta objects.Metadata, backend Backend) {
	opt := &g.opt
	var encrypt objects.Encryption
	if opt.Encrypt {
		encrypt.Kind = object.SealedByStore
	}
	g.Origins = origin.Over(meta, g.Ring, egress.New(opt.outbound(originIdle)))
	if f := opt.MinIOFolder; f != nil {
		g.Origins.UseFolder(origin.FolderOptions{
			Open: f.Open, Move: f.Move, CodedBytesMin: opt.CodedBytesMin, Admin: backend.Operations, Log: g.log.Named("minio-folder"),
			StoreLosses:    func(ctx context.Context) ([]string, error) { return g.takeover().UnacceptedLosses(ctx) },
			ShareElsewhere: f.ShareElsewhere,
		})
	}
	spoolWarnings := rate.Sometimes{Interval: 10 * time.Minute}
	g.Objects = objects.New(g.Origins, backend.Volumes, objects.Options{
		Origin: g.Origins, Keys: g.Keys, Encrypt: encrypt, AsMinIO: opt.AsMinIO,
		BudgetBytes: opt.BodyBudgetBytes, BudgetWait: opt.BodyBudgetWait, InlineMax: opt.InlineMax, Staging: opt.Staging,
		WriteLimit: opt.WriteLimit, Day: opt.LifecycleDay, Compression: opt.Compression, CodedBytesMin: opt.CodedBytesMin,
		OnBadReplica: backend.OnBadReplica, Distance: backend.Distance, Slow: backend.Slow, Away: backend.Away, Full: backend.Full,
		OutOfSpace: backend.OutOfSpace, Claimed: backend.Claimed, Unsynced: backend.Unsynced,
		Spool: backend.Spool, SpoolBytes: opt.BodySpoolBytes,
		OnSpoolError: func(err error) {
			spoolWarnings.Do(func() {
				g.log.Warn("the spool has failed or lacks space; until it works again, slow clients keep their memory", zap.Error(err))
			})
		},
	})
	g.onClose(g.Objects.Close)
	g.Origins.Serve(g.Objects)
	g.onClose(g.Origins.Close)
}

// runWorkers runs this gateway's share of the background tasks that only one gateway at a time runs
// for the whole store.
func (g *Gateway) runWorkers(ctx context.Context) {
	if g.opt.Node == "" {
		return
	}
	worker.Run(ctx, worker.Config{
		Meta: g.Origins, Node: g.opt.Node, Every: g.opt.WorkerInterval, Log: g.log.Named("workers"),
		Tasks: []worker.Task{
			g.Objects.Mover(), g.converter.Task(), g.feed.Task(g.notify.Kind()), g.feed.Task(g.replication.Kind()), g.Identities.LDAPTask(),
		},
	})
}

// maintainKeyRing re-encrypts stored secrets after a key rotation, and logs an error when the key
// ring cannot be unlocked.
func (g *Gateway) maintainKeyRing(ctx context.Context) {
	g.Ring.Tend(ctx, func(err error) {
		switch {
		case err == nil:
			g.log.Info("stored secrets can be decrypted again")
		case errors.As(err, new(keyring.FileChangedError)):
			g.log.Error("stored secrets cannot be decrypted after the next restart", zap.Error(err))
		default:
			g.log.Error("cannot decrypt stored secrets", zap.Error(err))
		}
	})
}

// warnAboutKeys logs a reminder to back up the encryption keys. It is called once in the life of a
// store, for its first encrypted object.
func (g *Gateway) warnAboutKeys() {
	places := g.Ring.SlotNames()
	if i := slices.Index(places, "ring.key"); i >= 0 && g.opt.RingKeyPath != "" {
		places[i] = g.opt.RingKeyPath
	}
	g.log.Warn("the store now has encrypted objects, which are lost if the keys are lost. Back up the keys, separately from the data",
		zap.Strings("keys", places))
}

func (g *Gateway) samples() []telemetry.Sample {
	m, c := g.Objects.Memory(), g.Objects.Counts()
	return append(append(g.AccessLogs.Samples(), g.feed.Samples()...),
		watch.Sample(g.s3Watches, g.restWatches),
		telemetry.GatewayBodyBytes.Sample(float64(m.Writes), "in"),
		telemetry.GatewayBodyBytes.Sample(float64(m.Reads), "out"),
		telemetry.GatewaySpoolBytes.Sample(float64(m.Spool)),
		telemetry.GatewayBodiesStalled.Sample(float64(m.Stalled)),
		telemetry.GatewayDownloadsStalled.Sample(float64(m.StalledReads)),
		telemetry.GatewayStripesWritten.Sample(float64(c.Stripes)),
		telemetry.GatewayStripeFallbacks.Sample(float64(c.Fallbacks)),
		telemetry.GatewayDegradedReads.Sample(float64(c.DegradedReads)),
		telemetry.GatewayCompressionBytes.Sample(float64(c.CompressedIn), "in"),
		telemetry.GatewayCompressionBytes.Sample(float64(c.CompressedOut), "out"),
		telemetry.GatewayCompressionBytes.Sample(float64(c.Incompressible), "skipped"),
	)
}
