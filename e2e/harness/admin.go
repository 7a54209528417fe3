package harness

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/ops"
)

// RESTAsRoot sends a REST API request with root's credentials, and returns the response body. It
// fails the test unless the status is below 300.
func RESTAsRoot(t *testing.T, n *Node, method, path, body string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, n.REST+path, strings.NewReader(body))
	require.NoError(t, err)
	req.SetBasicAuth(RootUser, RootPassword)
	resp, err := n.HTTPClient().Do(req)
	require.NoError(t, err)
	defer func() { _ = resp.Body.Close() }()
	b, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Less(t, resp.StatusCode, 300, "%s", b)
	return string(b)
}

// Metric returns the value of one series in /metrics. name includes the labels exactly as they are
// printed.
func Metric(t *testing.T, n *Node, name string) float64 {
	t.Helper()
	for line := range strings.Lines(RESTAsRoot(t, n, http.MethodGet, "/metrics", "")) {
		if rest, ok := strings.CutPrefix(line, name+" "); ok {
			v, err := strconv.ParseFloat(strings.TrimSpace(rest), 64)
			require.NoError(t, err)
			return v
		}
	}
	t.Fatalf("no %s in the metrics", name)
	return 0
}

// StatusOf runs "minikv status --json", and returns the status and the exit code.
func StatusOf(t *testing.T, n *Node) (ops.StatusAnswer, int) {
	t.Helper()
	r := n.CLI(t, "status", "--json")
	var st ops.StatusAnswer
	require.NoError(t, json.Unmarshal([]byte(r.Out), &st), "%+v", r)
	return st, r.Code
}

// StatusShows polls "minikv status" on n until wanted returns true, and returns that status.
func StatusShows(t *testing.T, n *Node, what string, wanted func(ops.StatusAnswer) bool) (st ops.StatusAnswer) {
	t.Helper()
	Eventually(t, 2*time.Minute, what, func() error {
		st, _ = StatusOf(t, n)
		if !wanted(st) {
			return fmt.Errorf("%+v", st)
		}
		return nil
	})
	return st
}

// AwaitStatus polls Node.Status until wanted returns true. Tests have to poll, because the status
// is incomplete during a leader election.
func AwaitStatus(t *testing.T, n *Node, what string, wanted func(ClusterStatus) bool) {
	t.Helper()
	Eventually(t, 2*time.Minute, what, func() error {
		st, err := n.Status()
		if err == nil && !wanted(st) {
			err = fmt.Errorf("%+v", st)
		}
		return err
	})
}

// Verify runs "minikv verify" against a node. It returns the summary, the number of problems of
// each kind, and the exit code.
func Verify(t *testing.T, n *Node, args ...string) (a ops.VerifyAnswer, problems map[string]int, code int) {
	t.Helper()
	ran := n.Ask(t, append([]string{"verify", "--json"}, args...)...)
	out := ran.Out + ran.Err
	problems = map[string]int{}
	lines := strings.Split(strings.TrimSpace(ran.Out), "\n")
	for _, line := range lines[:len(lines)-1] {
		var ev ops.VerifyEvent
		require.NoError(t, json.Unmarshal([]byte(line), &ev), out)
		if ev.Problem == nil {
			var read ops.ContentsEvent
			require.NoError(t, json.Unmarshal([]byte(line), &read), out)
			problems[read.Wrong.Kind]++
			continue
		}
		problems[ev.Problem.Kind]++
	}
	require.NoError(t, json.Unmarshal([]byte(lines[len(lines)-1]), &a), out)
	return a, problems, ran.Code
}

// Rebalance calls an admin API operation that returns the state of rebalancing, and retries until
// it succeeds.
func Rebalance(t *testing.T, n *Node, name string, request any) (a ops.RebalanceAnswer) {
	t.Helper()
	Eventually(t, 2*time.Minute, name, func() error {
		a = ops.RebalanceAnswer{}
		return n.Operate(name, request, &a)
	})
	return a
}

// VolumesByNode returns the volumes of the cluster by the names of their nodes.
func VolumesByNode(t *testing.T, n *Node) map[string]ops.NodeVolume {
	t.Helper()
	var a ops.NodeListAnswer
	Eventually(t, 2*time.Minute, "node list", func() error {
		a = ops.NodeListAnswer{}
		return n.Operate("node/list", ops.None{}, &a)
	})
	out := map[string]ops.NodeVolume{}
	for _, v := range a.Volumes {
		out[v.Node] = v
	}
	return out
}

// AwaitVolumes waits until ok returns true for the cluster's volumes, which are keyed by node name.
func AwaitVolumes(t *testing.T, n *Node, what string, ok func(map[string]ops.NodeVolume) bool) {
	t.Helper()
	Eventually(t, 2*time.Minute, what, func() error {
		if all := VolumesByNode(t, n); !ok(all) {
			return fmt.Errorf("%+v; %+v", all, Rebalance(t, n, "rebalance/status", ops.None{}))
		}
		return nil
	})
}

// AwaitPool waits until ok returns true for the replicated pool.
func AwaitPool(t *testing.T, n *Node, what string, ok func(p ops.Pool) bool) {
	t.Helper()
	Eventually(t, 2*time.Minute, what, func() error {
		p, err := PoolOf(n)
		if err == nil && !ok(p) {
			err = fmt.Errorf("%+v; %+v", p, Rebalance(t, n, "rebalance/status", ops.None{}))
		}
		return err
	})
}

// SteadyAt returns a condition for AwaitPool: no shard is moving, and each has the given number of
// replicas.
func SteadyAt(replication uint32) func(p ops.Pool) bool {
	return func(p ops.Pool) bool {
		return p.State == "steady" && p.Moving == 0 && p.Replication == replication && p.MembersMin == int(replication)
	}
}

// PoolOf returns the state of the replicated pool, which is pool 0.
func PoolOf(n *Node) (ops.Pool, error) {
	var a ops.PoolListAnswer
	if err := n.Operate("pool/list", ops.None{}, &a); err != nil {
		return ops.Pool{}, err
	}
	if len(a.Pools) == 0 {
		return ops.Pool{}, fmt.Errorf("%+v", a)
	}
	return a.Pools[0], nil
}

// PutRevision writes a key through the REST API, and returns its new revision.
func PutRevision(t *testing.T, n *Node, bucket, key string) string {
	t.Helper()
	var put struct{ Revision string }
	require.NoError(t, json.Unmarshal([]byte(RESTAsRoot(t, n, http.MethodPut, "/kv/"+key+"?bucket="+bucket, "value")), &put))
	require.Len(t, put.Revision, 24)
	return put.Revision
}
