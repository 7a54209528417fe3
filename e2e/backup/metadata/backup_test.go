//go:build e2e

package metadata

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/internal/ops"
)

// backgroundWriter writes numbered keys in order until it is stopped.
type backgroundWriter struct {
	// done counts the acknowledged writes.
	done  atomic.Int64
	stop  context.CancelFunc
	ended sync.WaitGroup
}

func startWriter(t *testing.T, n *harness.Node, bucket string) *backgroundWriter {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	w := &backgroundWriter{stop: cancel}
	client := n.AWS(harness.Retries)
	w.ended.Go(func() {
		for i := int64(0); ctx.Err() == nil; i++ {
			if err := harness.PutKey(ctx, client, bucket, keyOf(i), valueOf(i)); err != nil {
				if ctx.Err() == nil {
					t.Errorf("put: %v", err)
				}
				return
			}
			w.done.Add(1)
		}
	})
	t.Cleanup(w.end)
	return w
}

func (w *backgroundWriter) end() { w.stop(); w.ended.Wait() }

func keyOf(i int64) string { return fmt.Sprintf("k-%06d", i) }

// valueOf returns the body of the ith object. Its size cycles through an inline object, a staged
// object, and an object that is written directly to the volumes.
func valueOf(i int64) []byte {
	return fmt.Appendf(nil, "value %*d of the backup test", []int{1, 1000, 5000}[i%3], i)
}

// requireFirstKeys checks that the first n keys of a backgroundWriter are listed and have the right
// bodies.
func requireFirstKeys(t *testing.T, node *harness.Node, bucket string, n int64) {
	t.Helper()
	client := node.AWS(harness.Retries)
	listed := map[string]bool{}
	for _, key := range harness.ListKeys(t, client, bucket) {
		listed[key] = true
	}
	for i := range n {
		require.True(t, listed[keyOf(i)], keyOf(i))
		require.Equal(t, string(valueOf(i)), string(harness.Get(t, client, bucket, keyOf(i))))
	}
}

// backupDuringWrites takes a metadata backup while w is writing, and then stops w. It returns the
// backup file and the number of writes that were acknowledged before the backup began.
func backupDuringWrites(t *testing.T, n *harness.Node, w *backgroundWriter) (file string, before int64) {
	t.Helper()
	harness.Eventually(t, 2*time.Minute, "some writes", func() error {
		if w.done.Load() < 30 {
			return fmt.Errorf("%d", w.done.Load())
		}
		return nil
	})
	before = w.done.Load()
	file = filepath.Join(t.TempDir(), "backup")
	r := n.Ask(t, "backup", file)
	require.Zero(t, r.Code, r.Err)
	require.Contains(t, r.Out, "objects in")
	after := w.done.Load()
	harness.Eventually(t, 2*time.Minute, "writes after it", func() error {
		if w.done.Load() < after+5 {
			return fmt.Errorf("%d", w.done.Load())
		}
		return nil
	})
	w.end()
	return file, before
}

