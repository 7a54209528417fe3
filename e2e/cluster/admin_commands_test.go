//go:build e2e

package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/internal/ops"
)

func members(t *testing.T, n *harness.Node) map[string]ops.RaftMember {
	t.Helper()
	r := n.Ask(t, "raft", "list", "--json")
	require.Zero(t, r.Code, r.Err)
	var m ops.RaftMembers
	require.NoError(t, json.Unmarshal([]byte(r.Out), &m))
	byNode := map[string]ops.RaftMember{}
	for _, x := range m.Members {
		byNode[x.Node] = x
	}
	require.Len(t, byNode, len(m.Members), r.Out)
	return byNode
}

// TestOperateCluster runs minikv status and the minikv raft commands through different nodes. It
// transfers leadership, adds and removes coordinators, and finally loses the quorum.
func TestOperateCluster(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 3, nil)
	bucket := c.Nodes[0].Bucket(t)
	require.NoError(t, harness.PutKey(t.Context(), c.Nodes[0].AWS(harness.Retries), bucket, "k", harness.ForVolumes("v")))

	for _, n := range c.Nodes {
		// Poll, because a replica that was slow to confirm the write counts as missing until repair has
		// checked it.
		st := harness.StatusShows(t, n, "health", func(st ops.StatusAnswer) bool { return st.Health == ops.Healthy })
		require.Len(t, st.Coordinators, 3)
		require.Len(t, st.Volumes, 3)
		require.EqualValues(t, 1, st.Counts.Objects)
	}
	harness.Eventually(t, 2*time.Minute, "the table", func() error {
		table := c.Nodes[1].CLI(t, "status")
		if table.Code != 0 || !strings.Contains(table.Out, "health   healthy\n") || !strings.Contains(table.Out, "coordinator,gateway,volume") {
			return fmt.Errorf("%+v", table)
		}
		return nil
	})

	// A follower accepts the command to transfer leadership to a named node.
	leader, followers := c.Roles()
	next := "n1"
	if leader == c.Nodes[0] {
		next = "n2"
	}
	transferLeadership(t, followers[0], next)

	// A fourth coordinator joins, and automatically becomes a voter once it has caught up.
	fourth, rpc := c.Join("n4", "coordinator", "--join", members(t, c.Nodes[0])["n1"].Address+",no-such-host.invalid:5001")
	require.NoError(t, fourth.Launch())
	fourth.WaitReady()
	harness.Eventually(t, 2*time.Minute, "n4 votes", func() error {
		if m := members(t, c.Nodes[2]); !m["n4"].Voter {
			return fmt.Errorf("%+v", m)
		}
		return nil
	})
	// Every node must list the new coordinator, whether or not it has searched for a leader since the
	// join.
	for _, n := range c.Nodes {
		harness.StatusShows(t, n, "four coordinators that answer", func(st ops.StatusAnswer) bool {
			return len(st.Coordinators) == 4 && !slices.ContainsFunc(st.Coordinators, func(c ops.StatusCoordinator) bool { return !c.Up })
		})
	}
	r := c.Nodes[0].Ask(t, "raft", "add", rpc)
	require.Equal(t, 1, r.Code)
	require.Contains(t, r.Err, "node n4 is already a member")
	harness.Eventually(t, 2*time.Minute, "what does not answer is not added", func() error {
		r := c.Nodes[0].CLI(t, "raft", "add", harness.FreePort(t))
		require.Equal(t, 5, r.Code)
		if !strings.Contains(r.Err, "is unreachable") {
			return errors.New(r.Err)
		}
		return nil
	})

	harness.AwaitLog(t, fourth, "cannot reach a coordinator", "no-such-host.invalid:5001")
	awaitMetrics(t, c.Nodes[2],
		"minikv_raft_term ", "minikv_raft_leader_known 1", `minikv_raft_members{kind="voter"} 4`, "minikv_raft_apply_lag ", "minikv_raft_proposals_total ",
		"minikv_raft_read_rounds_total ", "minikv_meta_under_replicated 0", "minikv_meta_objects 1", "minikv_meta_sessions ",
		`minikv_volume_info{node="n1",number="1"`, `minikv_rpc_seconds_count{method="Coordinator/`,
	)

	// The leader itself can be removed and added again. Removing an unknown name is refused.
	transferLeadership(t, c.Nodes[0], "n4")
	removeCoordinator(t, c.Nodes[0], "n4")
	harness.AwaitLog(t, fourth, "removed from the Raft group")
	harness.Eventually(t, 2*time.Minute, "n4 votes again", func() error {
		r = c.Nodes[0].Ask(t, "raft", "add", rpc)
		if !members(t, c.Nodes[0])["n4"].Voter {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	removeCoordinator(t, c.Nodes[0], "n4")
	r = c.Nodes[0].Ask(t, "raft", "remove", "n9")
	require.Equal(t, 3, r.Code)
	require.Contains(t, r.Err, "members are n1, n2, n3")

	// With one of three coordinators down, the status is degraded and names the cause. Removing either
	// of the other two is refused, because the cluster would lose its quorum.
	leader, followers = c.Roles()
	followers[1].Kill()
	down := followers[1]
	harness.Eventually(t, 2*time.Minute, "the verdict", func() error {
		st, code := harness.StatusOf(t, leader)
		if st.Health != ops.Degraded || code != 8 || !strings.Contains(strings.Join(st.Reasons, "\n"), "coordinator") {
			return fmt.Errorf("%d %+v", code, st)
		}
		return nil
	})
	gone := ""
	for i, n := range c.Nodes {
		name := fmt.Sprintf("n%d", i+1)
		if n == down {
			gone = name
			continue
		}
		r = leader.Ask(t, "raft", "remove", name)
		require.Equal(t, 1, r.Code, name)
		require.Contains(t, r.Err, "would lose its quorum", name)
	}
	if r = removeCoordinator(t, leader, gone); r.Code == 0 {
		require.Contains(t, r.Err, "2 coordinators are voters now")
	}
	require.Len(t, members(t, leader), 2)
	require.NoError(t, harness.PutKey(t.Context(), leader.AWS(harness.Retries), bucket, "k2", []byte("v")))

	// Without a quorum, the first request waits for as long as a failover may take before it gets 503.
	// Later requests fail quickly.
	stalls, lost := harness.WatchStalls(t), time.Now()
	for _, n := range c.Nodes {
		if n != leader && n != down {
			n.Kill()
		}
	}
	put := func(began time.Time) (int, time.Duration) {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, leader.REST+"/kv/k3", strings.NewReader("v"))
		require.NoError(t, err)
		req.SetBasicAuth(harness.RootUser, harness.RootPassword)
		resp, err := leader.HTTPClient().Do(req)
		require.NoError(t, err)
		defer resp.Body.Close()
		return resp.StatusCode, time.Since(began)
	}
	code, took := put(lost)
	t.Logf("the first was told after %v", took)
	require.Equal(t, 503, code)
	require.Greater(t, took, 4*time.Second)
	began := time.Now()
	code, took = put(began)
	t.Logf("the next after %v", took)
	require.Equal(t, 503, code)
	require.Less(t, took, 3*time.Second+stalls.Since(began))
	st, code := harness.StatusOf(t, leader)
	require.Equal(t, ops.Unavailable, st.Health)
	require.Equal(t, 5, code)
	require.Contains(t, strings.Join(st.Reasons, "\n"), "the cluster has no leader")
}

// transferLeadership makes the coordinator named to the leader, with a command that it sends to the
// node asked. It repeats the transfer if that coordinator has already lost leadership again.
func transferLeadership(t *testing.T, asked *harness.Node, to string) {
	t.Helper()
	harness.Eventually(t, 2*time.Minute, "transfer to "+to, func() error {
		r := asked.CLI(t, "raft", "transfer", to)
		if r.Code != 0 {
			return fmt.Errorf("%+v", r)
		}
		require.Contains(t, r.Out, to+" is the leader since term")
		if m := members(t, asked); !m[to].Leader {
			return fmt.Errorf("%+v", m)
		}
		return nil
	})
}

// removeCoordinator removes the named coordinator from the Raft group, and returns the result of
// the last command. That command may have failed, if an earlier attempt succeeded and its response
// was lost.
func removeCoordinator(t *testing.T, asked *harness.Node, name string) (r harness.Ran) {
	t.Helper()
	harness.Eventually(t, 2*time.Minute, "remove "+name, func() error {
		if r = asked.CLI(t, "raft", "remove", name); r.Code == 0 || members(t, asked)[name].Node == "" {
			return nil
		}
		return fmt.Errorf("%+v", r)
	})
	require.NotContains(t, members(t, asked), name)
	return r
}

func metricsOf(t *testing.T, n *harness.Node) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, n.REST+"/metrics", nil)
	require.NoError(t, err)
	resp, err := n.HTTPClient().Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return string(b)
}

