package rest

import (
	"context"

	"minikv/gateway/objects"
	"minikv/proto/metapb"
)

// Over returns a Store that is backed by o.
func Over(o *objects.Objects) Store { return objectsStore{o} }

// objectsStore adapts objects.Objects to Store, whose methods return interfaces instead of concrete
// types.
type objectsStore struct{ *objects.Objects }

func (o objectsStore) Open(ctx context.Context, ask objects.Ask, req objects.GetRequest, choose func(*objects.Object) (off, n uint64, err error)) (*objects.Object, Body, error) {
	obj, r, err := o.Objects.Open(ctx, ask, req, choose)
	if err != nil {
		return obj, nil, err
	}
	return obj, r, nil
}

func (o objectsStore) Hold(ctx context.Context, account string, interrupt func(), n int64) (Held, error) {
	h, err := o.Objects.Hold(ctx, account, interrupt, n)
	if err != nil {
		return nil, err
	}
	return h, nil
}

func (o objectsStore) OpenRow(ctx context.Context, ask objects.Ask, bucket *metapb.BucketRow, e objects.ListEntry) (Body, error) {
	r, err := o.Objects.OpenRow(ctx, ask, bucket, e)
	if err != nil {
		return nil, err
	}
	return r, nil
}
