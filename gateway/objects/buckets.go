package objects

import (
	"context"
	"maps"
	"slices"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// CreateBucket atomically creates the bucket that ask names, with the given documents. It returns
// errs.BucketExists or errs.BucketOwned if the name is taken, a *Denied if the request is refused,
// and errs.Outdated if a node must be upgraded before buckets can have documents.
func (o *Objects) CreateBucket(ctx context.Context, ask Ask, cmd *metapb.CreateBucket, with bucketconfig.Set) (*metapb.BucketRow, error) {
	for try := 0; ; try++ {
		rules := ask.Who.Rules()
		err := o.admitBucket(ctx, ask, cmd.ObjectLock, with)
		if errs.Is(err, errs.AccessDenied) && rules != nil && try == 0 {
			// The refusal may come from cached permissions, which any successful read refreshes.
			q := &metapb.ListBucketsQuery{Owner: ask.Who.CanonicalID, Limit: 1}
			if _, err := o.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_ListBuckets{ListBuckets: q}}); err != nil {
				return nil, errs.Wrap("objects.CreateBucket", err)
			}
			if ask.Who.Rules() != rules {
				continue
			}
		}
		if err != nil {
			return nil, err
		}
		with, err := o.withMinIODefaults(ctx, with)
		if err != nil {
			return nil, err
		}
		cmd.Name, cmd.Documents = string(ask.Bucket), nil
		for _, name := range slices.Sorted(maps.Keys(with)) {
			cmd.Documents = append(cmd.Documents, &metapb.Document{Name: name, Document: with[name].AppendXML(nil)})
		}
		res, _, err := o.propose(ctx, "objects.CreateBucket", func() *metapb.Command {
			return &metapb.Command{Caller: rules.Ref(), Op: &metapb.Command_CreateBucket{CreateBucket: cmd}}
		})
		if !errs.Is(err, errs.StaleIAM) || try == reauthorizeMax {
			return res.GetBucket(), err
		}
	}
}

// admitBucket authorizes a new bucket. It removes a waived ACL from with.
func (o *Objects) admitBucket(ctx context.Context, ask Ask, objectLock bool, with bucketconfig.Set) error {
	if err := o.dropWaivedACL(ctx, ask, with); err != nil {
		return err
	}
	if err := ask.mayCreate(with); err != nil {
		return err
	}
	if objectLock {
		for _, action := range []iam.Action{iam.PutBucketVersioning, iam.PutBucketObjectLock} {
			if err := ask.authorizeAction(action, "", bucketAccess{}); err != nil {
				return err
			}
		}
	}
	return nil
}

// mayCreate authorizes the creation of a bucket and of each of its initial documents.
func (a Ask) mayCreate(with bucketconfig.Set) error {
	if err := a.requireAction(iam.CreateBucket); err != nil {
		return err
	}
	if err := a.On(nil); err != nil {
		return err
	}
	if err := bucketconfig.Allowed(with[bucketconfig.OwnershipName], bucketconfig.RulesOf(with)); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(with)) {
		if err := a.authorizeAction(bucketconfig.TypeOf(name).Create, "", bucketAccess{}); err != nil {
			return err
		}
	}
	return nil
}

// DeleteBucket removes an empty bucket. It returns errs.BucketNotEmpty if the bucket is not empty,
// and errs.InvalidRequest if it is the bucket of the REST API.
func (o *Objects) DeleteBucket(ctx context.Context, p Permit) error {
	const op = "objects.DeleteBucket"
	if err := p.requireAction(iam.DeleteBucket); err != nil {
		return errs.Wrap(op, err)
	}
	build := func() *metapb.Command {
		return &metapb.Command{Op: &metapb.Command_DeleteBucket{DeleteBucket: &metapb.DeleteBucket{Bucket: p.ref()}}}
	}
	_, _, err := o.propose(ctx, op, build, &p)
	// A client can neither see nor delete unfinished keys, so they must not keep the bucket.
	if errs.Is(err, errs.BucketNotEmpty) && o.hasOnlyImports(ctx, p.bucket.Name) {
		if err := o.discardImports(ctx, &p); err != nil {
			return err
		}
		_, _, err = o.propose(ctx, op, build, &p)
	}
	return err
}

// Bucket reads the row of the bucket that ask names, and authorizes ask against it. It returns
// errs.NoSuchBucket if there is no such bucket, and a *Denied if the request is refused.
func (o *Objects) Bucket(ctx context.Context, ask Ask) (*metapb.BucketRow, error) {
	row, err := o.bucket(ctx, ask.Bucket)
	if err != nil {
		return nil, err
	}
	if err := o.authorizeOnRow(ctx, &ask, row); err != nil {
		return nil, err
	}
	return row, nil
}

// bucket reads a bucket's row without authorization, and stores it in the bucket cache.
func (o *Objects) bucket(ctx context.Context, name object.Bucket) (*metapb.BucketRow, error) {
	const op = "objects.Bucket"
	asked := time.Now()
	row, err := metaquery.GetBucket(ctx, o.meta.Read, string(name))
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	if row == nil {
		return nil, errs.E(op, errs.NoSuchBucket, "%s", name)
	}
	if row.Alias == "" {
		o.buckets.put(name, row, asked)
	}
	return row, nil
}

// ListBuckets is ListBucketsFor without condition keys, for the server's own work.
func (o *Objects) ListBuckets(ctx context.Context, who *iam.Account, q *metapb.ListBucketsQuery) (*metapb.ListBucketsAnswer, error) {
	return o.ListBucketsFor(ctx, Ask{Who: who, Action: iam.ListAllMyBuckets}, q)
}

// ListBucketsFor returns a page of the buckets of the caller's account, sorted by name. For
// iam.Service, it lists the buckets of q.Owner, or of all owners.
func (o *Objects) ListBucketsFor(ctx context.Context, ask Ask, q *metapb.ListBucketsQuery) (*metapb.ListBucketsAnswer, error) {
	if err := ask.requireAction(iam.ListAllMyBuckets); err != nil {
		return nil, err
	}
	if ask.Who != iam.Service {
		q.Owner = ask.Who.CanonicalID
	}
	if ask.unlogged().On(nil) != nil { // a short page is enough to learn whether the refusal is stale
		if _, err := o.readBuckets(ctx, &metapb.ListBucketsQuery{Owner: q.Owner, Limit: 1}); err != nil {
			return nil, err
		}
		if refusal := ask.unlogged().On(nil); refusal != nil {
			return o.listBucketsLeniently(ctx, ask, q, refusal)
		}
	}
	page, err := o.readBuckets(ctx, q)
	if err != nil {
		return nil, err
	}
	if err := ask.On(nil); err != nil { // authorize after the read, which refreshes stale cached permissions
		return nil, err
	}
	return page, nil
}

func (o *Objects) readBuckets(ctx context.Context, q *metapb.ListBucketsQuery) (*metapb.ListBucketsAnswer, error) {
	a, err := o.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_ListBuckets{ListBuckets: q}})
	if err != nil {
		return nil, errs.Wrap("objects.ListBuckets", err)
	}
	if a.GetListBuckets() == nil {
		return &metapb.ListBucketsAnswer{}, nil
	}
	return a.GetListBuckets(), nil
}
