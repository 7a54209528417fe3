//go:build e2e && long

package minio

import (
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
	"minikv/internal/testenv"
)

// addProxy puts a proxy in front of the remote. refuse returns the HTTP status with which the proxy
// rejects a request, or 0 to forward it. The edits are applied to each forwarded response.
func (r *replicatedBucket) addProxy(refuse func(*http.Request) int, edits ...func(*http.Response)) {
	to, err := url.Parse(r.to.S3)
	require.NoError(r.t, err)
	pass := httputil.NewSingleHostReverseProxy(to)
	pass.ModifyResponse = func(resp *http.Response) error {
		for _, edit := range edits {
			edit(resp)
		}
		return nil
	}
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		if status := refuse(q); status != 0 {
			_, _ = io.Copy(io.Discard, q.Body)
			w.WriteHeader(status)
			fmt.Fprint(w, "<Error><Code>Refused</Code><Message>not this one</Message></Error>")
			return
		}
		pass.ServeHTTP(w, q)
	}))
	r.t.Cleanup(proxy.Close)
	r.to = &harness.Node{S3: proxy.URL}
}

func (r *replicatedBucket) createThere() {
	_, err := r.there.CreateBucket(r.t.Context(), &s3.CreateBucketInput{Bucket: &r.bucket})
	require.NoError(r.t, err)
}

func (r *replicatedBucket) putRules(rules ...types.ReplicationRule) error {
	_, err := r.from.AWS().PutBucketReplication(r.t.Context(), &s3.PutBucketReplicationInput{
		Bucket: &r.bucket, ReplicationConfiguration: &types.ReplicationConfiguration{Role: aws.String("arn:aws:iam::123456789012:role/any"), Rules: rules},
	})
	return err
}

func (r *replicatedBucket) rule(priority int32, filter types.ReplicationRuleFilter, deletes types.DeleteMarkerReplicationStatus) types.ReplicationRule {
	return types.ReplicationRule{
		ID: aws.String(fmt.Sprint("r", priority)), Priority: &priority, Status: types.ReplicationRuleStatusEnabled, Filter: &filter,
		DeleteMarkerReplication: &types.DeleteMarkerReplication{Status: deletes}, Destination: &types.Destination{Bucket: aws.String("arn:aws:s3:::" + r.bucket)},
	}
}

// testRefusedKeys checks that keys that the remote refuses are parked (set aside for later
// retries), while all other keys are still replicated. A parked key is sent once the remote accepts
// it, or can be skipped.
func testRefusedKeys(t *testing.T, r *replicatedBucket) {
	var healed atomic.Bool
	r.addProxy(func(q *http.Request) int {
		switch {
		case q.Method != http.MethodPut:
		case strings.HasSuffix(q.URL.Path, "/denied") && !healed.Load():
			return http.StatusForbidden
		case strings.HasSuffix(q.URL.Path, "/broken"):
			return http.StatusInternalServerError
		}
		return 0
	})
	r.put(r.here, "broken", "existing")
	r.add()
	r.put(r.here, "denied", "first")
	r.put(r.here, "denied", "second")
	r.tag(r.here, "denied", "a", "b")
	for i := range 200 {
		r.put(r.here, fmt.Sprint("good/", i), "good")
	}
	r.awaitStatus("the others", func(s ops.Replication) bool { return s.Pending == 0 && len(s.ParkedKeys) == 2 && s.Scan.EndedMs > 0 })
	require.Len(t, harness.ListKeys(t, r.there, r.bucket), 200)
	require.Contains(t, r.replicate(8, "status"), "parked: denied: not this one (403 Refused)")
	require.Contains(t, r.run(8, "status"), "minikv replicate status "+r.bucket)
	require.Equal(t, types.ReplicationStatusFailed, r.head(r.here, "denied").ReplicationStatus)
	require.Equal(t, map[string]string{"denied": "missing", "broken": "missing"}, r.differences())

	healed.Store(true)
	r.replicate(3, "skip", "good/1")
	r.replicate(0, "skip", "broken")
	r.wait()
	require.Equal(t, map[string]string{"broken": "missing"}, r.differences("--deep"))
	require.Equal(t, types.ReplicationStatusCompleted, r.head(r.here, "denied").ReplicationStatus)
	require.Equal(t, types.ReplicationStatusFailed, r.head(r.here, "broken").ReplicationStatus)
}

