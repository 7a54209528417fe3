//go:build e2e

package cluster

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

func nodeOf(t *testing.T, st ops.StatusAnswer, name string) ops.StatusNode {
	t.Helper()
	for _, n := range st.Nodes {
		if n.Node == name {
			return n
		}
	}
	t.Fatalf("no node %s in %+v", name, st.Nodes)
	return ops.StatusNode{}
}

// TestStatusReportsAllNodes checks that the status lists all nodes, whichever role the queried node
// has. Problems such as differing settings, a dead gateway and a duplicate node name must appear in
// the status, the metrics or the logs of the nodes involved.
func TestStatusReportsAllNodes(t *testing.T) {
	t.Parallel()
	f := harness.StartFleet(t, harness.Plan{
		Coordinators: 1, Volumes: 3, Gateways: 2, Args: []string{"--collect.interval", "200ms"},
		Change: func(name string, o *harness.Options) {
			if name == "g3" {
				o.Env["MINIKV_ROOT_PASSWORD"] = "another-secret-key-0123456789"
				o.Args = append(o.Args, "--region", "eu-west-1")
			}
		},
	})
	g1 := f.Nodes["g1"]
	for _, asked := range []*harness.Node{g1, f.Nodes["v2"], f.Nodes["c1"]} {
		st := harness.StatusShows(t, asked, "all nodes", func(st ops.StatusAnswer) bool { return len(st.Nodes) == 6 && st.Health == ops.Healthy })
		for _, n := range st.Nodes {
			require.True(t, n.Up, "%+v", n)
			require.NotEmpty(t, n.Version, "%+v", n)
			require.NotZero(t, n.Uptime, "%+v", n)
			require.NotEmpty(t, n.REST, "%+v", n)
		}
		g2 := nodeOf(t, st, "g2")
		require.Equal(t, []string{"gateway"}, g2.Roles)
		require.Equal(t, f.Nodes["g2"].S3, "http://"+g2.S3)
		require.Equal(t, f.Nodes["g2"].REST, "http://"+g2.REST)
	}
	awaitMetrics(t, f.Nodes["c1"], `minikv_cluster_nodes{role="gateway",state="up"} 2`)

	// A gateway with different settings still starts. The status, the metrics and the logs name the
	// settings that differ, without revealing a secret.
	g3 := f.Join("g3", "gateway")
	st := harness.StatusShows(t, g1, "what differs", func(st ops.StatusAnswer) bool { return len(st.Differences) == 2 })
	require.Equal(t, ops.Degraded, st.Health)
	require.Equal(t, []ops.StatusDifference{
		{Setting: "region", Groups: [][]string{{"g1", "g2"}, {"g3"}}}, {Setting: "root-password", Groups: [][]string{{"g1", "g2"}, {"g3"}}},
	}, st.Differences)
	require.Contains(t, g1.CLI(t, "status").Out, "nodes have different values of root-password: g1, g2 | g3")
	awaitMetrics(t, f.Nodes["c1"], `minikv_cluster_setting_differs{setting="root-password"} 1`)
	harness.AwaitLog(t, g3, "settings that must be the same differ", "root-password (g1, g2 | g3)")
	harness.AwaitLog(t, g1, "root-password (g1, g2 | g3)")
	harness.AwaitLog(t, f.Nodes["c1"], "a setting that must be the same differs")
	for _, n := range f.Nodes {
		require.NotContains(t, n.Log(), harness.RootPassword)
		require.NotContains(t, n.Log(), "another-secret-key")
	}
	// A gateway that shuts down cleanly disappears from the status. A gateway that is killed is
	// reported as down.
	require.NoError(t, g3.Stop())
	harness.StatusShows(t, g1, "g3 is gone", func(st ops.StatusAnswer) bool { return len(st.Nodes) == 6 && st.Health == ops.Healthy })
	f.Nodes["g2"].Kill()
	st = harness.StatusShows(t, g1, "g2 is missed", func(st ops.StatusAnswer) bool {
		return st.Health == ops.Degraded && strings.Contains(strings.Join(st.Reasons, "\n"), "gateway g2 has sent no heartbeat")
	})
	require.False(t, nodeOf(t, st, "g2").Up)

	checkInDoubtBlobs(t, f)
	checkDuplicateNodeName(t, f)
	checkIsolatedGateway(t, f, g1)
}

