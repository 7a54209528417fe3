package harness

import (
	"fmt"
	"testing"
)

// diskFlags sets n.Disks, and returns the flags for the data directories after the first.
func (n *Node) diskFlags() (flags []string) {
	if n.opts.Disks < 2 {
		return nil
	}
	n.Disks = []string{n.Data}
	for i := 2; i <= n.opts.Disks; i++ {
		n.Disks = append(n.Disks, fmt.Sprintf("%s-%d", n.Data, i))
		flags = append(flags, "--data", n.Disks[i-1])
	}
	return append(flags, "--disks.shared")
}

// StartClusterWithDisks is StartCluster with several data directories on each node.
func StartClusterWithDisks(t testing.TB, size, disks int, args ...string) *Cluster {
	t.Helper()
	return startCluster(&Cluster{t: t, args: args, disks: disks}, "", size, nil)
}
