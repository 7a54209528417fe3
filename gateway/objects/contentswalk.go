package objects

import (
	"context"

	"minikv/internal/errs"
	"minikv/internal/metaquery"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// bucket verifies all objects of a bucket.
func (v *contentsVerifier) bucket(ctx context.Context, name string) error {
	q := &metapb.ListObjectsQuery{Bucket: name, Limit: contentsPage}
	for {
		page, err := v.o.list(ctx, q, func(*metapb.BucketRow) error { return nil })
		if err != nil {
			return err
		}
		if q.After == "" && page.Bucket.Versioning != metapb.Versioning_UNVERSIONED {
			return v.versions(ctx, name)
		}
		for _, e := range page.Entries {
			if e.Row == nil {
				continue
			}
			if err := v.next(ctx, name, e.Key, ""); err != nil {
				return err
			}
			q.After = e.Key
		}
		if !page.Truncated || len(page.Entries) == 0 {
			v.totals.Buckets++
			return nil
		}
	}
}

// versions verifies all object versions of a versioned bucket.
func (v *contentsVerifier) versions(ctx context.Context, name string) error {
	q := &metapb.ListVersionsQuery{Bucket: name, Limit: contentsPage}
	for e, err := range metaquery.Versions(ctx, v.o.readVersions, q) {
		if err != nil {
			return err
		}
		if e.Row == nil || e.Row.DeleteMarker {
			continue
		}
		if err := v.next(ctx, name, e.Key, object.VersionID(e.Row)); err != nil {
			return err
		}
	}
	v.totals.Buckets++
	return nil
}

func (v *contentsVerifier) next(ctx context.Context, bucket, key, version string) error {
	if err := v.object(ctx, bucket, key, version); err != nil {
		return err
	}
	return v.progress(v.totals)
}

// object verifies one version of a key, or the current object if version is empty.
func (v *contentsVerifier) object(ctx context.Context, bucket, key, version string) error {
	v.bad = false
	req := GetRequest{Bucket: object.Bucket(bucket), Key: object.Key(key), Version: version, WantBody: true}
	obj, body, err := v.o.read(ctx, req, func(obj *Object) (uint64, uint64, error) { return 0, obj.Size, obj.Unlock(nil) })
	if obj != nil && obj.Row.GetSeal().GetKind() == object.SealedByCustomer {
		v.totals.Sealed++
		return nil
	}
	if err != nil {
		return v.countOutcome(ctx, obj, key, err)
	}
	defer body.Close()
	if obj.Row == nil || obj.Row.DeleteMarker {
		v.totals.Changed++
		return nil
	}
	err = v.body(ctx, obj, key, body)
	return v.countOutcome(ctx, obj, key, err)
}

// countOutcome counts an object whose verification ended with err. A failed read is a finding,
// unless a client has replaced the object meanwhile.
func (v *contentsVerifier) countOutcome(ctx context.Context, obj *Object, key string, err error) error {
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err == nil:
		v.totals.Objects++
		if v.bad {
			v.totals.Wrong++
		}
		return nil
	case obj == nil || obj.Row == nil:
		return err
	}
	if gone, gerr := obj.replaced(ctx); gerr != nil || gone {
		v.totals.Changed++
		return gerr
	}
	v.totals.Unread++
	return v.found(v.finding(obj, key, "unread", errs.Message(err)))
}
