//go:build kubernetes

package chart

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"helm.sh/helm/v3/pkg/action"
)

// baseValues are part of every release in these tests. They make the pods small enough for the test
// machine, and rolling updates quick.
const baseValues = `
minReadySeconds: 3
settings: {shards: 24}
`

// bucketValues are the chart values that create the bucket to which load writes.
const bucketValues = "\nsetup: {buckets: [load]}"

// TestReleaseOperationsUnderLoad installs the chart, which forms a cluster without any preparation.
// While clients write, the test restarts the pods, drains machines, rolls back a failed upgrade,
// and scales out and in. No acknowledged object may be lost, and at most 1% of the requests may
// fail.
func TestReleaseOperationsUnderLoad(t *testing.T) {
	l := newLab(t)
	if l == nil {
		return
	}
	k := newKubelet(l)
	k.release("replicas: 3" + bucketValues)
	k.awaitHealthy()

	k.awaitEndpoints(3)
	load := startLoad(t, k)
	k.api.kubectl("rollout", "restart", "statefulset/minikv")
	k.awaitRollout()
	k.drain("machine-0", "machine-1")
	require.NoError(t, k.api.upgrade(baseValues+"replicas: 3\nimage: {tag: missing}"+bucketValues))
	k.awaitEndpoints(2) // the rollout stalls at one pod, and two keep serving
	require.NoError(t, action.NewRollback(k.api.helm).Run("minikv"))
	k.awaitRollout()
	require.Equal(t, "zone-1", k.pod("minikv-1").env["MINIKV_ZONE"])
	k.release("replicas: 5" + bucketValues)
	eventually(t, "the new nodes have their share", func() error {
		held, err := k.shards()
		if err != nil || held["minikv-3"] == 0 || held["minikv-4"] == 0 {
			return fmt.Errorf("%v, %w", held, err)
		}
		return nil
	})
	for _, verb := range []string{"drain", "remove"} { // the scale-in steps of docs/guides/containers.md
		eventually(t, verb, func() error { // remove is refused while the node has shards
			_, err := k.exec("node", verb, "minikv-4")
			return err
		})
	}
	k.release("replicas: 4\nscaleInTo: 4" + bucketValues)
	load.finish()
	k.awaitHealthy()
	load.verify()
}

// drain runs `kubectl drain` on several machines concurrently, and waits until all pods are back.
// The PodDisruptionBudget allows only one eviction at a time.
func (k *kubelet) drain(machines ...string) {
	var all sync.WaitGroup
	for _, machine := range machines {
		all.Go(func() {
			_, err := k.api.tryKubectl("drain", machine, "--timeout=3m")
			assert.NoError(k.t, err)
		})
	}
	all.Wait()
	k.awaitRollout()
}

// TestOneNodeGrowsIntoACluster checks that a release of one node can be scaled to three, although
// Kubernetes replaces the first pod only after the new pods are ready.
func TestOneNodeGrowsIntoACluster(t *testing.T) {
	l := newLab(t)
	if l == nil {
		return
	}
	k := newKubelet(l)
	k.release("replicas: 1" + bucketValues)
	k.awaitHealthy()
	k.awaitEndpoints(1)
	load := startLoad(t, k)
	load.finish()
	k.release("replicas: 3" + bucketValues)
	k.awaitHealthy()
	eventually(t, "three replicas", func() error {
		out, err := k.exec("pool", "list")
		if err == nil && !strings.Contains(out, "The store survives the loss of any 1 disk or any 1 node") {
			return errors.New(out)
		}
		return err
	})
	k.awaitHealthy()
	load.verify()

	k.mu.Lock()
	k.pods["minikv-0"].killed = true
	k.pods["minikv-0"].kill()
	k.mu.Unlock()
	k.awaitEndpoints(2)
	load.verify()
}

