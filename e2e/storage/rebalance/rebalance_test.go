//go:build e2e

package rebalance

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/s3test"
	"minikv/internal/ops"
)

var movesKills = flag.Int("moves.kills", 2, "kills while shards are spread; half as many during each drain")

// traffic is a background load that overwrites and reads back its own keys, and records which data
// was acknowledged. The SDK's retries are off, so that every failure is seen. Strict traffic
// retries only the requests that fail during a leader election or a stall of the test machine.
type traffic struct {
	t      *testing.T
	bucket string
	nodes  []*harness.Node
	strict bool // if true, a failed request fails the test

	stop context.CancelFunc
	wg   sync.WaitGroup
	// ops counts the acknowledged writes.
	ops atomic.Int64
	// errs counts the failed requests, except those that succeeded on a retry.
	errs atomic.Int64
	// retries counts the requests that were repeated because they failed during a leader election or a
	// stall of the test machine.
	retries atomic.Int64
	terms   termTracker
	stalls  *harness.Stalls // nil unless strict is true

	mu sync.Mutex
	// known maps each key to the seed of its acknowledged body. A key is absent while it is being
	// written, and after a failed write.
	known map[string]uint64
}

func startTraffic(t *testing.T, bucket string, strict bool, nodes ...*harness.Node) *traffic {
	ctx, cancel := context.WithCancel(t.Context())
	x := &traffic{t: t, bucket: bucket, nodes: nodes, strict: strict, stop: cancel, known: map[string]uint64{}}
	x.terms.poll(nodes)
	if strict {
		x.stalls = harness.WatchStalls(t)
	}
	t.Cleanup(x.end)
	x.wg.Go(func() {
		for ; ctx.Err() == nil; harness.Pause(ctx, termPollInterval) {
			x.terms.poll(nodes)
		}
	})
	for w := range 4 {
		x.wg.Go(func() { x.write(ctx, w) })
	}
	return x
}

func (x *traffic) end() {
	x.stop()
	x.wg.Wait()
}

// awaitTotal waits until the given number of writes has been acknowledged.
func (x *traffic) awaitTotal(writes int64) {
	x.t.Helper()
	harness.Eventually(x.t, 2*time.Minute, "enough writes", func() error {
		if done := x.ops.Load(); done < writes {
			return fmt.Errorf("%d of %d", done, writes)
		}
		return nil
	})
}

func bytesOf(seed uint64) []byte { return harness.Noise(seed, int(seed%60_000)+1) }

// try calls do, which sends one request. For strict traffic, it retries if the request failed
// during a leader election or a stall of the test machine, and fails the test for any other error.
func (x *traffic) try(what string, do func() error) (err error) {
	for range trafficTries {
		began := time.Now()
		if err = do(); err == nil {
			return nil
		}
		if !x.strict || !x.isExcusable(err, began) {
			break
		}
		x.retries.Add(1)
	}
	x.errs.Add(1)
	if x.strict {
		x.t.Errorf("%s: %v", what, err)
	}
	return err
}

func (x *traffic) isExcusable(err error, began time.Time) bool {
	st, _ := harness.Status(err)
	stalled := x.stalls.Since(began) > 0
	return st == http.StatusServiceUnavailable && x.terms.electedAfter(x.t.Context(), x.nodes, began) || stalled
}

const (
	trafficTries     = 30
	termPollInterval = 100 * time.Millisecond
	leaderTimeout    = time.Minute
)

// termTracker records the highest Raft term that any node has reported, and when that term was
// first seen.
type termTracker struct {
	mu   sync.Mutex // guards the fields below
	term uint64
	seen time.Time
}

