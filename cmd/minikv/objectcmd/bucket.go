package objectcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"minikv/internal/client/s3client"
)

// Bucket returns the client of a bucket.
func (s *Store) Bucket(name string) *s3client.Bucket { return s.bucket(name) }

// BucketOptions are the settings of a new bucket.
type BucketOptions struct {
	Versioning, ObjectLock bool
	Quota                  int64 // in bytes; 0 for none
}

// ErrBucketExists is returned by MakeBucket for a bucket that the caller can already use.
var ErrBucketExists = errors.New("the bucket exists already; choose another name, or add --ignore-existing")

// MakeBucket creates a bucket.
func (s *Store) MakeBucket(ctx context.Context, name string, o BucketOptions) error {
	// Creating one's own bucket again succeeds in us-east-1, and resets its ACL.
	switch _, err := s.bucket(name).List(s3client.ListOptions{PageSize: 1}).Page(ctx); {
	case err == nil:
		return ErrBucketExists
	case s3client.Code(err) == "AccessDenied":
		return fmt.Errorf("the name belongs to a bucket that you may not list: %w", err)
	case s3client.Code(err) != "NoSuchBucket":
		return err
	}
	_, err := s.client.SDK.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: &name, ObjectLockEnabledForBucket: &o.ObjectLock})
	if s3client.Code(err) == "BucketAlreadyOwnedByYou" {
		return ErrBucketExists
	}
	if err != nil {
		return err
	}
	if o.Quota > 0 {
		if err := s.callQuota(ctx, http.MethodPut, "set-bucket-quota", name, &bucketQuota{o.Quota}); err != nil {
			return fmt.Errorf("the bucket was created without the requested settings; minikv usage shows its quota: %w", err)
		}
	}
	if !o.Versioning {
		return nil
	}
	enabled := &types.VersioningConfiguration{Status: types.BucketVersioningStatusEnabled}
	in := &s3.PutBucketVersioningInput{Bucket: &name, VersioningConfiguration: enabled}
	if _, err := s.client.SDK.PutBucketVersioning(ctx, in); err != nil {
		return fmt.Errorf("the bucket was created, but without versioning: %w", err)
	}
	return nil
}

// BucketInfo describes a bucket. A setting that the caller may not read is "unknown".
type BucketInfo struct {
	Bucket     string `json:"bucket"`
	Versioning string `json:"versioning"`  // off, enabled or suspended
	ObjectLock string `json:"object_lock"` // off or enabled
}

// StatBucket describes a bucket.
func (s *Store) StatBucket(ctx context.Context, name string) (*BucketInfo, error) {
	b := s.bucket(name)
	_, failed := b.List(s3client.ListOptions{PageSize: 1}).Page(ctx)
	if failed != nil {
		return nil, failed
	}
	setting := func(subresource, root string) string {
		var doc struct{ Status, ObjectLockEnabled string }
		if err := b.Properties(s3client.Entry{}, nil).Decode(ctx, subresource, root, &doc); err != nil {
			failure := ignoreDenied(err)
			failed = cmp.Or(failed, failure)
			return "unknown"
		}
		return strings.ToLower(cmp.Or(doc.Status, doc.ObjectLockEnabled, "off"))
	}
	info := &BucketInfo{name, setting("versioning", "VersioningConfiguration"), setting("object-lock", "ObjectLockConfiguration")}
	return info, failed
}

// CheckBucket returns an error if an existing bucket lacks a setting that o turns on.
func (s *Store) CheckBucket(ctx context.Context, name string, o BucketOptions) error {
	if o == (BucketOptions{}) {
		return nil
	}
	if err := s.checkQuota(ctx, name, o.Quota); err != nil {
		return err
	}
	b, err := s.StatBucket(ctx, name)
	if err != nil {
		return err
	}
	lacksVersioning := o.Versioning && b.Versioning != "enabled"
	lacksLock := o.ObjectLock && b.ObjectLock != "enabled"
	if lacksVersioning || lacksLock {
		return fmt.Errorf("the bucket exists with versioning %s and object lock %s; change that with minikv bucket or in the console", b.Versioning, b.ObjectLock)
	}
	return nil
}

// checkQuota returns an error unless a bucket has a size quota of want bytes, or want is 0.
func (s *Store) checkQuota(ctx context.Context, name string, want int64) error {
	if want == 0 {
		return nil
	}
	var has bucketQuota
	if err := s.callQuota(ctx, http.MethodGet, "get-bucket-quota", name, &has); err != nil || has.Size == want {
		return err
	}
	return errors.New("the bucket exists with another quota, or none; change that with minikv quota set")
}

type bucketQuota struct {
	Size int64 `json:"size"`
}

// callQuota writes or reads a quota through MinIO's admin API, which the S3 port serves.
func (s *Store) callQuota(ctx context.Context, method, call, bucket string, quota *bucketQuota) error {
	q := s3client.Request{Method: method, Bucket: "minio", Key: "admin/v3/" + call, Query: url.Values{"bucket": {bucket}}}
	if method == http.MethodPut {
		q.Body = fmt.Sprintf(`{"size":%d}`, quota.Size)
	}
	resp, err := s.client.Send(ctx, q)
	if status := s3client.Status(err); status != 0 { // This API's errors are not S3's documents.
		return statusError{status, call + " was answered with " + http.StatusText(status)}
	}
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if method == http.MethodPut {
		return nil
	}
	return json.NewDecoder(resp.Body).Decode(quota)
}
