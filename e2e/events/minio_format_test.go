//go:build e2e

package events

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/e2e/internal/s3server"
	"minikv/e2e/internal/s3test"
	"minikv/internal/minio/minioadmin"
)

// varyingFields lists the fields of an event whose values differ between any two servers. The test
// checks only that both servers set them, or that neither does.
var varyingFields = []string{
	"eventTime", "x-amz-id-2", "x-amz-request-id", "x-minio-deployment-id", "x-minio-origin-endpoint", "sequencer", "versionId",
}

// TestEventsMatchThoseFromMinIO sends the same requests to a real MinIO server and to minikv, and
// compares every field of the events that a webhook receives.
func TestEventsMatchThoseFromMinIO(t *testing.T) {
	t.Parallel()
	theirs := eventsOf(t, func(env map[string]string) *harness.Node {
		var lines []string
		for name, value := range env {
			lines = append(lines, name+"="+value)
		}
		return s3server.MinIOWith(t, append(lines, "MINIO_REGION=us-east-1")...).Node
	})
	ours := eventsOf(t, func(env map[string]string) *harness.Node {
		env["MINIKV_S3_URL"] = "http://s3.test"
		return harness.Start(t, harness.Options{Env: env})
	})
	// Ignore the differences that the documentation lists, and the ETag of an SSE-KMS object, which
	// each server chooses on its own.
	delete(ours["put of an empty object"], "Records.s3.object.size")
	ours["put with SSE-KMS"]["Records.s3.object.eTag"] = theirs["put with SSE-KMS"]["Records.s3.object.eTag"]
	for step, want := range theirs {
		delete(want, "Records.responseElements.content-length")
		assert.Equal(t, want, ours[step], step)
	}
}

