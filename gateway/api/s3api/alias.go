package s3api

import (
	"net/http"

	"minikv/gateway/bucketconfig"
	"minikv/gateway/s3"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// aliasOperations are the operations on objects and listings that an alias supports. An alias is a
// read-only view of a bucket at a past moment.
var aliasOperations = map[string]bool{
	"GetObject": true, "HeadObject": true, "GetObjectAttributes": true, "GetObjectTagging": true,
	"ListObjects": true, "ListObjectsV2": true, "HeadBucket": true, "GetBucketLocation": true,
}

// aliasSettings are the operations that read an alias's configuration, in addition to those with
// State s3.Document.
var aliasSettings = map[string]bool{
	"GetBucketAcl": true, "GetBucketPolicyStatus": true, "GetBucketVersioning": true, "GetObjectLockConfiguration": true,
}

func isAlias(name string) bool {
	_, _, ok := object.CutAlias(name)
	return ok
}

// aliasNames is like s3.Target.Names for a request to an alias. It also refuses operations that
// aliases do not support.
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

// missingAlias returns a NoSuchBucket error that explains why the alias does not exist, for example
// because its moment is older than the bucket's history.
func (c *call) missingAlias(err error) *s3.Error {
	return s3.Errorf(s3.CodeNoSuchBucket, "The specified bucket does not exist: %s.", errs.Message(err)).With("BucketName", string(c.bucket))
}

// readDocuments authorizes the request and returns the bucket's documents. For an alias, it returns
// the documents as of the alias's moment.
func (c *call) readDocuments() (set bucketconfig.Set, err error) {
	if isAlias(string(c.bucket)) {
		_, set, err = c.s.objects.PastConfig(c.HTTP.Context(), c.ask())
		return set, err
	}
	return c.s.objects.Documents(c.HTTP.Context(), c.ask())
}

// readConfigRow authorizes the request and returns the bucket row, which holds the versioning and
// object lock settings. For an alias, it returns the row as of the alias's moment.
func (c *call) readConfigRow() (row *metapb.BucketRow, err error) {
	if isAlias(string(c.bucket)) {
		row, _, err = c.s.objects.PastConfig(c.HTTP.Context(), c.ask())
		return row, err
	}
	return c.bucketRow()
}
