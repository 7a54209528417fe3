package s3api

import (
	"net/http"
	"slices"
	"strings"

	"minikv/gateway/api/configcheck"
	"minikv/gateway/bucketconfig"
	"minikv/gateway/s3"
	"minikv/internal/minio/minioadmin"
	"minikv/internal/object"
	"minikv/internal/policy"
	"minikv/sigv4"
)

// This file rewrites requests that MinIO accepts and AWS refuses, for a server that runs under the
// name minio. That happens after the signature check and before authorization, so policies judge
// the request that is performed.

// absentIfEmpty are the parameters that MinIO ignores if they have no value.
var absentIfEmpty = []string{"versionId", "version-id-marker", "encoding-type", "partNumber"}

func (c *call) adaptMinIOQuery() {
	if !c.s.asMinIO {
		return
	}
	c.query = slices.DeleteFunc(c.query, func(p s3.Param) bool {
		return p.Value == "" && slices.Contains(absentIfEmpty, p.Name)
	})
	for i, p := range c.query {
		if p.Name == "encoding-type" {
			c.query[i].Value = strings.ToLower(p.Value)
		}
	}
}

// ignoreBucketSubresources lets a link to an object have parameters of its own, such as session=4.
func (c *call) ignoreBucketSubresources() {
	if c.s.asMinIO && c.target.Level == s3.LevelObject && c.onlyReads() {
		c.query = slices.DeleteFunc(c.query, func(p s3.Param) bool { return s3.IsBucketSubresource(p.Name) })
	}
}

// ignoreBearerToken makes a read anonymous if it has a bearer token, which a web page sends along
// for its own server.
func (c *call) ignoreBearerToken() {
	if !c.s.asMinIO || !c.onlyReads() {
		return
	}
	if values := c.HTTP.Header["Authorization"]; len(values) == 1 && strings.HasPrefix(values[0], "Bearer ") {
		c.HTTP.Header.Del("Authorization")
	}
}

func (c *call) onlyReads() bool {
	return c.HTTP.Method == http.MethodGet || c.HTTP.Method == http.MethodHead
}

func (c *call) adaptMinIOHeaders() {
	if !c.s.asMinIO {
		return
	}
	for name, values := range c.Headers {
		if len(values) != 1 {
			continue
		}
		switch value := values[0]; {
		case value == "" && c.ignoresEmpty(name):
			delete(c.Headers, name)
		case name == "X-Amz-Server-Side-Encryption" && c.op.IgnoresEncryption():
			delete(c.Headers, name)
		case name == "X-Amz-Object-Lock-Mode", name == "X-Amz-Object-Lock-Legal-Hold":
			values[0] = strings.ToUpper(value)
		case name == "X-Amz-Copy-Source":
			values[0] = strings.TrimSuffix(value, "?versionId=")
		case name == "If-None-Match" && (newObjectOperations[c.op.Name] || c.continuesUpload()):
			c.adaptNoneMatch(value)
		}
	}
	if newObjectOperations[c.op.Name] {
		c.takeMetadataFromQuery()
		c.takeMinIOMetadata()
	}
}

// ignoresEmpty reports whether a header without a value counts as absent. The condition of a write
// does not, because a client that has lost an ETag would overwrite any object.
func (c *call) ignoresEmpty(name string) bool {
	if name == "If-Match" {
		return !c.op.Writes()
	}
	return name == expectedOwner || strings.HasPrefix(name, "X-Amz-Checksum-") || strings.HasPrefix(name, "X-Amz-Copy-Source-If-")
}

// adaptNoneMatch accepts an If-None-Match with ETags on a write. It moves them out of the header,
// where they would satisfy a policy that demands create-only writes.
func (c *call) adaptNoneMatch(value string) {
	if value == `"*"` { // Some releases of minio-go quote every value.
		c.Headers.Set("If-None-Match", "*")
		return
	}
	parsed, err := s3.ParseReadConditions(c.Headers)
	namesETags := err == nil && value != "" && !parsed.IfNoneMatch.Any
	if namesETags && c.form == nil {
		c.noneMatch = parsed.IfNoneMatch
		c.Headers.Del("If-None-Match")
	}
}

// queryMetadata are the headers that MinIO also takes from the query of an upload.
var queryMetadata = []string{"Content-Type", "Cache-Control", "Content-Disposition", "Content-Encoding", "Content-Language"}

// takeMetadataFromQuery gives the holder of a presigned URL no new power. Version 4 signs the whole
// query. Version 2 signs only the Content-Type, wherever it is.
func (c *call) takeMetadataFromQuery() {
	presigned := c.Auth.Type == sigv4.AuthPresignedV4 || c.Auth.Type == sigv4.AuthPresignedV2
	if !presigned {
		return
	}
	for _, p := range c.query {
		name := http.CanonicalHeaderKey(p.Name)
		if slices.Contains(queryMetadata, name) && len(c.Headers[name]) == 0 {
			c.Headers.Set(name, p.Value)
		}
	}
}

// takeMinIOMetadata turns x-minio-meta-* headers into user metadata, which must be signed.
func (c *call) takeMinIOMetadata() {
	for _, name := range c.Auth.SignedHeaders {
		if strings.HasPrefix(name, "x-minio-meta-") {
			c.Headers[http.CanonicalHeaderKey("x-amz-meta-"+name)] = c.Headers.Values(name)
		}
	}
}

// parseDocument parses a bucket configuration. It rewrites only one that AWS would refuse.
func (c *call) parseDocument(t *bucketconfig.Type, body []byte) (bucketconfig.Document, error) {
	if t.Name == "policy" {
		return c.parsePolicy(t, body)
	}
	d, err := t.Parse(body)
	if err == nil || !c.s.asMinIO {
		return d, err
	}
	return t.ParseAsMinIO(body)
}

// parsePolicy parses a bucket policy. The one that a takeover has translated is translated again,
// so that a setup job does not change its meaning.
func (c *call) parsePolicy(t *bucketconfig.Type, body []byte) (bucketconfig.Document, error) {
	ctx := c.HTTP.Context()
	settings, err := c.s.objects.StoreSettings(ctx)
	if err != nil {
		return nil, err
	}
	if settings.MinIOAccess && len(body) <= policy.BytesMax {
		translated, err := c.s.objects.WasTranslated(ctx, minioadmin.BucketPolicyDigest(string(c.bucket), body))
		if err != nil {
			return nil, err
		}
		if translated {
			return t.ParseAsMinIO(minioadmin.TranslateBucketPolicy(body))
		}
	}
	if !settings.MinIOAccess && !c.s.asMinIO {
		return t.Parse(body)
	}
	// Without the setting, the store refuses what may be a typo.
	if !settings.MinIOAccess && minioadmin.HasUnknownNames(body) {
		return t.Parse(body)
	}
	d, err := configcheck.ParseMinIOPolicy(c.bucket, body)
	if err != nil || c.copiesPolicy() {
		return d, err
	}
	return configcheck.WidenRestrictions(d)
}

func (c *call) copiesPolicy() bool { return c.HTTP.Header.Get(object.CopiedPolicyHeader) != "" }
