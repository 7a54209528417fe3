//go:build e2e

package observability

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// joinGateway starts a node that has only the gateway role, and to which no other node can connect.
func joinGateway(t *testing.T, c *harness.Cluster, name string) *harness.Node {
	t.Helper()
	// The gateway advertises the address of another node, as can happen with the default rpc setting.
	_, first, _ := strings.Cut(strings.Split(c.Peers(), ",")[0], "=")
	g, _ := c.Join(name, "gateway", "--rpc-advertise", first)
	g.Run()
	return g
}

// awaitSettings waits until the settings operation at n lists exactly the nodes in answering as
// having responded, and exactly the nodes in missing as missing. It returns that response.
func awaitSettings(t *testing.T, n *harness.Node, answering, missing []string) (a ops.SettingsAnswer) {
	t.Helper()
	harness.Eventually(t, waitTimeout, "settings of all nodes", func() error {
		a = ops.SettingsAnswer{}
		if err := n.Operate("settings", nil, &a); err != nil {
			return err
		}
		if !slices.Equal(a.Nodes, slices.Sorted(slices.Values(answering))) || !slices.Equal(nodeNames(a.Missing), slices.Sorted(slices.Values(missing))) {
			return fmt.Errorf("answered: %v; missing: %v", a.Nodes, a.Missing)
		}
		return nil
	})
	return a
}

func TestClusterWithGatewayOnlyNode(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 3, nil)
	g := joinGateway(t, c, "g1")
	leader, followers := c.Roles()
	name := func(n *harness.Node) string { return fmt.Sprintf("n%d", slices.Index(c.Nodes, n)+1) }
	survivor := followers[0]
	for _, n := range []*harness.Node{g, survivor} {
		a := awaitSettings(t, n, []string{"g1", "n1", "n2", "n3"}, nil)
		differs := func(setting string) bool {
			return a.Settings[slices.IndexFunc(a.Settings, func(s ops.SettingInfo) bool { return s.Name == setting })].Differs
		}
		require.True(t, differs("roles"))
		require.False(t, differs("fsync"))
	}

	trace, log := root.follow(t, survivor, "trace", "--prefix", "via-"), root.follow(t, g, "log", "--no-requests")
	trace.await(&trace.err, "watching g1, n1, n2, n3\n")
	bucket := g.Bucket(t)
	require.NoError(t, harness.PutKey(t.Context(), g.AWS(harness.Retries), bucket, "via-g1", harness.Noise(1, 2<<20)))
	require.NoError(t, harness.PutKey(t.Context(), leader.AWS(harness.Retries), bucket, "via-leader", harness.Noise(2, 2<<20)))
	trace.await(&trace.out, "g1  200  s3.PutObject  "+bucket+"/via-g1")
	trace.await(&trace.out, name(leader)+"  200  s3.PutObject  "+bucket+"/via-leader")
	require.Len(t, runJSON[ops.TopEvent](t, g, 0, "top", "--count", "1").Nodes, 4)
	require.Len(t, runJSON[ops.LogLevelAnswer](t, survivor, 0, "log", "level", "debug", "--node", "g1").Nodes, 1)
	log.await(&log.out, "the log level was changed temporarily")
	require.Equal(t, 1, strings.Count(survivor.CLI(t, "log", "level").Out, "debug"))

	onGateway := slowJob(t, g, "verify-contents")
	require.Equal(t, "g1", onGateway.Node)
	require.Equal(t, ops.JobCanceled, runJSON[ops.JobInfo](t, survivor, 0, "job", "cancel", onGateway.ID).State)
	onLeader := slowJob(t, g, "verify", "--deep")
	target := "n1"
	if onLeader.Node == target {
		target = "n2"
	}
	require.Zero(t, g.Ask(t, "raft", "transfer", target).Code)
	ended := runJSON[ops.JobInfo](t, g, 1, "job", "wait", onLeader.ID)
	require.Equal(t, ops.JobInterrupted, ended.State)
	require.Contains(t, ended.Error, "leader")
	require.Empty(t, ended.Result)

	// Without a quorum, the surviving nodes still respond, and they report the killed nodes as
	// missing.
	leader.Kill()
	followers[1].Kill()
	dead := slices.Sorted(slices.Values([]string{name(leader), name(followers[1])}))
	for _, n := range []*harness.Node{g, survivor} {
		awaitSettings(t, n, []string{"g1", name(survivor)}, dead)
	}
	jobs := g.CLI(t, "job", "list")
	require.Equal(t, 8, jobs.Code)
	require.Contains(t, jobs.Out, onGateway.ID)
	require.Contains(t, jobs.Err, "restore jobs are not listed")
	history := runJSON[ops.HistoryAnswer](t, g, 8, "metrics")
	require.Equal(t, dead, nodeNames(history.Missing))
	require.NotContains(t, history.Incomplete, false)
	trace.await(&trace.err, "watching g1, "+name(survivor)+"; node "+dead[0]+" is missing")
	require.Equal(t, 8, trace.interrupt())

	require.NoError(t, g.Stop())
	require.Equal(t, 5, log.wait())
	awaitSettings(t, survivor, []string{name(survivor)}, append(dead, "g1"))
}
