//go:build e2e && long

package minio

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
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
)

// addOutageProxy puts a proxy in front of the remote. The proxy responds to every request with 503
// while the returned flag is true.
func (r *replicatedBucket) addOutageProxy() *atomic.Bool {
	down := new(atomic.Bool)
	r.addProxy(func(*http.Request) int {
		if down.Load() {
			return http.StatusServiceUnavailable
		}
		return 0
	})
	return down
}

func (r *replicatedBucket) awaitKeys(c *s3.Client, want ...string) {
	r.t.Helper()
	harness.Eventually(r.t, time.Minute, "the keys", func() error {
		if keys := harness.ListKeys(r.t, c, r.bucket); !slices.Equal(keys, want) {
			return fmt.Errorf("%q", keys)
		}
		return nil
	})
}

// TestReplicationHoldsUpLifecycle checks that lifecycle rules do not expire an object before it has
// been replicated, and that expiry does not delete the replica at the remote.
//
//ci:part replication
func TestReplicationHoldsUpLifecycle(t *testing.T) {
	t.Parallel()
	r := newReplicated(t, startSource(t, "--lifecycle.day", "1s"), harness.Start(t, harness.Options{}))
	down := r.addOutageProxy()
	r.put(r.here, "sent", "sent")
	r.add()
	r.wait()
	down.Store(true)
	r.put(r.here, "later/unsent", "unsent")
	// After two seconds of lag, the unsent object is old enough to expire too.
	r.awaitStatus("the failure", func(s ops.Replication) bool { return s.LagSeconds > 2 })
	_, err := r.here.PutBucketLifecycleConfiguration(t.Context(), &s3.PutBucketLifecycleConfigurationInput{
		Bucket: &r.bucket, LifecycleConfiguration: &types.BucketLifecycleConfiguration{Rules: []types.LifecycleRule{{
			Status: "Enabled", Filter: &types.LifecycleRuleFilter{Prefix: aws.String("")}, Expiration: &types.LifecycleExpiration{Days: aws.Int32(1)},
		}}},
	})
	require.NoError(t, err)
	r.awaitKeys(r.here, "later/unsent")
	down.Store(false)
	r.awaitKeys(r.here)
	r.wait()
	r.awaitKeys(r.there, "later/unsent", "sent")
}

// TestReplicationAfterLostChanges checks that changes that the feed drops during an outage are
// counted as lost, and that a scan of the bucket then sends the affected objects.
//
//ci:part replication
func TestReplicationAfterLostChanges(t *testing.T) {
	t.Parallel()
	r := newReplicated(t, startSource(t, "--changes.keep", "1s", "--changes.unsent", "1s"), harness.Start(t, harness.Options{}))
	down := r.addOutageProxy()
	r.put(r.here, "overwritten", "first")
	r.put(r.here, "deleted", "deleted")
	r.add()
	r.wait()
	down.Store(true)
	r.put(r.here, "overwritten", "again")
	r.put(r.here, "new", "new")
	r.remove(r.here, "deleted")
	r.awaitStatus("the loss", func(s ops.Replication) bool { return s.Lost == 3 })
	down.Store(false)
	require.Contains(t, r.replicate(8, "wait"), "changes lost: 3")
	require.Equal(t, map[string]string{"deleted": "extra"}, r.differences("--deep"))
	r.replicate(0, "skip", "--all")
	r.wait()
}

// TestReplicationAfterARestore checks that a store that was restored from a backup sends nothing
// until replication is resumed, and then does not overwrite newer replicas. It also covers a remote
// with a private CA, whose secret key must survive a rotation of the key ring.
//
//ci:part replication
func TestReplicationAfterARestore(t *testing.T) {
	t.Parallel()
	to := harness.Start(t, harness.Options{TLS: true})
	r := newReplicated(t, startSource(t), to)
	require.Contains(t, r.replicate(1, "add", append([]string{to.S3}, rootKeys...)...), "certificate")
	r.add("--remote-ca-cert", to.CertFile())
	r.run(0, "keyring", "rotate")
	r.wait()
	to.Kill()
	r.put(r.here, "key", "in the backup")
	file := filepath.Join(t.TempDir(), "backup")
	r.run(0, "backup", file)
	to.Run()
	r.put(r.here, "key", "after the backup")
	r.wait()

	require.NoError(t, r.from.Stop())
	require.NoError(t, os.RemoveAll(filepath.Join(r.from.Data, "coordinator")))
	ran := harness.Command(t, nil, "restore", file, "--data", r.from.Data)
	require.Zero(t, ran.Code, ran.Err)
	r.from.Run()
	r.put(r.here, "new", "new")
	require.Contains(t, r.replicate(8, "wait"), "minikv replicate resume")
	require.Contains(t, r.run(8, "status"), "minikv replicate resume")
	require.Contains(t, r.replicate(1, "resync"), "resume first")
	require.Equal(t, map[string]string{"key": "content", "new": "missing"}, r.differences())
	r.replicate(0, "resume")
	r.wait()
	require.Equal(t, map[string]string{"key": "content"}, r.differences())
	require.Equal(t, "after the backup", string(harness.Get(t, r.there, r.bucket, "key")))
}

// TestReplicationRights checks that another account can neither see nor change the remotes of a
// bucket, but can replicate its own buckets.
//
//ci:part replication
func TestReplicationRights(t *testing.T) {
	t.Parallel()
	config := harness.WriteConfig(t, "users:\n  - {access_key: other, secret_key: other-secret-0123456789}\n")
	r := newReplicated(t, startSource(t, "--config", config), harness.Start(t, harness.Options{}))
	r.add()
	other := map[string]string{"MINIKV_ENDPOINT": r.from.REST, "MINIKV_ACCESS_KEY": "other", "MINIKV_SECRET_KEY": "other-secret-0123456789"}
	for _, args := range [][]string{{"replicate", "status", r.bucket}, {"replicate", "rm", r.bucket, "--all"}, append([]string{"remote", "add", r.bucket, r.to.S3}, rootKeys...)} {
		require.Equal(t, 6, harness.Command(t, other, args...).Code, args)
	}
	_, err := r.from.AWSAs("other", other["MINIKV_SECRET_KEY"]).CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: aws.String("theirs")})
	require.NoError(t, err)
	ran := harness.Command(t, other, append([]string{"replicate", "add", "theirs", r.to.S3}, rootKeys...)...)
	require.Zero(t, ran.Code, ran.Err)
	listed := harness.Command(t, other, "replicate", "ls").Out
	require.True(t, strings.Contains(listed, "theirs") && !strings.Contains(listed, r.bucket), listed)
}
