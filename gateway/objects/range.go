package objects

import (
	"context"

	"minikv/gateway/auth/iam"
	"minikv/gateway/payload"
)

// OpenRange returns a Reader for n bytes at offset off of an object that Stat returned, if the
// caller may read it. The Reader must be closed. OpenRange returns errs.SourceChanged if the
// version is gone.
func (obj *Object) OpenRange(ctx context.Context, ask Ask, off, n uint64) (*payload.Reader, error) {
	if err := ask.requireAction(iam.GetObject); err != nil {
		return nil, err
	}
	if err := obj.objects.MayRead(ctx, ask, obj.Bucket, ListEntry{Key: string(ask.Key), Row: obj.Row}); err != nil {
		return nil, err
	}
	read := obj.objects.readers.enter()
	r, err := obj.openRange(ctx, off, n)
	if err != nil {
		read.leave()
		return nil, err
	}
	read.limitTo(obj)
	r.OnClose(read.leave)
	return r, nil
}