func testRules(t *testing.T, r *replicatedBucket) {
	r.createThere()
	r.put(r.here, "a/before", "before")
	tag := types.Tag{Key: aws.String("copy"), Value: aws.String("yes")}
	rules := []types.ReplicationRule{
		r.rule(1, types.ReplicationRuleFilter{Prefix: aws.String("a/")}, "Enabled"),
		r.rule(2, types.ReplicationRuleFilter{Prefix: aws.String("a/keep/")}, "Disabled"),
		r.rule(3, types.ReplicationRuleFilter{And: &types.ReplicationRuleAndOperator{Prefix: aws.String("b/"), Tags: []types.Tag{tag}}}, "Disabled"),
	}
	rules[1].Destination.StorageClass = types.StorageClassStandardIa
	require.ErrorContains(t, r.putRules(rules...), "minikv remote add")
	r.run(0, append([]string{"remote", "add", r.bucket, r.to.S3, "--name", "copy"}, rootKeys...)...)
	timed := r.rule(1, types.ReplicationRuleFilter{}, "Disabled")
	timed.Destination.ReplicationTime = &types.ReplicationTime{Status: "Enabled", Time: &types.ReplicationTimeValue{Minutes: aws.Int32(15)}}
	harness.RequireStatus(t, r.putRules(timed), http.StatusNotImplemented, "NotImplemented")
	require.NoError(t, r.putRules(rules...))
	got, err := r.here.GetBucketReplication(t.Context(), &s3.GetBucketReplicationInput{Bucket: &r.bucket})
	require.NoError(t, err)
	require.Equal(t, rules, got.ReplicationConfiguration.Rules)
	require.Contains(t, r.run(1, "remote", "rm", r.bucket, "copy"), "still names the remote")

	for _, key := range []string{"a/gone", "a/keep/gone", "b/tagged", "b/plain", "c"} {
		r.put(r.here, key, key)
	}
	r.wait()
	r.remove(r.here, "a/gone")
	r.remove(r.here, "a/keep/gone")
	r.tag(r.here, "b/tagged", "copy", "yes")
	r.tag(r.here, "a/before", "any", "thing")
	r.wait()
	require.Equal(t, []string{"a/keep/gone", "b/tagged"}, harness.ListKeys(t, r.there, r.bucket))
	require.Equal(t, types.StorageClassStandardIa, r.head(r.there, "a/keep/gone").StorageClass)
	for _, key := range []string{"a/before", "b/plain", "c"} {
		require.Empty(t, r.head(r.here, key).ReplicationStatus, key)
	}
	require.Equal(t, map[string]string{"a/before": "missing"}, r.differences())

	rules[0].ExistingObjectReplication = &types.ExistingObjectReplication{Status: "Enabled"}
	require.NoError(t, r.putRules(rules...))
	r.wait()
	require.Empty(t, r.differences("--deep"))

	_, err = r.here.DeleteBucketReplication(t.Context(), &s3.DeleteBucketReplicationInput{Bucket: &r.bucket})
	require.NoError(t, err)
	_, err = r.here.GetBucketReplication(t.Context(), &s3.GetBucketReplicationInput{Bucket: &r.bucket})
	harness.RequireStatus(t, err, http.StatusNotFound, "ReplicationConfigurationNotFoundError")
	r.run(0, "remote", "rm", r.bucket, "copy")
	require.NotContains(t, r.run(0, "worker", "ls", r.bucket), "replicate/")
}

// testForeignObjects checks that a new rule neither overwrites nor deletes objects that other
// clients have written at the remote. An explicit resync does overwrite them.
func testForeignObjects(t *testing.T, r *replicatedBucket) {
	r.createThere()
	for key, there := range map[string]string{"same": "ours", "other": "them", "extra": "them"} {
		r.put(r.there, key, there)
		if key != "extra" {
			r.put(r.here, key, "ours")
		}
	}
	before := r.contents(r.there)
	r.add()
	require.Contains(t, r.replicate(8, "wait"), "objects left out: 1; the last was other")
	require.Equal(t, before, r.contents(r.there))
	require.Zero(t, r.status().SentObjects)
	r.replicate(0, "resync")
	r.wait()
	require.Equal(t, map[string]string{"extra": "extra"}, r.differences())
}

