//go:build e2e

package faults

import (
	"context"
	"flag"
	"io"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

var staleRounds = flag.Int("stale.rounds", 1, "how often a leader is frozen, overtaken and thawed")

const staleReaders, staleWriters = 48, 16

// TestThawedLeaderServesNoStaleReads freezes the leader while a new leader is elected and accepts a
// write. Reads are already waiting when the old leader thaws, before it can know that it was
// replaced. Each read must return the new value or fail (I2, I14). Half of the reads are spread
// over all nodes, because a follower may forward a read to the old leader along with its term.
func TestThawedLeaderServesNoStaleReads(t *testing.T) {
	t.Parallel() // the test mostly waits
	thawLeaders(t, newFaultRun(t, harness.Plan{Nodes: 3}), nil)
}

// thawLeaders runs -stale.rounds rounds of freezing the leader, overwriting a key, and checking the
// reads after the thaw. If the frozen leader is the node old, it is restarted afterward, because an
// old release may mistake the freeze for a hung disk and exit.
func thawLeaders(t *testing.T, r *faultRun, old *harness.Node) {
	key := "key"
	require.NoError(t, r.store(t.Context(), key, content{1, 100}))
	for range *staleRounds {
		leader := r.f.Leader()
		var readers []*s3.Client
		for i := range staleReaders {
			c := leader.AWS()
			if i%2 == 1 {
				c = r.gates[i/2%len(r.gates)].AWS()
			}
			harness.Eventually(t, 2*time.Minute, "a connection is there", func() error {
				_, err := r.readOnce(c, key)
				return err
			})
			readers = append(readers, c)
		}
		before := r.possible(key)[0]
		busy := r.busy(leader)
		leader.Freeze()
		r.mu.Lock()
		r.unresponsive[r.clients[leader]] = time.Now()
		r.mu.Unlock()
		require.NoError(t, r.store(t.Context(), key, content{before.seed + 1, 100}))
		now := r.possible(key)[0].bytes()
		var asked sync.WaitGroup
		var mu sync.Mutex
		answered, stale := 0, 0
		for _, c := range readers {
			asked.Go(func() {
				got, err := r.readOnce(c, key)
				mu.Lock()
				defer mu.Unlock()
				if err != nil {
					return
				}
				answered++
				if string(got) != string(now) {
					stale++
				}
			})
		}
		harness.Pause(t.Context(), 100*time.Millisecond) // let the reads reach the frozen leader
		leader.Thaw()
		asked.Wait()
		busy()
		t.Logf("%s: %d of %d were answered", leader.Name, answered, staleReaders)
		require.Zero(t, stale, "old answers")
		if leader == old {
			leader.Restart()
		}
	}
}

// busy keeps sending writes to a node until end is called. Its Raft loop is then in the middle of
// an append when the node is frozen, so that it does not resume ahead of the waiting reads.
func (r *faultRun) busy(n *harness.Node) (end func()) {
	ctx, cancel := context.WithCancel(r.t.Context())
	var writers, began sync.WaitGroup
	for range staleWriters {
		began.Add(1)
		writers.Go(func() {
			c, first := n.AWS(), began.Done
			for ctx.Err() == nil {
				attempt, done := context.WithTimeout(ctx, faultResponseMax)
				_ = harness.PutKey(attempt, c, restBucket, "busy", []byte("busy"))
				done()
				if first != nil {
					first()
					first = nil
				}
			}
		})
	}
	began.Wait()
	return func() {
		cancel()
		writers.Wait()
	}
}

func (r *faultRun) readOnce(c *s3.Client, key string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(r.t.Context(), faultResponseMax)
	defer cancel()
	out, err := c.GetObject(ctx, &s3.GetObjectInput{Bucket: &r.bucket, Key: &key})
	if err != nil {
		if st, _ := harness.Status(err); st == http.StatusNotFound {
			r.t.Error("the key is gone")
		}
		return nil, err
	}
	defer func() { _ = out.Body.Close() }()
	return io.ReadAll(out.Body)
}
