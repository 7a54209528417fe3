//go:build e2e && long

package faults

import (
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

//ci:part limits
func TestOneProcessKeepsItsMemoryLimit(t *testing.T) {
	overload(t, 128<<20, harness.Start(t, harness.Options{Args: backupFlags(t)}))
}

//ci:part limits
func TestThreeNodesKeepTheirMemoryLimits(t *testing.T) {
	overload(t, 256<<20, harness.StartCluster(t, 3, nil, backupFlags(t)...).Nodes...)
}

//ci:part limits
func TestFourDisksKeepTheMemoryLimit(t *testing.T) {
	overload(t, 200<<20, harness.Start(t, harness.Options{Disks: 4, Args: backupFlags(t)}))
}

func backupFlags(t *testing.T) []string {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "passphrase"), []byte("correct horse battery"), 0o600))
	return []string{"--backup.to", filepath.Join(dir, "repository"), "--backup.password-file", filepath.Join(dir, "passphrase")}
}

// overload restarts each node in a cgroup of its own with the given limit in bytes. It writes
// 60,000 small objects, and then runs 64 large uploads beside a backup, and other heavy loads. No
// request may fail.
func overload(t *testing.T, limit int64, nodes ...*harness.Node) {
	for _, n := range nodes {
		group := memoryCgroup(t, limit)
		if group == "" {
			t.Skip("needs the privilege to create cgroups")
		}
		t.Cleanup(n.Kill) // a cgroup can be removed only when it is empty
		n.SetWrap(inCgroup(group))
		n.Restart()
		require.Contains(t, n.Log(), "memory limit")
		require.NotContains(t, n.Log(), "the memory limit is low")
	}
	n := nodes[0]
	succeeds := func(r harness.Ran) {
		t.Helper()
		t.Log(r.Out)
		assert.Zero(t, r.Code, r.Err)
	}
	bench := func(args ...string) {
		t.Helper()
		succeeds(n.CLI(t, append([]string{"bench", "--endpoint", n.S3, "--bucket", "minikv", "--warm-up", "0s"}, args...)...))
	}

	// The benchmark deletes its objects, but soft delete keeps them for the backups.
	bench("batch-put", "--rest-endpoint", n.REST, "--clients", "3", "--size", "1KiB", "--objects", "60")
	bench("put", "--size", "16MiB", "--objects", "16")
	succeeds(n.Ask(t, "repo", "init"))
	var uploads sync.WaitGroup
	uploads.Go(func() { bench("put", "--clients", "64", "--size", "16MiB", "--objects", "128") })
	succeeds(n.Ask(t, "repo", "backup"))
	uploads.Wait()
	bench("get", "--clients", "64", "--size", "16MiB", "--objects", "64")
	bench("put", "--clients", "2000", "--size", "256KiB", "--objects", "4000")
	bench("batch-put", "batch-get", "--rest-endpoint", n.REST, "--clients", "32", "--size", "4KiB", "--objects", "32")

	for _, n := range nodes {
		t.Logf("peak resident memory: %d MiB", residentPeak(t, n.Pid())>>20)
		require.NoError(t, n.Stop(), "the kernel has killed a node")
	}
}
