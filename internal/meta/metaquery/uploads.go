package metaquery

import (
	"context"
	"iter"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// uploadsPage is how many buckets, uploads or parts IdleUploads reads at a time.
const uploadsPage = 1000

// Uploads iterates over the multipart uploads that q selects. q must have no delimiter.
func Uploads(ctx context.Context, read ReadFunc, q *metapb.ListUploadsQuery) iter.Seq2[*metapb.UploadEntry, error] {
	next := func(q *metapb.ListUploadsQuery) (*metapb.ListUploadsAnswer, bool, error) {
		a, err := read(ctx, &metapb.Query{Q: &metapb.Query_ListUploads{ListUploads: q}})
		page := a.GetListUploads()
		if err != nil || len(page.GetEntries()) == 0 {
			return page, false, err
		}
		last := page.Entries[len(page.Entries)-1].Upload
		q.KeyMarker, q.UploadIdMarker = last.Key, last.Id
		return page, page.Truncated, nil
	}
	return rows(pages(q, next), (*metapb.ListUploadsAnswer).GetEntries)
}

// Parts iterates over the parts of the multipart upload that q names.
func Parts(ctx context.Context, read ReadFunc, q *metapb.ListPartsQuery) iter.Seq2[*metapb.PartRow, error] {
	next := func(q *metapb.ListPartsQuery) (*metapb.ListPartsAnswer, bool, error) {
		a, err := read(ctx, &metapb.Query{Q: &metapb.Query_ListParts{ListParts: q}})
		page := a.GetListParts()
		if err != nil || len(page.GetParts()) == 0 {
			return page, false, err
		}
		q.After = page.Parts[len(page.Parts)-1].Number
		return page, page.Truncated, nil
	}
	return rows(pages(q, next), (*metapb.ListPartsAnswer).GetParts)
}

// IdleUpload is a multipart upload that has received no part for some time.
type IdleUpload struct {
	Bucket *metapb.BucketRow
	Upload *metapb.UploadRow
}

// IdleUploads iterates over the uploads that began, and received their last part, before the Unix
// time beforeMs. It leaves out those of imports and of read-only buckets, which no client can
// abort.
func IdleUploads(ctx context.Context, read ReadFunc, beforeMs int64) iter.Seq2[*IdleUpload, error] {
	return func(yield func(*IdleUpload, error) bool) {
		for b, err := range Buckets(ctx, read, &metapb.ListBucketsQuery{Limit: uploadsPage}) {
			if err != nil {
				yield(nil, err)
				return
			}
			if object.ReadOnly(b) == "" && !yieldIdleUploads(ctx, read, b, beforeMs, yield) {
				return
			}
		}
	}
}

// yieldIdleUploads yields the idle uploads of one bucket, and reports whether to continue.
func yieldIdleUploads(ctx context.Context, read ReadFunc, b *metapb.BucketRow, beforeMs int64, yield func(*IdleUpload, error) bool) bool {
	for e, err := range Uploads(ctx, read, &metapb.ListUploadsQuery{Bucket: b.Name, Limit: uploadsPage}) {
		if errs.Is(err, errs.NoSuchBucket) {
			return true
		}
		if err != nil {
			yield(nil, err)
			return false
		}
		switch idle, err := isIdle(ctx, read, b.Name, e.Upload, beforeMs); {
		case errs.Is(err, errs.NoSuchBucket), errs.Is(err, errs.NoSuchUpload): // removed during the scan
		case err != nil:
			yield(nil, err)
			return false
		case idle && !yield(&IdleUpload{b, e.Upload}, nil):
			return false
		}
	}
	return true
}

func isIdle(ctx context.Context, read ReadFunc, bucket string, u *metapb.UploadRow, beforeMs int64) (bool, error) {
	if u.Imported || u.InitiatedMs >= beforeMs {
		return false, nil
	}
	for part, err := range Parts(ctx, read, &metapb.ListPartsQuery{Bucket: bucket, Key: u.Key, UploadId: u.Id, Limit: uploadsPage}) {
		if err != nil || part.ModifiedMs >= beforeMs {
			return false, err
		}
	}
	return true, nil
}
