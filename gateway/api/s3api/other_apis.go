package s3api

import (
	"strings"

	"minikv/gateway/s3"
	"minikv/internal/errs"
)

// This file refuses requests that reach the S3 API although they are meant for another API.
// Requests for S3 Control and MinIO's admin API are logged under their own operation names.

const (
	controlPrefix    = "/v20180820/"
	controlOperation = "S3Control"
	minioAdminPrefix = "/minio/admin/"
	minioKMSPrefix   = "/minio/kms/v1/"
)

// refuseControlAPI refuses requests for the S3 Control API with the error that AWS returns where
// that API is unavailable. Terraform first requests a bucket's tags from S3 Control, and falls back
// to GetBucketTagging only on this error code and format.
func (c *call) refuseControlAPI() error {
	if c.Get("X-Amz-Account-Id") == "" || !strings.HasPrefix(c.target.RawPath, controlPrefix) {
		return nil
	}
	c.op, c.Operation = nil, controlOperation
	return s3.NewError(s3.CodeMethodNotAllowed, "S3 Control is not implemented. For bucket tags, use GetBucketTagging and PutBucketTagging.")
}

// refuseMisroutedMinIOAdmin returns a helpful error for a MinIO admin request that reached the S3
// API because of its kind of signature, or is about the KMS. It returns nil if a bucket named
// minio exists, since the request may address that bucket.
func (c *call) refuseMisroutedMinIOAdmin() error {
	isKMS := strings.HasPrefix(c.target.RawPath, minioKMSPrefix)
	isAdmin := isKMS || strings.HasPrefix(c.target.RawPath, minioAdminPrefix)
	if c.target.VirtualHost || !isAdmin {
		return nil
	}
	bucket, _, err := c.target.Names()
	if err != nil || !errs.Is(c.s.requireBucket(c, bucket), errs.NoSuchBucket) {
		return nil
	}
	c.op, c.Operation = nil, "MinIOAdmin"
	if isKMS {
		return s3.Errorf(s3.CodeNotImplemented, "MinIO's KMS API is not implemented. Use minikv kms.")
	}
	return s3.Errorf(s3.CodeNotImplemented, "The bucket minio does not exist. Requests to MinIO's admin API need a signature of version 4 in the Authorization header.")
}

// refuseMinIOReplication refuses a request from MinIO's bucket replication, which dictates the
// version ID of the object.
func (c *call) refuseMinIOReplication() error {
	const header = "X-Minio-Source-Replication-Request"
	if !c.query.Has("versionId") || len(c.Headers[header]) == 0 {
		return nil
	}
	return s3.NewError(s3.CodeNotImplemented, "minikv cannot be the target of MinIO's replication. To copy from MinIO while it serves, run minikv import --follow.")
}
