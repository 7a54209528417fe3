//go:build e2e && long

package remotes

import (
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"net/http"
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
	"minikv/e2e/internal/replicated"
	"minikv/e2e/internal/s3test"
	"minikv/internal/ops"
	"minikv/internal/testutil/testenv"
)

// testRefusedKeys checks that keys that the remote refuses are parked (set aside for later
// retries), while all other keys are still replicated. A parked key is sent once the remote accepts
// it, or can be skipped.
func testRefusedKeys(t *testing.T, r *replicated.Bucket) {
	var healed atomic.Bool
	r.AddProxy(func(q *http.Request) int {
		switch {
		case q.Method != http.MethodPut:
		case strings.HasSuffix(q.URL.Path, "/denied") && !healed.Load():
			return http.StatusForbidden
		case strings.HasSuffix(q.URL.Path, "/broken"):
			return http.StatusInternalServerError
		}
		return 0
	})
	r.Put(r.Here, "broken", "existing")
	r.Add()
	r.Put(r.Here, "denied", "first")
	r.Put(r.Here, "denied", "second")
	r.Tag(r.Here, "denied", "a", "b")
	for i := range 200 {
		r.Put(r.Here, fmt.Sprint("good/", i), "good")
	}
	r.AwaitStatus("the others", func(s ops.Replication) bool { return s.Pending == 0 && len(s.ParkedKeys) == 2 && s.Scan.EndedMs > 0 })
	require.Len(t, harness.ListKeys(t, r.There, r.Bucket), 200)
	require.Contains(t, r.Replicate(8, "status"), "parked: denied: not this one (403 Refused)")
	require.Contains(t, r.Run(8, "status"), "minikv replicate status "+r.Bucket)
	require.Equal(t, types.ReplicationStatusFailed, r.Head(r.Here, "denied").ReplicationStatus)
	require.Equal(t, map[string]string{"denied": "missing", "broken": "missing"}, r.Differences())

	healed.Store(true)
	r.Replicate(3, "skip", "good/1")
	r.Replicate(0, "skip", "broken")
	r.Wait()
	require.Equal(t, map[string]string{"broken": "missing"}, r.Differences("--deep"))
	require.Equal(t, types.ReplicationStatusCompleted, r.Head(r.Here, "denied").ReplicationStatus)
	require.Equal(t, types.ReplicationStatusFailed, r.Head(r.Here, "broken").ReplicationStatus)
}

func testRules(t *testing.T, r *replicated.Bucket) {
	r.CreateThere()
	r.Put(r.Here, "a/before", "before")
	tag := types.Tag{Key: aws.String("copy"), Value: aws.String("yes")}
	rules := []types.ReplicationRule{
		r.Rule(1, types.ReplicationRuleFilter{Prefix: aws.String("a/")}, "Enabled"),
		r.Rule(2, types.ReplicationRuleFilter{Prefix: aws.String("a/keep/")}, "Disabled"),
		r.Rule(3, types.ReplicationRuleFilter{And: &types.ReplicationRuleAndOperator{Prefix: aws.String("b/"), Tags: []types.Tag{tag}}}, "Disabled"),
	}
	rules[1].Destination.StorageClass = types.StorageClassStandardIa
	require.ErrorContains(t, r.PutRules(rules...), "minikv remote add")
	r.Run(0, append([]string{"remote", "add", r.Bucket, r.To.S3, "--name", "copy"}, replicated.RootKeys...)...)
	timed := r.Rule(1, types.ReplicationRuleFilter{}, "Disabled")
	timed.Destination.ReplicationTime = &types.ReplicationTime{Status: "Enabled", Time: &types.ReplicationTimeValue{Minutes: aws.Int32(15)}}
	harness.RequireStatus(t, r.PutRules(timed), http.StatusNotImplemented, "NotImplemented")
	require.NoError(t, r.PutRules(rules...))
	got, err := r.Here.GetBucketReplication(t.Context(), &s3.GetBucketReplicationInput{Bucket: &r.Bucket})
	require.NoError(t, err)
	require.Equal(t, rules, got.ReplicationConfiguration.Rules)
	require.Contains(t, r.Run(1, "remote", "rm", r.Bucket, "copy"), "still names the remote")

	for _, key := range []string{"a/gone", "a/keep/gone", "b/tagged", "b/plain", "c"} {
		r.Put(r.Here, key, key)
	}
	r.Wait()
	r.Remove(r.Here, "a/gone")
	r.Remove(r.Here, "a/keep/gone")
	r.Tag(r.Here, "b/tagged", "copy", "yes")
	r.Tag(r.Here, "a/before", "any", "thing")
	r.Wait()
	require.Equal(t, []string{"a/keep/gone", "b/tagged"}, harness.ListKeys(t, r.There, r.Bucket))
	require.Equal(t, types.StorageClassStandardIa, r.Head(r.There, "a/keep/gone").StorageClass)
	for _, key := range []string{"a/before", "b/plain", "c"} {
		require.Empty(t, r.Head(r.Here, key).ReplicationStatus, key)
	}
	require.Equal(t, map[string]string{"a/before": "missing"}, r.Differences())

	rules[0].ExistingObjectReplication = &types.ExistingObjectReplication{Status: "Enabled"}
	require.NoError(t, r.PutRules(rules...))
	r.Wait()
	require.Empty(t, r.Differences("--deep"))

	_, err = r.Here.DeleteBucketReplication(t.Context(), &s3.DeleteBucketReplicationInput{Bucket: &r.Bucket})
	require.NoError(t, err)
	_, err = r.Here.GetBucketReplication(t.Context(), &s3.GetBucketReplicationInput{Bucket: &r.Bucket})
	harness.RequireStatus(t, err, http.StatusNotFound, "ReplicationConfigurationNotFoundError")
	r.Run(0, "remote", "rm", r.Bucket, "copy")
	require.NotContains(t, r.Run(0, "worker", "ls", r.Bucket), "replicate/")
}

