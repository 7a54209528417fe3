//go:build e2e

package faults

import (
	"context"
	"flag"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

var casDuration = flag.Duration("cas.duration", 5*time.Second, "how long writers compare and swap")

const casWriters, casWins = 50, 20

// generations records the compare-and-swap attempts on one key, and which of them are known to have
// succeeded.
type generations struct {
	mu       sync.Mutex
	replaced map[string]string // maps the ETag of each attempt to the ETag in its If-Match
	done     map[string]bool   // the ETags that were acknowledged or read
	wins     int
}

func (g *generations) tried(etag, old string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.replaced[etag] = old
}

func (g *generations) seen(etag string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.done[etag] = true
}

func (g *generations) won(etag string) {
	g.seen(etag)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.wins++
}

// enough reports whether enough swaps have succeeded for the test to be meaningful.
func (g *generations) enough() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.wins > casWins
}

// doubleReplacements describes each generation that two attempts have replaced, whether or not
// those attempts were acknowledged.
func (g *generations) doubleReplacements() (all []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	by := map[string]string{}
	for etag := range g.done {
		old, ok := g.replaced[etag]
		if !ok {
			continue // the initial generation replaced nothing
		}
		if other := by[old]; other != "" {
			all = append(all, fmt.Sprintf("both %s and %s replaced %s", other, etag, old))
		}
		by[old] = etag
	}
	return all
}

// TestClusterCAS runs fifty writers on three gateways while the leader is killed repeatedly. Each
// writer replaces the current generation of one key with If-Match. No generation may be replaced by
// more than one attempt.
func TestClusterCAS(t *testing.T) {
	t.Parallel() // the test mostly waits
	f := harness.StartFleet(t, harness.Plan{Coordinators: 3, Volumes: 3, Gateways: 3})
	gateways := f.Gateways()
	bucket, key := gateways[0].Bucket(t), "generation"
	require.NoError(t, harness.PutKey(t.Context(), gateways[0].AWS(harness.Retries), bucket, key, []byte("0")))
	g := &generations{replaced: map[string]string{}, done: map[string]bool{}}
	var kills atomic.Int64
	ctx, cancel := runUntilEnough(t.Context(), *casDuration, func() bool { return g.enough() && kills.Load() > 0 })
	defer cancel()
	var wg sync.WaitGroup
	for w := range casWriters {
		client := gateways[w%len(gateways)].AWS()
		wg.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				swap(t.Context(), client, g, bucket, key, fmt.Sprintf("%d/%d", w, i))
			}
		})
	}
	for ctx.Err() == nil {
		harness.Pause(ctx, time.Second)
		if leader, err := f.FindLeader(); err == nil && ctx.Err() == nil {
			leader.Restart()
			kills.Add(1)
		}
	}
	wg.Wait()
	require.Empty(t, g.doubleReplacements())
	require.Greater(t, g.wins, casWins)
	require.NotZero(t, kills.Load())
	t.Logf("%d generations were acknowledged, %d kills", g.wins, kills.Load())
}

// swap reads the ETag of the current generation, and makes one attempt to replace that generation.
func swap(ctx context.Context, c *s3.Client, g *generations, bucket, key, body string) {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	head, err := c.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &bucket, Key: &key})
	if err != nil {
		return
	}
	old := aws.ToString(head.ETag)
	g.seen(old)
	etag := *harness.ETagOf(body)
	g.tried(etag, old)
	_, err = c.PutObject(ctx, &s3.PutObjectInput{Bucket: &bucket, Key: &key, IfMatch: &old, Body: strings.NewReader(body)})
	if err == nil {
		g.won(etag)
	}
}
