package expiry

import (
	"context"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/meta"
	"minikv/coordinator/upkeep"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/proto/metapb"
)

// UploadScanInterval returns the time between two calls of AbortIdleUploads, for uploads that
// expire after the given time.
func UploadScanInterval(after time.Duration) time.Duration { return min(after/10, 10*time.Minute) }

// AbortIdleUploads aborts the multipart uploads that have received no part since the time before.
// Each gets a command of its own right after its parts were read, so that a client that resumes an
// upload during a long scan does not lose it. by is Walker.By. It logs each abort.
func AbortIdleUploads(ctx context.Context, m upkeep.Metadata, before time.Time, by string, log *zap.Logger) error {
	const op = "expiry.AbortIdleUploads"
	read := func(ctx context.Context, q *metapb.Query) (*metapb.Answer, error) {
		q.Asker = asker
		return m.Read(ctx, q)
	}
	for idle, err := range metaquery.IdleUploads(ctx, read, before.UnixMilli()) {
		if err != nil {
			return errs.Wrap(op, err)
		}
		b := idle.Bucket
		e := &metapb.Expire{
			Bucket: &metapb.BucketRef{Name: b.Name, Id: b.Id, Revision: b.Revision},
			Items:  []*metapb.ExpireItem{{What: meta.ExpireUpload, Key: idle.Upload.Key, Id: idle.Upload.Id}},
		}
		_, err := upkeep.Propose(ctx, m, op, &metapb.Command{By: by, Op: &metapb.Command_Expire{Expire: e}})
		bucketChanged := errs.Is(err, errs.StaleIAM) || errs.Is(err, errs.StaleBucket) || errs.Is(err, errs.NoSuchBucket)
		if err != nil && !bucketChanged {
			return err
		}
		if err == nil {
			log.Info("an abandoned multipart upload has expired; see minikv store", zap.String("bucket", b.Name), zap.String("key", idle.Upload.Key))
		}
	}
	return nil
}
