package objects

import (
	"context"

	"minikv/gateway/auth/iam"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// contentsWalk lists the objects for one call of VerifyContents, and adds up their results.
type contentsWalk struct {
	o        *Objects
	opt      ContentsOptions
	found    func(WrongContent) error
	progress func(Contents) error
	reads    *throttle.Ordered
	totals   Contents
}

// listedVersion is a version to verify. Its id is empty for the object of an unversioned bucket.
type listedVersion struct {
	bucket, key, id string
	bytes           int64 // that the verification will read
}

func listedOf(bucket, key, id string, row *metapb.ObjectRow) listedVersion {
	if row.GetSeal().GetKind() == object.SealedByCustomer {
		return listedVersion{bucket, key, id, 0}
	}
	return listedVersion{bucket, key, id, int64(row.Size)}
}

// startAll starts the verification of all requested objects. It reads the first pages of several
// buckets at once, because a store may have many small ones.
func (w *contentsWalk) startAll(ctx context.Context) error {
	if w.opt.Bucket != "" {
		return w.bucket(ctx, w.opt.Bucket)()
	}
	listings := throttle.NewOrdered(ctx, contentsListings, 0)
	defer listings.Close()
	q := &metapb.ListBucketsQuery{Limit: contentsPage}
	for {
		page, err := w.o.ListBuckets(ctx, iam.Service, q)
		if err != nil {
			return err
		}
		for _, b := range page.Buckets {
			if err := listings.Go(0, func(ctx context.Context) func() error { return w.bucket(ctx, b.Name) }); err != nil {
				return err
			}
			q.After = b.Name
		}
		if !page.Truncated || len(page.Buckets) == 0 {
			return listings.Wait()
		}
	}
}

// bucket reads the first page of a bucket. The result starts the verification of all its objects.
func (w *contentsWalk) bucket(ctx context.Context, name string) (walk func() error) {
	list, err := w.beginListing(ctx, name)
	if err != nil {
		return func() error { return w.unlessBucketIsGone(err) }
	}
	return func() error {
		if err := list(); err != nil {
			return w.unlessBucketIsGone(err)
		}
		w.totals.Buckets++
		return nil
	}
}

// unlessBucketIsGone ignores the deletion of a bucket that the caller has not named.
func (w *contentsWalk) unlessBucketIsGone(err error) error {
	if w.opt.Bucket == "" && errs.Is(err, errs.NoSuchBucket) {
		return nil
	}
	return err
}

func (w *contentsWalk) beginListing(ctx context.Context, name string) (list func() error, err error) {
	page, err := w.listObjects(ctx, name, "")
	if err != nil {
		return nil, err
	}
	if page.Bucket.Versioning == metapb.Versioning_UNVERSIONED {
		return func() error { return w.objects(ctx, name, page) }, nil
	}
	q := &metapb.ListVersionsQuery{Bucket: name, Limit: contentsPage}
	first, err := w.o.readVersions(ctx, &metapb.Query{Q: &metapb.Query_ListVersions{ListVersions: q}})
	return func() error { return w.versions(ctx, q, first) }, err
}

func (w *contentsWalk) listObjects(ctx context.Context, bucket, after string) (*ListPage, error) {
	q := &metapb.ListObjectsQuery{Bucket: bucket, After: after, Limit: contentsPage}
	return w.o.list(ctx, q, func(*metapb.BucketRow) error { return nil })
}

// objects goes through an unversioned bucket, from its first page on.
func (w *contentsWalk) objects(ctx context.Context, bucket string, page *ListPage) (err error) {
	for {
		for _, e := range page.Entries {
			if e.Row == nil {
				continue
			}
			if err := w.start(ctx, listedOf(bucket, e.Key, "", e.Row)); err != nil {
				return err
			}
		}
		if !page.Truncated || len(page.Entries) == 0 {
			return nil
		}
		if page, err = w.listObjects(ctx, bucket, page.Entries[len(page.Entries)-1].Key); err != nil {
			return err
		}
	}
}

// versions goes through a versioned bucket. first is the answer to q.
func (w *contentsWalk) versions(ctx context.Context, q *metapb.ListVersionsQuery, first *metapb.Answer) error {
	read := func(ctx context.Context, q *metapb.Query) (*metapb.Answer, error) {
		if page := first; page != nil {
			first = nil
			return page, nil
		}
		return w.o.readVersions(ctx, q)
	}
	for e, err := range metaquery.Versions(ctx, read, q) {
		if err != nil {
			return err
		}
		if e.Row == nil || e.Row.DeleteMarker {
			continue
		}
		if err := w.start(ctx, listedOf(q.Bucket, e.Key, object.VersionID(e.Row), e.Row)); err != nil {
			return err
		}
	}
	return nil
}

// start verifies a version in the background, once the rate and the window allow it. Opening an
// object already reads its first bytes, so those are paid for here.
func (w *contentsWalk) start(ctx context.Context, at listedVersion) error {
	v := &contentsVerifier{o: w.o, pace: w.opt.Pace}
	if err := v.pay(ctx, min(at.bytes, contentsFirstRead)); err != nil {
		return err
	}
	return w.reads.Go(min(at.bytes, contentsReaderBytes), func(ctx context.Context) func() error {
		err := v.verify(ctx, at)
		return func() error { return w.finish(v, err) }
	})
}

// finish reports the result of one version, whose verification has ended with err.
func (w *contentsWalk) finish(v *contentsVerifier, err error) error {
	for _, f := range v.findings {
		if err := w.found(f); err != nil {
			return err
		}
	}
	w.totals.add(v.counts)
	if err := w.unlessBucketIsGone(err); err != nil {
		return err
	}
	return w.progress(w.totals)
}

// verify verifies one version.
func (v *contentsVerifier) verify(ctx context.Context, at listedVersion) error {
	req := GetRequest{Bucket: object.Bucket(at.bucket), Key: object.Key(at.key), Version: at.id, WantBody: true}
	obj, body, err := v.o.read(ctx, req, func(obj *Object) (uint64, uint64, error) { return 0, obj.Size, obj.Unlock(nil) })
	if obj != nil && obj.Row.GetSeal().GetKind() == object.SealedByCustomer {
		v.counts.Sealed++
		return nil
	}
	if err != nil {
		return v.countOutcome(ctx, obj, at.key, err)
	}
	defer body.Close()
	if obj.Row == nil || obj.Row.DeleteMarker {
		v.counts.Changed++
		return nil
	}
	v.buf = make([]byte, min(obj.Size, contentsBuffer))
	err = v.body(ctx, obj, at.key, body)
	return v.countOutcome(ctx, obj, at.key, err)
}

// countOutcome counts an object whose verification ended with err. A failed read is a finding,
// unless a client has replaced the object meanwhile.
func (v *contentsVerifier) countOutcome(ctx context.Context, obj *Object, key string, err error) error {
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err == nil:
		v.counts.Objects++
		if len(v.findings) > 0 {
			v.counts.Wrong++
		}
		return nil
	case obj == nil || obj.Row == nil:
		return err
	}
	if gone, gerr := obj.replaced(ctx); gerr != nil || gone {
		v.counts.Changed++
		return gerr
	}
	v.counts.Unread++
	v.report(obj, key, "unread", "%s", errs.Message(err))
	return nil
}
