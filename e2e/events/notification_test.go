//go:build e2e

package events

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/eventtest"
	"minikv/internal/ops"
)

const createAndRemoveEvents = "s3:ObjectCreated:* s3:ObjectRemoved:*"

func awaitWorkers(t *testing.T, n *harness.Node, what string, ok func([]ops.BucketWorker) bool) (all []ops.BucketWorker) {
	t.Helper()
	harness.Eventually(t, 2*time.Minute, what, func() error {
		// Poll slowly, because each call opens a new connection.
		harness.Pause(t.Context(), 100*time.Millisecond)
		var a ops.WorkersAnswer
		if err := n.Operate(ops.WorkerList.Name, ops.WorkerRequest{}, &a); err != nil {
			return err
		}
		if all = a.Workers; !ok(all) {
			return fmt.Errorf("the workers are %+v", all)
		}
		return nil
	})
	return all
}

func TestNotifications(t *testing.T) {
	t.Parallel()
	hook, hookServer := eventtest.StartWebhook(t)
	minio, minioServer := eventtest.StartWebhook(t)
	queue, queueServer := eventtest.StartSQS(t)
	n := harness.Start(t, harness.Options{
		Args: []string{"--config", harness.WriteConfig(t, fmt.Sprintf(`
reach.allow: 127.0.0.1
users: [{access_key: tenant, secret_key: tenant-secret, account_id: "000000000007"}]
notify:
  targets:
    - {name: hook, type: webhook, url: "%s/t0ps3cret?key=t0ps3cret", token: %s}
    - {name: queue, type: sqs, url: "%s", accounts: [000000000007], %s}
    - {name: denied, type: webhook, url: "%[1]s/t0ps3cret", token: wrong-t0ps3cret}
    - {name: unsigned, type: sqs, url: "%[3]s", access_key: a, secret_key: wrong-t0ps3cret, session_token: wrong-t0ps3cret}
`, hookServer.URL, eventtest.HookToken, queueServer.URL+eventtest.SQSPath, eventtest.SQSKeys))},
		Env: map[string]string{
			"MINIO_NOTIFY_WEBHOOK_ENABLE_PRIMARY": "on", "MINIO_NOTIFY_WEBHOOK_ENDPOINT_PRIMARY": minioServer.URL,
			"MINIO_NOTIFY_WEBHOOK_AUTH_TOKEN_PRIMARY": eventtest.HookToken, "MINIO_NOTIFY_REDIS_PASSWORD": "t0ps3cret",
		},
	})
	harness.AwaitLog(t, n, "ignoring MINIO_NOTIFY_REDIS_PASSWORD")
	c, bucket, ctx := n.AWS(), n.Bucket(t), t.Context()
	// printed collects the command output and the errors that operators and clients see, which must
	// not contain a secret.
	var printed strings.Builder

	for want, rules := range map[string][]types.QueueConfiguration{
		"400 is not a target of this gateway": {eventtest.QueueRule(eventtest.QueueARN("unknown"), createAndRemoveEvents, "")},
		"400 ARN could not be parsed":         {eventtest.QueueRule("hook", createAndRemoveEvents, "")},
		"400 event is not supported":          {eventtest.QueueRule(eventtest.QueueARN("hook"), "s3:ObjectCreated", "")},
		"400 only for targets with the":       {eventtest.QueueRule(eventtest.QueueARN("hook"), "s3:ObjectCreated:PutTagging", "")},
		"501 s3:ObjectRestore:* is not":       {eventtest.QueueRule(eventtest.QueueARN("hook"), "s3:ObjectRestore:*", "")},
		"400 ambiguously defined":             {eventtest.QueueRule(eventtest.QueueARN("hook"), createAndRemoveEvents, "a"), eventtest.QueueRule(eventtest.QueueARN("queue"), "s3:ObjectCreated:Put", "ab")},
		"400 401 Unauthorized":                {eventtest.QueueRule(eventtest.QueueARN("denied"), createAndRemoveEvents, "")},
		"400 SignatureDoesNotMatch":           {eventtest.QueueRule(eventtest.QueueARN("unsigned"), createAndRemoveEvents, "")},
	} {
		err := eventtest.PutRules(t, c, bucket, false, rules...)
		status, _ := harness.Status(err)
		require.Equal(t, want[:3], fmt.Sprint(status), "%s: %v", want, err)
		require.ErrorContains(t, err, want[4:])
		fmt.Fprintln(&printed, err)
	}
	require.NoError(t, eventtest.PutRules(t, c, bucket, true, eventtest.QueueRule(eventtest.QueueARN("denied"), createAndRemoveEvents, "")))

	// A tenant's account can use only the targets whose accounts setting lists it.
	tenant := n.AWSAs("tenant", "tenant-secret")
	_, err := tenant.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: aws.String("tenant")})
	require.NoError(t, err)
	require.ErrorContains(t, eventtest.PutRules(t, tenant, "tenant", true, eventtest.QueueRule(eventtest.QueueARN("hook"), createAndRemoveEvents, "")), "account may use")
	require.NoError(t, eventtest.PutRules(t, tenant, "tenant", true, eventtest.QueueRule(eventtest.QueueARN("queue"), createAndRemoveEvents, "")))
	require.NoError(t, eventtest.PutRules(t, tenant, "tenant", false))

	require.NoError(t, harness.PutKey(ctx, c, bucket, "a/before", nil))
	rules := []types.QueueConfiguration{
		eventtest.QueueRule(eventtest.QueueARN("hook"), createAndRemoveEvents, "a/"), eventtest.QueueRule(eventtest.QueueARN("queue"), "s3:ObjectCreated:Put", "b/"),
		eventtest.QueueRule("arn:minio:sqs::PRIMARY:webhook", "s3:ObjectCreated:* s3:ObjectAccessed:*", ""),
	}
	rules[0].Id = aws.String("first")
	require.NoError(t, eventtest.PutRules(t, c, bucket, false, rules...))
	require.Equal(t, []string{"s3:TestEvent " + bucket}, hook.Lines())
	require.Equal(t, hook.Lines(), queue.Lines())
	require.Empty(t, minio.Lines())
	stored, err := c.GetBucketNotificationConfiguration(ctx, &s3.GetBucketNotificationConfigurationInput{Bucket: &bucket})
	require.NoError(t, err)
	require.NotEmpty(t, stored.QueueConfigurations[1].Id)
	rules[1].Id = stored.QueueConfigurations[1].Id
	require.Equal(t, rules, stored.QueueConfigurations)

	hook.SetRefuse(func(n eventtest.Notification) bool { return strings.HasSuffix(n.String(), "a/refused") })
	for _, key := range []string{"a/refused", "a/x y+é", "b/x"} {
		require.NoError(t, harness.PutKey(ctx, c, bucket, key, []byte("12345")))
	}
	_, err = c.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &bucket, Key: aws.String("a/x y+é")})
	require.NoError(t, err)
	hook.Await("ObjectRemoved:Delete a/x+y%2B%C3%A9")
	require.Equal(t, []string{"ObjectCreated:Put a/x+y%2B%C3%A9", "ObjectRemoved:Delete a/x+y%2B%C3%A9"}, hook.Lines()[1:])
	r := hook.Await("ObjectCreated:Put a/x+y%2B%C3%A9").Records[0]
	require.Equal(t, []any{"aws:s3", "first", bucket, 5, strings.Trim(*harness.ETagOf("12345"), `"`)},
		[]any{r.EventSource, r.S3.ConfigurationID, r.S3.Bucket.Name, r.S3.Object.Size, r.S3.Object.ETag})
	queue.Await("ObjectCreated:Put b/x")
	require.Len(t, queue.Lines(), 2)
	m := minio.Await("s3:ObjectCreated:Put b%2Fx")
	require.Equal(t, "s3:ObjectCreated:Put "+bucket+"/b/x", m.EventName+" "+m.Key)

	// The event that the webhook refuses shows in minikv notify status until the operator skips it.
	awaitWorkers(t, n, "the refusal shows", func(all []ops.BucketWorker) bool {
		return len(all) == 3 && all[1].Worker == "notify/hook:webhook" && strings.Contains(all[1].Error, "503")
	})
	for _, step := range []struct {
		line, want string
		code       int
	}{
		{"notify status", "the target responded with 503", 8},
		{"notify status", "the oldest pending change is of the key a/", 8},
		{"notify status --json", `"arn:minio:sqs::PRIMARY:webhook"`, 8},
		{"notify test hook", "delivered", 0},
		{"notify test denied", "401 Unauthorized", 1},
		{"settings", "notify.targets", 0},
		{"notify skip " + bucket + " unknown", "hook:webhook", 1},
		{"notify skip " + bucket + " hook", "skipped: 1\n" + bucket + " to notify/hook:webhook: the first skipped change was of the key a/", 0},
	} {
		ran := n.CLI(t, strings.Fields(step.line)...)
		require.Equal(t, step.code, ran.Code, "%s: %+v", step.line, ran)
		require.Contains(t, ran.Out+ran.Err, step.want, step.line)
		printed.WriteString(ran.Out + ran.Err)
	}
	require.NotContains(t, printed.String()+n.Log(), "t0ps3cret")

	require.NoError(t, eventtest.PutRules(t, c, bucket, false))
	awaitWorkers(t, n, "the workers are gone", func(all []ops.BucketWorker) bool { return len(all) == 0 })
}

