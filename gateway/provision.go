package gateway

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"minikv/gateway/auth/iam"
	"minikv/gateway/metadata"
	"minikv/gateway/objects"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/storage/space"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

const leaderRetryInterval = 500 * time.Millisecond

// retryUntilLeader runs a startup step that needs the coordinators, and retries it as long as it
// fails for lack of a leader. An election can outlast the timeout of one request, and a process
// that exited for that reason would not restart on its own.
func (g *Gateway) retryUntilLeader(ctx context.Context, do func() error) error {
	for {
		err := do()
		switch errs.KindOf(err) {
		case errs.Unavailable, errs.NotLeader, errs.NotProposed, errs.IndeterminateResult, errs.Timeout:
		default:
			return err
		}
		g.log.Warn("startup is waiting for a leader", zap.Error(err))
		if throttle.Sleep(ctx, leaderRetryInterval) != nil {
			return err
		}
	}
}

// openRESTBucket creates the REST bucket, and returns the name that it has in the store.
func (g *Gateway) openRESTBucket(ctx context.Context) (name string, err error) {
	err = g.retryUntilLeader(ctx, func() (err error) {
		if err = g.adoptFormerIDs(ctx); err != nil {
			return err
		}
		if name, err = g.StoredBucketName(ctx, g.opt.RESTBucket); err != nil || g.opt.RESTBucketOnDemand || name == "" {
			return err
		}
		return g.createRESTBucket(ctx, name)
	})
	if !errs.Is(err, errs.StorageFull) {
		return name, err
	}
	g.restBucketLacksSpace.Store(true)
	g.log.Warn("no disk space to create a bucket", zap.String("bucket", name))
	g.startWorker(func(ctx context.Context) {
		for throttle.Sleep(ctx, createRetryInterval) == nil {
			err := g.createRESTBucket(ctx, name)
			if err == nil {
				g.restBucketLacksSpace.Store(false)
				return
			}
			g.log.Debug("cannot create the REST bucket", zap.Error(err))
		}
	})
	return name, nil
}

const createRetryInterval = 2 * time.Second

// createRESTBucket creates the bucket unless root has it.
func (g *Gateway) createRESTBucket(ctx context.Context, name string) error {
	owner := g.opt.Accounts.Root().CanonicalID
	// On a full disk, the creation would wait or fail even for a bucket that exists.
	if row, _ := g.Objects.Bucket(ctx, serviceAsk(iam.ListBucket, name)); row.GetOwner() == owner {
		return nil
	}
	create := &metapb.CreateBucket{Owner: owner, Region: g.opt.Region, System: true}
	_, err := g.Objects.CreateBucket(ctx, serviceAsk(iam.CreateBucket, name), create, nil)
	switch {
	case err == nil:
		g.log.Info("bucket created", zap.String("bucket", name))
		g.AuditOwnAction(iam.CreateBucket, name, "")
	case errs.Is(err, errs.BucketExists):
		return OptionError{fmt.Errorf("rest-bucket: %q is another account's bucket; allowed: one of root's, or a new name", name)}
	case errs.Is(err, errs.StorageFull), space.IsFreeing(err):
		return errs.E("", errs.StorageFull, "no disk space to create the bucket %s", name)
	case !errs.Is(err, errs.BucketOwned):
		return errs.Wrap("creating bucket "+name, err)
	}
	return nil
}

// serviceAsk returns an authorization request by the server itself for an action on a bucket.
func serviceAsk(action iam.Action, bucket string) objects.Ask {
	return objects.Ask{Who: iam.Service, Action: action, Bucket: object.Bucket(bucket)}
}

// readiness extends the backend's readiness check, which may be nil. A store without data is not
// ready while its declared buckets wait for disk space. Any other store is, because its clients
// must be able to read and delete on a full disk (I11).
func (g *Gateway) readiness(meta metadata.Store, backend func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		if backend != nil {
			if err := backend(ctx); err != nil {
				return err
			}
		}
		if !g.setupLacksSpace.Load() {
			return nil
		}
		stats, err := metaquery.Stats(ctx, meta.Read)
		if err != nil {
			return err
		}
		if stats.GetObjects() > 0 || stats.GetUploads() > 0 || stats.GetKeptRows() > 0 || stats.GetSnapshotBytes() > 0 {
			return nil
		}
		return errs.E("gateway.Ready", errs.StorageFull, "no disk space to create the declared buckets and users")
	}
}

// Provisioner applies the buckets, users and other resources that the configuration declares.
type Provisioner interface {
	// Apply returns an error if it should be called again.
	Apply(context.Context) error
	// AddProblems adds what could not be applied to a status.
	AddProblems(context.Context, *ops.StatusAnswer)
}

const (
	// provisionWait is how long Open waits for Options.Provision, so that a client that finds the
	// gateway ready also finds the configured users and buckets.
	provisionWait     = 20 * time.Second
	provisionRetryMax = 30 * time.Second
	// provisionRepeat is when a gateway of a cluster applies its declarations once more, because
	// another one that has started with it may have overwritten its record.
	provisionRepeat = 3 * time.Second
)

// provision applies Options.Provision. If that fails or takes too long, a worker repeats it.
func (g *Gateway) provision(ctx context.Context) {
	if g.opt.Provision == nil {
		return
	}
	p := g.opt.Provision(g)
	g.provisioner.Store(&p)
	apply := func(ctx context.Context) error {
		err := p.Apply(ctx)
		g.setupLacksSpace.Store(errs.Is(err, errs.StorageFull) || space.IsFreeing(err))
		return err
	}
	first, cancel := context.WithTimeout(ctx, provisionWait)
	defer cancel()
	err := apply(first)
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		g.log.Warn("setup: the rest will be applied in the background", zap.Error(errors.New(errs.Plain(err))))
	}
	g.startWorker(func(ctx context.Context) {
		backoff := throttle.Backoff{First: time.Second, Max: provisionRetryMax}
		for failures := 1; err != nil && backoff.Wait(ctx, failures) == nil; failures++ {
			if err = apply(ctx); err == nil {
				g.log.Info("setup: complete")
			}
		}
		if !g.opt.Alone && throttle.Sleep(ctx, provisionRepeat) == nil {
			_ = apply(ctx) // Without the record, the next start applies no change, and reports it.
		}
	})
}
