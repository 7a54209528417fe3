//go:build e2e && long

package erasure

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/e2e/internal/s3test"
	"minikv/internal/ops"
)

// stripedBucket is a bucket of objects that are large enough to be erasure-coded.
type stripedBucket struct {
	t       *testing.T
	gateway *harness.Node
	bucket  string
	count   int
}

func stripedBody(i int) []byte { return harness.Noise(uint64(i), 140_000+i%16*30_011) }

func (s *stripedBucket) put(n int) {
	for range n {
		err := harness.PutKey(s.t.Context(), s.gateway.AWS(harness.Retries), s.bucket, fmt.Sprint("k", s.count), stripedBody(s.count))
		if err != nil {
			s.t.Errorf("PUT k%d: %v", s.count, err)
			return
		}
		s.count++
	}
}

// writeDuring keeps writing objects in the background while do runs.
func (s *stripedBucket) writeDuring(do func()) {
	ctx, stop := context.WithCancel(s.t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	wg.Go(func() {
		for ; ctx.Err() == nil; harness.Pause(ctx, 150*time.Millisecond) {
			s.put(1)
		}
	})
	do()
}

// read reads all objects through the given gateway, and returns the first error. It fails the test
// if the gateway returns wrong bytes.
func (s *stripedBucket) read(from *harness.Node) error {
	client := from.AWS(s3test.NoRetries)
	for i := range s.count {
		out, err := client.GetObject(s.t.Context(), &s3.GetObjectInput{Bucket: &s.bucket, Key: new(fmt.Sprint("k", i))})
		if err != nil {
			return err
		}
		got, err := io.ReadAll(out.Body)
		_ = out.Body.Close()
		require.True(s.t, bytes.HasPrefix(stripedBody(i), got) && (err != nil || len(got) == len(stripedBody(i))), "k%d has other bytes", i)
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *stripedBucket) awaitReadable(what string) {
	s.t.Helper()
	harness.Eventually(s.t, 2*time.Minute, what, func() error { return s.read(s.gateway) })
}

func (s *stripedBucket) run(code int, args ...string) string {
	s.t.Helper()
	r := s.gateway.Ask(s.t, args...)
	require.Equal(s.t, code, r.Code, "%v: %s%s", args, r.Out, r.Err)
	return r.Out + r.Err
}

func (s *stripedBucket) awaitPool(what string, ok func(ops.Pool) bool) {
	s.t.Helper()
	harness.Eventually(s.t, operator.MovesTimeout, what, func() error {
		var a ops.PoolListAnswer
		err := s.gateway.Operate("pool/list", ops.None{}, &a)
		if err == nil && !ok(a.Pools[1]) {
			err = fmt.Errorf("%+v; %+v", a, harness.Rebalance(s.t, s.gateway, "rebalance/status", ops.None{}))
		}
		return err
	})
}

func (s *stripedBucket) awaitVolumes(what string, ok func(map[string]ops.NodeVolume) bool) {
	s.t.Helper()
	harness.Eventually(s.t, operator.MovesTimeout, what, func() error {
		if all := harness.VolumesByNode(s.t, s.gateway); !ok(all) {
			harness.Pause(s.t.Context(), 500*time.Millisecond)
			return fmt.Errorf("%+v", all)
		}
		return nil
	})
}

func (s *stripedBucket) awaitIntact() {
	s.t.Helper()
	harness.Eventually(s.t, 2*time.Minute, "a sound store", func() error {
		if a, problems, _ := harness.Verify(s.t, s.gateway, "--deep"); !a.Sound {
			return fmt.Errorf("%v %+v", problems, a)
		}
		return nil
	})
}

// codedFleet starts a cluster with one coordinator, one gateway and the given number of volumes,
// and creates a bucket. The garbage collection horizon is only 10 s in the past.
func codedFleet(t *testing.T, volumes int, change func(string, *harness.Options), args ...string) (*harness.Fleet, *stripedBucket) {
	return codedFleetWith(t, 1, volumes, change, args...)
}

func codedFleetWith(t *testing.T, coordinators, volumes int, change func(string, *harness.Options), args ...string) (*harness.Fleet, *stripedBucket) {
	t.Parallel()
	f := harness.StartFleet(t, harness.Plan{Coordinators: coordinators, Volumes: volumes, Gateways: 1, Change: change, Args: append([]string{
		"--shards", "8", "--epoch.interval", "1s", "--epoch.lag", "10", "--collect.interval", "1s", "--queue.delay", "1s",
	}, args...)})
	return f, &stripedBucket{t: t, gateway: f.Nodes["g1"], bucket: f.Nodes["g1"].Bucket(t)}
}

// TestCodedClusterRebuildsGrowsAndDrains rebuilds a lost volume of an erasure-coded pool, adds a
// volume and drains another, all while clients write. Finally, it empties and removes the pool.
func TestCodedClusterRebuildsGrowsAndDrains(t *testing.T) {
	// The cluster has three coordinators, so that it can be recovered after the loss of two disks.
	f, s := codedFleetWith(t, 3, 5, nil, "--rebalance.delay", "10s", "--soft-delete.period", "off")
	g := s.gateway
	require.Contains(t, s.run(2, "pool", "add", "2+3"), "M from 1 to 4 and at most K")
	require.Contains(t, s.run(1, "pool", "add", "4+2"), "needs 6 disks, but 5")
	require.Contains(t, s.run(1, "pool", "add", "3+1"), "--yes")
	require.Contains(t, s.run(0, "pool", "add", "--default"), "2+2 (default): 2 raw bytes for each byte of data")
	require.Contains(t, s.run(0, "pool", "list"), "The store survives the loss of any 1 disk or any 1 node")
	harness.Eventually(t, time.Minute, "the gateway writes stripes", func() error {
		s.put(1)
		if !strings.Contains(s.run(0, "pool", "list", "--json"), `"stripes"`) {
			return fmt.Errorf("only replicas")
		}
		return nil
	})
	s.put(40)

	f.Nodes["v1"].Kill()
	s.awaitReadable("reads without a volume")
	require.Contains(t, g.CLI(t, "status").Out, "if v1 is lost, run:\n           minikv node remove v1 --force")
	s.awaitPool("one failure is left", func(p ops.Pool) bool { return p.Recoverable.Disks == 1 && p.Degraded > 0 })
	s.writeDuring(func() {
		s.run(0, "node", "remove", "v1", "--force")
		s.awaitPool("the rebuild", func(p ops.Pool) bool { return p.Degraded == 0 && p.Moving == 0 })
	})
	s.awaitIntact()
	harness.Eventually(t, time.Minute, "the replicas of small blobs are rebuilt too", func() error {
		if n := harness.Metric(t, f.Leader(), `minikv_pool_tolerated_failures{code="2+2"}`); n != 2 {
			return fmt.Errorf("the pool tolerates %v failures", n)
		}
		return nil
	})
	require.Contains(t, s.run(1, "node", "drain", "v2"), "no spare disk")

	s.writeDuring(func() {
		f.Join("v6", "volume")
		s.awaitVolumes("the new volume gets its share", func(all map[string]ops.NodeVolume) bool { return all["v6"].Shards > 190 })
		s.run(0, "node", "drain", "v2")
		s.awaitVolumes("the drain", func(all map[string]ops.NodeVolume) bool { return all["v2"].Shards == 0 })
	})
	s.awaitVolumes("the drained volume is empty", func(all map[string]ops.NodeVolume) bool { return all["v2"].Blobs == 0 })
	s.run(0, "node", "remove", "v2")
	s.awaitIntact()
	f.Nodes["v3"].Kill()
	f.Nodes["v4"].Kill()
	s.awaitReadable("reads from rebuilt and moved pieces")
	f.Nodes["v3"].Run()
	f.Nodes["v4"].Run()

	require.Contains(t, s.run(1, "pool", "remove", "2+2"), "still holds")
	for i := range s.count {
		_, err := g.AWS(harness.Retries).DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &s.bucket, Key: new(fmt.Sprint("k", i))})
		require.NoError(t, err)
	}
	s.awaitPool("the stripes are deleted", func(p ops.Pool) bool { return p.Stripes == 0 })
	require.Contains(t, s.run(0, "pool", "remove", "2+2"), "replicas (default)")
	s.awaitVolumes("no piece is left", func(all map[string]ops.NodeVolume) bool {
		return all["v3"].Blobs+all["v4"].Blobs+all["v5"].Blobs+all["v6"].Blobs == 0
	})
	s.count = 0
	s.put(2)
	s.awaitReadable("replicas again")
}