// TestBackup backs up an encrypting single-process store under load, and restores the backup into a
// new directory with the original volume. The backup does not contain ring.key, so the test has to
// move that file too. A truncated backup must be refused.
func TestBackup(t *testing.T) {
	t.Parallel()
	if harness.Tiers() {
		t.Skip("looks into the data directory of a single process")
	}
	n := harness.Start(t, harness.Options{Args: []string{"--encrypt=true"}})
	bucket := n.Bucket(t)
	large := harness.Noise(9, 5<<20)
	require.NoError(t, harness.PutKey(t.Context(), n.AWS(), bucket, "large", large))
	harness.AwaitLog(t, n, "lost if the keys are lost")
	rule, err := n.AWS().GetBucketEncryption(t.Context(), &s3.GetBucketEncryptionInput{Bucket: &bucket})
	require.NoError(t, err)
	require.EqualValues(t, "AES256", rule.ServerSideEncryptionConfiguration.Rules[0].ApplyServerSideEncryptionByDefault.SSEAlgorithm)
	file, before := backupDuringWrites(t, n, startWriter(t, n, bucket))
	require.NoError(t, n.Stop())

	data := filepath.Join(t.TempDir(), "restored")
	whole, err := os.ReadFile(file)
	require.NoError(t, err)
	cut := filepath.Join(t.TempDir(), "cut")
	for _, size := range []int{0, 5, 100, len(whole) / 2, len(whole) - 1} {
		require.NoError(t, os.WriteFile(cut, whole[:size], 0o600))
		r := harness.Command(t, nil, "restore", cut, "--data", data)
		require.Equal(t, 1, r.Code)
		require.Contains(t, r.Err, "truncated")
		require.Equal(t, size > 100, strings.Contains(r.Err, "locked with another ring.key"), "said first, from the header")
		require.NoDirExists(t, filepath.Join(data, "coordinator"))
		r = harness.Command(t, map[string]string{"MINIKV_ROOT_USER": harness.RootUser, "MINIKV_ROOT_PASSWORD": harness.RootPassword},
			"serve", "--data", data, "--s3", harness.FreePort(t), "--rest", harness.FreePort(t))
		require.Equal(t, 1, r.Code, "an empty store was served: %+v", r)
		require.Contains(t, r.Err, "truncated")
		require.Contains(t, r.Err, "Run minikv restore again")
	}
	r := harness.Command(t, nil, "restore", file, "--data", n.Data)
	require.Equal(t, 1, r.Code)
	require.Contains(t, r.Err, "already exists")

	r = harness.Command(t, nil, "restore", file, "--data", data)
	require.Zero(t, r.Code, r.Err)
	require.Contains(t, r.Err, "locked with another ring.key. Copy the previous ring.key or ring.key.encrypted to "+data)
	require.NoError(t, os.Rename(filepath.Join(n.Data, "ring.key"), filepath.Join(data, "ring.key")))
	require.NoError(t, os.Rename(filepath.Join(n.Data, "volume-1"), filepath.Join(data, "volume-1")))
	restored := harness.Start(t, harness.Options{Data: data})
	requireFirstKeys(t, restored, bucket, before)
	require.NoError(t, harness.PutKey(t.Context(), restored.AWS(), bucket, "new", []byte("v")))
	// The restored state must survive a crash.
	restored.Kill()
	restored.Restart()
	requireFirstKeys(t, restored, bucket, before)
	require.Equal(t, large, harness.Get(t, restored.AWS(), bucket, "large"))
	require.Equal(t, "v", string(harness.Get(t, restored.AWS(), bucket, "new")))
	harness.Eventually(t, 2*time.Minute, "a healthy store", func() error {
		st, _ := harness.StatusOf(t, restored)
		if st.Health != ops.Healthy {
			return fmt.Errorf("%v", st.Reasons)
		}
		require.Greater(t, st.Epoch, uint64(1<<16))
		return nil
	})
}

// TestBackupOfACluster deletes the metadata of all three coordinators and keeps the volumes. One
// coordinator is restored from a backup, and the other two must join it.
func TestBackupOfACluster(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 3, nil)
	bucket := c.Nodes[0].Bucket(t)
	file, before := backupDuringWrites(t, c.Nodes[1], startWriter(t, c.Nodes[0], bucket))
	original := harness.StatusShows(t, c.Nodes[0], "the cluster", func(st ops.StatusAnswer) bool { return st.Cluster != "" })
	for _, n := range c.Nodes {
		n.Kill()
	}
	for _, n := range c.Nodes {
		require.NoError(t, os.RemoveAll(filepath.Join(n.Data, "coordinator")))
	}
	r := harness.Command(t, nil, "restore", file, "--data", c.Nodes[1].Data)
	require.Zero(t, r.Code, r.Err)
	for _, n := range c.Nodes {
		require.NoError(t, n.Launch())
	}
	for _, n := range c.Nodes {
		n.WaitReady()
	}
	requireFirstKeys(t, c.Nodes[2], bucket, before)
	harness.Eventually(t, 2*time.Minute, "a healthy cluster", func() error {
		st, _ := harness.StatusOf(t, c.Nodes[0])
		if st.Cluster == "" || st.Health != ops.Healthy || len(st.Coordinators) != 3 {
			return fmt.Errorf("%v %+v", st.Reasons, st.Coordinators)
		}
		if st.Cluster == original.Cluster {
			t.Fatal("the restored cluster passes for the old one")
		}
		return nil
	})
	for i, n := range c.Nodes {
		require.NoError(t, harness.PutKey(t.Context(), n.AWS(harness.Retries), bucket, fmt.Sprint("new-", i), []byte("v")))
	}
	// The cluster must no longer depend on the coordinator that was restored.
	c.Nodes[1].Kill()
	harness.Eventually(t, 2*time.Minute, "the others go on", func() error {
		return harness.PutKey(t.Context(), c.Nodes[0].AWS(), bucket, "later", []byte("v"))
	})
}

