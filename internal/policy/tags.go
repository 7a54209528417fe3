package policy

import (
	"slices"
	"strings"
)

// AppendTag appends a tag's value to values if the tag's name equals asked, the tag name in a
// condition key. The comparison ignores case, so an object with the tags "Team" and "team" has two
// values for one key.
func AppendTag(values []string, asked, name, value string) []string {
	if !strings.EqualFold(asked, name) || slices.Contains(values, value) {
		return values
	}
	return append(values, value)
}

// namesTag reports whether a condition key, given by its KeyName, refers to the value of a tag.
func namesTag(key string) bool {
	prefix, _, ok := strings.Cut(key, "/")
	return ok && strings.HasSuffix(prefix, "tag")
}

// holdsForTag evaluates a condition on a tag that has several values. A second spelling of a tag's
// name must neither lift a Deny nor satisfy an Allow: a Deny applies if the condition holds for one
// value, an Allow only if it holds for all.
func (c *condition) holdsForTag(r *Request, have []string, deny bool) bool {
	for i := range have {
		if c.holds(r, have[i:i+1]) == deny {
			return deny
		}
	}
	return !deny
}
