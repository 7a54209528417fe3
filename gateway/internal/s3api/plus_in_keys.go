package s3api

import (
	"net/url"
	"strings"

	"minikv/internal/object"
)

// resolvePlusInKey is the key that a link means. Links may write a space as '+', which S3 takes for
// one; here it is one unless everybody may read an object with a plus there. Only for requests
// without a signature: it would cover the other key.
func (c *call) resolvePlusInKey(key string) string {
	asked, rest := c.target.Key, strings.TrimPrefix(key, c.target.Key)
	if !strings.Contains(c.target.RawPath, "+") {
		return key
	}
	path, err := url.PathUnescape(strings.ReplaceAll(c.target.RawPath, "+", "%20"))
	if err != nil || len(path) < len(asked) {
		return key
	}
	spaced := path[len(path)-len(asked):] + rest
	if spaced == key {
		return key
	}
	savedTrail := c.Trail // what else is looked for is not what was asked for
	defer func() { c.Trail = savedTrail }()
	if !c.isPublicObject(key) && c.isPublicObject(spaced) {
		return spaced
	}
	return key
}

// resolvePlusInRequest is linked for a request of the API.
func (c *call) resolvePlusInRequest() {
	if c.op.Name == "GetObject" || c.op.Name == "HeadObject" {
		c.key = object.Key(c.resolvePlusInKey(string(c.key)))
	}
}
