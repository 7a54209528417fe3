//go:build e2e

package cluster

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// awaitFullyReplicated waits until no replica is missing, and all volumes are up and hold the same
// number of blobs.
func awaitFullyReplicated(t *testing.T, n *harness.Node) {
	t.Helper()
	harness.Eventually(t, 2*time.Minute, "every replica is there", func() error {
		st, err := n.Status()
		if err != nil {
			return err
		}
		blobs := map[uint64]bool{}
		for _, v := range st.Volumes {
			blobs[v.Blobs] = true
			if !v.Up {
				return fmt.Errorf("%+v", st)
			}
		}
		if st.UnderReplicated != 0 || len(blobs) != 1 {
			return fmt.Errorf("%+v", st)
		}
		return nil
	})
}

// TestClusterForms checks that nodes that start in an arbitrary order form a cluster, and that
// every gateway can read an object that one of them wrote. The cluster must survive the loss of the
// leader and of a follower, and repair the node's missing replicas when it returns.
func TestClusterForms(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 3, []int{2, 0, 1})
	bucket := c.Nodes[0].Bucket(t)
	big := harness.Noise(7, 9<<20)
	require.NoError(t, harness.PutKey(t.Context(), c.Nodes[1].AWS(harness.Retries), bucket, "big", big))
	for _, n := range c.Nodes {
		require.True(t, bytes.Equal(big, harness.Get(t, n.AWS(harness.Retries), bucket, "big")))
	}
	harness.AwaitStatus(t, c.Nodes[2], "three of each", func(st harness.ClusterStatus) bool { return len(st.Coordinators) == 3 && len(st.Volumes) == 3 })
	awaitFullyReplicated(t, c.Nodes[2])

	for round, killLeader := range []bool{true, false} {
		leader, followers := c.Roles()
		victim, survivor := followers[0], leader
		if killLeader {
			victim, survivor = leader, followers[0]
		}
		victim.Kill()
		began := time.Now()
		key := fmt.Sprintf("while-%d", round)
		harness.Eventually(t, 2*time.Minute, "writes go on", func() error {
			return harness.PutKey(t.Context(), survivor.AWS(harness.Retries), bucket, key, harness.ForVolumes(key))
		})
		t.Logf("leader killed: %v; a write was acknowledged after %v", killLeader, time.Since(began))
		require.Equal(t, harness.ForVolumes(key), harness.Get(t, survivor.AWS(harness.Retries), bucket, key))
		require.True(t, bytes.Equal(big, harness.Get(t, survivor.AWS(harness.Retries), bucket, "big")))
		harness.AwaitStatus(t, survivor, "a replica is missing", func(st harness.ClusterStatus) bool { return st.UnderReplicated > 0 })
		victim.Run()
		require.Equal(t, harness.ForVolumes(key), harness.Get(t, victim.AWS(harness.Retries), bucket, key))
		awaitFullyReplicated(t, survivor)
	}
}

// TestClusterRepairedReplicasAreGood writes objects while one node is down, and waits until that
// node is repaired. All objects must then be readable while any one node is down.
func TestClusterRepairedReplicasAreGood(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 3, nil)
	bucket := c.Nodes[0].Bucket(t)
	_, followers := c.Roles()
	followers[0].Kill()
	for i := range 40 {
		require.NoError(t, harness.PutKey(t.Context(), followers[1].AWS(harness.Retries), bucket, fmt.Sprint(i), harness.Noise(uint64(i), 10_000*i)))
	}
	followers[0].Run()
	awaitFullyReplicated(t, followers[0])
	for _, gone := range c.Nodes {
		gone.Kill()
		for i, n := range c.Nodes {
			if n == gone {
				continue
			}
			harness.Eventually(t, 2*time.Minute, "reads go on", func() error {
				_, err := n.AWS(harness.Retries).HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: &bucket, Key: aws.String("1")})
				return err
			})
			for k := range 40 {
				require.True(t, bytes.Equal(harness.Noise(uint64(k), 10_000*k), harness.Get(t, n.AWS(harness.Retries), bucket, fmt.Sprint(k))), "node %d key %d", i, k)
			}
		}
		gone.Run()
	}
}

// TestClusterMinorityRefuses checks that one node of three responds to reads and writes with 503
// (I14), and that service resumes automatically when a second node returns.
func TestClusterMinorityRefuses(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 3, nil)
	bucket := c.Nodes[0].Bucket(t)
	require.NoError(t, harness.PutKey(t.Context(), c.Nodes[0].AWS(harness.Retries), bucket, "k", []byte("v")))
	c.Nodes[1].Kill()
	c.Nodes[2].Kill()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	_, err := c.Nodes[0].AWS().GetObject(ctx, &s3.GetObjectInput{Bucket: &bucket, Key: aws.String("k")})
	st, _ := harness.Status(err)
	require.Equal(t, http.StatusServiceUnavailable, st, "%v", err)
	err = harness.PutKey(ctx, c.Nodes[0].AWS(), bucket, "k", []byte("w"))
	st, _ = harness.Status(err)
	require.Equal(t, http.StatusServiceUnavailable, st, "%v", err)
	c.Nodes[1].Run()
	harness.Eventually(t, 2*time.Minute, "service resumes", func() error {
		return harness.PutKey(t.Context(), c.Nodes[0].AWS(harness.Retries), bucket, "after", []byte("x"))
	})
}

