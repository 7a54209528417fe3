package harness

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// ClusterSecret is the secret of every cluster that the harness starts. It is long enough to unlock
// the key ring.
const ClusterSecret = "cluster-secret-0123456789-0123456789"

// StableLeader is a flag for the nodes of a cluster that keeps a busy or stalling machine from
// causing an election. Use it unless the test runs a release that lacks the setting, or needs an
// election, which then takes five seconds or more: after a killed leader, a restart of the
// majority, a restore or GrowCluster.
const StableLeader = "--election-timeout=5s"

// Cluster is a set of minikv processes named n1, n2 and so on, each with all roles.
type Cluster struct {
	release bool   // new nodes run an earlier release
	commit  string // commit of that release; empty for the latest release
	Nodes   []*Node
	t       testing.TB
	peers   string // the value of every node's --cluster flag
	args    []string
	disks   int // number of data directories on each node
}

// ClusterStatus holds the parts of the /admin/status response that tests use.
type ClusterStatus struct {
	Leader          string `json:"leader"`
	Term            uint64 `json:"term"`
	UnderReplicated uint64 `json:"under_replicated"`
	Coordinators    map[string]struct {
		State   string `json:"state"`
		Applied uint64 `json:"applied_index"`
	} `json:"coordinators"`
	Volumes map[string]struct {
		Node  string `json:"node"`
		Up    bool   `json:"up"`
		Blobs uint64 `json:"blobs"`
	} `json:"volumes"`
}

// StartCluster starts a cluster of size nodes, and waits until all are ready. order lists the node
// indexes, from 0 to size-1, in the order in which to start them. If it is nil, the order is
// ascending.
func StartCluster(t testing.TB, size int, order []int, args ...string) *Cluster {
	t.Helper()
	return startCluster(&Cluster{t: t, args: args}, "", size, order)
}

// GrowCluster starts a cluster whose first node, n1, takes over the data directory of a stopped
// single-process store.
func GrowCluster(t testing.TB, alone *Node, size int, args ...string) *Cluster {
	t.Helper()
	return startCluster(&Cluster{t: t, args: args}, alone.Data, size, nil)
}

// StartReleaseCluster is like StartCluster, but the nodes run the latest release. Node.SetRelease
// upgrades a node.
func StartReleaseCluster(t testing.TB, size int, args ...string) *Cluster {
	t.Helper()
	return StartClusterOfRelease(t, "", size, args...)
}

// StartClusterOfRelease is like StartReleaseCluster, but the nodes run the release at the given
// commit.
func StartClusterOfRelease(t testing.TB, commit string, size int, args ...string) *Cluster {
	t.Helper()
	return startCluster(&Cluster{t: t, args: args, release: true, commit: commit}, "", size, nil)
}

// NewCluster returns a cluster of size nodes, none of which has been started.
func NewCluster(t testing.TB, size int, args ...string) *Cluster {
	t.Helper()
	c := &Cluster{t: t, args: args}
	c.addFounders("", size)
	return c
}

// addFounders adds the nodes that create the cluster. first is the data directory of n1, or "".
func (c *Cluster) addFounders(first string, size int) {
	t := c.t
	var peers []string
	rpcs, rafts := make([]string, size), make([]string, size)
	for i := range size {
		rpcs[i], rafts[i] = freePort(t), freePort(t)
		peers = append(peers, fmt.Sprintf("n%d=%s", i+1, rpcs[i]))
	}
	c.peers = strings.Join(peers, ",")
	for i := range size {
		data := ""
		if i == 0 {
			data = first
		}
		c.add(data, "--rpc", rpcs[i], "--raft", rafts[i])
	}
}

func startCluster(c *Cluster, first string, size int, order []int) *Cluster {
	t := c.t
	t.Helper()
	c.addFounders(first, size)
	if order == nil {
		for i := range size {
			order = append(order, i)
		}
	}
	for _, i := range order {
		if err := c.Nodes[i].Launch(); err != nil {
			t.Fatalf("start: %v", err)
		}
	}
	for _, n := range c.Nodes {
		n.WaitReady()
	}
	return c
}

func (c *Cluster) add(data string, more ...string) *Node {
	n := newNode(c.t, Options{
		Data: data, Release: c.release, ReleaseCommit: c.commit, Disks: c.disks,
		Env: map[string]string{"MINIKV_CLUSTER_SECRET": ClusterSecret},
		Args: slices.Concat([]string{
			"--node", fmt.Sprintf("n%d", len(c.Nodes)+1), "--cluster", c.peers, "--shutdown-timeout", "30s",
		}, more, c.args),
	})
	c.Nodes = append(c.Nodes, n)
	return n
}

// Peers returns the founding nodes in the format of the --cluster flag.
func (c *Cluster) Peers() string { return c.peers }

// More starts one more node with the same settings as the others. Its name is not in the --cluster
// list.
func (c *Cluster) More() *Node {
	c.t.Helper()
	n := c.add("", "--rpc", freePort(c.t))
	n.Run()
	return n
}

// newNode returns a node that has not been started yet.
func newNode(t testing.TB, opts Options) *Node {
	t.Helper()
	n := &Node{t: t, opts: opts, Data: opts.Data, log: &bytes.Buffer{}}
	if n.Data == "" {
		n.Data = filepath.Join(t.TempDir(), "data")
	}
	s3, rest := freePort(t), freePort(t)
	n.args = slices.Concat([]string{"serve", "--data", n.Data, "--s3", s3, "--rest", rest}, n.diskFlags(), opts.Args)
	n.S3, n.REST = "http://"+s3, "http://"+rest
	t.Cleanup(func() {
		n.Kill()
		if t.Failed() {
			t.Logf("trouble of %s %s:\n%s", n.Name, n.S3, notableLogLines(n.Log(), 40))
			t.Logf("log of %s %s:\n%s", n.Name, n.S3, tail(n.Log(), 3000))
		}
	})
	return n
}

// Status returns the cluster's status as this node reports it.
func (n *Node) Status() (ClusterStatus, error) { return n.StatusWithin(5 * time.Second) }

// StatusWithin is like Status, but with the given timeout.
func (n *Node) StatusWithin(d time.Duration) (ClusterStatus, error) {
	var out struct {
		Store ClusterStatus `json:"store"`
	}
	req, err := http.NewRequest(http.MethodGet, n.REST+"/admin/status", nil)
	if err != nil {
		return out.Store, err
	}
	req.SetBasicAuth(RootUser, RootPassword)
	client := n.HTTPClient()
	client.Timeout = d
	defer client.CloseIdleConnections()
	resp, err := client.Do(req)
	if err != nil {
		return out.Store, err
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return out.Store, err
	}
	if resp.StatusCode != http.StatusOK {
		return out.Store, fmt.Errorf("status %d: %s", resp.StatusCode, text)
	}
	err = json.Unmarshal(text, &out)
	return out.Store, err
}

// Roles waits until a node reports a leader, and returns the leader and the followers.
func (c *Cluster) Roles() (leader *Node, followers []*Node) {
	c.t.Helper()
	Eventually(c.t, 2*time.Minute, "a leader", func() error {
		var last error
		for _, asked := range c.Nodes {
			st, err := asked.Status()
			if err == nil && st.Leader == "" {
				err = fmt.Errorf("no leader in %+v", st)
			}
			last = err
			if err != nil {
				continue
			}
			leader, followers = nil, nil
			for i, n := range c.Nodes {
				if fmt.Sprintf("n%d", i+1) == st.Leader {
					leader = n
				} else {
					followers = append(followers, n)
				}
			}
			return nil
		}
		return last
	})
	return leader, followers
}
