package gateway

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"minikv/gateway/iam"
	"minikv/gateway/metadata"
	"minikv/gateway/objects"
	"minikv/internal/errs"
	"minikv/internal/metaquery"
	"minikv/internal/object"
	"minikv/internal/pace"
	"minikv/internal/space"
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
		if pace.Sleep(ctx, leaderRetryInterval) != nil {
			return err
		}
	}
}

// openBuckets creates the configured buckets, and returns the name that the REST bucket has in the
// store.
func (g *Gateway) openBuckets(ctx context.Context) (restBucket string, err error) {
	var names, lacking []string
	err = g.retryUntilLeader(ctx, func() (err error) {
		if err = g.adoptFormerIDs(ctx); err != nil {
			return err
		}
		if names, err = g.storedBucketNames(ctx); err != nil {
			return err
		}
		atStart := names
		if g.opt.RESTBucketOnDemand || g.opt.RESTBucket == "" {
			atStart = names[1:]
		}
		lacking, err = g.createBuckets(ctx, atStart)
		return err
	})
	if err != nil {
		return "", err
	}
	g.createBucketsLater(lacking)
	return names[0], nil
}

// createBuckets creates buckets owned by root, and returns the names of those that could not be
// created for lack of disk space. A bucket may already exist, but the REST bucket must then belong
// to root.
func (g *Gateway) createBuckets(ctx context.Context, names []string) (lacking []string, err error) {
	owner := g.opt.Accounts.Root().CanonicalID
	for _, name := range names {
		// On a full disk, the creation would wait or fail even for a bucket that exists.
		if row, _ := g.Objects.Bucket(ctx, serviceAsk(iam.ListBucket, name)); row.GetOwner() == owner {
			continue
		}
		system := name == g.opt.RESTBucket
		create := &metapb.CreateBucket{Owner: owner, Region: g.opt.Region, System: system}
		_, err := g.Objects.CreateBucket(ctx, serviceAsk(iam.CreateBucket, name), create, nil)
		switch {
		case err == nil:
			g.log.Info("bucket created", zap.String("bucket", name))
			g.AuditOwnAction(iam.CreateBucket, name, "")
		case errs.Is(err, errs.BucketOwned):
		case errs.Is(err, errs.BucketExists) && !system:
			g.log.Warn("a default bucket belongs to another account", zap.String("bucket", name))
		case errs.Is(err, errs.BucketExists):
			return nil, OptionError{fmt.Errorf("rest-bucket: %q is another account's bucket; allowed: one of root's, or a new name", name)}
		case errs.Is(err, errs.StorageFull), space.IsFreeing(err):
			lacking = append(lacking, name)
		default:
			return nil, errs.Wrap("creating bucket "+name, err)
		}
	}
	return lacking, nil
}

// serviceAsk returns an authorization request by the server itself for an action on a bucket.
func serviceAsk(action iam.Action, bucket string) objects.Ask {
	return objects.Ask{Who: iam.Service, Action: action, Bucket: object.Bucket(bucket)}
}

const createRetryInterval = 2 * time.Second

// createBucketsLater starts a worker that creates the named buckets once disk space is available.
func (g *Gateway) createBucketsLater(names []string) {
	if len(names) == 0 {
		return
	}
	for _, name := range names {
		g.log.Warn("no disk space to create a bucket", zap.String("bucket", name))
	}
	g.setLackingBuckets(names)
	g.startWorker(func(ctx context.Context) {
		t := time.NewTicker(createRetryInterval)
		defer t.Stop()
		for len(names) > 0 {
			select {
			case <-t.C:
			case <-ctx.Done():
				return
			}
			left, err := g.createBuckets(ctx, names)
			if err != nil { // there is no leader, or another account took the name
				g.log.Debug("cannot create the buckets", zap.Error(err))
				continue
			}
			names = left
			g.setLackingBuckets(names)
		}
	})
}

// setLackingBuckets records the configured buckets that wait for disk space.
func (g *Gateway) setLackingBuckets(names []string) {
	g.restBucketLacksSpace.Store(slices.Contains(names, g.opt.RESTBucket))
	g.bucketsLackSpace.Store(slices.ContainsFunc(names, func(name string) bool { return name != g.opt.RESTBucket }))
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
		if !g.bucketsLackSpace.Load() && !g.setupLacksSpace.Load() {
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

const (
	// provisionWait is how long Open waits for Options.Provision, so that a client that finds the
	// gateway ready also finds the configured users and buckets.
	provisionWait     = 20 * time.Second
	provisionRetryMax = 30 * time.Second
)

// provision applies Options.Provision. If that fails or takes too long, a worker repeats it.
func (g *Gateway) provision(ctx context.Context) {
	if g.opt.Provision == nil {
		return
	}
	apply := g.opt.Provision(g)
	first, cancel := context.WithTimeout(ctx, provisionWait)
	defer cancel()
	err := apply(first)
	if err == nil || ctx.Err() != nil {
		return
	}
	g.setupLacksSpace.Store(errs.Is(err, errs.StorageFull))
	g.log.Warn("setup: the remaining resources will be created in the background", zap.Error(errors.New(errs.Plain(err))))
	g.startWorker(func(ctx context.Context) {
		backoff := pace.Backoff{First: time.Second, Max: provisionRetryMax}
		for failures := 1; err != nil; failures++ {
			if backoff.Wait(ctx, failures) != nil {
				return
			}
			err = apply(ctx)
			g.setupLacksSpace.Store(errs.Is(err, errs.StorageFull))
		}
		g.log.Info("setup: complete")
	})
}
