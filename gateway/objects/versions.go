package objects

import (
	"bytes"
	"context"

	"minikv/gateway/iam"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// SetVersioning begins or suspends versions in the permit's bucket. errs.Outdated: a node
// must be updated first.
func (o *Objects) SetVersioning(ctx context.Context, p Permit, to metapb.Versioning) error {
	const op = "objects.SetVersioning"
	if err := p.requireAction(iam.PutBucketVersioning); err != nil {
		return errs.Wrap(op, err)
	}
	if err := o.raiseLevel(ctx, object.LevelIdentity); err != nil {
		return err
	}
	_, _, err := o.propose(ctx, op, func() *metapb.Command {
		return &metapb.Command{Op: &metapb.Command_SetVersioning{SetVersioning: &metapb.SetVersioning{Bucket: p.ref(), To: to}}}
	}, &p)
	return err
}

// AfterNull is the AfterVersion of who goes on after the null version of a key. It is no version of
// ours, but clients take the last id that they were shown.
var AfterNull = []byte("null")

// nullVersionPosition is where the null version of a key stands among its versions; before all of
// them, if it has none any more.
func (o *Objects) nullVersionPosition(ctx context.Context, bucket object.Bucket, key object.Key) ([]byte, error) {
	obj, err := o.stat(ctx, GetRequest{Bucket: bucket, Key: key, Version: object.NullVersion})
	if err != nil {
		return nil, err
	}
	if obj.Row == nil {
		return bytes.Repeat([]byte{0xff}, object.VersionLen), nil
	}
	return obj.Row.Version, nil
}

// ListVersions is a page of versions and delete markers of the ask's bucket.
func (o *Objects) ListVersions(ctx context.Context, ask Ask, q *metapb.ListVersionsQuery) (*metapb.ListVersionsAnswer, error) {
	if err := ask.requireAction(iam.ListBucketVersions); err != nil {
		return nil, err
	}
	q.Bucket = string(ask.Bucket)
	if bytes.Equal(q.AfterVersion, AfterNull) {
		b, err := o.readAccess(ctx, ask.Bucket)
		if err == nil {
			err = ask.authorize(b)
		}
		if err == nil {
			q.AfterVersion, err = o.nullVersionPosition(ctx, ask.Bucket, object.Key(q.After))
		}
		if err != nil {
			return nil, err
		}
	}
	l, err := o.versions(ctx, q)
	if err != nil {
		return nil, err
	}
	b, err := o.loadAccess(ctx, l.Bucket)
	if err == nil {
		err = ask.authorize(b)
	}
	if err != nil {
		return nil, err
	}
	for _, e := range l.Entries {
		if e.Row != nil {
			b.setEffectiveOwner(&e.Row.Owner)
		}
	}
	return l, nil
}

func (o *Objects) versions(ctx context.Context, q *metapb.ListVersionsQuery) (*metapb.ListVersionsAnswer, error) {
	const op = "objects.ListVersions"
	a, err := o.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_ListVersions{ListVersions: q}})
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	l := a.GetListVersions()
	if l.GetBucket() == nil {
		return nil, errs.E(op, errs.NoSuchBucket, "%s", q.Bucket)
	}
	return l, nil
}
