//go:build e2e

package observability

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/internal/ops"
)

func getStatus(t *testing.T, url string) int {
	t.Helper()
	resp, err := http.Get(url)
	require.NoError(t, err)
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode
}

func TestTrace(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	ctx, client, bucket := t.Context(), n.AWS(), n.Bucket(t)
	ann := addUser(t, n, "ann", `{"Effect":"Allow","Action":"s3:PutObject","Resource":"*"},
		{"Sid":"NoSecrets","Effect":"Deny","Action":"s3:PutObject","Resource":"arn:aws:s3:::*/secret/*"}`)
	asAnn := n.AWSAs(ann.access, ann.secret)
	require.Error(t, harness.PutKey(ctx, asAnn, bucket, "secret/early", nil))

	all := root.follow(t, n, "trace", "--json")
	filtered := root.follow(t, n, "trace", "--bucket", bucket, "--prefix", "secret/", "--caller", "ann", "--errors", "--no-recent")

	require.NoError(t, harness.PutKey(ctx, asAnn, bucket, "public", []byte("12345")))
	link, err := s3.NewPresignClient(client).PresignGetObject(ctx, &s3.GetObjectInput{Bucket: &bucket, Key: aws.String("public")})
	require.NoError(t, err)
	require.Equal(t, 200, getStatus(t, link.URL))
	require.Equal(t, 403, getStatus(t, n.S3+"/"+bucket+"/public"))
	require.Equal(t, 200, getStatus(t, n.REST+"/health/ready"))
	harness.RESTAsRoot(t, n, "PUT", "/kv/by-rest", "x")
	require.Error(t, harness.PutKey(ctx, asAnn, bucket, "secret/\x1b[2Jlast", nil))
	// The last request can be recorded before earlier ones.
	harness.Eventually(t, waitTimeout, "all requests", func() error {
		out := all.out.String()
		if strings.Count(out, `"public"`) < 3 {
			return errors.New(out)
		}
		return operator.ContainsAll(out, "secret/early", "by-rest", "last")
	})
	filtered.await(&filtered.out, "last")
	require.Zero(t, all.interrupt())
	require.Zero(t, filtered.interrupt())

	var got []string
	traced := decodeLines[ops.TracedRequest](t, all.out.String())
	for _, r := range traced {
		got = append(got, fmt.Sprintf("%s.%s %q %s %d recent=%v", r.API, r.Operation, r.Key, ops.CallerName(r.Caller), r.Status, r.Recent))
	}
	// A request is recorded after its response is sent, so the trace may list requests out of order.
	got = slices.DeleteFunc(got, func(s string) bool { return strings.HasPrefix(s, "rest.admin") })
	require.ElementsMatch(t, []string{
		`s3.PutObject "secret/early" ann 403 recent=true`,
		`s3.PutObject "public" ann 200 recent=false`,
		`s3.GetObject "public" root 200 recent=false`,
		`s3.GetObject "public" anonymous 403 recent=false`,
		`rest.put "by-rest" root 200 recent=false`,
		`s3.PutObject "secret/\x1b[2Jlast" ann 403 recent=false`,
	}, slices.DeleteFunc(got, func(s string) bool { return strings.Contains(s, "recent=true") && !strings.Contains(s, "early") }))
	early := traced[slices.IndexFunc(traced, func(r ops.TracedRequest) bool { return r.Key == "secret/early" })]
	require.Equal(t, &ops.TraceDenial{
		Action: "s3:PutObject", By: "identity", Policy: "ann/ann", Statement: "NoSecrets",
		Text: "s3:PutObject is denied by statement NoSecrets of policy ann/ann",
	}, early.Denied)
	require.Contains(t, all.out.String(), "no policy allows s3:GetObject")
	_, signature, _ := strings.Cut(link.URL, "X-Amz-Signature=")
	for _, secret := range []string{signature[:64], ann.secret, root.secret} {
		require.NotContains(t, all.out.String(), secret)
	}
	require.Regexp(t, `^\S+  local  403  s3.PutObject  "`+bucket+`/secret/\\x1b\[2Jlast"  \d{12}/ann  127.0.0.1  .*NoSecrets of policy ann/ann\n$`, filtered.out.String())

	_, err = client.PutBucketPolicy(ctx, &s3.PutBucketPolicyInput{Bucket: &bucket, Policy: aws.String(`{"Statement":[
		{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::` + bucket + `/*"},
		{"Effect":"Deny","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::` + bucket + `/public"}]}`)})
	require.NoError(t, err)
	require.Equal(t, 403, getStatus(t, n.S3+"/"+bucket+"/public"))
	recent := root.follow(t, n, "trace")
	recent.await(&recent.out, "s3:GetObject is denied by statement #2 of the bucket policy")

	r := n.CLI(t, "trace", "--node", "n7")
	require.Equal(t, 3, r.Code)
	require.Contains(t, r.Err, `there is no gateway "n7"; known: local`)
}