// eventsOf starts a server with a webhook target, and sends it a series of requests. It returns the
// flattened fields of the event that each request causes, keyed by the name of the step.
func eventsOf(t *testing.T, start func(env map[string]string) *harness.Node) map[string]map[string]string {
	messages := make(chan map[string]string, 100)
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var message any
		// Ignore MinIO's connection tests, which have no JSON body.
		if json.NewDecoder(r.Body).Decode(&message) == nil {
			fields := map[string]string{}
			flatten("", message, fields)
			messages <- fields
		}
	}))
	t.Cleanup(hook.Close)
	n := start(map[string]string{"MINIO_NOTIFY_WEBHOOK_ENABLE_app": "on", "MINIO_NOTIFY_WEBHOOK_ENDPOINT_app": hook.URL})
	ctx, c, bucket := t.Context(), n.AWS(), aws.String("events")
	must := func(_ any, err error) { t.Helper(); require.NoError(t, err) }
	must(c.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: bucket}))
	rules := &s3.PutBucketNotificationConfigurationInput{Bucket: bucket,
		NotificationConfiguration: &types.NotificationConfiguration{QueueConfigurations: []types.QueueConfiguration{{
			QueueArn: aws.String("arn:minio:sqs:us-east-1:app:webhook"),
			Events:   []types.Event{"s3:ObjectCreated:*", "s3:ObjectRemoved:*", "s3:Replication:*", "s3:ObjectRestore:*", "s3:ObjectTransition:*"},
			Filter:   &types.NotificationConfigurationFilter{Key: &types.S3KeyFilter{FilterRules: []types.FilterRule{{Name: "suffix", Value: aws.String(".t?t")}}}},
		}}}}
	// Retry, because MinIO sets up its targets after it reports that it is ready.
	harness.Eventually(t, 2*time.Minute, "the server has its target", func() error {
		_, err := c.PutBucketNotificationConfiguration(ctx, rules)
		return err
	})
	for _, call := range []minioadmin.Call{
		{Path: "add-user", Query: map[string][]string{"accessKey": {"uploader"}}, Body: map[string]string{"secretKey": "long-secret", "status": "enabled"}, Sealed: true},
		{Path: "set-user-or-group-policy", Query: map[string][]string{"policyName": {"readwrite"}, "userOrGroup": {"uploader"}, "isGroup": {"false"}}},
		{Path: "add-service-account", Body: map[string]string{"targetUser": "uploader", "accessKey": "key-of-app", "secretKey": "long-secret"}, Sealed: true},
	} {
		call.Method = http.MethodPut
		require.NoError(t, operator.MinIOAdmin(n).Do(ctx, call, nil))
	}
	put := func(c *s3.Client, key string, change func(*s3.PutObjectInput)) func() {
		return func() {
			in := &s3.PutObjectInput{Bucket: bucket, Key: &key, Body: strings.NewReader("text"), ContentType: aws.String("text/plain")}
			if change != nil {
				change(in)
			}
			must(c.PutObject(ctx, in))
		}
	}
	key := aws.String("a dir/é+.txt")
	all := map[string]map[string]string{}
	for _, step := range []struct {
		name string
		do   func()
	}{
		{"put", func() { put(c, "filtered.log", nil)(); put(c, *key, nil)() }},
		{"put with headers", put(c, "headers.txt", func(in *s3.PutObjectInput) {
			in.ContentEncoding, in.ContentDisposition, in.ContentLanguage = aws.String("gzip"), aws.String("attachment"), aws.String("de")
			in.CacheControl, in.Expires, in.StorageClass = aws.String("no-cache"), aws.Time(time.Unix(2e9, 0)), types.StorageClassReducedRedundancy
			in.Metadata, in.Tagging = map[string]string{"my-name": "v"}, aws.String("a=b")
		})},
		{"put by a key of a user", put(n.AWSAs("key-of-app", "long-secret"), "app.txt", nil)},
		{"put of an empty object", put(c, "empty.txt", func(in *s3.PutObjectInput) { in.Body = nil })},
		{"put with SSE-S3", put(c, "s3.txt", func(in *s3.PutObjectInput) { in.ServerSideEncryption = types.ServerSideEncryptionAes256 })},
		{"put with SSE-KMS", put(c, "kms.txt", func(in *s3.PutObjectInput) { in.ServerSideEncryption = types.ServerSideEncryptionAwsKms })},
		{"copy", func() {
			must(c.CopyObject(ctx, &s3.CopyObjectInput{Bucket: bucket, Key: aws.String("copy.txt"), CopySource: aws.String("events/app.txt")}))
		}},
		{"multipart upload", func() {
			upload := harness.NewUpload(t, c, bucket, "parts.txt")
			upload.Must(1, []byte("text"))
			must(upload.Complete())
		}},
		{"tags", func() {
			must(c.PutObjectTagging(ctx, &s3.PutObjectTaggingInput{Bucket: bucket, Key: key, Tagging: &types.Tagging{TagSet: []types.Tag{{Key: aws.String("a"), Value: aws.String("b")}}}}))
		}},
		{"delete", func() { must(c.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: bucket, Key: key})) }},
		{"put of a version", func() { s3test.SetVersioning(t, c, *bucket, types.BucketVersioningStatusEnabled); put(c, *key, nil)() }},
		{"delete marker", func() { must(c.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: bucket, Key: key})) }},
	} {
		step.do()
		select {
		case all[step.name] = <-messages:
		case <-time.After(time.Minute):
			t.Fatalf("%s at %s causes no event", step.name, n.S3)
		}
	}
	return all
}

// flatten adds the leaf values of a JSON document to the map into, keyed by their dotted paths. It
// replaces the values of varyingFields with "(any)".
func flatten(path string, value any, into map[string]string) {
	switch v := value.(type) {
	case map[string]any:
		for name, field := range v {
			flatten(strings.TrimPrefix(path+"."+name, "."), field, into)
		}
	case []any:
		for _, item := range v {
			flatten(path, item, into)
		}
	default:
		into[path] = fmt.Sprint(v)
		for _, name := range varyingFields {
			if strings.HasSuffix(path, "."+name) && into[path] != "" {
				into[path] = "(any)"
			}
		}
	}
}
