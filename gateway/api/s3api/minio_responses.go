package s3api

import (
	"bytes"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"

	"minikv/internal/digest"
	"minikv/internal/object"
)

// This file has the responses in which a server under the name minio departs from AWS, because
// MinIO's SDKs depend on it.

// These precede the version in the User-Agent of MinIO's SDKs. Some classes of minio-java fail on
// any XML element that they do not know.
const (
	javaSDK   = "minio-java/"
	pythonSDK = "minio-py/"
)

// usesSDK returns the version of an SDK, and whether the client is that SDK and expects MinIO.
func (c *call) usesSDK(sdk string) (version string, ok bool) {
	_, version, ok = strings.Cut(c.HTTP.UserAgent(), sdk)
	return version, ok && c.s.asMinIO
}

// parsesChecksums reports whether the client can parse a checksum in the response of
// CompleteMultipartUpload, which minio-java can since 8.6.
func (c *call) parsesChecksums() bool {
	version, isJava := c.usesSDK(javaSDK)
	if !isJava {
		return true
	}
	var major, minor int
	if _, err := fmt.Sscanf(version, "%d.%d", &major, &minor); err != nil {
		return false // A repackaged SDK does not know its version.
	}
	return major > 8 || (major == 8 && minor >= 6)
}

// unknownToJava matches the elements of bucket configurations that MinIO and minio-java lack.
var unknownToJava = regexp.MustCompile(`<BucketKeyEnabled>\w*</BucketKeyEnabled>` +
	`|<BlockedEncryptionTypes>.*</BlockedEncryptionTypes>` +
	`|<TransitionDefaultMinimumObjectSize>\w*</TransitionDefaultMinimumObjectSize>`)

// sendConfiguration sends a bucket configuration in a form that the client can parse.
func (c *call) sendConfiguration(appendXML func([]byte) []byte) {
	_, isJava := c.usesSDK(javaSDK)
	_, isPython := c.usesSDK(pythonSDK)
	body := appendXML(nil)
	if isJava {
		body = unknownToJava.ReplaceAll(body, nil)
	}
	if isJava || isPython { // They refuse a filter without a criterion.
		body = bytes.ReplaceAll(body, []byte("<Filter></Filter>"), []byte("<Filter><Prefix></Prefix></Filter>"))
	}
	c.Send(http.StatusOK, body)
}

// configurationStatus returns the status of a successful write of a bucket configuration.
func (c *call) configurationStatus() int {
	if c.s.asMinIO && c.op.Name == "PutBucketTagging" { // minio-js takes 204 for an error.
		return http.StatusOK
	}
	return c.op.Status()
}

// repeatETag repeats the ETag of an XML response in the header, where minio-js reads it.
func (c *call) repeatETag(etag digest.ETag) {
	if c.s.asMinIO {
		c.Set("ETag", etag.Quoted())
	}
}

// partsPerPage returns the page size of ListParts, given the one that AWS would use. MinIO lists
// all parts at once, and applications complete an upload with that list without looking for more.
func (c *call) partsPerPage(onAWS int) int {
	if !c.s.asMinIO {
		return onAWS
	}
	asked, err := strconv.Atoi(c.query.Get("max-parts"))
	if err != nil {
		return object.PartsMax
	}
	return min(asked, object.PartsMax)
}
