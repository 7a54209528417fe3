//go:build e2e

package cluster

import (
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
)

// rollingLoad writes and reads objects through every node that is not being restarted. Any failed
// request fails the test.
type rollingLoad struct {
	t     *testing.T
	nodes []*harness.Node
	// serving has one lock for each node. Requests hold it for reading, and restart holds it for
	// writing.
	serving []sync.RWMutex
	done    atomic.Int64
	clients []*s3.Client
}

func (l *rollingLoad) run(worker int, bucket string, stop <-chan struct{}) {
	for i := 0; ; i++ {
		select {
		case <-stop:
			return
		default:
		}
		at := (worker + i) % len(l.nodes)
		if !l.serving[at].TryRLock() {
			continue
		}
		key := fmt.Sprint(worker, "-", i%50)
		err := harness.PutKey(l.t.Context(), l.clients[at], bucket, key, harness.ForVolumes(key))
		if err == nil {
			_, err = l.clients[at].GetObject(l.t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: &key})
		}
		l.serving[at].RUnlock()
		if err != nil {
			l.t.Errorf("at %s: %v", l.nodes[at].Name, err)
			return
		}
		l.done.Add(1)
	}
}

// restart stops the node with the index at, calls change, and starts the node again. It then waits
// until the cluster is healthy and has served more requests.
func (l *rollingLoad) restart(at int, change func(n *harness.Node)) {
	n := l.nodes[at]
	l.serving[at].Lock()
	require.NoError(l.t, n.Stop())
	change(n)
	n.Run()
	l.serving[at].Unlock()
	before := l.done.Load()
	harness.Eventually(l.t, 2*time.Minute, "a healthy cluster that serves", func() error {
		if r := n.CLI(l.t, "status"); r.Code != 0 {
			return fmt.Errorf("%s%s", r.Out, r.Err)
		}
		if l.done.Load() < before+20 && !l.t.Failed() {
			return fmt.Errorf("%d requests since then", l.done.Load()-before)
		}
		return nil
	})
}

// TestClusterSecretChanges rotates the cluster secret with two rolling restarts, as
// docs/guides/cluster.md describes. The nodes run the last release until their first restart. No
// request may fail, and stored access keys must keep working.
func TestClusterSecretChanges(t *testing.T) {
	t.Parallel()
	c := harness.StartReleaseCluster(t, 3)
	l := &rollingLoad{t: t, nodes: c.Nodes, serving: make([]sync.RWMutex, 3)}
	for i, n := range c.Nodes {
		n.Name = fmt.Sprint("n", i+1)
		l.clients = append(l.clients, n.AWS())
	}
	bucket, stop := c.Nodes[0].Bucket(t), make(chan struct{})
	var workers sync.WaitGroup
	for w := range 3 {
		workers.Go(func() { l.run(w, bucket, stop) })
	}
	defer workers.Wait()
	defer close(stop)
	const after = "the-secret-that-comes-after-it-0123456789"
	both := func(n *harness.Node) {
		n.SetRelease(false)
		n.SetEnv("MINIKV_CLUSTER_SECRET", after)
		n.SetEnv("MINIKV_CLUSTER_SECRET_OLD", harness.ClusterSecret)
	}
	l.restart(0, both)
	l.restart(1, both)
	l.restart(2, both)
	r := c.Nodes[2].Ask(t, "key", "add")
	require.Zero(t, r.Code, r.Err)
	// The output has the form "access key ID secret key SECRET".
	words := strings.Fields(r.Out)
	id, secret := words[2], words[5]
	for at := range c.Nodes {
		l.restart(at, func(n *harness.Node) { n.SetEnv("MINIKV_CLUSTER_SECRET_OLD", "") })
	}
	for _, n := range c.Nodes {
		_, err := n.AWSAs(id, secret).ListBuckets(t.Context(), &s3.ListBucketsInput{})
		require.NoError(t, err)
	}

	// No data file, log or backup may contain a secret key or a cluster secret in plaintext.
	for _, n := range c.Nodes {
		requireNoSecrets(t, n.Data, []byte(n.Log()), secret, after, harness.ClusterSecret)
	}
	backup := filepath.Join(t.TempDir(), "backup")
	require.Zero(t, c.Nodes[0].Ask(t, "backup", backup).Code)
	requireNoSecrets(t, filepath.Dir(backup), nil, secret, after, harness.ClusterSecret)
}

// requireNoSecrets fails the test if text, or any file below dir, contains one of the secrets. It
// skips ring.key and credentials.json, which exist to hold secrets.
func requireNoSecrets(t *testing.T, dir string, text []byte, secrets ...string) {
	t.Helper()
	look := func(name string, b []byte) {
		for _, s := range secrets {
			require.NotContains(t, string(b), s, name)
		}
	}
	look("the log", text)
	require.NoError(t, filepath.WalkDir(dir, func(name string, d os.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() || d.Name() == "ring.key" || d.Name() == "credentials.json" {
			// Errors are ignored, because a running store may delete files during the walk.
			return nil
		}
		b, err := os.ReadFile(name)
		if err == nil {
			look(name, b)
		}
		return nil
	}))
}