// TestRestoreAfterEverySlotHasMoved restores a backup whose shard table names only volumes that
// have since deleted their pieces. The slots must be reassigned to the volumes that hold the
// pieces, even though the store is resumed immediately.
func TestRestoreAfterEverySlotHasMoved(t *testing.T) {
	f, s := codedFleet(t, 4, nil, "--rebalance.auto=false")
	g, c := s.gateway, f.Nodes["c1"]
	s.run(0, "pool", "add", "2+2", "--default")
	// Restart the gateway, so that it uses the new pool immediately.
	g.Restart()
	s.put(20)
	s.awaitPool("stripes", func(p ops.Pool) bool { return p.Stripes == 20 })
	backup := filepath.Join(t.TempDir(), "backup")
	s.run(0, "backup", backup)

	for _, name := range []string{"v5", "v6", "v7", "v8"} {
		f.Join(name, "volume")
	}
	blobsOn := func(all map[string]ops.NodeVolume, names ...string) (n uint64) {
		for _, name := range names {
			n += all[name].Blobs
		}
		return n
	}
	s.run(0, "rebalance", "pause")
	for _, name := range []string{"v1", "v2", "v3", "v4"} {
		harness.Eventually(t, time.Minute, "the drain of "+name, func() error {
			if r := g.Ask(t, "node", "drain", name); r.Code != 0 {
				return fmt.Errorf("%s", r.Err)
			}
			return nil
		})
	}
	s.run(0, "rebalance", "resume")
	s.awaitVolumes("all pieces have moved", func(all map[string]ops.NodeVolume) bool {
		return blobsOn(all, "v1", "v2", "v3", "v4") == 0 && blobsOn(all, "v5", "v6", "v7", "v8") == 80
	})

	c.Kill()
	require.NoError(t, os.RemoveAll(filepath.Join(c.Data, "coordinator")))
	r := harness.Command(t, nil, "restore", backup, "--data", c.Data)
	require.Zero(t, r.Code, r.Err)
	c.Run()
	harness.StatusShows(t, g, "the restored store", func(st ops.StatusAnswer) bool { return st.CollectionPaused })
	s.run(0, "resume", "--yes")
	s.awaitReadable("reads after the restore")
	s.awaitVolumes("the pieces stay where they are", func(all map[string]ops.NodeVolume) bool {
		return blobsOn(all, "v1", "v2", "v3", "v4") == 0 && blobsOn(all, "v5", "v6", "v7", "v8") == 80
	})
	s.awaitIntact()
}

