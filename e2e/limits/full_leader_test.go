//go:build e2e

package limits

import (
	"fmt"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// TestFullLeaderHandsOver checks that a leader with a full disk transfers leadership, so that no
// write gets 507 while a voter has free space (I11). If no voter has space, the leader stays.
func TestFullLeaderHandsOver(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 3, nil, "--shards", "8")
	n1, n2, roomy := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	create := func(bucket string) error {
		_, err := n1.AWS(harness.Retries).CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &bucket})
		return err
	}
	require.NoError(t, roomy.Stop())
	fillDisks(t, n1, n2)
	harness.RequireStatus(t, create("refused"), 507, "InsufficientStorage")
	require.Contains(t, n1.CLI(t, "status").Out, "no other reachable voter has free space")
	require.NotContains(t, n1.Log()+n2.Log(), "handing over leadership to")

	roomy.Run()
	harness.Eventually(t, time.Minute, "the node with room leads", func() error {
		if leader, _ := c.Roles(); leader != roomy {
			return fmt.Errorf("%s leads", leader.Name)
		}
		return nil
	})
	require.NoError(t, create("first"))
	require.Contains(t, roomy.Ask(t, "raft", "transfer", "n1").Err, "the disk of n1 is full")
	require.Zero(t, roomy.Ask(t, "raft", "transfer").Code, "to a full node, as an election may")
	require.NoError(t, create("second"), "the request waits for the handover")
}
