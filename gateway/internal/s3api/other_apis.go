package s3api

import (
	"strings"

	"minikv/gateway/s3"
	"minikv/internal/errs"
)

// This file refuses requests that reach the S3 API although they are meant for another API. Each is
// logged under a name of its own, since it is no S3 operation.

const (
	controlPrefix    = "/v20180820/"
	controlOperation = "S3Control"
	minioAdminPrefix = "/minio/admin/"
)

// refuseControlAPI refuses requests of S3 Control, AWS's API beside S3, as AWS does where it has
// none. Terraform asks there first for the tags of a bucket, and goes on with GetBucketTagging when
// it hears this code in this form.
func (c *call) refuseControlAPI() error {
	if c.Get("X-Amz-Account-Id") == "" || !strings.HasPrefix(c.target.RawPath, controlPrefix) {
		return nil
	}
	c.op, c.Operation = nil, controlOperation
	return s3.NewError(s3.CodeMethodNotAllowed, "S3 Control is not implemented. For bucket tags, use GetBucketTagging and PutBucketTagging.")
}

// refuseMisroutedMinIOAdmin tells clients of the admin API that sign for a region what is wrong,
// unless there is a bucket that they mean.
func (c *call) refuseMisroutedMinIOAdmin() error {
	if c.target.VirtualHost || !strings.HasPrefix(c.target.RawPath, minioAdminPrefix) {
		return nil
	}
	bucket, _, err := c.target.Names()
	if err == nil {
		err = c.s.requireBucket(c, bucket)
	}
	if !errs.Is(err, errs.NoSuchBucket) {
		return nil
	}
	c.op, c.Operation = nil, "MinIOAdmin"
	return s3.Errorf(s3.CodeNotImplemented, "The bucket minio does not exist. Requests to MinIO's admin API must be signed with an empty region.")
}

// refuseMinIOReplication refuses a request of MinIO's bucket replication, which dictates the
// version id.
func (c *call) refuseMinIOReplication() error {
	const header = "X-Minio-Source-Replication-Request"
	if !c.query.Has("versionId") || len(c.Headers[header]) == 0 {
		return nil
	}
	return s3.NewError(s3.CodeNotImplemented, "minikv cannot be the target of MinIO's replication. To copy from MinIO while it serves, run minikv import --follow.")
}