// checkInDoubtBlobs leaves an upload unfinished, and checks that the status and the metrics count
// its prepared but unpublished blobs.
func checkInDoubtBlobs(t *testing.T, f *harness.Fleet) {
	g1 := f.Nodes["g1"]
	r, w := io.Pipe()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, g1.REST+"/kv/half", r)
	require.NoError(t, err)
	req.ContentLength = 16 << 20
	req.SetBasicAuth(harness.RootUser, harness.RootPassword)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if resp, err := g1.HTTPClient().Do(req); err == nil {
			_ = resp.Body.Close()
		}
	}()
	_, err = w.Write(make([]byte, 9<<20))
	require.NoError(t, err)
	st := harness.StatusShows(t, g1, "blobs in doubt", func(st ops.StatusAnswer) bool { return st.InDoubt.Blobs >= 6 })
	require.EqualValues(t, st.Epoch, st.InDoubt.Epoch)
	require.Contains(t, g1.CLI(t, "status", "--verbose").Out, "prepared blobs, the oldest of epoch 1 (0 epochs ago)")
	require.NotContains(t, metricsOf(t, f.Nodes["v1"]), "minikv_volume_in_doubt_blobs{volume=\"1\"} 0")
	_ = w.CloseWithError(io.ErrUnexpectedEOF)
	<-ended
	awaitMetrics(t, f.Nodes["c1"], "minikv_raft_proposals_queued 0", "minikv_raft_proposals_in_flight 0", "minikv_raft_proposals_unknown_total 0")
	awaitMetrics(t, g1, "minikv_gateway_commands_unresolved 0")
}

// checkDuplicateNodeName starts a second node with the name of an existing volume. It must be
// refused while the first node runs. Once the first is dead, the second replaces it, which the logs
// and the status must report.
func checkDuplicateNodeName(t *testing.T, f *harness.Fleet) {
	g1 := f.Nodes["g1"]
	first := f.Nodes["v3"]
	second := f.Another("v3", "volume")
	require.NoError(t, second.Launch())
	require.Error(t, second.Wait(t.Context()))
	harness.AwaitLog(t, second, "another node named v3, at ")
	harness.AwaitLog(t, second, "names must be unique")
	st := harness.StatusShows(t, g1, "that there was another", func(st ops.StatusAnswer) bool {
		return strings.Contains(strings.Join(nodeOf(t, st, "v3").Notes, "; "), "another node, at ")
	})
	require.Len(t, st.Volumes, 3)
	harness.AwaitLog(t, f.Nodes["c1"], "a node was refused: its name is taken")

	first.Kill()
	second.Run()
	t.Cleanup(second.Kill)
	harness.AwaitLog(t, second, "was used with a different data directory")
	harness.AwaitLog(t, f.Nodes["c1"], "a node has restarted with a different data directory")
	st = harness.StatusShows(t, g1, "the volume is replaced", func(st ops.StatusAnswer) bool { return len(st.Volumes) == 4 && !st.Volumes[2].Up && st.Volumes[3].Up })
	require.Contains(t, strings.Join(st.Reasons, "\n"), "volume 3 is gone: v3 restarted with a different data directory, which has volume 4")
	r := g1.CLI(t, "node", "list")
	require.Zero(t, r.Code, r.Err)
	require.Contains(t, r.Out, "v3: restarted ")
}

// checkIsolatedGateway cuts a gateway off from all other nodes. Its first requests of each kind
// must get 503 within about the time that a failover may take.
func checkIsolatedGateway(t *testing.T, f *harness.Fleet, g *harness.Node) {
	ask := func(method, key string, size int) (int, time.Duration) {
		began := time.Now()
		req, err := http.NewRequestWithContext(t.Context(), method, g.REST+"/kv/"+key, strings.NewReader(strings.Repeat("v", size)))
		require.NoError(t, err)
		req.SetBasicAuth(harness.RootUser, harness.RootPassword)
		resp, err := g.HTTPClient().Do(req)
		require.NoError(t, err)
		// The body is irrelevant, because only the status code is checked.
		_, _ = io.Copy(io.Discard, resp.Body)
		_ = resp.Body.Close()
		return resp.StatusCode, time.Since(began)
	}
	code, _ := ask(http.MethodPut, "before", 100)
	require.Equal(t, http.StatusOK, code)
	f.Isolate("g1")
	var asked sync.WaitGroup
	stalls, began := harness.WatchStalls(t), time.Now()
	for _, q := range []struct {
		method, key string
		size        int
	}{{http.MethodPut, "small", 100}, {http.MethodPut, "large", 9 << 20}, {http.MethodGet, "before", 0}, {http.MethodDelete, "before", 0}} {
		asked.Go(func() {
			code, took := ask(q.method, q.key, q.size)
			t.Logf("%s %s: %d after %v", q.method, q.key, code, took)
			assert.Equal(t, http.StatusServiceUnavailable, code, "%s %s", q.method, q.key)
			assert.Less(t, took, 9*time.Second+stalls.Since(began), "%s %s", q.method, q.key)
		})
	}
	asked.Wait()
}

