package site

import (
	"bytes"
	"io"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/internal/ops"
	"minikv/internal/vfs"
)

// TwoDisks holds the flags of a node with two disks.
var TwoDisks = []string{"--data=/d1", "--data=/d2", "--disks.shared"}

// FilesWith returns the files below dir that contain text.
func FilesWith(t *testing.T, fs *vfs.Mem, dir string, text []byte) (found []string) {
	t.Helper()
	names, err := fs.List(dir)
	require.NoError(t, err)
	for _, name := range names {
		name = path.Join(dir, name)
		info, err := fs.Stat(name)
		require.NoError(t, err)
		if info.IsDir() {
			found = append(found, FilesWith(t, fs, name, text)...)
			continue
		}
		f, err := fs.Open(name)
		require.NoError(t, err)
		data := make([]byte, info.Size())
		_, err = io.ReadFull(f, data)
		require.NoError(t, err)
		require.NoError(t, f.Close())
		if bytes.Contains(data, text) {
			found = append(found, name)
		}
	}
	return found
}

// AwaitStatus waits until a node's status satisfies ok.
func AwaitStatus(t *testing.T, n *inproc.Node, what string, ok func(*ops.StatusAnswer) bool) *ops.StatusAnswer {
	t.Helper()
	for began := time.Now(); ; pause(began) {
		st := Call(t, n, ops.Status, nil)
		if ok(st) {
			return st
		}
		require.Less(t, time.Since(began), WaitMax, "%s does not show %s: %+v", n.Name, what, st)
	}
}

func Healthy(st *ops.StatusAnswer) bool { return st.Health == ops.Healthy }

// LeaderOf waits until the cluster is healthy, and returns its leader and another node.
func LeaderOf(t *testing.T, c *inproc.Cluster) (leader, follower *inproc.Node) {
	t.Helper()
	name := AwaitStatus(t, c.Nodes[0], "a healthy store", Healthy).Leader
	i := slices.IndexFunc(c.Nodes, func(n *inproc.Node) bool { return n.Name == name })
	return c.Nodes[i], c.Nodes[(i+1)%len(c.Nodes)]
}

func NamesOf(nodes []*inproc.Node) []string {
	return Pluck(nodes, func(n *inproc.Node) string { return n.Name })
}

func NodeNamed(t *testing.T, c *inproc.Cluster, name string) *inproc.Node {
	t.Helper()
	return Only(t, Filter(c.Nodes, func(n *inproc.Node) bool { return n.Name == name }))
}

// Running returns the nodes of a cluster that are open.
func Running(c *inproc.Cluster) []*inproc.Node {
	return Filter(c.Nodes, func(n *inproc.Node) bool { return n.Node != nil })
}

// AwaitLeader waits until a running node is the leader, and returns it and another running node.
func AwaitLeader(t *testing.T, c *inproc.Cluster) (leader, follower *inproc.Node) {
	t.Helper()
	up := Running(c)
	st := AwaitStatus(t, up[0], "a leader that runs", func(st *ops.StatusAnswer) bool {
		return st.Counts != nil && slices.Contains(NamesOf(up), st.Leader)
	})
	leader = NodeNamed(t, c, st.Leader)
	return leader, Filter(up, func(n *inproc.Node) bool { return n != leader })[0]
}

// Kill cuts the power of a node, and returns a follower once the remaining nodes have a leader.
func Kill(t *testing.T, c *inproc.Cluster, n *inproc.Node) *inproc.Node {
	t.Helper()
	n.Kill()
	_, follower := AwaitLeader(t, c)
	return follower
}