// poll queries the nodes in turn until one knows the leader, and records its term. It reports
// whether any node knew a leader.
func (l *termTracker) poll(nodes []*harness.Node) bool {
	for _, n := range nodes {
		st, err := n.StatusWithin(2 * time.Second)
		if err != nil || st.Leader == "" {
			continue
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		if st.Term > l.term {
			l.term, l.seen = st.Term, time.Now()
		}
		return true
	}
	return false
}

// electedAfter waits until the cluster has a leader, and reports whether its term was first seen
// after the time began.
func (l *termTracker) electedAfter(ctx context.Context, nodes []*harness.Node, began time.Time) bool {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	for !l.poll(nodes) && ctx.Err() == nil {
		harness.Pause(ctx, termPollInterval)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.seen.After(began)
}

// write is the loop of worker w. It cycles through the worker's own keys, checks the current body
// of each, and then overwrites it. Every 25th write is a 5 MiB object.
func (x *traffic) write(ctx context.Context, w int) {
	r := rand.New(rand.NewPCG(1, uint64(w)))
	for i := 0; ctx.Err() == nil; i++ {
		n := x.nodes[r.IntN(len(x.nodes))]
		client := n.AWS(s3test.NoRetries)
		key, seed := fmt.Sprintf("t%d/%d", w, i%40), r.Uint64()
		body := bytesOf(seed)
		if i%25 == 0 {
			key, body = fmt.Sprintf("big%d/%d", w, i%2), harness.Noise(seed, 5<<20)
		}
		x.mu.Lock()
		old, had := x.known[key]
		delete(x.known, key)
		x.mu.Unlock()
		if had {
			var got []byte
			err := x.try("GET "+key, func() (err error) {
				got, err = x.get(client, key)
				return err
			})
			if err == nil && !bytes.Equal(got, x.want(key, old)) {
				x.t.Errorf("%s has other bytes", key)
			}
		}
		if x.try("PUT "+key, func() error { return harness.PutMixed(context.WithoutCancel(ctx), client, x.bucket, key, w, body) }) != nil {
			continue
		}
		x.ops.Add(1)
		x.mu.Lock()
		x.known[key] = seed
		x.mu.Unlock()
	}
}

func (x *traffic) want(key string, seed uint64) []byte {
	if key[0] == 'b' {
		return harness.Noise(seed, 5<<20)
	}
	return bytesOf(seed)
}

func (x *traffic) get(client *s3.Client, key string) ([]byte, error) {
	// The request ignores the cancellation of the test, so it needs a timeout. Otherwise it could
	// block the cleanup of a failed test.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(x.t.Context()), time.Minute)
	defer cancel()
	out, err := client.GetObject(ctx, &s3.GetObjectInput{Bucket: &x.bucket, Key: aws.String(key)})
	if err != nil {
		return nil, err
	}
	defer func() { _ = out.Body.Close() }()
	b := bytes.NewBuffer(make([]byte, 0, aws.ToInt64(out.ContentLength)+bytes.MinRead))
	_, err = b.ReadFrom(out.Body)
	return b.Bytes(), err
}

// logStats logs the numbers of writes, failed requests and retries.
func (x *traffic) logStats() {
	x.t.Logf("%d writes, %d failed requests, %d more while a leader was elected or the machine stood still",
		x.ops.Load(), x.errs.Load(), x.retries.Load())
}

// verify reads all acknowledged objects through n, and checks their bodies.
func (x *traffic) verify(n *harness.Node) {
	x.t.Helper()
	x.mu.Lock()
	defer x.mu.Unlock()
	client := n.AWS(harness.Retries)
	for key, seed := range x.known {
		var got []byte
		harness.Eventually(x.t, 2*time.Minute, key, func() (err error) {
			got, err = x.get(client, key)
			return err
		})
		if !bytes.Equal(got, x.want(key, seed)) {
			x.t.Errorf("%s has other bytes", key)
		}
	}
}

// changeNode calls the named admin operation for a node, and retries until it succeeds. The
// operations are idempotent, so a retry after a lost response is safe.
func changeNode(t *testing.T, n *harness.Node, name, node string) {
	t.Helper()
	harness.Eventually(t, 2*time.Minute, name, func() error {
		var list ops.NodeListAnswer
		return n.Operate(name, ops.NodeRequest{Node: node}, &list)
	})
}

// requireOpRefused calls the named admin operation, which must fail. It retries until the error
// contains cause.
func requireOpRefused(t *testing.T, n *harness.Node, name string, request any, cause string) {
	t.Helper()
	harness.Eventually(t, 2*time.Minute, name, func() error {
		var list ops.NodeListAnswer
		err := n.Operate(name, request, &list)
		require.Error(t, err)
		if !strings.Contains(err.Error(), cause) {
			return err
		}
		return nil
	})
}

func awaitRepaired(t *testing.T, n *harness.Node) {
	t.Helper()
	// Also wait for the staged objects, because an object that is moved while a volume is down gets
	// fewer replicas.
	harness.StatusShows(t, n, "every replica is there", func(st ops.StatusAnswer) bool {
		return st.Counts != nil && st.Counts.UnderReplicated+st.Counts.StagedObjects == 0
	})
}

// TestClusterGrowsAndShrinks grows a cluster from three volumes to five and rebalances it, and then
// drains and removes two volumes. No request may fail during that. Afterwards, each remaining
// volume alone must be able to serve every object.
func TestClusterGrowsAndShrinks(t *testing.T) {
	t.Parallel()
	f := harness.StartFleet(t, harness.Plan{Nodes: 3, Args: []string{harness.StableLeader, "--shards", "24", "--rebalance.auto=false"}})
	n1, n2, n3 := f.Nodes["n1"], f.Nodes["n2"], f.Nodes["n3"]
	x := startTraffic(t, n1.Bucket(t), true, n1, n2, n3)
	v4, v5 := f.Join("v4", "volume"), f.Join("v5", "volume")
	harness.AwaitVolumes(t, n1, "5 volumes", func(all map[string]ops.NodeVolume) bool {
		return len(all) == 5 && all["v4"].State == "in" && all["v5"].Health == "up"
	})
	all := harness.VolumesByNode(t, n2)
	require.Zero(t, all["v4"].Shards, "a new volume gets nothing before it is asked for")
	require.Equal(t, 24, all["n1"].Shards)
	requireOpRefused(t, n1, "node/remove", ops.NodeRequest{Node: "n1"}, "drain it first")

	harness.Rebalance(t, n1, "rebalance/start", ops.None{})
	harness.AwaitVolumes(t, n1, "the shards are balanced", func(all map[string]ops.NodeVolume) bool {
		return all["v4"].Shards > 0 && all["v5"].Shards > 0 && harness.Rebalance(t, n2, "rebalance/status", ops.None{}).State == "idle"
	})
	spread := harness.Rebalance(t, n3, "rebalance/status", ops.None{})
	t.Logf("spread: %+v", spread)
	require.EqualValues(t, 100, spread.Percent)

	for _, name := range []string{"n1", "n2"} {
		changeNode(t, n3, "node/drain", name)
	}
	requireOpRefused(t, n3, "node/drain", ops.NodeRequest{Node: "n3"}, "replicas")
	harness.AwaitVolumes(t, n1, "two nodes are empty", func(all map[string]ops.NodeVolume) bool {
		return all["n1"].Shards+all["n2"].Shards == 0 && all["n3"].Shards == 24 && all["v4"].Shards == 24 && all["v5"].Shards == 24
	})
	for _, name := range []string{"n1", "n2"} {
		changeNode(t, n3, "node/remove", name)
	}
	x.awaitTotal(101)
	x.end()
	x.logStats()
	awaitRepaired(t, n1)
	verifyEachVolumeAlone(t, x, n1, n3, v4, v5)
}

// verifyEachVolumeAlone reads all acknowledged objects once for each of the volumes, while the
// other volumes are killed.
func verifyEachVolumeAlone(t *testing.T, x *traffic, through *harness.Node, volumes ...*harness.Node) {
	t.Helper()
	for _, only := range volumes {
		for _, v := range volumes {
			if v != only {
				v.Kill()
			}
		}
		x.verify(through)
		for _, v := range volumes {
			if v != only {
				v.Run()
			}
		}
	}
}

func leaderOf(t *testing.T, f *harness.Fleet) (leader *harness.Node) {
	t.Helper()
	harness.Eventually(t, 2*time.Minute, "a leader", func() error {
		for _, n := range f.Gateways() {
			if st, err := n.Status(); err == nil && f.Nodes[st.Leader] != nil {
				leader = f.Nodes[st.Leader]
				return nil
			}
		}
		return fmt.Errorf("none answers")
	})
	return leader
}
