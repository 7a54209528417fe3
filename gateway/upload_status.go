package gateway

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/internal/ops"
)

// The status looks for old uploads within these limits.
const (
	oldUploadsTimeout = 2 * time.Second
	oldUploadsMax     = 100
)

// noteOldUploads reports multipart uploads that have received no part for a day, unless the store
// expires them.
func (g *Gateway) noteOldUploads(ctx context.Context, st *ops.StatusAnswer) {
	if g.Objects == nil || st.Counts == nil || st.Counts.Uploads == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(object.WithCaller(ctx, nil), oldUploadsTimeout)
	defer cancel()
	count, bucket, err := g.countOldUploads(ctx)
	if count == 0 {
		if err != nil {
			st.Notes = append(st.Notes, "the age of the multipart uploads was not checked: "+errs.Plain(err))
		}
		return
	}
	number := fmt.Sprint(count)
	if count == oldUploadsMax || err != nil {
		number += " or more"
	}
	st.Notes = append(st.Notes, fmt.Sprintf("%s incomplete multipart upload(s) have received no part for a day and keep their space, "+
		"for example in the bucket %s. To abort such uploads, run minikv store --upload-expiry 24h --yes", number, bucket))
}

// countOldUploads also returns the bucket of the first one.
func (g *Gateway) countOldUploads(ctx context.Context) (count int, bucket string, err error) {
	settings, err := g.Objects.StoreSettings(ctx)
	if err != nil || settings.UploadExpiry != 0 {
		return 0, "", err
	}
	before := g.opt.Now().Add(-cmp.Or(g.opt.LifecycleDay, 24*time.Hour))
	for idle, err := range metaquery.IdleUploads(ctx, g.Origins.Read, before.UnixMilli()) {
		if err != nil {
			return count, bucket, err
		}
		bucket = cmp.Or(bucket, idle.Bucket.Name)
		if count++; count == oldUploadsMax {
			break
		}
	}
	return count, bucket, nil
}
