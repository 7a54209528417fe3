package objects

import (
	"context"
	"maps"
	"slices"
	"time"

	"minikv/gateway/documents"
	"minikv/gateway/iam"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// CreateBucket makes the ask's bucket, with the documents or not at all. errs.BucketExists,
// errs.BucketOwned, *Denied, errs.Outdated: a node must be updated before buckets have documents.
func (o *Objects) CreateBucket(ctx context.Context, ask Ask, cmd *metapb.CreateBucket, with documents.Set) (*metapb.BucketRow, error) {
	for try := 0; ; try++ {
		rules := ask.Who.Rules()
		err := ask.mayCreate(with)
		if cmd.ObjectLock {
			for _, action := range []iam.Action{iam.PutBucketVersioning, iam.PutBucketObjectLock} {
				if err == nil {
					err = ask.authorizeAction(action, "", bucketAccess{})
				}
			}
			if err == nil {
				err = o.raiseLevel(ctx, object.LevelIdentity)
			}
		}
		if owns := documents.OwnershipOf(with); owns.Writers() && err == nil {
			err = o.raiseLevel(ctx, object.LevelOwner)
			if owns == documents.ObjectWriter && errs.Is(err, errs.Outdated) && o.meta.Layout().GetCluster().GetLevel() < object.LevelDocuments {
				delete(with, documents.OwnershipName) // version 1df4e69 takes it, and does not store it
				err = nil
			}
		}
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

// mayCreate asks for a new bucket with documents.
func (a Ask) mayCreate(with documents.Set) error {
	err := a.requireAction(iam.CreateBucket)
	if err == nil {
		err = a.On(nil)
	}
	if err == nil {
		err = documents.Allowed(with[documents.OwnershipName], documents.RulesOf(with))
	}
	for _, name := range slices.Sorted(maps.Keys(with)) {
		if err == nil {
			err = a.authorizeAction(documents.TypeOf(name).Create, "", bucketAccess{})
		}
	}
	return err
}

// DeleteBucket removes an empty bucket. errs.BucketNotEmpty, errs.InvalidRequest: the REST API's.
func (o *Objects) DeleteBucket(ctx context.Context, p Permit) error {
	const op = "objects.DeleteBucket"
	if err := p.requireAction(iam.DeleteBucket); err != nil {
		return errs.Wrap(op, err)
	}
	_, _, err := o.propose(ctx, op, func() *metapb.Command {
		return &metapb.Command{Op: &metapb.Command_DeleteBucket{DeleteBucket: &metapb.DeleteBucket{Bucket: p.ref()}}}
	}, &p)
	return err
}

// Bucket reads the row of the ask's bucket. errs.NoSuchBucket, *Denied.
func (o *Objects) Bucket(ctx context.Context, ask Ask) (*metapb.BucketRow, error) {
	row, err := o.bucket(ctx, ask.Bucket)
	if err == nil {
		err = o.authorizeOnRow(ctx, &ask, row)
	}
	if err != nil {
		return nil, err
	}
	return row, nil
}

func (o *Objects) bucket(ctx context.Context, name object.Bucket) (*metapb.BucketRow, error) {
	const op = "objects.Bucket"
	asked := time.Now()
	a, err := o.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_GetBucket{GetBucket: &metapb.GetBucketQuery{Name: string(name)}}})
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	if a.GetBucket() == nil {
		return nil, errs.E(op, errs.NoSuchBucket, "%s", name)
	}
	if a.GetBucket().Alias == "" {
		o.buckets.put(name, a.GetBucket(), asked)
	}
	return a.GetBucket(), nil
}

// ListBuckets is ListBucketsFor for the server's own work, which has no request that conditions
// could ask about.
func (o *Objects) ListBuckets(ctx context.Context, who *iam.Account, q *metapb.ListBucketsQuery) (*metapb.ListBucketsAnswer, error) {
	return o.ListBucketsFor(ctx, Ask{Who: who, Action: iam.ListAllMyBuckets}, q)
}

// ListBucketsFor is a page of buckets by name: of the asker's account, or of any owner for
// iam.Service.
func (o *Objects) ListBucketsFor(ctx context.Context, ask Ask, q *metapb.ListBucketsQuery) (*metapb.ListBucketsAnswer, error) {
	if err := ask.requireAction(iam.ListAllMyBuckets); err != nil {
		return nil, err
	}
	if ask.Who != iam.Service {
		q.Owner = ask.Who.CanonicalID
	}
	a, err := o.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_ListBuckets{ListBuckets: q}})
	if err != nil {
		return nil, errs.Wrap("objects.ListBuckets", err)
	}
	if err := ask.On(nil); err != nil { // after the read, which tells whether his rights are others
		return nil, err
	}
	if a.GetListBuckets() == nil {
		return &metapb.ListBucketsAnswer{}, nil
	}
	return a.GetListBuckets(), nil
}
