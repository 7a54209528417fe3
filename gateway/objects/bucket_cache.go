package objects

import (
	"sync"
	"time"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Bounds of what is remembered of buckets.
const (
	bucketCacheTTL = time.Second // a quota or setting that a gateway looks at before it writes takes effect within this time
	bucketCacheMax = 1024        // rows
)

// bucketCache is the bucket rows that were read a moment ago.
type bucketCache struct {
	mu   sync.Mutex
	rows map[object.Bucket]cachedBucket
}

type cachedBucket struct {
	row *metapb.BucketRow
	at  time.Time // when it was asked for
}

// put remembers a row that was asked for at a time: how it was afterwards, its answer does not
// say, however late it came.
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

// get is a row that was asked for at most a second ago; nil if there is none. It is good for writes
// only: their decision names the bucket as it was, and finds out that it is another now.
func (r *bucketCache) get(name object.Bucket) *metapb.BucketRow {
	r.mu.Lock()
	defer r.mu.Unlock()
	if kept := r.rows[name]; kept.row != nil && time.Since(kept.at) < bucketCacheTTL {
		return kept.row
	}
	return nil
}