// TestDisksAndErasureCoding checks that a release with two volume claims per node starts with the
// configured erasure code, and serves every object after one node is killed.
func TestDisksAndErasureCoding(t *testing.T) {
	l := newLab(t)
	if l == nil {
		return
	}
	k := newKubelet(l)
	k.release("replicas: 3\nstorage: {disks: 2, code: 4+2}" + bucketValues)
	k.awaitHealthy()
	pools, err := k.exec("pool", "list")
	require.NoError(t, err)
	require.Contains(t, string(pools), "4+2 (default)")
	disks, err := k.exec("disk", "list")
	require.NoError(t, err)
	require.Equal(t, 3, bytes.Count([]byte(disks), []byte("/data2/minikv")), "%s", disks)
	k.awaitEndpoints(3)
	load := startLoad(t, k)
	load.finish()

	k.mu.Lock()
	k.pods["minikv-1"].killed = true
	k.pods["minikv-1"].kill()
	k.mu.Unlock()
	k.awaitEndpoints(2)
	load.verify()
}

// awaitHealthy waits until `minikv status` reports no problem.
func (k *kubelet) awaitHealthy() {
	k.t.Helper()
	eventually(k.t, "the cluster is healthy", func() error {
		_, err := k.exec("status")
		return err
	})
}

// shards returns the number of shards on each node, by node name.
func (k *kubelet) shards() (map[string]int, error) {
	out, err := k.exec("node", "list", "--json")
	if err != nil {
		return nil, err
	}
	var list struct {
		Volumes []struct {
			Node   string `json:"node"`
			Shards int    `json:"shards"`
		} `json:"volumes"`
	}
	held := map[string]int{}
	err = json.Unmarshal([]byte(out), &list)
	for _, v := range list.Volumes {
		held[v.Node] = v.Shards
	}
	return held, err
}

// load writes objects through the Service, and remembers those that were acknowledged.
type load struct {
	t    *testing.T
	s3   *minio.Client
	stop context.CancelFunc
	wg   sync.WaitGroup

	mu sync.Mutex // guards the fields below
	// stored maps the key of each acknowledged object to the SHA-256 of its content.
	stored map[string][32]byte
	failed []error
}

// startLoad starts four writers, and returns when they have stored 100 objects.
func startLoad(t *testing.T, k *kubelet) *load {
	t.Helper()
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) { // picks a ready pod, as kube-proxy does
		at := k.endpoints()
		if len(at) == 0 {
			return nil, errors.New("no pod is ready")
		}
		return new(net.Dialer).DialContext(ctx, network, at[rand.IntN(len(at))]+":9000")
	}
	env := k.pod("minikv-0").env
	s3, err := minio.New("minikv:9000", &minio.Options{
		Creds:     credentials.NewStaticV4(env["MINIKV_ROOT_USER"], env["MINIKV_ROOT_PASSWORD"], ""),
		Transport: &http.Transport{DialContext: dial, MaxIdleConnsPerHost: 8}, Region: "us-east-1", MaxRetries: 1,
	})
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	l := &load{t: t, s3: s3, stop: stop, stored: map[string][32]byte{}}
	for w := range 4 {
		l.wg.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				l.put(fmt.Sprintf("%d/%d", w, i))
			}
		})
	}
	eventually(t, "objects are written", func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		if len(l.stored) < 100 {
			return fmt.Errorf("%d, %v", len(l.stored), errors.Join(l.failed...))
		}
		return nil
	})
	return l
}

func (l *load) put(key string) {
	body := make([]byte, rand.IntN(100_000))
	for i := range body {
		body[i] = byte(rand.Uint32())
	}
	_, err := l.s3.PutObject(context.Background(), "load", key, bytes.NewReader(body), int64(len(body)), minio.PutObjectOptions{})
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.failed = append(l.failed, fmt.Errorf("%s %s: %w", time.Now().UTC().Format(time.TimeOnly), key, err))
		return
	}
	l.stored[key] = sha256.Sum256(body)
}

// finish stops the writers, and checks that at most 1% of their requests failed.
func (l *load) finish() {
	l.t.Helper()
	l.stop()
	l.wg.Wait()
	l.t.Logf("%d objects written, %d requests failed", len(l.stored), len(l.failed))
	for _, err := range l.failed {
		l.t.Log(err)
	}
	require.LessOrEqual(l.t, len(l.failed), len(l.stored)/100)
}

// verify reads every acknowledged object and checks its content.
func (l *load) verify() {
	l.t.Helper()
	for key, want := range l.stored {
		o, err := l.s3.GetObject(l.t.Context(), "load", key, minio.GetObjectOptions{})
		require.NoError(l.t, err)
		body, err := io.ReadAll(o)
		require.NoError(l.t, err, key)
		require.Equal(l.t, want, sha256.Sum256(body), key)
	}
}
