package s3api

import (
	"cmp"

	"minikv/gateway/s3"
	"minikv/gateway/server/audit"
	"minikv/gateway/server/s3port"
	"minikv/internal/object"
)

// call holds the state of one S3 request, and is its http.ResponseWriter. It is not safe for
// concurrent use.
type call struct {
	s3port.Call
	s *Server

	// Handle fills in the following fields as it parses the request.
	target  s3.Target
	query   s3.Query
	op      *s3.Operation
	form    *s3.Form // nil unless the request is a form upload
	bucket  object.Bucket
	key     object.Key
	version string // the versionId query parameter
	region  string // the bucket's region, set once its row has been read

	// These are set if the key, or the source of a copy or a rename, was sent with a leading slash
	// that its bucket drops.
	targetDropsSlashes, sourceDropsSlashes bool

	// The following fields hold request values for policy conditions. Tags and locks that arrive in
	// the body are read only after a first authorization. If that needed them, tagsNeeded or
	// lockNeeded is set, and the request is authorized again.
	locationConstraint   string
	sentTags             []s3.Tag // the tags from the request body
	tagsRead, tagsNeeded bool
	// sentLock is the retention or legal hold from the request body.
	sentLock    *s3.ObjectLock
	lockNeeded  bool
	customerMD5 string // MD5 of the request's SSE-C key, which the response echoes

	noneMatch s3.Match // see adaptNoneMatch

	// The following fields are for the access log.
	website         bool
	objectSizeKnown bool
	objectSize      uint64
	deleted         []s3.DeleteResult // the results of DeleteObjects

	// corsDecided is true once the CORS rules have been evaluated.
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
	if from, err := c.parseCopySource(); err == nil {
		r.Source = string(from.Bucket) + "/" + string(from.Key)
	}
	if r.Operation == "RenameObject" {
		if from, err := c.parseRename(); err == nil {
			r.Source = string(c.bucket) + "/" + string(from.Sources[0])
		}
	}
	return r
}
