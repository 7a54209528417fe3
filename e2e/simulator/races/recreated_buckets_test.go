package races

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/testutil/testenv"
	"minikv/proto/metapb"
)

// recreatedBucket is the bucket that the test deletes and creates repeatedly.
const recreatedBucket = object.Bucket("reborn")

// bucketTracker records the creations and deletions of recreatedBucket, which a single goroutine
// performs.
type bucketTracker struct {
	mu sync.Mutex
	// steps counts both the starts and the ends of creations and deletions, so it is odd while one is
	// in flight.
	steps   int
	id      string          // the bucket's ID after the last step; empty if it does not exist
	deleted map[string]bool // the IDs of the buckets whose deletion was acknowledged
}

func (r *bucketTracker) begin() {
	r.mu.Lock()
	r.steps++
	r.mu.Unlock()
}

func (r *bucketTracker) end(id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.steps++
	if id == "" {
		r.deleted[r.id] = true
	}
	r.id = id
}

// checkRead returns an error if a read that ends now must not have seen the bucket ID id. steps and
// deleted are the result of snapshot at the start of the read.
func (r *bucketTracker) checkRead(steps int, deleted map[string]bool, id string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case deleted[id]:
		return fmt.Errorf("bucket %x was seen after its deletion was acknowledged", id)
	case steps%2 == 0 && steps == r.steps && id != r.id:
		return fmt.Errorf("bucket %x was seen; all the time there was %x", id, r.id)
	}
	return nil
}

func (r *bucketTracker) snapshot() (steps int, deleted map[string]bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	deleted = map[string]bool{}
	for id := range r.deleted {
		deleted[id] = true
	}
	return r.steps, deleted
}

// TestSimulatedBucketsThatAreMadeAnew deletes and recreates a bucket through one gateway while
// other gateways read, list and write. A read that starts after such a change was acknowledged must
// see the change (I2). A write that was authorized with an outdated bucket row must never reach a
// later bucket of the same name.
func TestSimulatedBucketsThatAreMadeAnew(t *testing.T) {
	seed := testenv.Seed(t)
	synctest.Test(t, func(t *testing.T) {
		s := openSim(t, seed)
		defer s.close()
		gates := s.openGates()
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		r := &bucketTracker{deleted: map[string]bool{}}
		var wg sync.WaitGroup
		var stale, written, reads int
		var mu sync.Mutex // guards the three counters
		count := func(n *int) { mu.Lock(); *n++; mu.Unlock() }
		for i, g := range gates[1:] {
			wg.Go(func() {
				for ctx.Err() == nil {
					if err := r.read(ctx, g); err != nil && ctx.Err() == nil {
						t.Error(err)
						return
					}
					count(&reads)
				}
			})
			wg.Go(func() {
				for n := 0; ctx.Err() == nil; n++ {
					harness.Pause(ctx, time.Duration(s.random(int(50*time.Millisecond))))
					switch err := writeByRow(ctx, g, fmt.Sprint(i, "-", n)); {
					case err == nil:
						count(&written)
					case errs.Is(err, errs.StaleBucket):
						count(&stale)
					}
				}
			})
		}
		r.recreateRepeatedly(ctx, t, gates[0])
		cancel()
		wg.Wait()
		t.Logf("%d rebirths, %d reads, %d writes, %d refused as stale", len(r.deleted), reads, written, stale)
		require.Greater(t, len(r.deleted), 20)
		require.Greater(t, written, 20)
		require.Positive(t, stale)
	})
}

// recreateRepeatedly creates, empties and deletes the bucket until ctx is done. Before each
// deletion, it checks that all objects were meant for this incarnation of the bucket.
func (r *bucketTracker) recreateRepeatedly(ctx context.Context, t *testing.T, g *simGate) {
	for ctx.Err() == nil {
		r.begin()
		row, err := g.objs.CreateBucket(ctx, ownerAsks(iam.CreateBucket, recreatedBucket, ""), &metapb.CreateBucket{Owner: "o"}, nil)
		if err != nil {
			return
		}
		r.end(string(row.Id))
		remove, err := objects.Grant(row, ownerAsks(iam.DeleteObject, recreatedBucket, ""))
		if err != nil {
			t.Error(err)
			return
		}
		deleteBucket, _ := objects.Grant(row, ownerAsks(iam.DeleteBucket, recreatedBucket, "")) // cannot fail if the previous Grant succeeded
		for gone := false; !gone; {
			harness.Pause(ctx, 100*time.Millisecond)
			page, err := g.objs.List(ctx, ownerAsks(iam.ListBucket, recreatedBucket, ""), &metapb.ListObjectsQuery{Limit: 1000})
			if err != nil {
				return
			}
			var keys []*metapb.DeleteKey
			for _, e := range page.Entries {
				if want := fmt.Sprintf("%x/", row.Id); len(e.Key) < len(want) || e.Key[:len(want)] != want {
					t.Errorf("%s was written into bucket %x", e.Key, row.Id)
				}
				keys = append(keys, &metapb.DeleteKey{Key: e.Key})
			}
			if len(keys) > 0 {
				if _, err := g.objs.Delete(ctx, remove, keys); err != nil {
					return
				}
			}
			r.begin()
			err = g.objs.DeleteBucket(ctx, deleteBucket)
			if gone = err == nil; gone {
				r.end("")
			} else if errs.Is(err, errs.BucketNotEmpty) {
				r.end(string(row.Id)) // a client wrote to the bucket after the listing
			} else {
				return
			}
		}
	}
}

// read fetches the bucket's row through one of three operations, and checks that the result is not
// stale.
func (r *bucketTracker) read(ctx context.Context, g *simGate) error {
	steps, deleted := r.snapshot()
	var row *metapb.BucketRow
	var err error
	switch steps / 2 % 3 {
	case 0:
		row, err = g.objs.Bucket(ctx, ownerAsks(iam.ListBucket, recreatedBucket, ""))
	case 1:
		var page *objects.ListPage
		if page, err = g.objs.List(ctx, ownerAsks(iam.ListBucket, recreatedBucket, ""), &metapb.ListObjectsQuery{Limit: 10}); err == nil {
			row = page.Bucket
		}
	default:
		var obj *objects.Object
		if obj, err = g.objs.Stat(ctx, ownerAsks(iam.GetObject, recreatedBucket, "k"), objects.GetRequest{}); err == nil {
			row = obj.Bucket
		}
	}
	if err != nil && !errs.Is(err, errs.NoSuchBucket) {
		return err
	}
	return r.checkRead(steps, deleted, string(row.GetId()))
}

// writeByRow writes an object whose key begins with the ID of the bucket row that the gateway has
// cached. If that row is stale, the write fails with errs.StaleBucket instead of being authorized
// again.
func writeByRow(ctx context.Context, g *simGate, key string) error {
	ask := ownerAsks(iam.PutObject, recreatedBucket, "")
	now, err := g.objs.Allow(ctx, ask)
	if err != nil {
		return err
	}
	asked := false
	ask.Key = object.Key(fmt.Sprintf("%x/%s", now.Bucket().Id, key))
	ask.Expect = func(string) error {
		if asked {
			return errs.E("writeByRow", errs.StaleBucket, "")
		}
		asked = true
		return nil
	}
	permit, err := objects.Grant(now.Bucket(), ask)
	if err != nil {
		return err
	}
	body := []byte("x")
	_, err = g.objs.Put(ctx, objects.PutRequest{
		Permit: permit, Body: objects.Body{Reader: bytes.NewReader(body), Size: int64(len(body))},
	})
	return err
}
