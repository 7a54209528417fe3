package objects

import (
	"sync"
	"time"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

// These constants limit the bucket cache.
const (
	// bucketCacheTTL is also the longest delay until a gateway's writes see a changed bucket setting.
	bucketCacheTTL = time.Second
	bucketCacheMax = 1024 // the number of rows
)

// bucketCache holds recently read bucket rows, which save a PUT its metadata read.
type bucketCache struct {
	mu   sync.RWMutex
	rows map[object.Bucket]cachedBucket
}

type cachedBucket struct {
	row *metapb.BucketRow
	at  time.Time // when the query for the row was sent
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
		r.rows[name] = cachedBucket{row, asked}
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
