//go:build e2e

package storage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/disktest"
	"minikv/e2e/internal/operator"
	"minikv/e2e/internal/s3test"
	"minikv/internal/ops"
)

// layoutCodes maps a number of disks to the erasure code that docs/guides/planning.md lists
// as its default. An empty string means replicas only.
var layoutCodes = map[int]string{3: "", 4: "2+2", 5: "2+2", 6: "3+2", 7: "4+2", 8: "5+2"}

// loseDisks starts a server with the given number of disks, unplugs those with the indexes in lost,
// and follows the server's advice until it has recovered. If running is false, the server is
// stopped while the disks are unplugged.
func loseDisks(t *testing.T, disks int, lost []int, running bool, args ...string) {
	n := harness.Start(t, harness.Options{Disks: disks, Args: args})
	objects := storeAllKinds(t, n, layoutCodes[disks], 2)
	if !running {
		require.NoError(t, n.Stop())
	}
	for _, i := range lost {
		disktest.Unplug(t, n.Disks[i])
	}
	if running {
		harness.Eventually(t, time.Minute, "the server notices the loss", func() error {
			var a ops.DiskListAnswer
			err := n.Operate("disk/list", ops.None{}, &a)
			if operator.Exited(t, n) || err == nil && len(slices.DeleteFunc(a.Disks, func(d ops.Disk) bool { return d.Health == ops.DiskUp })) == len(lost) {
				return nil
			}
			return fmt.Errorf("%+v: %v", a, err)
		})
		// The server lists the disks as failed before it has decided whether it can go on without them.
		harness.Eventually(t, time.Minute, "the server exits, or accepts a write", func() error {
			if operator.Exited(t, n) {
				return nil
			}
			return harness.PutKey(t.Context(), n.AWS(s3test.NoRetries), objects.Bucket, "probe", nil)
		})
	}
	// A running server exits when most of its disks fail together.
	if !running || operator.Exited(t, n) {
		operator.StartAsAdvised(t, n)
	}
	objects.checkDegraded()
	operator.ApplyRemedies(t, n, nil)
	operator.AwaitDisks(t, n, "the lost disks are gone", func(all []ops.Disk) bool { return len(all) == disks })
	objects.checkRecovered(n)
}

// loseNodes is like loseDisks, for a cluster of size nodes with one disk each. The first three
// nodes are the coordinators.
func loseNodes(t *testing.T, size int, lost []int, running bool) {
	c := harness.StartCluster(t, 3, nil, "--shards", "32")
	nodes := slices.Clone(c.Nodes)
	for len(nodes) < size {
		n, _ := c.Join(fmt.Sprint("n", len(nodes)+1), "gateway,volume", "--shards", "32")
		n.Run()
		nodes = append(nodes, n)
	}
	var survivor *harness.Node // a node with a coordinator that is not lost
	for i, n := range c.Nodes {
		if !slices.Contains(lost, i) {
			survivor = n
		}
	}
	harness.AwaitVolumes(t, survivor, "all volumes are up", func(all map[string]ops.NodeVolume) bool { return len(all) == size })
	operator.MustRun(t, survivor, "rebalance", "start", "--wait")
	if size > 3 {
		operator.MustRun(t, survivor, "pool", "add", "--default")
	}
	const votersToSpare = 1
	objects := storeAllKinds(t, survivor, layoutCodes[size], votersToSpare)
	operator.AwaitEqualLogs(t, survivor)

	for i, n := range nodes {
		if slices.Contains(lost, i) || !running {
			n.Kill()
		}
	}
	for _, i := range lost {
		disktest.Unplug(t, nodes[i].Data)
	}
	launchAll := func() {
		for _, n := range nodes {
			if !n.Running() {
				require.NoError(t, n.Launch())
			}
		}
	}
	launchAll()
	// restore follows the section "Recover from one coordinator" in docs/guides/recovery.md.
	restore := func() {
		for _, n := range nodes {
			n.Kill()
		}
		operator.MustRun(t, survivor, "restore", "--from-coordinator", survivor.Data, "--data", survivor.Data, "--yes")
		for _, i := range lost {
			require.NoError(t, os.RemoveAll(filepath.Join(nodes[i].Data, "coordinator")))
		}
		launchAll()
	}
	// A majority of the coordinators is left, so no restore is needed.
	if lost[1] >= len(c.Nodes) {
		restore = nil
		survivor.WaitReady()
		objects.checkDegraded()
	}
	harness.Eventually(t, time.Minute, "the cluster notices the loss", func() error {
		var st ops.StatusAnswer
		if err := survivor.Operate("status", ops.None{}, &st); err != nil || st.Health == ops.Healthy {
			return errors.Join(err, errors.New("it is healthy"))
		}
		return nil
	})
	operator.ApplyRemedies(t, survivor, restore)
	objects.checkRecovered(survivor)
}

