package objectcmd

import (
	"context"
	"fmt"
	"net/url"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"minikv/internal/client/s3client"
)

// Unfinished is a multipart upload that has been neither completed nor aborted.
type Unfinished struct {
	Bucket   string    `json:"bucket"`
	Key      string    `json:"key"`
	UploadID string    `json:"upload_id"`
	Began    time.Time `json:"began"`
	Size     int64     `json:"size"` // of its parts; only ListUnfinished sets it
}

// Path returns the object that the upload would create.
func (u Unfinished) Path() Path { return Path{Bucket: u.Bucket, Key: u.Key} }

// ListUnfinished calls do for the incomplete uploads whose keys begin with p.Key.
func (s *Store) ListUnfinished(ctx context.Context, p Path, do func(Unfinished) error) error {
	return s.eachUnfinished(ctx, p, func(u Unfinished) error {
		pages := s3.NewListPartsPaginator(s.client.SDK, &s3.ListPartsInput{Bucket: &u.Bucket, Key: &u.Key, UploadId: &u.UploadID})
		for pages.HasMorePages() {
			page, err := pages.NextPage(ctx)
			if s3client.Code(err) == "NoSuchUpload" { // It has ended since the listing.
				return nil
			}
			if err != nil {
				return err
			}
			for _, part := range page.Parts {
				u.Size += aws.ToInt64(part.Size)
			}
		}
		return do(u)
	})
}

func (s *Store) eachUnfinished(ctx context.Context, p Path, do func(Unfinished) error) error {
	in := &s3.ListMultipartUploadsInput{Bucket: &p.Bucket, Prefix: &p.Key, EncodingType: types.EncodingTypeUrl}
	for {
		page, err := s.client.SDK.ListMultipartUploads(ctx, in)
		if err != nil {
			return err
		}
		for _, listed := range page.Uploads {
			u := Unfinished{Bucket: p.Bucket, UploadID: aws.ToString(listed.UploadId), Began: aws.ToTime(listed.Initiated)}
			if u.Key, err = url.QueryUnescape(aws.ToString(listed.Key)); err != nil {
				return err
			}
			if err := do(u); err != nil {
				return err
			}
			in.KeyMarker, in.UploadIdMarker = &u.Key, listed.UploadId
		}
		if !aws.ToBool(page.IsTruncated) {
			return nil
		}
		if len(page.Uploads) == 0 {
			return fmt.Errorf("%w: the listing of uploads does not continue", s3client.ErrGarbled)
		}
	}
}

// AbortUnfinished aborts the incomplete uploads of keys or, if recursive is set, those in folders
// that pass filter. Soft delete does not keep their parts, so a recursive run needs consent.
func (r *Run) AbortUnfinished(ctx context.Context, paths []Path, recursive bool, filter Filter) error {
	var items []Result
	var count int64
	for _, p := range paths {
		found, err := r.findUnfinished(ctx, p, recursive, filter)
		if err != nil {
			items = append(items, Result{Source: p, Err: err})
			continue
		}
		items, count = append(items, found...), count+int64(len(found))
	}
	err := r.checkDeletions(count)
	if recursive {
		err = r.consent(ctx, count, "This aborts incomplete uploads (%d), also any that a client is still sending.", count)
	}
	if err != nil {
		return err
	}
	return r.each(ctx, r.abortUnfinished, planOf(items))
}

func (r *Run) findUnfinished(ctx context.Context, p Path, recursive bool, filter Filter) (found []Result, _ error) {
	if recursive {
		p = p.folder()
	} else if p.isFolder() {
		return nil, errFolder
	}
	err := r.eachUnfinished(ctx, p, func(u Unfinished) error {
		if u.Key == p.Key || (recursive && !filter.excludes(u.Key[len(p.Key):])) {
			found = append(found, Result{Source: u.Path(), UploadID: u.UploadID})
		}
		return nil
	})
	if err == nil && len(found) == 0 && !recursive {
		return nil, notFound("the key has no incomplete upload")
	}
	return found, err
}

func (r *Run) abortUnfinished(ctx context.Context, item *Result) error {
	if r.DryRun {
		return nil
	}
	in := &s3.AbortMultipartUploadInput{Bucket: &item.Source.Bucket, Key: &item.Source.Key, UploadId: &item.UploadID}
	_, err := r.client.SDK.AbortMultipartUpload(ctx, in)
	return err
}
