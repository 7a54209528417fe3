//go:build e2e && long

package remotes

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/replicated"
	"minikv/internal/ops"
)

// TestReplicationHoldsUpLifecycle checks that lifecycle rules do not expire an object before it has
// been replicated, and that expiry does not delete the replica at the remote.
func TestReplicationHoldsUpLifecycle(t *testing.T) {
	t.Parallel()
	r := replicated.New(t, replicated.StartSource(t, "--lifecycle.day", "1s"), harness.Start(t, harness.Options{}))
	down := r.AddOutageProxy()
	r.Put(r.Here, "sent", "sent")
	r.Add()
	r.Wait()
	down.Store(true)
	r.Put(r.Here, "later/unsent", "unsent")
	// After two seconds of lag, the unsent object is old enough to expire too.
	r.AwaitStatus("the failure", func(s ops.Replication) bool { return s.LagSeconds > 2 })
	_, err := r.Here.PutBucketLifecycleConfiguration(t.Context(), &s3.PutBucketLifecycleConfigurationInput{
		Bucket: &r.Bucket, LifecycleConfiguration: &types.BucketLifecycleConfiguration{Rules: []types.LifecycleRule{{
			Status: "Enabled", Filter: &types.LifecycleRuleFilter{Prefix: aws.String("")}, Expiration: &types.LifecycleExpiration{Days: aws.Int32(1)},
		}}},
	})
	require.NoError(t, err)
	r.AwaitKeys(r.Here, "later/unsent")
	down.Store(false)
	r.AwaitKeys(r.Here)
	r.Wait()
	r.AwaitKeys(r.There, "later/unsent", "sent")
}

// TestReplicationAfterLostChanges checks that changes that the feed drops during an outage are
// counted as lost, and that a scan of the bucket then sends the affected objects.
func TestReplicationAfterLostChanges(t *testing.T) {
	t.Parallel()
	r := replicated.New(t, replicated.StartSource(t, "--changes.keep", "1s", "--changes.unsent", "1s"), harness.Start(t, harness.Options{}))
	down := r.AddOutageProxy()
	r.Put(r.Here, "overwritten", "first")
	r.Put(r.Here, "deleted", "deleted")
	r.Add()
	r.Wait()
	down.Store(true)
	r.Put(r.Here, "overwritten", "again")
	r.Put(r.Here, "new", "new")
	r.Remove(r.Here, "deleted")
	r.AwaitStatus("the loss", func(s ops.Replication) bool { return s.Lost == 3 })
	down.Store(false)
	require.Contains(t, r.Replicate(8, "wait"), "changes lost: 3")
	require.Equal(t, map[string]string{"deleted": "extra"}, r.Differences("--deep"))
	r.Replicate(0, "skip", "--all")
	r.Wait()
}

// TestReplicationAfterARestore checks that a store that was restored from a backup sends nothing
// until replication is resumed, and then does not overwrite newer replicas. It also covers a remote
// with a private CA, whose secret key must survive a rotation of the key ring.
func TestReplicationAfterARestore(t *testing.T) {
	t.Parallel()
	to := harness.Start(t, harness.Options{TLS: true})
	r := replicated.New(t, replicated.StartSource(t), to)
	require.Contains(t, r.Replicate(1, "add", append([]string{to.S3}, replicated.RootKeys...)...), "certificate")
	r.Add("--remote-ca-cert", to.CertFile())
	r.Run(0, "keyring", "rotate")
	r.Wait()
	to.Kill()
	r.Put(r.Here, "key", "in the backup")
	file := filepath.Join(t.TempDir(), "backup")
	r.Run(0, "backup", file)
	to.Run()
	r.Put(r.Here, "key", "after the backup")
	r.Wait()

	require.NoError(t, r.From.Stop())
	require.NoError(t, os.RemoveAll(filepath.Join(r.From.Data, "coordinator")))
	ran := harness.Command(t, nil, "restore", file, "--data", r.From.Data)
	require.Zero(t, ran.Code, ran.Err)
	r.From.Run()
	r.Put(r.Here, "new", "new")
	require.Contains(t, r.Replicate(8, "wait"), "minikv replicate resume")
	require.Contains(t, r.Run(8, "status"), "minikv replicate resume")
	require.Contains(t, r.Replicate(1, "resync"), "resume first")
	require.Equal(t, map[string]string{"key": "content", "new": "missing"}, r.Differences())
	r.Replicate(0, "resume")
	r.Wait()
	require.Equal(t, map[string]string{"key": "content"}, r.Differences())
	require.Equal(t, "after the backup", string(harness.Get(t, r.There, r.Bucket, "key")))
}

// TestReplicationRights checks that another account can neither see nor change the remotes of a
// bucket, but can replicate its own buckets.
func TestReplicationRights(t *testing.T) {
	t.Parallel()
	config := harness.WriteConfig(t, "users:\n  - {access_key: other, secret_key: other-secret-0123456789}\n")
	r := replicated.New(t, replicated.StartSource(t, "--config", config), harness.Start(t, harness.Options{}))
	r.Add()
	other := map[string]string{"MINIKV_ENDPOINT": r.From.REST, "MINIKV_ACCESS_KEY": "other", "MINIKV_SECRET_KEY": "other-secret-0123456789"}
	for _, args := range [][]string{{"replicate", "status", r.Bucket}, {"replicate", "rm", r.Bucket, "--all"}, append([]string{"remote", "add", r.Bucket, r.To.S3}, replicated.RootKeys...)} {
		require.Equal(t, 6, harness.Command(t, other, args...).Code, args)
	}
	_, err := r.From.AWSAs("other", other["MINIKV_SECRET_KEY"]).CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: aws.String("theirs")})
	require.NoError(t, err)
	ran := harness.Command(t, other, append([]string{"replicate", "add", "theirs", r.To.S3}, replicated.RootKeys...)...)
	require.Zero(t, ran.Code, ran.Err)
	listed := harness.Command(t, other, "replicate", "ls").Out
	require.True(t, strings.Contains(listed, "theirs") && !strings.Contains(listed, r.Bucket), listed)
}