// mixedBucket is a bucket with inline, staged, replicated, erasure-coded and multipart objects.
type mixedBucket struct {
	*disktest.Load
	multipart []byte
	survives  int // the lost disks that need no restore
}

// storeAllKinds creates and fills a mixedBucket. It also checks the claims of the default pool
// and, unless code is empty, that it uses that erasure code.
func storeAllKinds(t *testing.T, n *harness.Node, code string, survives int) *mixedBucket {
	t.Helper()
	x := &mixedBucket{disktest.NewLoad(t, n), harness.Noise(1, 5<<20+70_000), survives}
	x.Write(40)
	upload := harness.NewUpload(t, x.Client, &x.Bucket, "multipart")
	upload.Must(1, x.multipart[:5<<20])
	upload.Must(2, x.multipart[5<<20:])
	_, err := upload.Complete()
	require.NoError(t, err)
	harness.StatusShows(t, n, "every object has all its replicas", func(st ops.StatusAnswer) bool {
		return st.Health == ops.Healthy && st.Counts.StagedObjects == 0
	})
	pool := operator.DefaultPool(t, n)
	x.checkClaims(pool)
	if code != "" {
		require.Equal(t, code, pool.Code)
		require.Positive(t, pool.Stripes)
	}
	return x
}

// checkClaims checks that the pool claims to recover from the loss of two disks, and says how many
// of them need no restore.
func (x *mixedBucket) checkClaims(pool ops.Pool) {
	x.T.Helper()
	require.Equal(x.T, 2, pool.Recoverable.Disks)
	require.Equal(x.T, x.survives, pool.Present.Disks)
}

func (x *mixedBucket) readAll() {
	x.T.Helper()
	x.CheckAll()
	out, err := x.Client.GetObject(x.T.Context(), &s3.GetObjectInput{Bucket: &x.Bucket, Key: new("multipart")})
	require.NoError(x.T, err)
	defer out.Body.Close()
	got, err := io.ReadAll(out.Body)
	require.NoError(x.T, err)
	require.True(x.T, bytes.Equal(x.multipart, got), "the multipart object has other bytes")
}

// checkDegraded checks that a degraded store serves all objects, and accepts an inline and a staged
// object.
func (x *mixedBucket) checkDegraded() {
	x.T.Helper()
	x.readAll()
	// Skip ahead to the next object number whose body is inline.
	x.Requests.Add(4)
	x.Write(2)
}

// checkRecovered checks that all objects are intact, that the store makes its first claims again,
// and that it accepts objects of all sizes.
func (x *mixedBucket) checkRecovered(n *harness.Node) {
	x.T.Helper()
	x.readAll()
	x.Write(5)
	operator.AwaitHealthy(x.T, n)
	x.checkClaims(operator.DefaultPool(x.T, n))
	answer, problems, _ := harness.Verify(x.T, n, "--deep")
	require.True(x.T, answer.Sound, "%+v: %v", answer, problems)
}
