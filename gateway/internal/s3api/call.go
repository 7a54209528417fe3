package s3api

import (
	"cmp"

	"minikv/gateway/audit"
	"minikv/gateway/internal/s3port"
	"minikv/gateway/s3"
	"minikv/internal/object"
)

// call is one request on its way, and its http.ResponseWriter. Not for concurrent use.
type call struct {
	s3port.Call
	s *Server

	// Filled in by Handle, in this order.
	target  s3.Target
	query   s3.Query
	op      *s3.Operation
	form    *s3.Form // nil: the request is no form upload
	bucket  object.Bucket
	key     object.Key
	version string // versionId, as sent
	region  string // of the bucket, once it was read

	locationConstraint   string   // where a new bucket is to be, as sent
	sentTags             []s3.Tag // that came in the body
	tagsRead, tagsNeeded bool     // asked: by a condition, before they were read
	sentLock             *s3.ObjectLock
	lockNeeded           bool
	customerMD5          string // of the key that the client brought

	// For access logs.
	website         bool
	objectSizeKnown bool // objectSize is known
	objectSize      uint64
	deleted         []s3.DeleteResult // of a bulk delete

	corsDecided bool
}

// Finish implements request.Handler.
func (c *call) Finish() {
	c.Call.Finish()
	if c.op != nil {
		c.Operation = c.op.Name
	}
	c.Operation = cmp.Or(c.Operation, "unknown")
}

// Names implements request.Handler.
func (c *call) Names() (bucket, key string) { return c.target.Bucket, c.target.Key }

// Describe implements request.Handler.
func (c *call) Describe(r audit.Record) audit.Record {
	r.Version = c.version
	if c.op != nil {
		r.Operation, r.Action = c.op.Name, string(c.op.Action)
	}
	if from, err := s3.ParseCopySource(c.Get("X-Amz-Copy-Source")); err == nil {
		r.Source = string(from.Bucket) + "/" + string(from.Key)
	}
	if r.Operation == "RenameObject" {
		if from, err := s3.ParseRename(c.bucket, c.key, c.Headers); err == nil {
			r.Source = string(c.bucket) + "/" + string(from.Sources[0])
		}
	}
	return r
}
