package s3api

import (
	"net/http"

	"minikv/gateway/documents"
	"minikv/gateway/s3"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// aliasOperations are those that an alias, the read-only view of a past moment, answers.
var aliasOperations = map[string]bool{
	"GetObject": true, "HeadObject": true, "GetObjectAttributes": true, "GetObjectTagging": true,
	"ListObjects": true, "ListObjectsV2": true, "HeadBucket": true, "GetBucketLocation": true,
}

// aliasSettings are the operations besides those of documents that read the configuration of an
// alias.
var aliasSettings = map[string]bool{
	"GetBucketAcl": true, "GetBucketPolicyStatus": true, "GetBucketVersioning": true, "GetObjectLockConfiguration": true,
}

func isAlias(name string) bool {
	_, _, ok := object.CutAlias(name)
	return ok
}

// aliasNames is Target.Names for a request to an alias.
func (c *call) aliasNames() (bucket object.Bucket, key object.Key, err error) {
	readsDocument := c.op.State == s3.Document && c.op.Method == http.MethodGet
	if !aliasOperations[c.op.Name] && !aliasSettings[c.op.Name] && !readsDocument {
		return "", "", s3.NewError(s3.CodeMethodNotAllowed, "A past moment of a bucket is read-only: it only returns its objects and its configuration.").
			With("Method", c.HTTP.Method)
	}
	if c.target.Level == s3.LevelObject {
		key, err = s3.CheckKey(c.target.Key)
	}
	return object.Bucket(c.target.Bucket), key, err
}

// missingAlias says why an alias does not exist, such as the oldest time that is kept.
func (c *call) missingAlias(err error) *s3.Error {
	return s3.Errorf(s3.CodeNoSuchBucket, "The specified bucket does not exist: %s.", errs.Message(err)).With("BucketName", string(c.bucket))
}

// readDocuments returns the documents that a request reads: of an alias, those of its moment.
func (c *call) readDocuments() (set documents.Set, err error) {
	if isAlias(string(c.bucket)) {
		_, set, err = c.s.objects.PastConfig(c.HTTP.Context(), c.ask())
		return set, err
	}
	return c.s.objects.Documents(c.HTTP.Context(), c.ask())
}

// readConfigRow is readDocuments for versioning and object lock.
func (c *call) readConfigRow() (row *metapb.BucketRow, err error) {
	if isAlias(string(c.bucket)) {
		row, _, err = c.s.objects.PastConfig(c.HTTP.Context(), c.ask())
		return row, err
	}
	return c.bucketRow()
}