func TestTopShowsRatesAndRunningRequests(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	client, bucket := n.AWS(), n.Bucket(t)
	body, upload := io.Pipe()
	stuck, err := http.NewRequest(http.MethodPut, n.REST+"/kv/stuck", body)
	require.NoError(t, err)
	stuck.SetBasicAuth(root.access, root.secret)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if resp, err := http.DefaultClient.Do(stuck); err == nil {
			resp.Body.Close()
		}
	}()
	defer func() { upload.Close(); <-ended }()

	top := start(t, harness.Binary(t), root.env(n), "top", "--json")
	top.await(&top.out, `"key":"stuck"`)
	for i := range 20 {
		require.NoError(t, harness.PutKey(t.Context(), client, bucket, fmt.Sprint(i), []byte("0123456789")))
	}
	harness.Eventually(t, waitTimeout, "20 requests", func() error {
		out := top.out.String()
		counted := map[string]uint64{}
		for _, ev := range decodeLines[ops.TopEvent](t, out[:strings.LastIndexByte(out, '\n')+1]) {
			for _, row := range slices.Concat(ev.Operations, ev.Buckets, ev.Nodes) {
				counted[row.Name] += row.Requests
				require.LessOrEqual(t, row.P50Ms, row.P99Ms)
			}
		}
		if counted["PutObject"] != 20 || counted[bucket] != 20 || counted["local"] != 20 {
			return fmt.Errorf("%v", counted)
		}
		return nil
	})
	require.Zero(t, top.interrupt())
	require.Regexp(t, `running requests: 1\n.*\n\S+ +local +put +minikv/stuck +\d+/root`, n.CLI(t, "top", "--count", "1").Out)
}

func TestLogAndTemporaryLevel(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Args: []string{"--log-format", "json"}})
	log := root.follow(t, n, "log")
	log.await(&log.out, `INFO  ready {"s3":`)
	set := runJSON[ops.LogLevelAnswer](t, n, 0, "log", "level", "debug", "--for", "1h")
	require.Equal(t, "debug", set.Nodes[0].Level)
	require.WithinDuration(t, time.Now().Add(time.Hour), *set.Nodes[0].Until, waitTimeout)
	getStatus(t, n.REST+"/health/live")
	log.await(&log.out, `DEBUG rest request`)

	runJSON[ops.LogLevelAnswer](t, n, 0, "log", "level", "debug", "--for", "1s")
	log.await(&log.out, "the configured log level applies again")
	require.Equal(t, []ops.NodeLogLevel{{Node: "local", Level: "info", Configured: "info"}}, runJSON[ops.LogLevelAnswer](t, n, 0, "log", "level").Nodes)

	last := decodeLines[ops.LogLine](t, n.CLI(t, "log", "--no-follow", "--no-requests", "--grep", "LOG LEVEL", "--last", "2", "--json").Out)
	require.Len(t, last, 2)
	require.JSONEq(t, `{"to":"debug","for":"1s"}`, string(last[0].Fields))
	for _, bad := range [][]string{{"level", "loud"}, {"level", "debug", "--for", "25h"}, {"level", "--for", "1m"}, {"--last", "1001"}} {
		require.Equal(t, 2, n.CLI(t, append([]string{"log"}, bad...)...).Code, bad)
	}
}

