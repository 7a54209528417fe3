//go:build e2e && long

package remotes

import (
	"fmt"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/replicated"
	"minikv/e2e/internal/s3server"
	"minikv/e2e/internal/s3test"
	"minikv/internal/ops"
)

// TestReplicationSurvivesKills kills the remote and the source under load, with minikv, MinIO and
// VersityGW as the remote (I18). Both buckets must end up equal, and minikv replicate verify must
// find differences that the test then introduces.
func TestReplicationSurvivesKills(t *testing.T) {
	for name, start := range map[string]func(*testing.T) s3server.Server{"minikv": s3server.Minikv, "MinIO": s3server.MinIO, "VersityGW": s3server.VersityGW} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			to, from := start(t), replicated.StartSource(t)
			for _, versioned := range []bool{false, true} {
				r := replicated.New(t, from, to.Node)
				if versioned {
					r.Bucket += "-v"
					_, err := r.Here.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &r.Bucket})
					require.NoError(t, err)
					s3test.SetVersioning(t, r.Here, r.Bucket, types.BucketVersioningStatusEnabled)
				}
				r.Put(r.Here, "empty", "")
				r.Put(r.Here, "large", string(harness.Noise(1, 300<<10)))
				r.Put(r.Here, "overwritten", "first")
				r.Put(r.Here, "odd/ä +%&=?#", "odd", replicated.WithHeadersAndTags)
				r.PutParts("parts/composite", types.ChecksumAlgorithmSha256)
				r.Add()
				r.PutParts("parts/full", types.ChecksumAlgorithmCrc64nvme)

				after, stop := r.Churn(1)
				r.AwaitStatus("the first objects", func(s ops.Replication) bool { return s.SentObjects > 10 })
				to.Kill()
				after(20)
				r.AwaitStatus("the failure", func(s ops.Replication) bool { return s.State == ops.ReplicationFailing })
				r.Run(8, "status")
				r.Put(r.Here, "overwritten", "second")
				require.Equal(t, types.ReplicationStatusPending, r.Head(r.Here, "overwritten").ReplicationStatus)
				to.Run()
				sent := r.Status().SentObjects
				r.AwaitStatus("more objects", func(s ops.Replication) bool { return s.SentObjects > sent })
				from.Restart()
				after(40)
				stop()
				r.Wait()
				r.RequireEqual()

				r.PlantDifferences()
				r.Replicate(0, "resync")
				r.Wait()
				require.Equal(t, map[string]string{"stranger": "extra"}, r.Differences("--deep"))
				r.Replicate(0, "resync", "--delete")
				r.Wait()
				r.RequireEqual()
				r.Replicate(0, "rm", "--all")
			}
			t.Run("keys like paths", func(t *testing.T) { testKeysLikePaths(t, from, to.Node) })
			t.Run("locks", func(t *testing.T) { testLocksAndVersions(t, from, to.Node) })
			t.Run("encryption", func(t *testing.T) { testEncryption(t, from, to.Node, name != "VersityGW") })
		})
	}
}

func TestReplicationTestsTheStorageClassAtMinIO(t *testing.T) {
	r := replicated.New(t, replicated.StartSource(t), s3server.MinIO(t).Node)
	refusal := r.Replicate(1, "add", append([]string{r.To.S3, "--storage-class", "STANDARD_IA"}, replicated.RootKeys...)...)
	require.Contains(t, refusal, "refuses the storage class STANDARD_IA")
	r.Add("--storage-class", "REDUCED_REDUNDANCY")
	r.Put(r.Here, "key", "data")
	r.Wait()
	r.RequireEqual()
}

// TestReplicationInACluster checks that the replication worker moves to another gateway when its
// node, which may also be the leader, is killed.
func TestReplicationInACluster(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 3, nil, replicated.AllowLoopback...)
	r := replicated.New(t, c.Nodes[0], harness.Start(t, harness.Options{}))
	r.Put(r.Here, "existing", "existing")
	r.Add()
	r.Wait()
	var holder *harness.Node
	name := r.Status().Node
	for i, n := range c.Nodes {
		if fmt.Sprint("n", i+1) == name {
			holder = n
		} else {
			r.From, r.Here = n, n.AWS(harness.Retries)
		}
	}
	after, stop := r.Churn(2)
	after(50)
	holder.Kill()
	after(50)
	stop()
	r.Wait()
	require.NotEqual(t, name, r.Status().Node)
	r.RequireEqual()
}
