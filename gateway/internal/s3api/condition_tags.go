package s3api

import (
	"strings"

	"minikv/gateway/iam/policy"
	"minikv/gateway/s3"
)

// tagScope is what tags of a request are for.
type tagScope uint8

const (
	objectTags tagScope = iota
	bucketTags
)

// parseTagConditionKey reads a condition key that is about the tags of the request: the name of
// one, or "" for the names of all.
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

// tagConditionValues answers for a tag that the request gives, or for the names of all (""). Where
// tags come in a body, that is read once the request may be made but for them; then it is asked
// again.
func (c *call) tagConditionValues(scope tagScope, name string) []string {
	tags, settled := c.sentTags, false
	op := c.op.Name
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

// tagsInHeader are those that come beside an object. Bad ones are refused elsewhere.
func (c *call) tagsInHeader() []s3.Tag {
	pairs, err := c.headerTags()
	if err != nil {
		return nil
	}
	return tagsOf(pairs)
}