func TestStreamsAreLimitedAndEndAtShutdown(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Args: []string{"--shutdown-timeout", "10m"}})
	open := func(request string) *http.Response {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, n.REST+"/admin/v1/log", strings.NewReader(request))
		require.NoError(t, err)
		req.SetBasicAuth(root.access, root.secret)
		resp, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		t.Cleanup(func() { resp.Body.Close() })
		return resp
	}
	trace := root.follow(t, n, "trace", "--bucket", "none")
	require.Equal(t, 200, open(`{"follow":true}`).StatusCode)
	for range 14 {
		require.Equal(t, 200, open(`{"follow":true,"no_requests":true}`).StatusCode)
	}
	refused := open(`{"follow":true}`)
	text, _ := io.ReadAll(refused.Body)
	require.Equal(t, 503, refused.StatusCode)
	require.Contains(t, string(text), "16 live streams")
	require.Zero(t, n.CLI(t, "settings").Code, "other operations still work")

	// The test does not read the log streams, so the log lines of these requests block the server's
	// writes to the first stream. That must not delay the shutdown.
	for range 600 {
		getStatus(t, n.REST+"/kv/"+strings.Repeat("x", 7000))
	}
	began := time.Now()
	require.NoError(t, n.Stop())
	require.Less(t, time.Since(began), 30*time.Second)
	require.Equal(t, 5, trace.wait())
	require.Contains(t, trace.err.String(), "the node local is shutting down")
}

func TestAdminCommandsNeedTheirPermissions(t *testing.T) {
	t.Parallel()
	other := keys{"otherkey", "other-secret-key-0123456789"}
	config := harness.WriteConfig(t, "users:\n  - {access_key: "+other.access+", secret_key: "+other.secret+"}\n")
	n := harness.Start(t, harness.Options{Args: []string{"--config", config}})
	commands := map[string][][]string{
		"admin:ServerInfo":  {{"status"}, {"node", "list"}, {"job", "list"}, {"settings"}},
		"admin:Prometheus":  {{"metrics"}},
		"admin:ServerTrace": {{"trace", "--no-follow"}},
		"admin:ConsoleLog":  {{"log", "--no-follow"}, {"log", "level"}},
	}
	allow := func(action string) string { return `{"Effect":"Allow","Action":"` + action + `","Resource":"*"}` }
	viewer := addUser(t, n, "viewer", allow("s3:*"))
	for action, allowed := range commands {
		r := viewer.run(t, n, allowed[0]...)
		require.Equal(t, 6, r.Code, "%v with another action: %+v", allowed[0], r)
		require.Contains(t, r.Err, action)
		require.Equal(t, 6, other.run(t, n, allowed[0]...).Code, "another account")
		putPolicy(t, n, "viewer", allow(action))
		for _, args := range allowed {
			r := viewer.run(t, n, args...)
			require.Zero(t, r.Code, "%v: %+v", args, r)
		}
	}
	putPolicy(t, n, "viewer", allow("admin:*"))
	for _, args := range [][]string{{"log", "level", "debug"}, {"job", "start", "verify"}, {"job", "cancel", "x"}, {"compact"}} {
		require.Equal(t, 6, viewer.run(t, n, args...).Code, args)
	}

	limited, all := viewer.follow(t, n, "trace"), root.follow(t, n, "trace")
	_, err := n.AWSAs(other.access, other.secret).CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: aws.String("theirs")})
	require.NoError(t, err)
	require.Equal(t, 403, getStatus(t, n.S3+"/theirs/key"))
	all.await(&all.out, "theirs/key")
	require.Equal(t, 403, getStatus(t, n.S3+"/minikv/ours"))
	limited.await(&limited.out, "minikv/ours")
	require.NotContains(t, limited.out.String(), "theirs")
	_, err = n.AWSAs(other.access, other.secret).DeleteObjects(t.Context(), &s3.DeleteObjectsInput{
		Bucket: aws.String("theirs"), Delete: &types.Delete{Objects: []types.ObjectIdentifier{{Key: aws.String("their-key")}}},
	})
	require.NoError(t, err)
	log := root.follow(t, n, "log")
	log.await(&log.out, "their-key")
	require.NotContains(t, viewer.run(t, n, "log", "--no-follow").Out, "their")

	putPolicy(t, n, "viewer", allow("admin:ServerInfo"))
	require.Equal(t, 6, limited.wait())
	require.Contains(t, limited.err.String(), "no longer allow admin:ServerTrace")
}

