package objects

import (
	"context"

	"minikv/gateway/iam"
	"minikv/gateway/payload"
)

// OpenRange reads n bytes from off on of an object that Stat has found, if the asker may read it.
// errs.SourceChanged: the version is gone. Close the Reader.
func (obj *Object) OpenRange(ctx context.Context, ask Ask, off, n uint64) (*payload.Reader, error) {
	if err := ask.requireAction(iam.GetObject); err != nil {
		return nil, err
	}
	if err := obj.objects.MayRead(ctx, ask, obj.Bucket, ListEntry{Key: string(ask.Key), Row: obj.Row}); err != nil {
		return nil, err
	}
	leave := obj.objects.readers.enter()
	r, err := obj.openRange(ctx, off, n)
	if err != nil {
		leave()
		return nil, err
	}
	r.OnClose(leave)
	return r, nil
}
