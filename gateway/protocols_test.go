package gateway

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/sigv4"
)

// Each request reaches its protocol, which writes the error in its own format.
func TestEachProtocolWritesItsOwnErrors(t *testing.T) {
	const form = "application/x-www-form-urlencoded"
	for _, c := range []struct {
		name, method, host, target string
		header                     []string
		service, region            string // the signature's scope; an empty service means unsigned
		operation                  string // the operation name in the log
		contentType, body          string
	}{
		{"S3", "GET", "", "/none/k", nil, "s3", "us-east-1", "GetObject", "application/xml", "?>\n<Error><Code>NoSuchBucket"},
		{"website", "GET", "none.web.test", "/k", nil, "", "", "GetObject", "text/html; charset=utf-8", "<li>Code: NoSuchBucket"},
		{"IAM", "POST", "", "/", []string{"Content-Type", form}, "iam", "us-east-1", "AWSQuery", "application/xml", "<ErrorResponse><Error>"},
		{"KMS", "POST", "", "/", []string{"X-Amz-Target", "TrentService.ListKeys"}, "kms", "us-east-1", "AWSKMS", "application/x-amz-json-1.1", `{"__type":`},
		{"MinIO admin", "GET", "", "/minio/admin/v3/none", nil, "s3", "", "MinIOAdmin", "application/json", `{"Code":"NotImplemented"`},
		{"health", "GET", "", "/minio/health/cluster?maintenance=true", nil, "", "", "Health", "application/xml", "?>\n<Error><Code>NotImplemented"},
		{"S3 Control", "GET", "", "/v20180820/tags/x", []string{"X-Amz-Account-Id", "1"}, "s3", "us-east-1", "S3Control", "application/xml", "<ErrorResponse><Error>"},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newTestGateway(t, func(o *Options) { o.Websites, o.CORS = []string{"web.test"}, []string{"*"} })
			req := f.request(c.method, c.target, nil, append(c.header, "Origin", "http://page.test")...)
			if c.host != "" {
				req.Host = c.host
			}
			if c.service != "" {
				signer := sigv4.Signer{AccessKey: aliceKey, SecretKey: aliceSecret, Region: c.region, Service: c.service}
				_, err := signer.Sign(req, sigv4.EmptySHA256, time.Now())
				require.NoError(t, err)
			}
			a := f.send(req)
			require.Equal(t, c.contentType, a.Header.Get("Content-Type"))
			require.Contains(t, string(a.body), c.body)
			require.Equal(t, f.logLine(c.operation).ContextMap()["request_id"], a.Header.Get("x-amz-request-id"))
			// The header must appear exactly once, because browsers refuse a response that repeats it.
			if c.name != "KMS" {
				require.Equal(t, []string{"*"}, a.Header.Values("Access-Control-Allow-Origin"))
			}
		})
	}
}
