//go:build e2e

package cluster

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// TestClusterTLS checks that nodes with certificates from minikv cert form a cluster. The status
// must show when a node's certificate expires, also after a renewal. A node without a certificate
// must refuse to start.
func TestClusterTLS(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cert := func(args ...string) {
		t.Helper()
		out, err := exec.Command(harness.Binary(t), append([]string{"cert"}, args...)...).CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
	cert("ca", "--dir", dir)
	cert("node", "--dir", dir, "n1")
	cert("node", "--dir", dir, "n2")
	cert("node", "--dir", dir, "n3", "--valid", "240h")
	c := harness.StartCluster(t, 3, nil, harness.StableLeader, "--cluster-tls", dir)
	bucket := c.Nodes[0].Bucket(t)
	require.NoError(t, harness.PutKey(t.Context(), c.Nodes[1].AWS(harness.Retries), bucket, "k", harness.ForVolumes("v")))
	require.Equal(t, harness.ForVolumes("v"), harness.Get(t, c.Nodes[2].AWS(harness.Retries), bucket, "k"))
	left := func(st ops.StatusAnswer) (d time.Duration) {
		for _, n := range st.Nodes {
			for _, c := range n.Certificates {
				if c.File == filepath.Join(dir, "n3.crt") {
					d = time.Until(c.NotAfter)
				}
			}
		}
		return d
	}
	const day = 24 * time.Hour
	harness.StatusShows(t, c.Nodes[0], "when a certificate ends", func(st ops.StatusAnswer) bool { return left(st) > 9*day && left(st) < 10*day })
	cert("node", "--dir", dir, "n3", "--renew")
	harness.StatusShows(t, c.Nodes[0], "a new certificate", func(st ops.StatusAnswer) bool { return left(st) > 700*day })
	out := harness.ServeFails(t, []string{"MINIKV_ROOT_USER=rootkey", "MINIKV_ROOT_PASSWORD=root-secret-key", "MINIKV_CLUSTER_SECRET=" + harness.ClusterSecret},
		"--data", t.TempDir()+"/d", "--s3", "127.0.0.1:0", "--rest", "127.0.0.1:0", "--node", "n9", "--join", "127.0.0.1:1", "--rpc", "127.0.0.1:0",
		"--cluster-tls", dir)
	require.Contains(t, out, "cluster-tls")
}

// TestClusterWithoutCertificates starts nodes with identical settings, --cluster-tls auto and
// --roles auto. A node that starts later must join the cluster and receive shards automatically,
// but must not become a coordinator.
func TestClusterWithoutCertificates(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 3, nil, harness.StableLeader, "--cluster-tls", "auto", "--roles", "auto", "--rebalance.delay", "1s", "--shards", "12")
	n1 := c.Nodes[0]
	bucket := n1.Bucket(t)
	require.NoError(t, harness.PutKey(t.Context(), n1.AWS(harness.Retries), bucket, "k", harness.ForVolumes("v")))
	n4 := c.More()
	harness.AwaitVolumes(t, n1, "n4 has its share", func(all map[string]ops.NodeVolume) bool {
		return all["n4"].Shards > 0 && harness.Rebalance(t, n1, "rebalance/status", ops.None{}).State == "idle"
	})
	require.Equal(t, harness.ForVolumes("v"), harness.Get(t, n4.AWS(harness.Retries), bucket, "k"))
	var members ops.RaftMembers
	require.NoError(t, n4.Operate("raft/list", ops.None{}, &members))
	require.Len(t, members.Members, 3)

	// Coordinators that are dropped from the --cluster list keep their role, because the remaining one
	// would have no majority.
	first, _, _ := strings.Cut(c.Peers(), ",")
	for _, n := range c.Nodes[1:3] {
		require.NoError(t, n.Stop())
		n.Set("--cluster", first)
		n.Run()
	}
	require.Equal(t, harness.ForVolumes("v"), harness.Get(t, n4.AWS(harness.Retries), bucket, "k"))
}