func testBothDirections(t *testing.T, r *replicatedBucket) {
	require.Contains(t, r.replicate(1, "add", append([]string{r.from.S3}, rootKeys...)...), "cannot be replicated to itself")
	r.put(r.here, "key", "value")
	r.add()
	r.wait()
	back := &replicatedBucket{t: t, from: r.to, to: r.from, here: r.there, there: r.here, bucket: r.bucket}
	require.Contains(t, back.replicate(1, "add", append([]string{r.from.S3}, rootKeys...)...), "has replication rules of its own")

	// If another program copies a replica back to the source, with its metadata, the object is not
	// sent again.
	echo := r.head(r.there, "key")
	r.put(r.here, "key", "value", func(in *s3.PutObjectInput) { in.Metadata = echo.Metadata })
	r.wait()
	require.EqualValues(t, 1, r.status().SentObjects)

	// If the remote bucket later gets replication rules of its own, it refuses replicas. The source
	// must deliver the pending changes once those rules are removed.
	back.replicate(0, "add", append([]string{r.from.S3 + "/" + r.bucket + "-third"}, rootKeys...)...)
	r.put(r.here, "later", "value")
	r.awaitStatus("the refusal", func(s ops.Replication) bool { return strings.Contains(s.Error, "rules of its own") })
	back.replicate(0, "rm", "--all")
	r.wait()
	r.requireEqual()
}

func testCustomerKeys(t *testing.T, r *replicatedBucket) {
	r.add()
	r.wait()
	key := harness.Noise(1, 32)
	sum := md5.Sum(key)
	r.put(r.here, "private", "secret", func(in *s3.PutObjectInput) {
		in.SSECustomerAlgorithm, in.SSECustomerKey = aws.String("AES256"), aws.String(base64.StdEncoding.EncodeToString(key))
		in.SSECustomerKeyMD5 = aws.String(base64.StdEncoding.EncodeToString(sum[:]))
	})
	require.Contains(t, r.replicate(8, "wait"), "SSE-C")
	require.Contains(t, r.run(8, "status"), "minikv replicate status "+r.bucket)
	require.Equal(t, map[string]string{"private": "missing"}, r.differences())
	r.replicate(0, "skip", "--all")
	r.replicate(0, "status")
}

func testBandwidth(t *testing.T, r *replicatedBucket) {
	r.add("--bandwidth", "256KiB")
	began := time.Now()
	for i := range 4 {
		r.put(r.here, fmt.Sprint("large/", i), string(harness.Noise(1, 256<<10)))
		r.put(r.here, fmt.Sprint("small/", i), string(harness.Noise(1, 64<<10)))
	}
	r.wait()
	require.Greater(t, time.Since(began), 4500*time.Millisecond)
	r.requireEqual()
}

func testRequestsPerObject(t *testing.T, r *replicatedBucket) {
	var requests atomic.Int64
	r.addProxy(func(*http.Request) int { requests.Add(1); return 0 })
	r.add()
	r.wait()
	requests.Store(0)
	for i := range 100 {
		r.put(r.here, fmt.Sprint("key/", i), "value")
	}
	r.wait()
	require.EqualValues(t, 100+1, requests.Load(), "one for each object, and wait looks at the bucket")
}

