package s3

import (
	"errors"
	"net/http"
	"strings"
	"time"

	"minikv/internal/digest"
)

// Match is a parsed If-Match or If-None-Match header.
type Match struct {
	Set bool // whether the header is present
	Any bool // whether the header contains "*"
	// ETags omits entity tags that are not in this store's ETag format, since they cannot match any
	// object.
	ETags []digest.ETag
}

// Matches reports whether the header matches an existing object with the ETag e.
func (m *Match) Matches(e digest.ETag) bool {
	if m.Any {
		return true
	}
	for _, t := range m.ETags {
		if t == e {
			return true
		}
	}
	return false
}

// parseMatch parses the values of an If-Match or If-None-Match header. If weak is true, as for
// If-None-Match, W/"tag" is compared like "tag". Otherwise a weak tag matches nothing.
func parseMatch(lines []string, weak bool) Match {
	m := Match{Set: len(lines) > 0}
	for _, line := range lines {
		for rest := line; rest != ""; {
			var tag string
			tag, rest = cutTag(rest)
			if tag == "*" {
				m.Any = true
			}
			if w, is := strings.CutPrefix(tag, "W/"); is {
				if !weak {
					continue
				}
				tag = w
			}
			if e, ok := digest.ParseETag(tag); ok {
				m.ETags = append(m.ETags, e)
			}
		}
	}
	return m
}

// cutTag splits the first entity tag from a comma-separated list. A comma inside quotes is not a
// separator.
func cutTag(s string) (tag, rest string) {
	quoted := false
	for i := 0; i < len(s); i++ {
		switch {
		case s[i] == '"':
			quoted = !quoted
		case s[i] == ',' && !quoted:
			return strings.Trim(s[:i], " \t"), s[i+1:]
		}
	}
	return strings.Trim(s, " \t"), ""
}

// ReadConditions are the conditional headers of GET and HEAD, or the equivalent conditions on the
// source of a copy or rename. Times are in Unix seconds, and nil if the header is absent.
type ReadConditions struct {
	IfMatch           Match
	IfNoneMatch       Match
	IfModifiedSince   *int64
	IfUnmodifiedSince *int64
	prefix            string // prefix of the header names, such as "x-amz-copy-source-"
}

// ParseReadConditions parses If-Match, If-None-Match, If-Modified-Since and If-Unmodified-Since. It
// ignores an invalid date (RFC 9110, sections 13.1.3 and 13.1.4), which proxies and old libraries
// may send.
func ParseReadConditions(h http.Header) (ReadConditions, error) { return parseReadConditions(h, "") }

// ParseCopyConditions parses the x-amz-copy-source-if-* headers. Because a copy is a write, an
// invalid date is not ignored but causes 400 InvalidArgument.
func ParseCopyConditions(h http.Header) (ReadConditions, error) {
	return parseReadConditions(h, "x-amz-copy-source-")
}

func parseReadConditions(h http.Header, prefix string) (c ReadConditions, err error) {
	c.prefix = prefix
	c.IfMatch = parseMatch(headerValues(h, prefix+"If-Match"), false)
	c.IfNoneMatch = parseMatch(headerValues(h, prefix+"If-None-Match"), true)
	var modified, unmodified error
	c.IfModifiedSince, modified = timeCondition(h, prefix+"If-Modified-Since")
	c.IfUnmodifiedSince, unmodified = timeCondition(h, prefix+"If-Unmodified-Since")
	if c.IfModifiedSince != nil && *c.IfModifiedSince > time.Now().Unix() {
		// Ignore a date in the future. A client whose clock is ahead would otherwise miss new versions of
		// the object.
		c.IfModifiedSince = nil
	}
	if prefix == "" {
		return c, nil
	}
	return c, errors.Join(modified, unmodified)
}

func timeCondition(h http.Header, name string) (*int64, error) {
	v := headerValues(h, name)
	if len(v) == 0 {
		return nil, nil
	}
	sec, ok := ParseHTTPTime(v[0])
	if !ok {
		return nil, InvalidArgument(name, v[0], "The date of "+name+" is not well-formed")
	}
	return &sec, nil
}

// Any reports whether any condition is set.
func (c *ReadConditions) Any() bool {
	return c.IfMatch.Set || c.IfNoneMatch.Set || c.IfModifiedSince != nil || c.IfUnmodifiedSince != nil
}

// Check evaluates the conditions against an existing object, in the order of RFC 9110, section
// 13.2.2. It returns nil, 412 PreconditionFailed or 304 NotModified.
func (c *ReadConditions) Check(e digest.ETag, modifiedMS int64) error {
	failed, notModified := c.evaluate(e, modifiedMS)
	switch {
	case failed != "":
		return PreconditionFailed(c.prefix + failed)
	case notModified != "":
		return NotModified()
	}
	return nil
}

// evaluate returns the name of the header that causes a 412 in failed, or of the header that causes
// a 304 in notModified. Both are empty if all conditions hold.
func (c *ReadConditions) evaluate(e digest.ETag, modifiedMS int64) (failed, notModified string) {
	sec := floorSeconds(modifiedMS)
	switch {
	case c.IfMatch.Set:
		if !c.IfMatch.Matches(e) {
			return "If-Match", ""
		}
	case c.IfUnmodifiedSince != nil && sec > *c.IfUnmodifiedSince:
		return "If-Unmodified-Since", ""
	}
	switch {
	case c.IfNoneMatch.Set:
		if c.IfNoneMatch.Matches(e) {
			return "", "If-None-Match"
		}
	case c.IfModifiedSince != nil && sec <= *c.IfModifiedSince:
		return "", "If-Modified-Since"
	}
	return "", ""
}