// TestClusterRestartsAllAtOnce kills all nodes with SIGKILL, and checks that all acknowledged
// objects and bucket tags survive. The tags change between the writes, while the gateways have the
// bucket's previous state cached.
func TestClusterRestartsAllAtOnce(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 3, nil)
	bucket := c.Nodes[0].Bucket(t)
	tags := &types.Tagging{}
	for i := range 30 {
		if i%10 == 5 {
			tags.TagSet = append(tags.TagSet, types.Tag{Key: aws.String(fmt.Sprint(i)), Value: aws.String("x")})
			_, err := c.Nodes[i%3].AWS(harness.Retries).PutBucketTagging(t.Context(), &s3.PutBucketTaggingInput{Bucket: &bucket, Tagging: tags})
			require.NoError(t, err)
		}
		require.NoError(t, harness.PutKey(t.Context(), c.Nodes[i%3].AWS(harness.Retries), bucket, fmt.Sprint(i), harness.Noise(uint64(i), 5000)))
	}
	for _, n := range c.Nodes {
		n.Kill()
	}
	for _, n := range c.Nodes {
		require.NoError(t, n.Launch())
	}
	for _, n := range c.Nodes {
		n.WaitReady()
	}
	for i := range 30 {
		require.True(t, bytes.Equal(harness.Noise(uint64(i), 5000), harness.Get(t, c.Nodes[(i+1)%3].AWS(harness.Retries), bucket, fmt.Sprint(i))))
	}
	for _, n := range c.Nodes {
		out, err := n.AWS(harness.Retries).GetBucketTagging(t.Context(), &s3.GetBucketTaggingInput{Bucket: &bucket})
		require.NoError(t, err)
		require.Equal(t, tags.TagSet, out.TagSet)
	}
}

// TestClusterRollingRestart stops each node in turn with SIGTERM, which hands over leadership.
// Writes must continue while the node is down, and its replicas must be complete after it returns.
func TestClusterRollingRestart(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 3, nil, harness.StableLeader)
	bucket := c.Nodes[0].Bucket(t)
	for i, n := range c.Nodes {
		require.NoError(t, n.Stop())
		other := c.Nodes[(i+1)%3]
		harness.Eventually(t, 2*time.Minute, "writes go on", func() error {
			return harness.PutKey(t.Context(), other.AWS(harness.Retries), bucket, fmt.Sprint(i), []byte("x"))
		})
		n.Run()
	}
	awaitFullyReplicated(t, c.Nodes[0])
}

// TestClusterWipedCoordinator restarts a node without its coordinator directory, under the same
// name and address. The coordinator must join as a new member and become a voter once it has caught
// up, so that the cluster again survives the loss of another node.
func TestClusterWipedCoordinator(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 3, nil)
	bucket := c.Nodes[0].Bucket(t)
	require.NoError(t, harness.PutKey(t.Context(), c.Nodes[0].AWS(harness.Retries), bucket, "k", []byte("v")))
	leader, followers := c.Roles()
	wiped := followers[0]
	wiped.Kill()
	require.NoError(t, os.RemoveAll(wiped.Data+"/coordinator"))
	wiped.Run()
	harness.Eventually(t, 2*time.Minute, "the wiped coordinator follows", func() error {
		// Search the logs of all nodes, because the leader may have changed.
		for _, n := range c.Nodes {
			if strings.Contains(n.Log(), "a coordinator has caught up") {
				return nil
			}
		}
		return fmt.Errorf("not promoted yet")
	})
	leader.Kill()
	harness.Eventually(t, 2*time.Minute, "it votes", func() error {
		return harness.PutKey(t.Context(), wiped.AWS(harness.Retries), bucket, "after", []byte("x"))
	})
	require.Equal(t, "v", string(harness.Get(t, wiped.AWS(harness.Retries), bucket, "k")))
}

// TestClusterNodeNeedsSecretAndTransportSetting checks that a cluster node refuses to start without
// a cluster secret. A node whose RPC port is not on loopback also needs TLS or cluster-plaintext.
func TestClusterNodeNeedsSecretAndTransportSetting(t *testing.T) {
	t.Parallel()
	rpc := harness.FreePort(t)
	out := harness.ServeFails(t, []string{"MINIKV_ROOT_USER=rootkey", "MINIKV_ROOT_PASSWORD=root-secret-key"}, "--data", t.TempDir()+"/d",
		"--s3", "127.0.0.1:0", "--rest", "127.0.0.1:0", "--node", "n1", "--cluster", "n1="+rpc)
	require.Contains(t, out, "cluster-secret")
	out = harness.ServeFails(t, []string{"MINIKV_ROOT_USER=rootkey", "MINIKV_ROOT_PASSWORD=root-secret-key", "MINIKV_CLUSTER_SECRET=0123456789abcdef"},
		"--data", t.TempDir()+"/d", "--s3", "127.0.0.1:0", "--rest", "127.0.0.1:0", "--node", "n1", "--cluster", "n1="+rpc, "--rpc", "0.0.0.0:0")
	require.Contains(t, out, "cluster-plaintext")
}
