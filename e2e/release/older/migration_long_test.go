//go:build e2e && long

package older

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/disktest"
	"minikv/e2e/internal/operator"
	"minikv/internal/ops"
)

const (
	thirdLevel  = 14
	lastRelease = ""
	// Coordinators compare their metadata once in each epoch.
	comparesOften = "--epoch.interval=5s"
)

func startThird(t *testing.T) (*harness.Cluster, *disktest.Load) {
	t.Parallel()
	c := harness.StartClusterOfRelease(t, harness.ThirdRelease, 3, "--shards", "16", comparesOften)
	load := disktest.NewLoad(t, c.Nodes[0])
	load.Write(10)
	return c, load
}

func levelOf(t *testing.T, n *harness.Node) uint32 {
	st, _ := harness.StatusOf(t, n)
	return st.Level
}

func stop(t *testing.T, nodes ...*harness.Node) {
	for _, n := range nodes {
		require.NoError(t, n.Stop())
	}
}

func awaitEqualMetadata(t *testing.T, n *harness.Node) {
	harness.StatusShows(t, n, "three equal copies of the metadata", func(st ops.StatusAnswer) bool {
		same := 0
		for _, c := range st.Coordinators {
			if c.Metadata == "same" {
				same++
			}
		}
		return same == 3
	})
}

// keepWriting writes and reads through all nodes until the result is called. No key may fail on all
// of them.
func keepWriting(t *testing.T, bucket string, nodes []*harness.Node) (end func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	written := 0
	wg.Go(func() {
		for ; ctx.Err() == nil; written++ {
			key, data := fmt.Sprint("under-load/", written%50), harness.Noise(uint64(written), 20_000)
			assert.Eventually(t, func() bool {
				return ctx.Err() != nil || putOnAny(ctx, nodes, bucket, key, data)
			}, 20*time.Second, 5*time.Millisecond, key)
		}
	})
	return func() {
		cancel()
		wg.Wait()
		require.Greater(t, written, 10)
	}
}

func putOnAny(ctx context.Context, nodes []*harness.Node, bucket, key string, data []byte) bool {
	for _, n := range nodes {
		attempt, cancel := context.WithTimeout(ctx, 3*time.Second)
		err := harness.PutKey(attempt, n.AWS(), bucket, key, data)
		cancel()
		if err == nil {
			return true
		}
	}
	return false
}

func TestTheLastReleaseAtAnOldLevelIsUpgradedNodeByNode(t *testing.T) {
	c, load := startThird(t)
	stop(t, c.Nodes...)
	for _, n := range c.Nodes {
		n.SetReleaseCommit(lastRelease)
	}
	operator.StartAll(t, c.Nodes...)
	require.EqualValues(t, thirdLevel, levelOf(t, c.Nodes[0]))

	end := keepWriting(t, load.Bucket, c.Nodes)
	for _, isDowngrade := range []bool{false, true} {
		for _, n := range c.Nodes {
			n.SetRelease(isDowngrade)
			n.Restart()
			require.EqualValues(t, harness.ReleaseLevel, levelOf(t, n))
			operator.AwaitHealthy(t, n)
		}
	}
	end()
	load.CheckAll()
	awaitEqualMetadata(t, c.Nodes[0])
	operator.AwaitIntact(t, c.Nodes[0], "--deep")
}

func TestANodeWaitsBesideAnOlderReleaseAndCanGoBack(t *testing.T) {
	c, load := startThird(t)
	first, upgraded := c.Nodes[0], c.Nodes[2]
	stop(t, upgraded)
	upgraded.SetRelease(false)
	require.NoError(t, upgraded.Launch())
	harness.AwaitLog(t, upgraded, "top all nodes and start them with this version")
	load.Write(5)
	require.NotContains(t, upgraded.CLI(t, "status").Out, "node remove")

	// As the leader, the new node would stop all writes.
	harness.Eventually(t, time.Minute, "a handover to an older node", func() error {
		first.CLI(t, "raft", "transfer", "n3")
		return operator.ContainsAll(upgraded.Log(), "handing over leadership")
	})
	end := keepWriting(t, load.Bucket, c.Nodes[:2])
	stop(t, upgraded)
	upgraded.SetRelease(true)
	upgraded.Run()
	operator.AwaitHealthy(t, first)
	end()
	require.EqualValues(t, thirdLevel, levelOf(t, upgraded))
	load.CheckAll()
}

func TestNodesBelowTheStoresLevelServeNothing(t *testing.T) {
	t.Parallel()
	f := harness.StartFleet(t, harness.Plan{
		Nodes: 3, Gateways: 1, Volumes: 1, Release: true, ReleaseCommit: harness.ThirdRelease, Args: []string{"--shards=16", comparesOften},
	})
	first, second, whole, gateway, volume := f.Nodes["n1"], f.Nodes["n2"], f.Nodes["n3"], f.Nodes["g1"], f.Nodes["v1"]
	load := disktest.NewLoad(t, first)
	load.Write(10)
	stop(t, gateway, volume, first, second, whole)
	first.SetRelease(false)
	second.SetRelease(false)
	operator.StartAll(t, first, second)
	require.EqualValues(t, harness.ReleaseLevel, levelOf(t, first))
	load.CheckAll()

	for _, n := range []*harness.Node{whole, gateway, volume} {
		require.NoError(t, n.Launch())
	}
	require.Eventually(t, func() bool { return operator.Exited(t, whole) }, time.Minute, 10*time.Millisecond)
	harness.AwaitLog(t, volume, "too old for this cluster")
	harness.AwaitLog(t, gateway, "too old")
	_, err := gateway.AWS().ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: &load.Bucket})
	require.Error(t, err)
	harness.AwaitText(t, func() string { return first.CLI(t, "status").Out }, "node v1 is refused")

	gateway.Kill()
	volume.Kill()
	for _, n := range []*harness.Node{whole, gateway, volume} {
		n.SetRelease(false)
		n.Run()
	}
	operator.AwaitHealthy(t, first)
	awaitEqualMetadata(t, first)
	load.CheckAll()
}

// Buckets from before format level 10 give every object to the bucket's owner.
func TestABucketOfTheSecondReleaseKeepsItsAccess(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Release: true, ReleaseCommit: harness.SecondRelease})
	publishAsVisitor := func(bucket string) int {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, n.S3+"/"+bucket+"/k", strings.NewReader("text"))
		require.NoError(t, err)
		req.Header.Set("X-Amz-Acl", "public-read")
		resp, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		return resp.StatusCode
	}
	_, err := n.AWS().CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: new("old"), ACL: "public-read-write"})
	require.NoError(t, err)
	require.Equal(t, http.StatusForbidden, publishAsVisitor("old"))
	n.SetRelease(false)
	n.Restart()
	operator.MustRun(t, n, "format", "raise")
	require.Equal(t, http.StatusForbidden, publishAsVisitor("old"))
}

func TestTheLevelOfAMigratedStoreRisesUnlessItIsHeld(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Release: true, ReleaseCommit: harness.ThirdRelease})
	n.SetRelease(false)
	n.Restart()
	require.Contains(t, operator.MustRun(t, n, "status"), "from 24 to 25, in 7d")
	n.Set("--format.raise", "manual")
	n.Restart()
	require.Contains(t, operator.MustRun(t, n, "status"), "from 24 to 25, when you run minikv format raise")
	n.Set("--format.raise", "1s")
	n.Restart()
	harness.StatusShows(t, n, "the newest level", func(st ops.StatusAnswer) bool { return st.Level > harness.ReleaseLevel })
}
