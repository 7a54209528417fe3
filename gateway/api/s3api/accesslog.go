package s3api

import (
	"net/http"
	"strings"
	"unicode"

	"minikv/gateway/server/accesslog"
	"minikv/internal/object"
)

// LogAccess implements request.Handler.
func (c *call) LogAccess() {
	if c.Port.AccessLog == nil || c.target.Bucket == "" {
		return
	}
	if c.Terms.Owner == "" {
		if validBucketName(c.target.Bucket) {
			e := c.accessLogEntry()
			c.Port.AccessLog.Find(&e)
		}
		return
	}
	if c.Terms.Logging.Bucket != "" {
		e := c.accessLogEntry()
		c.Port.AccessLog.Add(c.Terms.Logging, &e)
		c.logDeletedKeys(e)
	}
	// A copy also appears as a read in the log of its source bucket.
	if to := c.SourceTerms.Logging; to.Bucket != "" {
		e := c.accessLogEntry()
		e.Operation += "_GET"
		e.Owner = c.SourceTerms.Owner
		e.Version = ""
		e.Size = -1
		if src, err := c.parseCopySource(); err == nil {
			e.Bucket = object.BucketOf(string(src.Bucket))
			e.Key, e.Version = string(src.Key), src.VersionID
		}
		c.Port.AccessLog.Add(to, &e)
	}
}

// logDeletedKeys adds an access log line for each key of a DeleteObjects request.
func (c *call) logDeletedKeys(e accesslog.Entry) {
	e.Operation, e.Sent = "BATCH.DELETE.OBJECT", 0
	for i := range c.deleted {
		d := &c.deleted[i]
		e.Key, e.Version = d.Key, d.VersionID
		e.Status, e.Code = http.StatusNoContent, ""
		if d.Err != nil {
			e.Status, e.Code = d.Err.Status, string(d.Err.Code)
		}
		c.Port.AccessLog.Add(c.Terms.Logging, &e)
	}
}

func (c *call) accessLogEntry() accesslog.Entry {
	e := c.AccessEntry()
	e.Bucket = object.BucketOf(e.Bucket)
	e.Operation = c.logName()
	e.HostID = c.Port.HostID()
	if c.objectSizeKnown {
		e.Size = int64(c.objectSize)
	}
	// The turnaround time starts at the request's last byte, and that time is known only for a request
	// without a body.
	if c.In == 0 {
		e.Thought = c.FirstByte
	}
	return e
}

// logNames holds the resource names that access logs use for operations whose name cannot be
// derived from their query key.
var logNames = map[string]string{
	"ListObjects": "BUCKET", "ListObjectsV2": "BUCKET", "ListObjectVersions": "BUCKETVERSIONS",
	"DeleteObjects": "MULTI_OBJECT_DELETE", "UploadPart": "PART", "UploadPartCopy": "PART",
	"CompleteMultipartUpload": "UPLOAD", "AbortMultipartUpload": "UPLOAD", "ListParts": "UPLOAD",
	"GetBucketLogging": "LOGGING_STATUS", "PutBucketLogging": "LOGGING_STATUS",
	"GetBucketPolicy": "BUCKETPOLICY", "PutBucketPolicy": "BUCKETPOLICY", "DeleteBucketPolicy": "BUCKETPOLICY",
	"GetObjectTagging": "OBJECT_TAGGING", "PutObjectTagging": "OBJECT_TAGGING", "DeleteObjectTagging": "OBJECT_TAGGING",
	"GetObjectLockConfiguration": "OBJECT_LOCK_CONFIGURATION", "PutObjectLockConfiguration": "OBJECT_LOCK_CONFIGURATION",
	"GetObjectAttributes": "OBJECT_ATTRIBUTES",
}

// logName returns the request's operation name for access logs, such as REST.GET.OBJECT for
// GetObject.
func (c *call) logName() string {
	method, resource := c.HTTP.Method, "BUCKET"
	switch {
	case method == http.MethodOptions && !c.website:
		resource = "PREFLIGHT"
	case c.target.Key != "" || c.website:
		resource = "OBJECT"
	}
	if c.op != nil {
		if c.op.Query != "" {
			resource = upperSnakeCase(c.op.Query)
		}
		if name := logNames[c.op.Name]; name != "" {
			resource = name
		}
		if c.op.Name == "CopyObject" || c.op.Name == "UploadPartCopy" {
			method = "COPY"
		}
	}
	port := "REST"
	if c.website {
		port = "WEBSITE"
	}
	return port + "." + method + "." + resource
}

// upperSnakeCase converts a query key such as publicAccessBlock to PUBLIC_ACCESS_BLOCK.
func upperSnakeCase(query string) string {
	var b strings.Builder
	for _, r := range query {
		if unicode.IsUpper(r) {
			b.WriteByte('_')
		}
		b.WriteRune(unicode.ToUpper(r))
	}
	return strings.ReplaceAll(b.String(), "-", "_")
}