// TestLostSegmentsOfPieces deletes the segment files of volumes in a 2+2 pool. The loss of two
// volumes must be repaired. After the loss of three, reads must fail, minikv verify must list the
// objects, and the remaining pieces must be kept.
func TestLostSegmentsOfPieces(t *testing.T) {
	f, s := codedFleet(t, 4, nil)
	s.run(0, "pool", "add", "2+2", "--default")
	s.gateway.Restart()
	s.put(5)
	wipe := func(names ...string) {
		for _, name := range names {
			f.Nodes[name].Kill()
			files, err := filepath.Glob(filepath.Join(f.Nodes[name].Data, "volume-1", "*"))
			require.NoError(t, err)
			for _, file := range slices.DeleteFunc(files, func(file string) bool { return filepath.Base(file) == "VOLUME" }) {
				require.NoError(t, os.Remove(file))
			}
		}
		for _, name := range names {
			f.Nodes[name].Run()
		}
	}
	wipe("v1", "v2")
	s.awaitIntact()
	wipe("v3", "v4")
	s.awaitIntact()
	s.awaitReadable("reads of pieces that were all rebuilt")

	wipe("v1", "v2", "v3")
	require.Error(t, s.read(s.gateway))
	harness.Eventually(t, time.Minute, "verify names the objects", func() error {
		r := s.gateway.CLI(t, "verify")
		if r.Code == 0 || strings.Count(r.Out, "lost: object") != 5 || !strings.Contains(r.Out, `"k3" of bucket `+s.bucket) {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	s.awaitVolumes("a heartbeat counts the last pieces", func(all map[string]ops.NodeVolume) bool { return all["v4"].Blobs == 5 })
	harness.StatusShows(t, s.gateway, "lost data, and nothing to repair", func(st ops.StatusAnswer) bool {
		return len(st.Problems) == 1 && st.Problems[0].Code == ops.ProblemDataLost.Code
	})
}
