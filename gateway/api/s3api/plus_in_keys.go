package s3api

import (
	"net/url"
	"strings"

	"minikv/internal/object"
)

// resolvePlusInKey returns the key that an unsigned request means if its path contains '+'. Links
// may encode a space as '+', and S3 decodes it that way. Here '+' becomes a space only if a
// publicly readable object exists at the key with spaces and none at the literal key. Signed
// requests must not use this, because their signature says which key they mean.
func (c *call) resolvePlusInKey(key string) string {
	asked, rest := c.target.Key, strings.TrimPrefix(key, c.target.Key)
	if !strings.Contains(c.target.RawPath, "+") {
		return key
	}
	path, err := url.PathUnescape(strings.ReplaceAll(c.target.RawPath, "+", "%20"))
	if c.targetDropsSlashes {
		path = object.DropLeadingSlashes(path)
	}
	if err != nil || len(path) < len(asked) {
		return key
	}
	spaced := path[len(path)-len(asked):] + rest
	if spaced == key {
		return key
	}
	// These lookups are not part of the client's request, so keep them out of the audit trail.
	savedTrail := c.Trail
	defer func() { c.Trail = savedTrail }()
	if !c.isPublicObject(key) && c.isPublicObject(spaced) {
		return spaced
	}
	return key
}

// resolvePlusInRequest applies resolvePlusInKey to the key of an anonymous GetObject or HeadObject
// request.
func (c *call) resolvePlusInRequest() {
	if c.op.Name == "GetObject" || c.op.Name == "HeadObject" {
		c.key = object.Key(c.resolvePlusInKey(string(c.key)))
	}
}
