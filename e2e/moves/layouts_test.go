//go:build e2e

package moves

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// layoutCodes maps a number of disks to the erasure code that docs/guides/erasure-coding.md lists
// as its default. An empty string means replicas only.
var layoutCodes = map[int]string{3: "", 4: "2+2", 5: "2+2", 6: "3+2", 7: "4+2", 8: "5+2"}

// TestTwoOfThreeDisksAreReplaced runs one quick case of the long test TestEveryLayoutRecovers.
func TestTwoOfThreeDisksAreReplaced(t *testing.T) {
	if harness.Tiers() {
		t.Skip("removes the disks of a single process")
	}
	t.Parallel()
	loseDisks(t, 3, []int{0, 2}, false, "--shards", "16")
}

// loseDisks starts a server with the given number of disks, unplugs those with the indexes in lost,
// and follows the server's advice until it has recovered. If running is false, the server is
// stopped while the disks are unplugged.
func loseDisks(t *testing.T, disks int, lost []int, running bool, args ...string) {
	n := harness.Start(t, harness.Options{Disks: disks, Args: args})
	objects := storeAllKinds(t, n, layoutCodes[disks])
	if !running {
		require.NoError(t, n.Stop())
	}
	for _, i := range lost {
		unplug(t, n.Disks[i])
	}
	if running {
		harness.Eventually(t, time.Minute, "the server notices the loss", func() error {
			var a ops.DiskListAnswer
			err := n.Operate("disk/list", ops.None{}, &a)
			if exited(t, n) || err == nil && len(slices.DeleteFunc(a.Disks, func(d ops.Disk) bool { return d.Health == ops.DiskUp })) == len(lost) {
				return nil
			}
			return fmt.Errorf("%+v: %v", a, err)
		})
	}
	// A running server exits when most of its disks fail together.
	if !running || exited(t, n) {
		startAsAdvised(t, n)
	}
	objects.checkDegraded()
	applyRemedies(t, n, nil)
	awaitDisks(t, n, "the lost disks are gone", func(all []ops.Disk) bool { return len(all) == disks })
	objects.checkRecovered(n)
}

// exited reports whether the node's process has ended, or ends within 50 ms.
func exited(t *testing.T, n *harness.Node) bool {
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	return !errors.Is(n.Wait(ctx), context.DeadlineExceeded)
}

var lostDisksAdvice = regexp.MustCompile(`--disks\.lost ([0-9a-f]{8}(,[0-9a-f]{8})*)`)

