//go:build e2e && long

package limits

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/sigv4"
)

func TestOneProcessKeepsItsMemoryLimit(t *testing.T) {
	overload(t, 128<<20, harness.Start(t, harness.Options{Args: backupFlags(t)}))
}

func TestThreeNodesKeepTheirMemoryLimits(t *testing.T) {
	overload(t, 256<<20, harness.StartCluster(t, 3, nil, backupFlags(t)...).Nodes...)
}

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
		harness.AwaitLog(t, n, "memory limit")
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
	last := nodes[len(nodes)-1]
	batchesOfLargeValues(t, last)
	listingsOfLongKeys(t, last)

	for _, n := range nodes {
		t.Logf("peak resident memory: %d MiB", residentPeak(t, n.Pid())>>20)
		require.NoError(t, n.Stop(), "the kernel has killed a node")
	}
}

// atOnce sends the same request n times in parallel, and expects 200 for each.
func atOnce(t *testing.T, n int, method, url, body string) {
	var requests sync.WaitGroup
	for range n {
		requests.Go(func() {
			req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
			if !assert.NoError(t, err) {
				return
			}
			signer := sigv4.Signer{AccessKey: harness.RootUser, SecretKey: harness.RootPassword, Region: "us-east-1", Service: "s3"}
			if _, err := signer.Sign(req, sigv4.UnsignedPayload, time.Now()); !assert.NoError(t, err) {
				return
			}
			resp, err := http.DefaultClient.Do(req)
			if !assert.NoError(t, err) {
				return
			}
			defer resp.Body.Close()
			_, err = io.Copy(io.Discard, resp.Body)
			assert.NoError(t, err)
			assert.Equal(t, http.StatusOK, resp.StatusCode, url)
		})
	}
	requests.Wait()
}

// batchOf returns a REST batch of n puts, whose keys and values have about the given lengths.
func batchOf(n, keyBytes, valueBytes int) string {
	ops := make([]string, n)
	for i := range ops {
		ops[i] = fmt.Sprintf(`{"op":"put","key":"long/%s%d","value":"%s"}`, strings.Repeat("k", keyBytes), i, strings.Repeat("v", valueBytes))
	}
	return "[" + strings.Join(ops, ",") + "]"
}

// batchesOfLargeValues sends batches that need memory for their uploads while they hold their
// bodies.
func batchesOfLargeValues(t *testing.T, n *harness.Node) {
	atOnce(t, 16, http.MethodPost, n.REST+"/batch", batchOf(8, 1, 900_000))
}

func listingsOfLongKeys(t *testing.T, n *harness.Node) {
	atOnce(t, 1, http.MethodPost, n.REST+"/batch", batchOf(1000, 900, 1))
	for _, url := range []string{
		n.S3 + "/minikv?list-type=2&prefix=long", n.S3 + "/minikv?versions=&prefix=long",
		n.REST + "/range?limit=1000&prefix=long", n.REST + "/range?limit=1000&prefix=long&versions=true",
	} {
		atOnce(t, 128, http.MethodGet, url, "") // the REST port has about 150 connections in 128 MiB
	}
}

func TestRestoreKeepsTheMemoryLimit(t *testing.T) {
	group := memoryCgroup(t, 112<<20) // a little less than the server needs, as a margin
	if group == "" {
		t.Skip("needs the privilege to create cgroups")
	}
	flags := backupFlags(t)
	n := harness.Start(t, harness.Options{Args: flags})
	for _, load := range [][]string{ // soft delete keeps the objects for the backup
		{"batch-put", "--rest-endpoint", n.REST, "--size", "4KiB", "--objects", "20"},
		{"put", "--size", "1MiB", "--objects", "200"}, {"put", "--size", "20MiB", "--objects", "20"},
	} {
		r := n.CLI(t, append([]string{"bench", "--endpoint", n.S3, "--bucket", "minikv", "--warm-up", "0s"}, load...)...)
		require.Zero(t, r.Code, r.Err)
	}
	for _, verb := range []string{"init", "backup"} {
		r := n.Ask(t, "repo", verb)
		require.Zero(t, r.Code, r.Err)
	}
	restore := exec.CommandContext(t.Context(), harness.Binary(t), "restore", "--repo", flags[1], "--password-file", flags[3], "--data", filepath.Join(t.TempDir(), "data"))
	inCgroup(group)(restore)
	out, err := restore.CombinedOutput()
	require.NoError(t, err, "%s", out)
}
