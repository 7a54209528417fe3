package objects

import (
	"bytes"
	"context"

	"minikv/gateway/auth/iam"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// SetVersioning enables or suspends versioning in the permit's bucket.
func (o *Objects) SetVersioning(ctx context.Context, p Permit, to metapb.Versioning) error {
	const op = "objects.SetVersioning"
	if err := p.requireAction(iam.PutBucketVersioning); err != nil {
		return errs.Wrap(op, err)
	}
	_, _, err := o.propose(ctx, op, func() *metapb.Command {
		return &metapb.Command{Op: &metapb.Command_SetVersioning{SetVersioning: &metapb.SetVersioning{Bucket: p.ref(), To: to}}}
	}, &p)
	return err
}

// AfterNull is the ListVersionsQuery.AfterVersion that resumes a listing after a key's null
// version. It is not a real version ID, but clients use the last ID that they saw as their marker.
var AfterNull = []byte("null")

// VersionMarker returns the marker with which a listing continues after a version. For a null
// version in this store, that is its internal ID, which keeps its place if the version is deleted.
// The internal ID of a version at an origin would not survive the copy.
func VersionMarker(row *metapb.ObjectRow) string {
	if row.NullVersion && !object.AtOrigin(row) {
		return object.VersionText(row.Version, false)
	}
	return object.VersionID(row)
}

// SetVersionMarker makes a listing continue after a version of the key q.After. The marker is a
// result of VersionMarker, a version ID, or empty. Any other text is errs.Invalid.
func SetVersionMarker(q *metapb.ListVersionsQuery, marker string) (err error) {
	uuid, isUUID := object.ParseUUID(marker)
	q.AfterVersion, q.AfterUuid = nil, uuid
	switch {
	case marker == object.NullVersion:
		q.AfterVersion = AfterNull
	case marker != "" && !isUUID:
		q.AfterVersion, _, err = object.ParseVersion(marker)
	}
	return err
}

// nullVersionPosition returns the internal version ID of a key's null version. If the key has none,
// it returns an ID that is listed before all of the key's versions.
func (o *Objects) nullVersionPosition(ctx context.Context, bucket object.Bucket, key object.Key) ([]byte, error) {
	obj, err := o.stat(ctx, GetRequest{Bucket: bucket, Key: key, Version: object.NullVersion})
	if errs.Is(err, errs.Unavailable) {
		return o.listedNullPosition(ctx, bucket, key)
	}
	if err != nil {
		return nil, err
	}
	if obj.Row == nil {
		return beforeAllVersions, nil
	}
	return obj.Row.Version, nil
}

var beforeAllVersions = bytes.Repeat([]byte{0xff}, object.VersionLen)

// listedNullPosition is like nullVersionPosition, but searches the key's listing. An origin lists
// a damaged version although it cannot be read, and the listing must get past it.
func (o *Objects) listedNullPosition(ctx context.Context, bucket object.Bucket, key object.Key) ([]byte, error) {
	q := &metapb.ListVersionsQuery{Bucket: string(bucket), Prefix: string(key), Limit: contentsPage}
	for e, err := range metaquery.Versions(ctx, o.readVersions, q) {
		if err != nil {
			return nil, err
		}
		if e.Key != string(key) {
			break
		}
		if e.Row.NullVersion {
			return e.Row.Version, nil
		}
	}
	return beforeAllVersions, nil
}

// ListVersions returns a page of the versions and delete markers in the bucket that ask names.
func (o *Objects) ListVersions(ctx context.Context, ask Ask, q *metapb.ListVersionsQuery) (*metapb.ListVersionsAnswer, error) {
	if err := ask.requireAction(iam.ListBucketVersions); err != nil {
		return nil, err
	}
	q.Bucket = string(ask.Bucket)
	if bytes.Equal(q.AfterVersion, AfterNull) {
		b, err := o.readAccess(ctx, ask.Bucket)
		if err != nil {
			return nil, err
		}
		if err := ask.authorize(b); err != nil {
			return nil, err
		}
		if q.AfterVersion, err = o.nullVersionPosition(ctx, ask.Bucket, object.Key(q.After)); err != nil {
			return nil, err
		}
	}
	l, err := o.versions(ctx, q)
	if err != nil {
		return nil, err
	}
	b, err := o.loadAccess(ctx, l.Bucket)
	if err != nil {
		return nil, err
	}
	if err := ask.authorize(b); err != nil {
		return nil, err
	}
	for _, e := range l.Entries {
		if e.Row != nil {
			b.setEffectiveOwner(&e.Row.Owner)
		}
	}
	return l, nil
}

// DescribeVersions is like ListVersions, but omits the attributes and tags that the caller may not
// read.
func (o *Objects) DescribeVersions(ctx context.Context, ask Ask, q *metapb.ListVersionsQuery) (*metapb.ListVersionsAnswer, error) {
	l, err := o.ListVersions(ctx, ask, q)
	if err != nil {
		return nil, err
	}
	b, err := o.loadAccess(ctx, l.Bucket)
	if err != nil || ask.readsEverything(b) {
		return l, err
	}
	for _, e := range l.Entries {
		if e.Row != nil {
			ask.Version = object.VersionID(e.Row)
			ask.hideUnreadable(b, e.Key, e.Row)
		}
	}
	return l, nil
}

func (o *Objects) versions(ctx context.Context, q *metapb.ListVersionsQuery) (*metapb.ListVersionsAnswer, error) {
	a, err := o.readVersions(ctx, &metapb.Query{Q: &metapb.Query_ListVersions{ListVersions: q}})
	return a.GetListVersions(), err
}

// readVersions runs a query for a page of versions, without authorization. It returns
// errs.NoSuchBucket if the answer has no bucket.
func (o *Objects) readVersions(ctx context.Context, q *metapb.Query) (*metapb.Answer, error) {
	const op = "objects.ListVersions"
	a, err := o.meta.Read(ctx, q)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	if a.GetListVersions().GetBucket() == nil {
		return nil, errs.E(op, errs.NoSuchBucket, "%s", q.GetListVersions().GetBucket())
	}
	return a, nil
}