// startAsAdvised starts a server. If the server refuses to start, it is started again with the
// --disks.lost flag that the refusal suggests.
func startAsAdvised(t *testing.T, n *harness.Node) {
	t.Helper()
	before := len(n.Log())
	require.NoError(t, n.Launch())
	harness.Eventually(t, time.Minute, "the server starts or refuses to", func() error {
		if exited(t, n) {
			return nil
		}
		_, err := n.StatusWithin(time.Second)
		return err
	})
	if exited(t, n) {
		advice := lostDisksAdvice.FindStringSubmatch(n.Log()[before:])
		require.NotNil(t, advice, "the refusal has no remedy")
		n.Set("--disks.lost", advice[1])
		require.NoError(t, n.Launch())
	}
	n.WaitReady()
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
	mustRun(t, survivor, "rebalance", "start", "--wait")
	if size > 3 {
		mustRun(t, survivor, "pool", "add", "--default")
	}
	objects := storeAllKinds(t, survivor, layoutCodes[size])

	for i, n := range nodes {
		if slices.Contains(lost, i) || !running {
			n.Kill()
		}
	}
	for _, i := range lost {
		unplug(t, nodes[i].Data)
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
		mustRun(t, survivor, "restore", "--from-coordinator", survivor.Data, "--data", survivor.Data, "--yes")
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
	applyRemedies(t, survivor, restore)
	objects.checkRecovered(survivor)
}

// applyRemedies runs the commands that the status suggests, until the store is healthy and no shard
// is moving. If restore is not nil, it is called once when the status advises recovering from a
// coordinator.
func applyRemedies(t *testing.T, n *harness.Node, restore func()) {
	t.Helper()
	failures := map[string]int{}
	harness.Eventually(t, 4*time.Minute, "a healthy store", func() error {
		defer harness.Pause(t.Context(), 250*time.Millisecond)
		var st ops.StatusAnswer
		if err := n.Operate("status", ops.None{}, &st); err != nil {
			return err
		}
		if st.Health == ops.Healthy && st.Rebalance != nil && st.Rebalance.State == "idle" {
			return nil
		}
		for _, p := range st.Problems {
			if restore != nil && strings.Contains(p.Message, "minikv restore --from-coordinator") {
				t.Logf("%s: %s", p.Code, p.Message)
				restore()
				restore = nil
				break
			}
			// Skip the remedy for missing replicas, because repair runs automatically and the command would
			// only wait for it.
			if p.Remedy == "" || p.Code == ops.ProblemReplicasMissing.Code {
				continue
			}
			r := n.CLI(t, strings.Fields(p.Remedy)[1:]...)
			t.Logf("%s: %s\n$ %s\n%s", p.Code, p.Message, p.Remedy, r.Err)
			// A remedy may fail once, because its problem can end before the command runs.
			if r.Code != 0 {
				failures[p.Remedy]++
				require.Less(t, failures[p.Remedy], 2, "the remedy does not work")
			}
			break
		}
		return fmt.Errorf("%q, moves: %+v", st.Reasons, st.Rebalance)
	})
}

// mixedBucket is a bucket with inline, staged, replicated, erasure-coded and multipart objects.
type mixedBucket struct {
	*diskLoad
	multipart []byte
}

// storeAllKinds creates and fills a mixedBucket. It also checks that the default pool claims to
// survive the loss of two disks and, unless code is empty, that it uses that erasure code.
func storeAllKinds(t *testing.T, n *harness.Node, code string) *mixedBucket {
	t.Helper()
	x := &mixedBucket{newDiskLoad(t, n), harness.Noise(1, 5<<20+70_000)}
	x.write(40)
	upload := harness.NewUpload(t, x.client, &x.bucket, "multipart")
	upload.Must(1, x.multipart[:5<<20])
	upload.Must(2, x.multipart[5<<20:])
	_, err := upload.Complete()
	require.NoError(t, err)
	harness.StatusShows(t, n, "every object has all its replicas", func(st ops.StatusAnswer) bool {
		return st.Health == ops.Healthy && st.Counts.StagedObjects == 0
	})
	pool := defaultPool(t, n)
	require.Equal(t, 2, pool.Present.Disks)
	if code != "" {
		require.Equal(t, code, pool.Code)
		require.Positive(t, pool.Stripes)
	}
	return x
}

func defaultPool(t *testing.T, n *harness.Node) ops.Pool {
	t.Helper()
	var a ops.PoolListAnswer
	require.NoError(t, n.Operate("pool/list", ops.None{}, &a))
	return a.Pools[slices.IndexFunc(a.Pools, func(p ops.Pool) bool { return p.Default })]
}

func (x *mixedBucket) readAll() {
	x.t.Helper()
	x.checkAll()
	out, err := x.client.GetObject(x.t.Context(), &s3.GetObjectInput{Bucket: &x.bucket, Key: new("multipart")})
	require.NoError(x.t, err)
	defer out.Body.Close()
	got, err := io.ReadAll(out.Body)
	require.NoError(x.t, err)
	require.True(x.t, bytes.Equal(x.multipart, got), "the multipart object has other bytes")
}

// checkDegraded checks that a degraded store serves all objects, and accepts an inline and a staged
// object.
func (x *mixedBucket) checkDegraded() {
	x.t.Helper()
	x.readAll()
	// Skip ahead to the next object number whose body is inline.
	x.requests.Add(4)
	x.write(2)
}

// checkRecovered checks that all objects are intact, that the store again survives the loss of two
// disks, and that it accepts objects of all sizes.
func (x *mixedBucket) checkRecovered(n *harness.Node) {
	x.t.Helper()
	x.readAll()
	x.write(5)
	awaitHealthy(x.t, n)
	require.Equal(x.t, 2, defaultPool(x.t, n).Present.Disks)
	answer, problems, _ := harness.Verify(x.t, n, "--deep")
	require.True(x.t, answer.Sound, "%+v: %v", answer, problems)
}
