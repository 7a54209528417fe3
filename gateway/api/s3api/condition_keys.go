package s3api

import (
	"cmp"
	"net/http"
	"strconv"
	"strings"

	"minikv/gateway/s3"
	"minikv/internal/policy"
)

// publishingOperations are the operations that put a new object at a key. The condition key
// s3:ObjectCreationOperation is true for them.
var publishingOperations = map[string]bool{"PutObject": true, "CopyObject": true, "CompleteMultipartUpload": true, "PostObject": true, "RenameObject": true}

// newObjectOperations are the operations whose headers describe a new object.
var newObjectOperations = map[string]bool{"PutObject": true, "CopyObject": true, "CreateMultipartUpload": true, "PostObject": true}

// usesConditionKey reports whether the operation acts on the parameter or header that a condition
// key comes from. Several operations share an IAM action, and a parameter that one of them ignores
// must not satisfy a condition. Examples are x-amz-acl in a rename and x-amz-copy-source in a form
// upload.
func (c *call) usesConditionKey(key string) bool {
	op := c.op.Name
	switch key {
	case "s3:prefix", "s3:delimiter", "s3:max-keys":
		return c.op.Level == s3.LevelBucket && strings.HasPrefix(op, "ListObject")
	case "s3:x-amz-copy-source":
		return op == "CopyObject" || op == "UploadPartCopy"
	case "s3:x-amz-metadata-directive", "s3:x-amz-object-annotation-directive":
		return op == "CopyObject"
	case "s3:x-amz-object-ownership", "s3:x-amz-bucket-namespace":
		return op == "CreateBucket"
	case "s3:if-match", "s3:if-none-match":
		// Every write either evaluates or refuses If-Match and If-None-Match.
		return c.HTTP.Method != http.MethodGet && c.HTTP.Method != http.MethodHead
	}
	name, _ := strings.CutPrefix(key, "s3:")
	switch {
	case !describesObject(name), newObjectOperations[op], c.continuesUpload():
		return true
	case name == "x-amz-acl", strings.HasPrefix(name, "x-amz-grant-"):
		return op == "PutObjectAcl" || op == "PutBucketAcl" || op == "CreateBucket"
	}
	return false
}

// continuesUpload reports whether the request addresses an existing multipart upload.
func (c *call) continuesUpload() bool { return c.op.Query == "uploadId" || c.op.Query2 == "uploadId" }

// conditionValues returns the request's values for a policy condition key, or nil if it has none.
// It returns policy.Settled for keys that are evaluated at another time, such as when a multipart
// upload began.
func (c *call) conditionValues(key string) []string {
	if !c.usesConditionKey(key) {
		return nil
	}
	switch key {
	case "s3:prefix", "s3:delimiter":
		if v, given := c.query.Lookup(key[len("s3:"):]); given {
			return []string{v}
		}
		return nil
	case "s3:max-keys":
		return c.maxKeys()
	// As on AWS, the key has no value if the request has no location constraint, even in the default
	// region.
	case "s3:locationconstraint":
		if c.locationConstraint == "" {
			return nil
		}
		return []string{c.locationConstraint}
	case "s3:objectcreationoperation":
		return []string{strconv.FormatBool(publishingOperations[c.op.Name])}
	case "s3:x-amz-copy-source":
		return c.copySourceNames()
	}
	if name, ok := strings.CutPrefix(key, "s3:object-lock-"); ok {
		return c.lockConditionValues(name)
	}
	if scope, name, ok := parseTagConditionKey(key); ok {
		return c.tagConditionValues(scope, name)
	}
	if c.continuesUpload() {
		if name, ok := strings.CutPrefix(key, "s3:"); ok && describesObject(name) && c.Get(http.CanonicalHeaderKey(name)) == "" {
			return policy.Settled
		}
	}
	return c.ConditionKey(key)
}

// maxKeys returns the value of the condition key s3:max-keys. The key always has a value, because a
// client that omits max-keys could otherwise list more keys than a policy allows.
func (c *call) maxKeys() []string {
	v := c.query.Get("max-keys")
	if n, err := strconv.Atoi(v); err == nil {
		return []string{strconv.Itoa(n)}
	}
	return []string{cmp.Or(v, strconv.Itoa(s3.PageMax))}
}

// describesObject reports whether a header sets a property of a new object. A multipart upload
// sends these headers only in CreateMultipartUpload.
func describesObject(header string) bool {
	switch header {
	case "x-amz-acl", "x-amz-storage-class", "x-amz-website-redirect-location":
		return true
	}
	return strings.HasPrefix(header, "x-amz-grant-") || strings.HasPrefix(header, "x-amz-server-side-encryption")
}

// copySourceNames returns the values of the condition key s3:x-amz-copy-source. They are the
// decoded "bucket/key" names that the copy may read, so that a client cannot evade a condition by
// encoding the header differently.
func (c *call) copySourceNames() []string {
	header := c.Get("X-Amz-Copy-Source")
	if header == "" {
		return nil
	}
	src, err := c.parseCopySource()
	if err != nil {
		return []string{strings.TrimPrefix(header, "/")}
	}
	names := []string{string(src.Bucket) + "/" + string(src.Key)}
	if src.Plus != "" {
		names = append(names, string(src.Bucket)+"/"+string(src.Plus))
	}
	return names
}
