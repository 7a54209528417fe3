package rest

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/sigv4"
)

// signed sends a request with a Signature Version 4 but without SDK headers, as curl and old SDKs
// do.
func (f *fixture) signed(method, target, body string, pairs ...string) testResponse {
	f.t.Helper()
	req, err := http.NewRequest(method, f.url+target, strings.NewReader(body))
	require.NoError(f.t, err)
	for i := 0; i < len(pairs); i += 2 {
		req.Header.Set(pairs[i], pairs[i+1])
	}
	_, err = sigv4.Signer{AccessKey: rootKey, SecretKey: rootSecret, Region: "us-east-1"}.Sign(req, "UNSIGNED-PAYLOAD", time.Now())
	require.NoError(f.t, err)
	return f.send(req)
}

func requireWrongPortError(t *testing.T, resp testResponse, what any) {
	t.Helper()
	require.Equal(t, 400, resp.StatusCode, what)
	require.Equal(t, "application/xml", resp.Header.Get("Content-Type"), what)
	if resp.Request.Method != "HEAD" {
		require.Contains(t, resp.text, "<Code>InvalidRequest</Code><Message>This is the port of the REST API. S3 is served at port 9100.")
	}
}

// An S3 client that connects to the REST port stores nothing, and gets an S3 error that names the
// right port.
func TestS3ClientsGetWrongPortError(t *testing.T) {
	f := newFixture(t, func(c *Config) { c.S3Port = "9100" })
	for _, header := range [][]string{
		{"Amz-Sdk-Invocation-Id", "1d8aef5a"},
		{"X-Amz-User-Agent", "aws-sdk-js/2.1.0"},
		{"User-Agent", "MinIO (linux; amd64) minio-go/v7.0.95"},
		{"User-Agent", "aws-sdk-go/1.44.0 (go1.19; linux; amd64)"},
		{"User-Agent", "Hadoop 3.3.4, aws-sdk-java/1.12.262 Linux/5.15"},
		{"User-Agent", "Boto/2.49.0 Python/3.9 Linux/5.15"},
	} {
		for _, c := range [][2]string{
			{"PUT", "/bucket/key"}, {"GET", "/bucket?list-type=2"}, {"GET", "/"}, {"HEAD", "/bucket"}, {"POST", "/bucket/key?uploads"}, {"DELETE", "/bucket/key"},
		} {
			requireWrongPortError(t, f.do(c[0], c[1], "hello", header...), c)
		}
		requireWrongPortError(t, f.do("PUT", "/bucket/key", "hello", append([]string{"X-Amz-Acl", "private"}, header...)...), header)
		require.Equal(t, 200, f.do("PUT", "/kv/key", "hello", header...).StatusCode, "this path is no bucket")
	}
	require.Len(t, f.store.rows, 1)
}

// A signed request that uses an S3-only feature is treated as coming from an S3 client, whatever
// its User-Agent. Some clients take a response that is not XML for an empty listing, and a sync
// would then empty their target directory.
func TestSignedS3RequestsGetWrongPortError(t *testing.T) {
	f := newFixture(t, func(c *Config) { c.S3Port = "9100" })
	for _, c := range [][2]string{
		{"GET", "/"}, {"HEAD", "/"}, {"GET", "/bucket?list-type=2&prefix="}, {"GET", "/bucket/?delimiter=%2F"}, {"GET", "/bucket?location"},
		{"POST", "/bucket/key?uploads"}, {"POST", "/bucket?delete"}, {"PUT", "/bucket/key?partNumber=1&uploadId=x"}, {"PUT", "/bucket?acl"},
	} {
		requireWrongPortError(t, f.signed(c[0], c[1], ""), c)
	}
	requireWrongPortError(t, f.signed("PUT", "/bucket/key", "x", "User-Agent", "rclone/v1.60.1"), "a tool")
	requireWrongPortError(t, f.doAs("", "", "GET", "/bucket/key?AWSAccessKeyId=a&Signature=b&Expires=1", ""), "SigV2")
	require.Empty(t, f.store.rows)

	// Signed requests that are meant for the REST API still work.
	require.Equal(t, 200, f.signed("PUT", "/bucket/key", "x").StatusCode)
	require.Equal(t, "x", f.signed("GET", "/bucket/key?x-id=GetObject", "").text)
	require.Equal(t, 200, f.signed("GET", "/range?prefix=bucket/", "").StatusCode)
	require.Equal(t, 501, f.signed("PUT", "/bucket/key", "x", "x-amz-tagging", "a=b").StatusCode)
	require.Contains(t, f.signed("GET", "/bucket/key?colour=red", "").text, "Unknown parameter")
	require.Equal(t, 200, f.do("GET", "/bucket/key", "", "User-Agent", "rclone/v1.60.1").StatusCode)
	require.Contains(t, f.do("GET", "/", "").text, "minikv")
}
