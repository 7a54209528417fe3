//go:build e2e && long

package metadata

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/internal/ops"
)

// TestRebuildFromTheLastNode follows "Rebuild a cluster from its last node" in the recovery guide.
// Afterwards, the two new nodes must serve every object without the survivor.
func TestRebuildFromTheLastNode(t *testing.T) {
	t.Parallel()
	const objects, allRoles = 30, "gateway,coordinator,volume"
	c := harness.StartCluster(t, 3, nil)
	survivor := c.Nodes[0]
	bucket := survivor.Bucket(t)
	client := survivor.AWS(harness.Retries)
	for i := range int64(objects) {
		require.NoError(t, harness.PutKey(t.Context(), client, bucket, keyOf(i), valueOf(i)))
	}
	large := bytes.Repeat([]byte("on volumes"), 200_000)
	require.NoError(t, harness.PutKey(t.Context(), client, bucket, "large", large))
	operator.AwaitIntact(t, survivor)
	operator.AwaitEqualLogs(t, survivor)
	for _, n := range c.Nodes {
		n.Kill()
	}

	restore := harness.Command(t, nil, "restore", "--from-coordinator", survivor.Data, "--data", survivor.Data, "--yes")
	require.Zero(t, restore.Code, restore.Err)
	require.NoError(t, survivor.Launch())
	harness.Eventually(t, time.Minute, "a read from the survivor", func() error {
		_, err := survivor.AWS().HeadBucket(t.Context(), &s3.HeadBucketInput{Bucket: &bucket})
		return err
	})
	requireFirstKeys(t, survivor, bucket, objects)

	for _, lost := range []string{"n2", "n3"} {
		// A new leader presumes for some seconds that all volumes are up.
		harness.Eventually(t, time.Minute, "the removal of "+lost, func() error {
			removal := survivor.CLI(t, "node", "remove", lost, "--force")
			if removal.Code == 0 {
				return nil
			}
			require.Contains(t, removal.Err, "try again")
			return errors.New(removal.Err)
		})
	}
	added, _ := c.Join("n4", allRoles)
	added.Run()
	other, _ := c.Join("n5", allRoles)
	other.Run()
	harness.Eventually(t, 2*time.Minute, "a healthy cluster of three", func() error {
		st, _ := harness.StatusOf(t, survivor)
		if st.Health != ops.Healthy || len(st.Coordinators) != 3 {
			return fmt.Errorf("%v %+v", st.Reasons, st.Coordinators)
		}
		return nil
	})
	operator.AwaitIntact(t, survivor)
	operator.MustRun(t, survivor, "resume", "--yes")

	survivor.Kill()
	harness.Eventually(t, time.Minute, "a write to the new nodes", func() error {
		return harness.PutKey(t.Context(), added.AWS(), bucket, keyOf(objects), valueOf(objects))
	})
	requireFirstKeys(t, added, bucket, objects+1)
	require.True(t, bytes.Equal(large, harness.Get(t, added.AWS(harness.Retries), bucket, "large")))
}
