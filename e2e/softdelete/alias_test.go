//go:build e2e

package softdelete

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/e2e/internal/s3test"
	"minikv/internal/object"
	"minikv/internal/ops"
)

// sendUnsigned sends an S3 request without credentials, and returns the response and its body.
// headers holds alternating header names and values.
func sendUnsigned(t *testing.T, n *harness.Node, method, path string, headers ...string) (*http.Response, string) {
	req, err := http.NewRequestWithContext(t.Context(), method, n.S3+path, nil)
	require.NoError(t, err)
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	req.Host = req.Header.Get("Host")
	resp, err := n.HTTPClient().Do(req)
	require.NoError(t, err)
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, errors.Join(err, resp.Body.Close()))
	return resp, string(body)
}

// TestAliasIsPartOfItsBucket checks that a bucket's CORS rules, rate limit and access log also
// apply to requests to its aliases. An unauthorized request must not learn whether a snapshot, a
// moment or a past key exists.
func TestAliasIsPartOfItsBucket(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Args: []string{
		"--default-buckets=photos:download,logs,slow", "--access-logs.interval=50ms", "--rates=bucket:slow=1/0",
	}})
	harness.AwaitLog(t, n, "deleted and overwritten objects are kept for 24h")
	ctx, c, alias := t.Context(), n.AWS(), object.Alias("photos", "first")
	_, err := c.PutBucketPolicy(ctx, &s3.PutBucketPolicyInput{Bucket: new("logs"), Policy: new(`{"Statement":{"Effect":"Allow",
		"Principal":{"Service":"logging.s3.amazonaws.com"},"Action":"s3:PutObject","Resource":"arn:aws:s3:::logs/*",
		"Condition":{"ArnEquals":{"aws:SourceArn":"arn:aws:s3:::photos"}}}}`)})
	require.NoError(t, err)
	_, err = c.PutBucketLogging(ctx, &s3.PutBucketLoggingInput{Bucket: new("photos"), BucketLoggingStatus: &types.BucketLoggingStatus{
		LoggingEnabled: &types.LoggingEnabled{TargetBucket: new("logs"), TargetPrefix: new("l/")},
	}})
	require.NoError(t, err)
	_, err = c.PutBucketCors(ctx, &s3.PutBucketCorsInput{Bucket: new("photos"), CORSConfiguration: &types.CORSConfiguration{
		CORSRules: []types.CORSRule{{AllowedOrigins: []string{"https://app.example"}, AllowedMethods: []string{"GET"}}},
	}})
	require.NoError(t, err)
	cat := string(harness.ForVolumes("cat"))
	s3test.PutAll(t, c, "photos", map[string]string{"cat": cat})
	operator.Run(t, n, 0, "snapshot", "add", "s3://photos", "first")
	s3test.DeleteAll(t, c, "photos", "cat")
	require.Equal(t, cat, string(harness.Get(t, c, alias, "cat")))

	for _, moment := range []string{"first", "other", "20200101t000000z", "20990101t000000z", strings.Repeat("f", 24)} {
		for _, path := range []string{"", "/cat", "/dog"} {
			resp, body := sendUnsigned(t, n, http.MethodGet, "/"+object.Alias("photos", moment)+path)
			require.Equal(t, http.StatusForbidden, resp.StatusCode, body)
		}
	}
	_, err = c.ListObjectsV2(ctx, &s3.ListObjectsV2Input{Bucket: new(object.Alias("photos", "other"))})
	require.ErrorContains(t, err, `has no snapshot "other"`)
	_, err = c.CopyObject(ctx, &s3.CopyObjectInput{Bucket: new("photos"), Key: new("x"), CopySource: new(object.Alias("photos", "other") + "/cat")})
	harness.RequireStatus(t, err, http.StatusNotFound, "NoSuchBucket")

	resp, body := sendUnsigned(t, n, http.MethodOptions, "/"+alias+"/cat", "Origin", "https://app.example", "Access-Control-Request-Method", "GET")
	require.Equal(t, "https://app.example", resp.Header.Get("Access-Control-Allow-Origin"), body)
	_, body = sendUnsigned(t, n, http.MethodGet, "/cat", "Host", alias+".localhost")
	require.Contains(t, body, "undo:Read", "the host names the alias")

	up, err := c.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{Bucket: new("photos"), Key: new("part")})
	require.NoError(t, err)
	part, err := c.UploadPartCopy(ctx, &s3.UploadPartCopyInput{
		Bucket: up.Bucket, Key: up.Key, UploadId: up.UploadId, PartNumber: new(int32(1)), CopySource: new(alias + "/cat"), CopySourceRange: new("bytes=0-2"),
	})
	require.NoError(t, err)
	_, err = c.CompleteMultipartUpload(ctx, &s3.CompleteMultipartUploadInput{Bucket: up.Bucket, Key: up.Key, UploadId: up.UploadId,
		MultipartUpload: &types.CompletedMultipartUpload{Parts: []types.CompletedPart{{PartNumber: new(int32(1)), ETag: part.CopyPartResult.ETag}}},
	})
	require.NoError(t, err)
	require.Equal(t, "cat", string(harness.Get(t, c, "photos", "part")))

	var deleted ops.DeletedAnswer
	require.NoError(t, n.Operate("undo/deleted", ops.DeletedRequest{Bucket: "photos"}, &deleted))
	require.Equal(t, cat, string(harness.Get(t, c, deleted.Objects[0].Alias, "cat")))

	operator.Run(t, n, 0, "snapshot", "add", "slow", "first")
	harness.Eventually(t, time.Minute, "the bucket's rate limit", func() error {
		if _, err := c.ListObjectsV2(ctx, &s3.ListObjectsV2Input{Bucket: new(object.Alias("slow", "first"))}); err != nil {
			harness.RequireStatus(t, err, http.StatusServiceUnavailable, "SlowDown")
			return nil
		}
		return errors.New("no request was slowed down")
	})
	harness.Eventually(t, time.Minute, "the access log", func() error {
		var log string
		for _, text := range bodiesOf(t, c, "logs") {
			log += text
		}
		if !strings.Contains(log, "/"+alias+"/dog HTTP/1.1\" 403") || !strings.Contains(log, "/"+alias+"/cat?x-id=GetObject HTTP/1.1\" 200") {
			return errors.New(log)
		}
		return nil
	})
}

// TestCopyFromAnAliasToTheSameKey checks that an S3 client can recover a single object by copying
// it from an alias to its original key.
func TestCopyFromAnAliasToTheSameKey(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	c, then := n.AWS(), map[string]string{"deleted": "a cat", "overwritten": string(harness.Noise(1, 100_000)), "unchanged": "a bird"}
	makeBucket(t, c, "albums", then)
	operator.Run(t, n, 0, "snapshot", "add", "albums", "then")
	s3test.DeleteAll(t, c, "albums", "deleted")
	s3test.PutAll(t, c, "albums", map[string]string{"overwritten": "garbage"})
	for key := range then {
		_, err := c.CopyObject(t.Context(), &s3.CopyObjectInput{Bucket: new("albums"), Key: &key, CopySource: new(object.Alias("albums", "then") + "/" + key)})
		require.NoError(t, err, key)
	}
	require.Equal(t, then, bodiesOf(t, c, "albums"))
	operator.RequireIntact(t, n)
}
