package minioapi

import (
	"strings"

	"minikv/internal/policy"
)

// conditionKey returns the values of a policy condition key. Admin calls are authorized as the S3
// actions that they perform, but they ignore S3's headers, so those must not satisfy a condition.
func (c *call) conditionKey(key string) []string {
	tag, isTag := strings.CutPrefix(key, "aws:requesttag/")
	switch {
	case key == "aws:tagkeys":
		return c.tagValues("")
	case isTag:
		return c.tagValues(tag)
	case strings.HasPrefix(key, "s3:x-amz-") && key != "s3:x-amz-content-sha256":
		return nil
	}
	return c.ConditionKey(key)
}

// tagValues returns the value of an imported tag, or all tag keys if name is empty. Until the tags
// are parsed, conditions on them count as met, and the write is authorized again afterwards.
func (c *call) tagValues(name string) (values []string) {
	if c.tagsPending {
		return policy.Settled
	}
	for _, t := range c.tags {
		if name == "" {
			values = append(values, t.Key)
		} else {
			values = policy.AppendTag(values, name, t.Key, t.Value)
		}
	}
	return values
}