// awaitMetrics waits until a node's /metrics contains all the texts. It polls because background
// work changes the values.
func awaitMetrics(t *testing.T, n *harness.Node, texts ...string) {
	t.Helper()
	harness.Eventually(t, 2*time.Minute, "metrics", func() error { return operator.ContainsAll(metricsOf(t, n), texts...) })
}

// TestNodeListOfSingleProcess checks that minikv node list and minikv status report the same volume
// for a single-process store.
func TestNodeListOfSingleProcess(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	bucket := n.Bucket(t)
	require.NoError(t, harness.PutKey(t.Context(), n.AWS(), bucket, "k", harness.ForVolumes("v")))
	var a ops.NodeListAnswer
	// Retry, because the volume may create a segment file between the two commands.
	harness.Eventually(t, time.Minute, "both tell the same", func() error {
		r := n.CLI(t, "node", "list", "--json")
		require.Zero(t, r.Code, r.Err)
		a = ops.NodeListAnswer{}
		require.NoError(t, json.Unmarshal([]byte(r.Out), &a))
		st, _ := harness.StatusOf(t, n)
		require.Len(t, a.Volumes, 1)
		require.Equal(t, st.Volumes[0].Node, a.Volumes[0].Node)
		if st.Volumes[0].Used != a.Volumes[0].Used {
			return fmt.Errorf("%d and %d bytes are used", st.Volumes[0].Used, a.Volumes[0].Used)
		}
		return nil
	})
	require.EqualValues(t, 1, a.Volumes[0].Blobs)
	require.NotZero(t, a.Volumes[0].Free)
	require.Contains(t, n.CLI(t, "node", "drain", a.Volumes[0].Node).Err, "single-process store")
}