// TestNotificationResponses checks that an event counts as delivered only if it really reached the
// target. Most redirects, an HTML page in place of an SQS response, and a wrong MD5 digest are
// failures.
func TestNotificationResponses(t *testing.T) {
	t.Parallel()
	hook, hookServer := eventtest.StartWebhook(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch path := r.URL.Path[1:]; path {
		case "301", "302", "303", "307", "308":
			status, _ := strconv.Atoi(path)
			http.Redirect(w, r, "/events/", status)
		case "loop":
			http.Redirect(w, r, "/loop", http.StatusTemporaryRedirect)
		case "port":
			http.Redirect(w, r, hookServer.URL, http.StatusTemporaryRedirect)
		case "scheme":
			http.Redirect(w, r, "https://"+r.Host+"/events/", http.StatusTemporaryRedirect)
		case "page":
			fmt.Fprint(w, "<html><body>Down for maintenance</body></html>")
		case "digest":
			fmt.Fprintf(w, eventtest.SQSReceipt, "other")
		default:
			hookServer.Config.Handler.ServeHTTP(w, r)
		}
	}))
	defer server.Close()
	const notFollowed = "only 307 and 308 to the same scheme, host and port are followed"
	cases := map[string]string{
		"307": "", "308": "", "301": notFollowed, "302": notFollowed, "303": notFollowed, "port": notFollowed, "scheme": notFollowed,
		"loop": "more than 5 times", "page": "is not that of SQS", "digest": "MD5OfMessageBody differs",
	}
	var targets string
	for path := range cases {
		kind := "webhook, token: " + eventtest.HookToken
		if path == "page" || path == "digest" {
			kind = "sqs"
		}
		targets += fmt.Sprintf("- {name: t%s, url: \"%s/%[1]s\", type: %[3]s}\n", path, server.URL, kind)
	}
	n := harness.Start(t, harness.Options{Env: map[string]string{"MINIKV_NOTIFY_TARGETS": targets, "MINIKV_REACH_ALLOW": "127.0.0.1"}})
	for path, want := range cases {
		var a ops.NotifyTestAnswer
		require.NoError(t, n.Operate(ops.NotifyTest.Name, ops.NotifyTestRequest{Target: "t" + path}, &a))
		require.Contains(t, a.Results[0].Error, want, path)
		require.Equal(t, want == "", a.Results[0].Error == "", "%s: %s", path, a.Results[0].Error)
	}
	require.Len(t, hook.Messages(), 2)
}

