package gateway

import (
	"context"
	"sync/atomic"

	"minikv/gateway/api/rest"
	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// restStore returns the rest.Store for the REST API.
func (g *Gateway) restStore() rest.Store {
	store := diskFullStore{rest.Over(g.Objects), g}
	if !g.opt.RESTBucketOnDemand {
		return store
	}
	return &onDemandStore{Store: store, g: g}
}

// onDemandStore is a rest.Store that creates the REST API's bucket on the first authenticated
// request for it.
type onDemandStore struct {
	rest.Store
	g *Gateway
	// exists is set once the bucket is known to exist and belong to root. It is never reset, because
	// the REST bucket cannot be deleted.
	exists atomic.Bool
}

func (d *onDemandStore) create(ctx context.Context, ask objects.Ask) error {
	if !ask.InRESTBucket || d.exists.Load() {
		return nil
	}
	name := string(ask.Bucket)
	row, err := d.g.Objects.Bucket(ctx, serviceAsk(iam.ListBucket, name))
	switch {
	case err == nil && row.GetOwner() == d.g.opt.Accounts.Root().CanonicalID:
	case err == nil:
		return errs.E("", errs.InvalidRequest, "the bucket %s of the REST API belongs to another account than root's; set rest-bucket to another name", name)
	case !errs.Is(err, errs.NoSuchBucket):
		return err
	case ask.Who == nil || ask.Who == iam.Anonymous:
		return errs.E("", errs.AccessDenied, "the request has no credentials")
	default:
		if err := d.g.createRESTBucket(ctx, name); err != nil {
			return err
		}
	}
	d.exists.Store(true)
	return nil
}

func (d *onDemandStore) Allow(ctx context.Context, ask objects.Ask) (objects.Permit, error) {
	if err := d.create(ctx, ask); err != nil {
		return objects.Permit{}, err
	}
	return d.Store.Allow(ctx, ask)
}

func (d *onDemandStore) Stat(ctx context.Context, ask objects.Ask, req objects.GetRequest) (*objects.Object, error) {
	if err := d.create(ctx, ask); err != nil {
		return nil, err
	}
	return d.Store.Stat(ctx, ask, req)
}

func (d *onDemandStore) Open(ctx context.Context, ask objects.Ask, req objects.GetRequest, choose func(*objects.Object) (off, n uint64, err error)) (*objects.Object, rest.Body, error) {
	if err := d.create(ctx, ask); err != nil {
		return nil, nil, err
	}
	return d.Store.Open(ctx, ask, req, choose)
}

func (d *onDemandStore) List(ctx context.Context, ask objects.Ask, q *metapb.ListObjectsQuery) (*objects.ListPage, error) {
	if err := d.create(ctx, ask); err != nil {
		return nil, err
	}
	return d.Store.List(ctx, ask, q)
}

func (d *onDemandStore) ListVersions(ctx context.Context, ask objects.Ask, q *metapb.ListVersionsQuery) (*metapb.ListVersionsAnswer, error) {
	if err := d.create(ctx, ask); err != nil {
		return nil, err
	}
	return d.Store.ListVersions(ctx, ask, q)
}

func (d *onDemandStore) Batch(ctx context.Context, ask objects.Ask, ops []objects.BatchOp) (*objects.BatchResult, error) {
	if err := d.create(ctx, ask); err != nil {
		return nil, err
	}
	return d.Store.Batch(ctx, ask, ops)
}

// diskFullStore is a rest.Store that reports errs.StorageFull instead of errs.NoSuchBucket while a
// full disk prevents creating the REST API's bucket.
type diskFullStore struct {
	rest.Store
	g *Gateway
}

func (r diskFullStore) Allow(ctx context.Context, ask objects.Ask) (objects.Permit, error) {
	p, err := r.Store.Allow(ctx, ask)
	return p, r.translateError(ask, err)
}

func (r diskFullStore) List(ctx context.Context, ask objects.Ask, q *metapb.ListObjectsQuery) (*objects.ListPage, error) {
	page, err := r.Store.List(ctx, ask, q)
	return page, r.translateError(ask, err)
}

func (r diskFullStore) Batch(ctx context.Context, ask objects.Ask, ops []objects.BatchOp) (*objects.BatchResult, error) {
	res, err := r.Store.Batch(ctx, ask, ops)
	return res, r.translateError(ask, err)
}

func (r diskFullStore) translateError(ask objects.Ask, err error) error {
	if errs.Is(err, errs.NoSuchBucket) && r.g.restBucketLacksSpace.Load() && ask.InRESTBucket {
		return errs.WrapKind("gateway.roomless", errs.StorageFull, err)
	}
	return err
}