// TestStartingNodeReportsWhatItWaitsFor starts a cluster in which one coordinator is absent and
// another has the wrong secret. The waiting nodes must name the cause at /health/ready, in minikv
// status and in their logs.
func TestStartingNodeReportsWhatItWaitsFor(t *testing.T) {
	t.Parallel()
	socket, awaitMessage := harness.ServiceManager(t)
	f := harness.StartFleet(t, harness.Plan{
		Coordinators: 3, Volumes: 1, Held: []string{"c3"},
		Change: func(name string, o *harness.Options) {
			switch name {
			case "c1":
				o.Env["NOTIFY_SOCKET"] = socket
			case "c2":
				o.Env["MINIKV_CLUSTER_SECRET"] = "another-secret-0123456789"
			}
		},
	})
	require.Contains(t, awaitMessage("READY=1"), "STATUS=waiting for the cluster: c", "machines are started one after the other, which no start may keep waiting")
	wanted := []string{"c2 at ", "a different cluster secret", "c3 at "}
	for _, name := range []string{"c1", "v1"} {
		n := f.Nodes[name]
		if name == "v1" {
			wanted = []string{" is not responding correctly: ", "a different cluster secret"}
		}
		harness.Eventually(t, 2*time.Minute, "the answer of "+name, func() error {
			resp, err := n.HTTPClient().Get(n.REST + "/health/ready")
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			b, err := io.ReadAll(resp.Body)
			for _, text := range append(wanted, "Starting, and waiting for the cluster: ") {
				if !strings.Contains(string(b), text) || resp.StatusCode != http.StatusServiceUnavailable {
					return fmt.Errorf("%d %s %w", resp.StatusCode, b, err)
				}
			}
			return err
		})
		// Poll, because a stalled peer may briefly not respond at all, which is reported as a different
		// cause.
		harness.StatusShows(t, n, "what "+name+" waits for", func(st ops.StatusAnswer) bool {
			reasons := strings.Join(st.Reasons, "; ")
			return st.Health == ops.Unavailable && !slices.ContainsFunc(wanted, func(text string) bool { return !strings.Contains(reasons, text) })
		})
		require.Equal(t, 5, n.CLI(t, "status", "--json").Code)
		harness.AwaitLog(t, n, append(wanted, "waiting for the cluster")...)
		require.Contains(t, metricsOf(t, n), "minikv_build_info")
	}
}

// TestStatusAfterAChangeOfLeader checks that the first status that names a new leader already lists
// all running nodes, even though a leader learns about nodes only from their heartbeats.
func TestStatusAfterAChangeOfLeader(t *testing.T) {
	t.Parallel()
	f := harness.StartFleet(t, harness.Plan{Coordinators: 3, Volumes: 3, Gateways: 2})
	asked := f.Nodes["g1"]
	old := harness.StatusShows(t, asked, "all nodes", func(st ops.StatusAnswer) bool { return st.Leader != "" && len(st.Nodes) == 8 })
	countReported := func(st ops.StatusAnswer) (all int) {
		for _, n := range st.Nodes {
			if n.Node != old.Leader && n.Up && n.Version != "" && len(n.Roles) > 0 {
				all++
			}
		}
		return all
	}
	stalls, killed := harness.WatchStalls(t), time.Now()
	f.Nodes[old.Leader].Kill()
	another := func(st ops.StatusAnswer) bool { return st.Leader != "" && st.Leader != old.Leader }
	st := harness.StatusShows(t, asked, "another leader", another)
	// No node sends heartbeats while the test machine stalls, so allow more time in that case.
	if countReported(st) < 7 && stalls.Since(killed) > 0 {
		st = harness.StatusShows(t, asked, "all nodes", func(st ops.StatusAnswer) bool { return another(st) && countReported(st) >= 7 })
	}
	require.Equal(t, 7, countReported(st), "%+v", st.Nodes)
	require.True(t, nodeOf(t, st, st.Leader).Up)
}
