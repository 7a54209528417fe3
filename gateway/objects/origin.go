package objects

import (
	"context"
	"io"

	"minikv/gateway/payload"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Origin reads objects that are still at their bucket's origin (see object.AtOrigin). Open returns
// n bytes at offset off, or errs.SourceChanged if the object has changed there. Package
// gateway/origin implements it.
type Origin interface {
	Open(ctx context.Context, bucket *metapb.BucketRow, key string, row *metapb.ObjectRow, off, n uint64) (io.ReadCloser, error)
}

// OriginTags is an Origin that can fetch the tags of its objects, which their rows may lack.
type OriginTags interface {
	Tags(ctx context.Context, bucket *metapb.BucketRow, key string, row *metapb.ObjectRow) ([]*metapb.Pair, error)
}

// tagsOf returns the tags of an object that has been read. If the object is still at the origin,
// tagsOf fetches the tags and stores them in its row.
func (b bucketAccess) tagsOf(l *objectAccess, key object.Key) (_ []*metapb.Pair, err error) {
	if l.tagsFetchedFor == l.row || len(l.row.GetTags()) > 0 || !object.AtOrigin(l.row) || b.objects == nil {
		return l.row.GetTags(), nil
	}
	if from, ok := b.objects.origin.(OriginTags); ok {
		if l.row.Tags, err = from.Tags(b.ctx, b.BucketRow, string(key), l.row); err == nil {
			l.tagsFetchedFor = l.row
		}
	}
	return l.row.Tags, err
}

// originRange implements openRange for an object that is still at its bucket's origin.
func (obj *Object) originRange(ctx context.Context, off, n uint64) (*payload.Reader, error) {
	key, opt := obj.key, payload.ReadOptions{}
	if obj.request != nil {
		key, opt = string(obj.request.Key), obj.request.ReadOptions
	}
	var stream io.ReadCloser = io.NopCloser(nil)
	var err error
	switch {
	case obj.objects.origin == nil:
		err = errs.E("", errs.Unavailable, "the object is at an origin that this gateway does not know")
	case n > 0:
		stream, err = obj.objects.origin.Open(ctx, obj.Bucket, key, obj.Row, off, n)
	}
	if err != nil {
		return nil, errs.Wrap("objects.openRange", err)
	}
	return obj.objects.store.NewStreamReader(ctx, stream, n, opt)
}
