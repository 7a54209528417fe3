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

// layoutCodes is the table of docs/guides/erasure-coding.md, by the number of disks.
var layoutCodes = map[int]string{3: "", 4: "2+2", 5: "2+2", 6: "3+2", 7: "4+2", 8: "5+2"}

// TestTwoOfThreeDisksAreReplaced is the quick case of TestEveryLayoutRecovers.
func TestTwoOfThreeDisksAreReplaced(t *testing.T) {
	if harness.Tiers() {
		t.Skip("removes the disks of a single process")
	}
	t.Parallel()
	loseDisks(t, 3, []int{0, 2}, false, "--shards", "16")
}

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
	if !running || exited(t, n) { // it does when most of its disks fail at once
		startAsAdvised(t, n)
	}
	objects.checkDegraded()
	applyRemedies(t, n, nil)
	awaitDisks(t, n, "the lost disks are gone", func(all []ops.Disk) bool { return len(all) == disks })
	objects.checkRecovered(n)
}

// exited reports whether the process has ended, or does so within a moment.
func exited(t *testing.T, n *harness.Node) bool {
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	return !errors.Is(n.Wait(ctx), context.DeadlineExceeded)
}

var lostDisksAdvice = regexp.MustCompile(`--disks\.lost ([0-9a-f]{8}(,[0-9a-f]{8})*)`)

// startAsAdvised starts a server, with --disks.lost if its refusal asks for that.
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

func loseNodes(t *testing.T, size int, lost []int, running bool) {
	c := harness.StartCluster(t, 3, nil, "--shards", "32")
	nodes := slices.Clone(c.Nodes)
	for len(nodes) < size {
		n, _ := c.Join(fmt.Sprint("n", len(nodes)+1), "gateway,volume", "--shards", "32")
		n.Run()
		nodes = append(nodes, n)
	}
	var survivor *harness.Node // a coordinator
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
	restore := func() { // "Recover from one coordinator" in docs/guides/backup.md
		for _, n := range nodes {
			n.Kill()
		}
		mustRun(t, survivor, "restore", "--from-coordinator", survivor.Data, "--data", survivor.Data, "--yes")
		for _, i := range lost {
			require.NoError(t, os.RemoveAll(filepath.Join(nodes[i].Data, "coordinator")))
		}
		launchAll()
	}
	if lost[1] >= len(c.Nodes) { // a majority of the coordinators is left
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

// applyRemedies runs the remedies of the status until the store is healthy and nothing moves.
// restore, if not nil, is called once if the status advises to recover from a coordinator.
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
			if p.Remedy == "" || p.Code == ops.ProblemReplicasMissing.Code { // repair runs by itself, and the command waits for it
				continue
			}
			r := n.CLI(t, strings.Fields(p.Remedy)[1:]...)
			t.Logf("%s: %s\n$ %s\n%s", p.Code, p.Message, p.Remedy, r.Err)
			if r.Code != 0 { // once is possible, if the problem has ended meanwhile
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

// storeAllKinds also checks that the store has the code, and claims to survive two disks.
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

// checkDegraded reads everything, and writes an inline and a staged object.
func (x *mixedBucket) checkDegraded() {
	x.t.Helper()
	x.readAll()
	x.requests.Add(4) // to the next inline body
	x.write(2)
}

// checkRecovered checks the objects and their redundancy, and that all kinds can be written again.
func (x *mixedBucket) checkRecovered(n *harness.Node) {
	x.t.Helper()
	x.readAll()
	x.write(5)
	awaitHealthy(x.t, n)
	require.Equal(x.t, 2, defaultPool(x.t, n).Present.Disks)
	answer, problems, _ := harness.Verify(x.t, n, "--deep")
	require.True(x.t, answer.Sound, "%+v: %v", answer, problems)
}
