package objects

import (
	"context"
	"sync"
	"time"

	"minikv/internal/object"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// These constants limit the bucket cache.
const (
	// bucketCacheTTL is also the longest delay until a gateway's writes see a changed bucket setting.
	bucketCacheTTL = time.Second
	bucketCacheMax = 1024 // the number of rows
	// bucketRefreshAge is the age from which a write has a row read again in the background.
	bucketRefreshAge = bucketCacheTTL / 2
)

// bucketCache holds recently read bucket rows, which save a PUT or DELETE its metadata read.
type bucketCache struct {
	mu   sync.RWMutex
	rows map[object.Bucket]cachedBucket

	refreshing sync.WaitGroup
}

type cachedBucket struct {
	row *metapb.BucketRow
	at  time.Time // when the query for the row was sent
	// refresh says that the query was slow, and that no refresh of this row has begun.
	refresh bool
}

// put caches a bucket row whose query was sent at the time asked. The row's age counts from then,
// because a slow response may not reflect later changes.
func (r *bucketCache) put(name object.Bucket, row *metapb.BucketRow, asked time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.rows == nil || len(r.rows) >= bucketCacheMax {
		r.rows = make(map[object.Bucket]cachedBucket)
	}
	if kept := r.rows[name]; kept.row == nil || asked.After(kept.at) {
		r.rows[name] = cachedBucket{row: row, at: asked, refresh: time.Since(asked) >= throttle.SlowFrom}
	}
}

// get returns a row that is younger than bucketCacheTTL, or nil. The row may be stale, so only
// writes may be authorized with it: their command names the bucket's ID and revision, and the
// coordinator refuses it if those have changed.
func (r *bucketCache) get(name object.Bucket) *metapb.BucketRow {
	r.mu.RLock()
	kept := r.rows[name]
	r.mu.RUnlock()
	if kept.row != nil && time.Since(kept.at) < bucketCacheTTL {
		return kept.row
	}
	return nil
}

// claimRefresh reports whether the caller should read the row of a bucket again. It returns true at
// most once for each cached row.
func (r *bucketCache) claimRefresh(name object.Bucket) bool {
	r.mu.RLock()
	kept := r.rows[name]
	r.mu.RUnlock()
	if !kept.refresh || time.Since(kept.at) < bucketRefreshAge {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.rows[name] != kept {
		return false
	}
	kept.refresh = false
	r.rows[name] = kept
	return true
}

// cachedBucket returns a bucket's row from the cache, or nil. If the leader is far, it has the row
// read again before it expires, so that no write of a steady client waits for that.
func (o *Objects) cachedBucket(name object.Bucket) *metapb.BucketRow {
	row := o.buckets.get(name)
	if row == nil || !o.buckets.claimRefresh(name) {
		return row
	}
	o.buckets.refreshing.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), bucketCacheTTL)
		defer cancel()
		_, _ = o.bucket(ctx, name) // after a failure the row expires, and the next write gets the error
	})
	return row
}
