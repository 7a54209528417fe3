package rest

import (
	"net/http"
	"strings"

	"minikv/gateway/s3"
	"minikv/sigv4"
)

// params returns the request's query parameters and stores them in c.query. Each of names may
// appear at most once. Any other parameter is an error (R4), except for x-id and those of a
// presigned URL. The parameter bucket also sets c.bucket.
func (c *call) params(names ...string) (map[string]string, error) {
	out := make(map[string]string, len(names))
	presigned := sigv4.Classify(c.req) == sigv4.AuthPresignedV4
	for _, p := range c.req.Query {
		known := false
		for _, n := range names {
			known = known || n == p.Name
		}
		_, twice := out[p.Name]
		switch {
		case known && twice:
			return nil, badRequest("The parameter %q is given twice.", p.Name)
		case known:
			out[p.Name] = p.Value
		case p.Name == "x-id":
		case presigned && strings.HasPrefix(strings.ToLower(p.Name), "x-amz-"):
		case len(names) == 0:
			return nil, badRequest("Unknown parameter %q; this path takes none.", p.Name)
		default:
			return nil, badRequest("Unknown parameter %q; allowed: %s.", p.Name, strings.Join(names, ", "))
		}
	}
	c.query = out
	name, given := out[bucketParam]
	if !given {
		return out, nil
	}
	var err error
	c.bucket, err = s3.CheckBucket(name)
	return out, err
}

// bucketParam selects another bucket than the API's own.
const bucketParam = "bucket"

// amzHeaders are the x-amz-* headers that the REST API supports, or that it can ignore because they
// do not affect the operation.
var amzHeaders = map[string]bool{
	"x-amz-date": true, "x-amz-content-sha256": true, "x-amz-security-token": true, "x-amz-decoded-content-length": true,
	"x-amz-trailer": true, "x-amz-request-payer": true, "x-amz-sdk-checksum-algorithm": true, "x-amz-user-agent": true, "x-amz-cf-id": true, "x-amzn-trace-id": true,
}

// checkAmzHeaders refuses x-amz-* headers that request S3 features that the REST API lacks, such as
// encryption, tags and object lock (R4). It allows the metadata, checksum and storage class headers
// of a PUT, which putRequest validates.
func checkAmzHeaders(method string, h http.Header) error {
	for name := range h {
		low := strings.ToLower(name)
		if !strings.HasPrefix(low, "x-amz-") || amzHeaders[low] {
			continue
		}
		describesObject := strings.HasPrefix(low, "x-amz-meta-") || strings.HasPrefix(low, "x-amz-checksum-") || low == "x-amz-storage-class"
		if method == http.MethodPut && describesObject {
			continue
		}
		return s3.NewError(s3.CodeNotImplemented, "The REST API does not support the header "+low+".")
	}
	return nil
}