// testForeignObjects checks that a new rule neither overwrites nor deletes objects that other
// clients have written at the remote. An explicit resync does overwrite them.
func testForeignObjects(t *testing.T, r *replicated.Bucket) {
	r.CreateThere()
	for key, there := range map[string]string{"same": "ours", "other": "them", "extra": "them"} {
		r.Put(r.There, key, there)
		if key != "extra" {
			r.Put(r.Here, key, "ours")
		}
	}
	before := r.Contents(r.There)
	r.Add()
	require.Contains(t, r.Replicate(8, "wait"), "objects left out: 1; the last was other")
	require.Equal(t, before, r.Contents(r.There))
	require.Zero(t, r.Status().SentObjects)
	r.Replicate(0, "resync")
	r.Wait()
	require.Equal(t, map[string]string{"extra": "extra"}, r.Differences())
}

func testBothDirections(t *testing.T, r *replicated.Bucket) {
	require.Contains(t, r.Replicate(1, "add", append([]string{r.From.S3}, replicated.RootKeys...)...), "cannot be replicated to itself")
	r.Put(r.Here, "key", "value")
	r.Add()
	r.Wait()
	back := &replicated.Bucket{T: t, From: r.To, To: r.From, Here: r.There, There: r.Here, Bucket: r.Bucket}
	require.Contains(t, back.Replicate(1, "add", append([]string{r.From.S3}, replicated.RootKeys...)...), "has replication rules of its own")

	// If another program copies a replica back to the source, with its metadata, the object is not
	// sent again.
	echo := r.Head(r.There, "key")
	r.Put(r.Here, "key", "value", func(in *s3.PutObjectInput) { in.Metadata = echo.Metadata })
	r.Wait()
	require.EqualValues(t, 1, r.Status().SentObjects)

	// If the remote bucket later gets replication rules of its own, it refuses replicas. The source
	// must deliver the pending changes once those rules are removed.
	back.Replicate(0, "add", append([]string{r.From.S3 + "/" + r.Bucket + "-third"}, replicated.RootKeys...)...)
	r.Put(r.Here, "later", "value")
	r.AwaitStatus("the refusal", func(s ops.Replication) bool { return strings.Contains(s.Error, "rules of its own") })
	back.Wait()
	back.Replicate(0, "rm", "--all")
	r.Wait()
	r.RequireEqual()
}

func testCustomerKeys(t *testing.T, r *replicated.Bucket) {
	r.Add()
	r.Wait()
	key := harness.Noise(1, 32)
	sum := md5.Sum(key)
	r.Put(r.Here, "private", "secret", func(in *s3.PutObjectInput) {
		in.SSECustomerAlgorithm, in.SSECustomerKey = aws.String("AES256"), aws.String(base64.StdEncoding.EncodeToString(key))
		in.SSECustomerKeyMD5 = aws.String(base64.StdEncoding.EncodeToString(sum[:]))
	})
	require.Contains(t, r.Replicate(8, "wait"), "SSE-C")
	require.Contains(t, r.Run(8, "status"), "minikv replicate status "+r.Bucket)
	require.Equal(t, map[string]string{"private": "missing"}, r.Differences())
	r.Replicate(0, "skip", "--all")
	r.Replicate(0, "status")
}

func testBandwidth(t *testing.T, r *replicated.Bucket) {
	r.Add("--bandwidth", "256KiB")
	began := time.Now()
	for i := range 4 {
		r.Put(r.Here, fmt.Sprint("large/", i), string(harness.Noise(1, 256<<10)))
		r.Put(r.Here, fmt.Sprint("small/", i), string(harness.Noise(1, 64<<10)))
	}
	r.Wait()
	require.Greater(t, time.Since(began), 4500*time.Millisecond)
	r.RequireEqual()
}

func testRequestsPerObject(t *testing.T, r *replicated.Bucket) {
	var requests atomic.Int64
	r.AddProxy(func(*http.Request) int { requests.Add(1); return 0 })
	r.Add()
	r.Wait()
	requests.Store(0)
	for i := range 100 {
		r.Put(r.Here, fmt.Sprint("key/", i), "value")
	}
	r.Wait()
	require.EqualValues(t, 100+1, requests.Load(), "one for each object, and wait looks at the bucket")
}