func TestSettingsHaveSourcesAndNoSecrets(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{
		Args: []string{"--config", harness.WriteConfig(t, "idle-timeout: 45s\n")},
		Env:  map[string]string{"MINIKV_SETUP": "users: [{name: bob, secret_key: hunter2-hunter2}]"},
	})
	out := n.CLI(t, "settings", "--all", "--json").Out
	for _, secret := range []string{"hunter2", root.access, root.secret} {
		require.NotContains(t, out, secret)
	}
	got := map[string]string{}
	for _, s := range decodeLines[ops.SettingsAnswer](t, out)[0].Settings {
		got[s.Name] = s.Values[0].Source + " " + s.Values[0].Value
	}
	require.Subset(t, got, map[string]string{
		"idle-timeout": "file 45s", "data": "flag " + n.Data, "root-password": "environment (hidden)", "fsync": "default always",
	})
	require.Contains(t, n.CLI(t, "settings", "fsink").Err, "fsync")
}

func TestJobsAndHistorySurviveRestarts(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	client, bucket := n.AWS(), n.Bucket(t)
	for i := range 3 {
		require.NoError(t, harness.PutKey(t.Context(), client, bucket, fmt.Sprint(i), harness.Noise(1, 2<<20)))
	}
	verified := runJSON[ops.JobInfo](t, n, 0, "job", "start", "verify", "--deep", "--wait")
	require.Contains(t, string(verified.Result), `"sound":true,"objects":3`)
	for _, name := range []string{"verify-contents", "repair", "compact"} {
		require.Equal(t, ops.JobFinished, runJSON[ops.JobInfo](t, n, 0, "job", "start", name, "--wait").State)
	}
	failed := runJSON[ops.JobInfo](t, n, 1, "job", "start", "origin-copy", "no-such-bucket", "--wait")
	require.Equal(t, ops.JobFailed, failed.State)
	require.ErrorContains(t, n.Operate("job/start", map[string]any{"operation": "backup"}, nil), "allowed: verify")
	require.ErrorContains(t, n.Operate("job/start", map[string]any{"operation": "verify", "request": map[string]bool{"depe": true}}, nil), "depe")

	canceled := slowJob(t, n, "verify-contents")
	require.Contains(t, n.CLI(t, "job", "start", "verify-contents", "--limit", "1").Err, "already running, with the ID "+canceled.ID)
	require.Equal(t, ops.JobCanceled, runJSON[ops.JobInfo](t, n, 0, "job", "cancel", canceled.ID).State)
	require.Contains(t, n.CLI(t, "job", "cancel", verified.ID).Err, "already ended")
	require.Equal(t, 3, n.CLI(t, "job", "show", "nothing").Code)

	stopped := slowJob(t, n, "verify-contents")
	require.NoError(t, n.Stop())
	n.Run()
	killed := slowJob(t, n, "verify", "--deep")
	n.Restart()
	states := map[string]string{}
	for _, j := range runJSON[ops.JobListAnswer](t, n, 0, "job", "list").Jobs {
		states[j.ID] = j.State
	}
	require.Subset(t, states, map[string]string{
		verified.ID: ops.JobFinished, canceled.ID: ops.JobCanceled, stopped.ID: ops.JobInterrupted, killed.ID: ops.JobInterrupted,
	})
	require.Equal(t, 1, n.CLI(t, "job", "wait", killed.ID).Code)

	harness.Eventually(t, waitTimeout, "the requests of the first process", func() error {
		var h ops.HistoryAnswer
		require.NoError(t, n.Operate("metrics/history", ops.HistoryRequest{}, &h))
		require.Len(t, h.Total.Put.Rate, 360)
		require.Nil(t, h.Total.Put.Rate[0], "a gap, not zero")
		if !slices.ContainsFunc(h.Total.Put.P99Ms, func(v *float64) bool { return v != nil }) ||
			!slices.ContainsFunc(h.Total.Objects, func(v *float64) bool { return v != nil && *v == 3 }) {
			return fmt.Errorf("not yet")
		}
		return nil
	})
	require.Contains(t, n.CLI(t, "metrics", "--last", "7d").Out, "MiB")
}