// TestPrivateNotificationTargetsNeedReachAllow checks that minikv does not connect to a target at a
// private address unless reach.allow lists it. Targets that are defined by MinIO's environment
// variables are exempt.
func TestPrivateNotificationTargetsNeedReachAllow(t *testing.T) {
	t.Parallel()
	var connections atomic.Int32
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	server.Config.ConnState = func(net.Conn, http.ConnState) { connections.Add(1) }
	server.Start()
	defer server.Close()
	n := harness.Start(t, harness.Options{Env: map[string]string{
		"MINIKV_NOTIFY_TARGETS": strings.ReplaceAll(`
- {name: webhook, type: webhook, url: "http://ADDRESS"}
- {name: sqs, type: sqs, url: "http://ADDRESS/1/q"}
- {name: nats, type: nats, servers: "ADDRESS", subject: s}
- {name: kafka, type: kafka, servers: "ADDRESS", topic: t}
- {name: amqp, type: amqp, url: "amqp://user:t0ps3cret@ADDRESS", routing_key: q}`, "ADDRESS", server.Listener.Addr().String()),
		"MINIO_NOTIFY_WEBHOOK_ENABLE": "on", "MINIO_NOTIFY_WEBHOOK_ENDPOINT": server.URL,
	}})
	test := func(target string) string {
		var a ops.NotifyTestAnswer
		require.NoError(t, n.Operate(ops.NotifyTest.Name, ops.NotifyTestRequest{Target: target}, &a))
		return a.Results[0].Error
	}
	for _, target := range []string{"webhook", "sqs", "nats", "kafka", "amqp"} {
		require.Contains(t, test(target), "reach.allow", target)
	}
	require.Zero(t, connections.Load())
	require.Empty(t, test("arn:minio:sqs::_:webhook"))
	require.NotContains(t, n.Log(), "t0ps3cret")
}
