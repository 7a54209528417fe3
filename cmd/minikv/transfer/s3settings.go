package transfer

// This file creates buckets on an S3 server, and reads and writes their settings.

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"minikv/internal/client/s3client"
	"minikv/internal/minio/minioadmin"
	"minikv/internal/object"
)

// settingTimeout limits the time for writing one setting, which continues even if the run is
// interrupted.
const settingTimeout = 3 * time.Minute

func (s *S3) headBucket(ctx context.Context, bucket string) error {
	_, err := s.client.SDK.HeadBucket(ctx, &s3.HeadBucketInput{Bucket: &bucket}, s.client.At(ctx, bucket))
	return err
}

// Make creates a bucket. It succeeds if the caller already owns the bucket.
func (s *S3) Make(ctx context.Context, bucket string, like Bucket) error {
	_, err := s.client.SDK.CreateBucket(ctx, s.createInput(bucket, like))
	if s3client.Code(err) == "BucketAlreadyOwnedByYou" {
		err = nil
	}
	if err != nil || !like.Versions || like.Lock {
		return err
	}
	return s.configure(ctx, bucket, propertyNamed(propertyVersioning), versioningDocument("Enabled"))
}

func (s *S3) createInput(bucket string, like Bucket) *s3.CreateBucketInput {
	in := &s3.CreateBucketInput{Bucket: &bucket}
	if like.Lock {
		in.ObjectLockEnabledForBucket = aws.Bool(true)
	}
	if region, _ := s3client.AWSHost(s.url.Hostname()); region != "" && region != s3client.RegionDefault {
		in.CreateBucketConfiguration = &types.CreateBucketConfiguration{LocationConstraint: types.BucketLocationConstraint(region)}
	}
	return in
}

func (s *S3) setting(ctx context.Context, bucket string, prop *property) (text string, err error) {
	of := prop.setting
	switch {
	case s.lacks(prop):
	case of.read != nil:
		text, err = of.read(s, ctx, bucket)
	default:
		var doc *element
		if doc, err = s.document(ctx, bucket, nil, of.query, of.root); err == nil {
			text = of.textOf(doc)
		}
	}
	switch code := s3client.Code(err); {
	case code == "NoSuchBucket":
		return "", err
	case errors.Is(err, errUnsupported), Status(err) == http.StatusNotFound, code == "XMinioAdminNoSuchQuotaConfiguration":
		return "", nil
	case err != nil || of.canonicalize(text) == "":
		return "", err
	}
	return text, nil
}

func (s *S3) configure(ctx context.Context, bucket string, prop *property, text string) error {
	of := prop.setting
	query := url.Values{of.query: {""}}
	switch {
	case s.lacks(prop):
		return errUnsupported
	case of.write != nil:
		return of.write(s, ctx, bucket, text)
	case text != "" && prop.name == propertyPolicy:
		return s.put(ctx, bucket, "", query, text, http.Header{object.CopiedPolicyHeader: {"true"}})
	case text != "":
		return s.put(ctx, bucket, "", query, text, nil)
	case of.reset != "":
		return s.put(ctx, bucket, "", query, of.reset, nil)
	}
	_, err := s.bucket(bucket).Change(ctx, s3client.Request{Method: http.MethodDelete, Query: query})
	return err
}

// quota is a bucket quota in the format of MinIO's admin API. Only minikv supports the Objects
// field.
type quota struct {
	Quota   uint64 `json:"quota"`
	Size    uint64 `json:"size,omitempty"`
	Objects uint64 `json:"objects"`
	Type    string `json:"quotatype,omitempty"`
}

func (s *S3) readQuota(ctx context.Context, bucket string) (string, error) {
	var q quota
	err := s.admin(ctx, minioadmin.Call{Method: http.MethodGet, Path: "get-bucket-quota", Query: url.Values{"bucket": {bucket}}}, &q)
	return q.document(), err
}

// document returns the quota as the text of a setting, or "" if it limits nothing.
func (q quota) document() string {
	if q.Quota+q.Size+q.Objects == 0 {
		return ""
	}
	text, _ := json.Marshal(quota{Quota: max(q.Quota, q.Size), Objects: q.Objects, Type: "hard"}) // This cannot fail.
	return string(text)
}

func (s *S3) writeQuota(ctx context.Context, bucket, text string) error {
	var body any = []byte(text)
	if text == "" {
		body = quota{}
	}
	call := minioadmin.Call{Method: http.MethodPut, Path: "set-bucket-quota", Query: url.Values{"bucket": {bucket}}, Body: body}
	return s.admin(ctx, call, nil)
}

const storageRulesPath = "minikv-storage-rules"

func (s *S3) readStorageRules(ctx context.Context, bucket string) (string, error) {
	var text []byte
	err := s.admin(ctx, minioadmin.Call{Method: http.MethodGet, Path: storageRulesPath, Query: url.Values{"bucket": {bucket}}}, &text)
	switch {
	// Older minikv releases do not report storage rules, and reading them requires credentials.
	case Status(err) == http.StatusNotImplemented, errors.Is(err, errNoCredentials):
		return "", errUnsupported
	case err != nil || string(text) == "[]":
		return "", err
	}
	return string(text), nil
}

func (s *S3) writeStorageRules(ctx context.Context, bucket, text string) error {
	body := []byte(cmp.Or(text, "[]"))
	call := minioadmin.Call{Method: http.MethodPut, Path: storageRulesPath, Query: url.Values{"bucket": {bucket}}, Body: body}
	return s.admin(ctx, call, nil)
}
