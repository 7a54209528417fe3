package gateway

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/proto/metapb"
)

// changeBucket replaces a bucket's row without this gateway noticing, as another gateway would. A
// nil row deletes the bucket.
func (f *fakeStore) changeBucket(name string, row *metapb.BucketRow) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.buckets, name)
	if row != nil {
		f.buckets[name] = row
	}
}

// A PUT may use a cached bucket row, but the commit verifies it. So the PUT sees the current state
// of a bucket that another gateway has deleted, recreated or given to another owner.
func TestPutDetectsStaleCachedBucket(t *testing.T) {
	f := newTestGateway(t)
	put := func(status int, code string) { t.Helper(); f.expect(status, code, "PUT", "/bkt/k", []byte("x")) }
	f.expect(200, "", "PUT", "/bkt", nil)
	put(200, "")

	f.store.changeBucket("bkt", &metapb.BucketRow{Id: []byte("again"), Name: "bkt", Owner: "alice-id"})
	put(200, "")
	require.Contains(t, f.store.rows, "again/k", "written to the new bucket")

	f.store.changeBucket("bkt", nil)
	put(404, "NoSuchBucket")

	f.store.changeBucket("bkt", &metapb.BucketRow{Id: []byte("bobs"), Name: "bkt", Owner: "bob-id"})
	put(403, "AccessDenied")
	f.want(f.doBob("PUT", "/bkt/k", []byte("x")), 200, "") // a stale row with alice as the owner must not deny bob
	f.store.changeBucket("bkt", &metapb.BucketRow{Id: []byte("alices"), Name: "bkt", Owner: "alice-id"})
	f.want(f.doBob("PUT", "/bkt/k", []byte("x")), 403, "AccessDenied")
	put(200, "")
}

// A PUT does not read the bucket's row again if the row was read recently.
func TestPutUsesCachedBucket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newPipeGateway(t)
		f.expect(200, "", "PUT", "/bkt", nil)
		time.Sleep(time.Millisecond) // the cache ignores a row from the instant of a change
		f.expect(200, "", "PUT", "/bkt/k", []byte("x"))
		synctest.Wait()
		before := f.store.reads.Load()
		f.expect(200, "", "PUT", "/bkt/k", []byte("x"))
		require.Equal(t, before, f.store.reads.Load())
	})
}
