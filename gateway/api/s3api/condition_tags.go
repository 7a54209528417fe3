package s3api

import (
	"strings"

	"minikv/gateway/s3"
	"minikv/internal/policy"
)

// tagScope says whether a condition key refers to the object tags or the bucket tags in a request.
type tagScope uint8

const (
	objectTags tagScope = iota
	bucketTags
)

// parseTagConditionKey parses a condition key that refers to the tags in a request. name is the key
// of a single tag, or empty if the condition key refers to the list of all tag keys.
func parseTagConditionKey(key string) (scope tagScope, name string, ok bool) {
	switch key {
	case "s3:requestobjecttagkeys":
		return objectTags, "", true
	case "aws:tagkeys":
		return bucketTags, "", true
	}
	if name, ok = strings.CutPrefix(key, "s3:requestobjecttag/"); ok {
		return objectTags, name, true
	}
	name, ok = strings.CutPrefix(key, "aws:requesttag/")
	return bucketTags, name, ok
}

// tagConditionValues returns the value of the request's tag with the given name, or all tag keys if
// name is empty.
//
// A body is read only after authorization. Until a body with tags has been read, tagConditionValues
// therefore returns policy.Settled, which satisfies the condition, and the handler authorizes the
// request again afterwards.
func (c *call) tagConditionValues(scope tagScope, name string) []string {
	tags, settled := c.sentTags, false
	op := c.op.Name
	// The operation determines whether the tags come in the body or in a header.
	switch op {
	case "PutObjectTagging":
		settled = scope == objectTags && !c.tagsRead
	case "PutBucketTagging":
		settled = scope == bucketTags && !c.tagsRead
	case "CreateBucket":
	case "PutObject", "CreateMultipartUpload", "PostObject":
		tags = c.tagsInHeader()
	case "CopyObject":
		if d, err := s3.ParseDirectives(c.Headers); err == nil && d.ReplaceTags {
			tags = c.tagsInHeader()
		}
	default:
		settled = scope == objectTags && c.continuesUpload()
	}
	if settled {
		c.tagsNeeded = true
		return policy.Settled
	}
	// A condition on object tags does not see the tags of a bucket, nor the other way around.
	if ofBucket := op == "CreateBucket" || op == "PutBucketTagging"; ofBucket != (scope == bucketTags) {
		return nil
	}
	var values []string
	for _, t := range tags {
		if name == "" {
			values = append(values, t.Key)
		} else {
			values = policy.AppendTag(values, name, t.Key, t.Value)
		}
	}
	return values
}

// tagsInHeader returns the tags in the request's headers or form fields. It returns nil if they are
// invalid, because the handler refuses such a request.
func (c *call) tagsInHeader() []s3.Tag {
	pairs, err := c.headerTags()
	if err != nil {
		return nil
	}
	return tagsOf(pairs)
}