func testBadRemotes(t *testing.T, r *replicatedBucket) {
	require.Contains(t, r.replicate(1, "add", r.to.S3, "--remote-access-key", harness.RootUser, "--remote-secret-key", "wrong"), "SignatureDoesNotMatch")
	require.Contains(t, r.run(1, append([]string{"remote", "add", r.bucket, r.to.S3}, rootKeys...)...), "NoSuchBucket")
	require.Contains(t, r.replicate(2, "add", r.to.S3), "MINIKV_REMOTE_ACCESS_KEY")
	r.replicate(3, "verify")
	r.createThere()
	setVersioning(t, r.here, r.bucket, types.BucketVersioningStatusEnabled)
	require.Contains(t, r.replicate(1, "add", append([]string{r.to.S3}, rootKeys...)...), "--allow-unversioned")
	require.JSONEq(t, `{"remotes":[]}`, r.run(0, "remote", "ls", r.bucket, "--json"))

	guarded := newReplicated(t, harness.Start(t, harness.Options{}), r.to)
	require.Contains(t, guarded.replicate(1, "add", append([]string{r.to.S3}, rootKeys...)...), "reach.allow")
}

func testRealMC(t *testing.T, r *replicatedBucket) {
	program, config := testenv.Need(t, "mc"), t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(config, "config.json"), []byte(`{"version":"10","aliases":{}}`), 0o600))
	keys := "://" + harness.RootUser + ":" + harness.RootPassword + "@"
	input := ""
	mc := func(ok bool, args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), program, append([]string{"--config-dir", config, "replicate"}, args...)...)
		cmd.Env = []string{"HOME=" + config, "MC_HOST_here=" + strings.Replace(r.from.S3, "://", keys, 1)}
		cmd.Stdin = strings.NewReader(input)
		out, err := cmd.CombinedOutput()
		require.Equal(t, ok, err == nil, "mc replicate %v: %s", args, out)
		return string(out)
	}
	r.createThere()
	setVersioning(t, r.here, r.bucket, types.BucketVersioningStatusEnabled)
	setVersioning(t, r.there, r.bucket, types.BucketVersioningStatusEnabled)
	r.put(r.here, "existing", "existing")
	source, remote := "here/"+r.bucket, strings.Replace(r.to.S3, "://", keys, 1)+"/"+r.bucket
	require.Contains(t, mc(false, "add", source, "--remote-bucket", remote, "--sync"), "--sync")
	mc(true, "add", source, "--remote-bucket", remote, "--id", "all", "--priority", "1")
	mc(true, "add", source+"/logs/", "--remote-bucket", remote, "--id", "logs", "--priority", "2", "--tags", "a=1&b=2")
	r.put(r.here, "new", "new")
	r.remove(r.here, "existing")
	r.wait()
	r.requireEqual()

	arn := r.status().ARN
	require.Contains(t, mc(true, "ls", source), r.bucket)
	require.Contains(t, mc(true, "status", source), "online")
	require.Contains(t, mc(true, "status", source, "--json"), arn)
	mc(true, "update", source, "--id", "all", "--remote-bucket", remote, "--bandwidth", "8Mi")
	require.NotZero(t, r.status().Bandwidth)
	mc(true, "update", source, "--id", "logs", "--state", "disable")
	mc(true, "resync", "start", source, "--remote-bucket", arn)
	r.wait()
	require.Contains(t, mc(true, "resync", "status", source, "--remote-bucket", arn), "Completed")
	require.Contains(t, mc(false, "backlog", source, "--json"), "does not implement")

	rules := r.replicate(0, "ls")
	input = mc(true, "export", source)
	mc(true, "rm", source, "--all", "--force")
	require.NotContains(t, r.replicate(0, "ls"), "logs")
	mc(true, "import", source)
	require.Equal(t, rules, r.replicate(0, "ls"))
	require.Contains(t, mc(false, "rm", source, "--id", "logs"), "still names the remote", "mc removes the rule, and then tries its remote")
	require.NotContains(t, r.replicate(0, "ls"), "logs")
}

//ci:part replication
func TestReplicationBehavior(t *testing.T) {
	from, to := startSource(t, "--customer-keys-plaintext"), startSource(t)
	for name, test := range map[string]func(*testing.T, *replicatedBucket){
		"refused keys": testRefusedKeys, "rules": testRules, "foreign objects": testForeignObjects, "both directions": testBothDirections,
		"customer keys": testCustomerKeys, "bandwidth": testBandwidth, "requests": testRequestsPerObject, "bad remotes": testBadRemotes, "mc": testRealMC,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newReplicated(t, from, to))
		})
	}
}