func testBadRemotes(t *testing.T, r *replicated.Bucket) {
	require.Contains(t, r.Replicate(1, "add", r.To.S3, "--remote-access-key", harness.RootUser, "--remote-secret-key", "wrong"), "SignatureDoesNotMatch")
	require.Contains(t, r.Run(1, append([]string{"remote", "add", r.Bucket, r.To.S3}, replicated.RootKeys...)...), "NoSuchBucket")
	require.Contains(t, r.Replicate(2, "add", r.To.S3), "MINIKV_REMOTE_ACCESS_KEY")
	r.Replicate(3, "verify")
	r.CreateThere()
	s3test.SetVersioning(t, r.Here, r.Bucket, types.BucketVersioningStatusEnabled)
	require.Contains(t, r.Replicate(1, "add", append([]string{r.To.S3}, replicated.RootKeys...)...), "--allow-unversioned")
	require.JSONEq(t, `{"remotes":[]}`, r.Run(0, "remote", "ls", r.Bucket, "--json"))

	guarded := replicated.New(t, harness.Start(t, harness.Options{}), r.To)
	require.Contains(t, guarded.Replicate(1, "add", append([]string{r.To.S3}, replicated.RootKeys...)...), "reach.allow")
}

func testRealMC(t *testing.T, r *replicated.Bucket) {
	program, config := testenv.Need(t, "mc"), t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(config, "config.json"), []byte(`{"version":"10","aliases":{}}`), 0o600))
	keys := "://" + harness.RootUser + ":" + harness.RootPassword + "@"
	input := ""
	mc := func(ok bool, args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), program, append([]string{"--config-dir", config, "replicate"}, args...)...)
		cmd.Env = []string{"HOME=" + config, "MC_HOST_here=" + strings.Replace(r.From.S3, "://", keys, 1)}
		cmd.Stdin = strings.NewReader(input)
		out, err := cmd.CombinedOutput()
		require.Equal(t, ok, err == nil, "mc replicate %v: %s", args, out)
		return string(out)
	}
	r.CreateThere()
	s3test.SetVersioning(t, r.Here, r.Bucket, types.BucketVersioningStatusEnabled)
	s3test.SetVersioning(t, r.There, r.Bucket, types.BucketVersioningStatusEnabled)
	r.Put(r.Here, "existing", "existing")
	source, remote := "here/"+r.Bucket, strings.Replace(r.To.S3, "://", keys, 1)+"/"+r.Bucket
	require.Contains(t, mc(false, "add", source, "--remote-bucket", remote, "--sync"), "--sync")
	mc(true, "add", source, "--remote-bucket", remote, "--id", "all", "--priority", "1")
	mc(true, "add", source+"/logs/", "--remote-bucket", remote, "--id", "logs", "--priority", "2", "--tags", "a=1&b=2")
	r.Put(r.Here, "new", "new")
	r.Remove(r.Here, "existing")
	r.Wait()
	r.RequireEqual()

	arn := r.Status().ARN
	require.Contains(t, mc(true, "ls", source), r.Bucket)
	require.Contains(t, mc(true, "status", source), "online")
	require.Contains(t, mc(true, "status", source, "--json"), arn)
	mc(true, "update", source, "--id", "all", "--remote-bucket", remote, "--bandwidth", "8Mi")
	require.NotZero(t, r.Status().Bandwidth)
	mc(true, "update", source, "--id", "logs", "--state", "disable")
	mc(true, "resync", "start", source, "--remote-bucket", arn)
	r.Wait()
	require.Contains(t, mc(true, "resync", "status", source, "--remote-bucket", arn), "Completed")
	require.Contains(t, mc(false, "backlog", source, "--json"), "does not implement")

	rules := r.Replicate(0, "ls")
	input = mc(true, "export", source)
	mc(true, "rm", source, "--all", "--force")
	require.NotContains(t, r.Replicate(0, "ls"), "logs")
	mc(true, "import", source)
	require.Equal(t, rules, r.Replicate(0, "ls"))
	require.Contains(t, mc(false, "rm", source, "--id", "logs"), "still names the remote", "mc removes the rule, and then tries its remote")
	require.NotContains(t, r.Replicate(0, "ls"), "logs")
}

func TestReplicationBehavior(t *testing.T) {
	from, to := replicated.StartSource(t, "--customer-keys-plaintext"), replicated.StartSource(t)
	for name, test := range map[string]func(*testing.T, *replicated.Bucket){
		"refused keys": testRefusedKeys, "rules": testRules, "foreign objects": testForeignObjects, "both directions": testBothDirections,
		"customer keys": testCustomerKeys, "bandwidth": testBandwidth, "requests": testRequestsPerObject, "bad remotes": testBadRemotes, "mc": testRealMC,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, replicated.New(t, from, to))
		})
	}
}
