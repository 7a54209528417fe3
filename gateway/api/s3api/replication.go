package s3api

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"minikv/gateway/bucketconfig"
	"minikv/gateway/replication"
	"minikv/gateway/s3"
	"minikv/gateway/server/s3port"
	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// replicationBodyMax limits the size of a replication configuration, and fits 1,000 short rules.
// The metadata cannot store a larger document.
const replicationBodyMax = 256 << 10

var errNoReplication = errs.E("s3api", errs.Unsupported, "This server does not replicate buckets.")

// setReplication implements PutBucketReplication and DeleteBucketReplication.
func (c *call) setReplication() error {
	authorize := func() (*metapb.BucketRow, error) {
		permit, err := c.allow()
		return permit.Bucket(), err
	}
	// The caller is authorized before the body is read, and again for each attempt of SetRules.
	if _, err := authorize(); err != nil {
		return err
	}
	var rules *bucketconfig.Replication // nil removes the configuration
	if c.HTTP.Method == http.MethodPut {
		body, err := c.readXML(replicationBodyMax)
		if err != nil {
			return err
		}
		if rules, err = bucketconfig.ParseReplication(body); err != nil {
			return err
		}
	}
	if c.Port.Replication != nil {
		ctx := c.WithRequester(c.HTTP.Context(), ops.RightSetBucketTarget)
		if err := c.Port.Replication.SetRules(ctx, authorize, rules); err != nil {
			return err
		}
	} else if rules != nil {
		return errNoReplication
	}
	status := c.op.Status()
	if strings.Contains(c.HTTP.UserAgent(), " minio-go/") { // minio-go treats a 204 response to this DELETE as an error.
		status = http.StatusOK
	}
	c.SendEmpty(status)
	return nil
}

// checkReplicationSource refuses a request from another bucket's replication if b must not receive
// replicas. See replication.CheckSource.
func (c *call) checkReplicationSource(b *metapb.BucketRow) error {
	if source := c.Headers[replication.SourceHeader]; len(source) > 0 {
		return replication.CheckSource(b, source[0])
	}
	return nil
}

// minioReplication lists the operations that MinIO adds to S3 for `mc replicate`. Their query keys
// select them.
var minioReplication = []*s3.Operation{
	{Name: "GetBucketReplicationMetrics", Method: http.MethodGet, Level: s3.LevelBucket, State: s3.Supported, Query: "replication-metrics", Action: "s3:GetReplicationConfiguration"},
	{Name: "GetBucketReplicationResync", Method: http.MethodGet, Level: s3.LevelBucket, State: s3.Supported, Query: "replication-reset-status", Action: "s3:GetReplicationConfiguration"},
	{Name: "PutBucketReplicationResync", Method: http.MethodPut, Level: s3.LevelBucket, State: s3.Supported, Query: "replication-reset", Action: "s3:PutReplicationConfiguration"},
}

// MinIOOperations returns the operations that MinIO adds to S3.
func MinIOOperations() []*s3.Operation {
	return append(slices.Clone(minioReplication), listenOperation)
}

// routeReplication returns the operation in minioReplication that matches the request. If none
// matches, it returns op and err unchanged.
func (c *call) routeReplication(op *s3.Operation, err error) (*s3.Operation, error) {
	if c.target.Level == s3.LevelBucket && len(c.query) > 0 {
		for _, own := range minioReplication {
			if c.HTTP.Method == own.Method && c.query.Has(own.Query) {
				return own, nil
			}
		}
	}
	return op, err
}

// serveMinIOReplication implements the operations in minioReplication, which respond with JSON.
func (c *call) serveMinIOReplication() error {
	b, err := c.bucketRow()
	switch {
	case err != nil:
		return err
	case !b.Replicates:
		return s3.NewError(s3.CodeReplicationConfigurationNotFoundError, "").With("BucketName", b.Name)
	case c.Port.Replication == nil:
		return errNoReplication
	case c.query.Has("older-than"):
		return s3.NewError(s3.CodeNotImplemented, "A resync with older-than is not implemented: it compares all objects, and sends those that differ.")
	}
	scope := ops.ReplicationScope{Bucket: b.Name, Remote: c.query.Get("arn")}
	var status *ops.ReplicationAnswer
	if c.op.Writes() {
		status, err = c.Port.Replication.Resync(c.WithRequester(c.HTTP.Context(), ""), &ops.ReplicateResyncRequest{ReplicationScope: scope})
	} else {
		status, err = c.Port.Replication.Status(c.HTTP.Context(), &scope)
	}
	if err != nil {
		return replication.MinIOError(err)
	}
	answer := replication.MinIOResyncs(status.Replications)
	if c.op.Query == "replication-metrics" {
		answer = replication.MinIOMetrics(status.Replications, c.query.Get(c.op.Query) == "2")
	}
	text, err := json.Marshal(answer)
	if err == nil {
		c.SendAs(s3port.JSON, http.StatusOK, text)
	}
	return err
}