// TestRestoreFromTheLastCoordinator loses two of three coordinators permanently, without a backup.
// A restore from the surviving coordinator must recover every object.
func TestRestoreFromTheLastCoordinator(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 3, nil)
	bucket := c.Nodes[0].Bucket(t)
	client := c.Nodes[0].AWS(harness.Retries)
	for i := range int64(30) {
		require.NoError(t, harness.PutKey(t.Context(), client, bucket, keyOf(i), valueOf(i)))
	}
	survivor := c.Nodes[1]
	operator.AwaitEqualLogs(t, survivor)
	for _, n := range c.Nodes {
		n.Kill()
		if n != survivor {
			require.NoError(t, os.RemoveAll(filepath.Join(n.Data, "coordinator")))
		}
	}
	r := harness.Command(t, nil, "serve", "--data", survivor.Data, "--s3", "127.0.0.1:0", "--rest", "127.0.0.1:0")
	require.Equal(t, 2, r.Code, "without --node it would wait forever")
	require.Contains(t, r.Err, "a cluster with 3 coordinators")
	r = harness.Command(t, nil, "restore", "--from-coordinator", survivor.Data, "--data", survivor.Data)
	require.Equal(t, 2, r.Code)
	require.Contains(t, r.Err, "has 30 objects")
	require.Contains(t, r.Err, "nothing was changed")
	require.Contains(t, r.Err, "--lost-volumes")
	r = harness.Command(t, nil, "restore", "--from-coordinator", survivor.Data, "--data", survivor.Data, "--yes")
	require.Zero(t, r.Code, r.Err)
	require.Contains(t, r.Err, "move the directory coordinator aside on all the other nodes")
	for _, n := range c.Nodes {
		require.NoError(t, n.Launch())
	}
	for _, n := range c.Nodes {
		n.WaitReady()
	}
	requireFirstKeys(t, c.Nodes[2], bucket, 30)
	require.NoError(t, harness.PutKey(t.Context(), c.Nodes[2].AWS(harness.Retries), bucket, "new", []byte("v")))

	// Next, the other two nodes lose their volumes too, so only one replica of each object is left.
	healthy := func() (st ops.StatusAnswer) {
		harness.Eventually(t, time.Minute, "a healthy cluster", func() error {
			if st, _ = harness.StatusOf(t, survivor); st.Cluster == "" || st.Health != ops.Healthy {
				return fmt.Errorf("%v", st.Reasons)
			}
			return nil
		})
		return st
	}
	var lost []string
	st := healthy()
	for _, v := range st.Volumes {
		if v.Node != st.Node {
			lost = append(lost, fmt.Sprint(v.Number))
		}
	}
	require.Len(t, lost, 2)
	operator.AwaitEqualLogs(t, survivor)
	for _, n := range c.Nodes {
		n.Kill()
		if n != survivor {
			require.NoError(t, os.RemoveAll(n.Data))
		}
	}
	r = harness.Command(t, nil, "restore", "--from-coordinator", survivor.Data, "--data", survivor.Data, "--yes", "--lost-volumes", strings.Join(lost, ","))
	require.Zero(t, r.Code, r.Err)
	for _, n := range c.Nodes {
		require.NoError(t, n.Launch())
	}
	for _, n := range c.Nodes {
		n.WaitReady()
	}
	requireFirstKeys(t, c.Nodes[0], bucket, 30)
	require.NoError(t, harness.PutKey(t.Context(), c.Nodes[0].AWS(harness.Retries), bucket, "newer", []byte("v")))
	healthy()
}
