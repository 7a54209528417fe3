package s3api

import (
	"minikv/gateway/s3"
	"minikv/internal/errs"
	"minikv/internal/object"
)

// aliasOperations are those that an alias, the read-only view of a past moment, answers.
var aliasOperations = map[string]bool{
	"GetObject": true, "HeadObject": true, "GetObjectAttributes": true, "GetObjectTagging": true,
	"ListObjects": true, "ListObjectsV2": true, "HeadBucket": true, "GetBucketLocation": true,
}

func isAlias(name string) bool {
	_, _, ok := object.CutAlias(name)
	return ok
}

// aliasNames is Target.Names for a request to an alias.
func (c *call) aliasNames() (bucket object.Bucket, key object.Key, err error) {
	if !aliasOperations[c.op.Name] {
		return "", "", s3.NewError(s3.CodeMethodNotAllowed, "A past moment of a bucket is read-only: it only lists and returns objects.").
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
