package payload

import (
	"context"
	"sync/atomic"
	"time"
)

// A blob's MD5 is computed while volumes store the blob. If they take much longer than MD5 does, it
// can begin late at no cost, and then shares SIMD lanes with the uploads that arrive meanwhile.
const (
	hashTimePerMiB = 2 * time.Millisecond // of MD5 in lanes, on a slow core
	hashDelayMax   = 200 * time.Millisecond
)

// placingTime is a moving average of how long large blobs take to reach a quorum.
type placingTime struct{ nanos atomic.Int64 }

// add may lose a concurrent sample, which does not matter for an average.
func (p *placingTime) add(d time.Duration) {
	p.nanos.Store((3*p.nanos.Load() + int64(min(d, 2*hashDelayMax))) / 4)
}

// hashDelay is how late the MD5 of the bytes that a write has in flight can begin, and most likely
// still end before the volumes do. size is that of the body, or -1.
func (w *Write) hashDelay(size int64) time.Duration {
	if most := int64(blobsInFlight * w.blobBytes); size < 0 || size > most {
		size = most
	}
	placing := time.Duration(w.s.placing.nanos.Load())
	return min(max(0, placing*3/4-time.Duration(size)*hashTimePerMiB>>20), hashDelayMax)
}

// placeAndHash returns when a blob is placed and hashed. Until then it counts as in flight (P5).
func (w *Write) placeAndHash(ctx context.Context, a *attempt) {
	b, begin := a.b, time.Now()
	w.place(ctx, a)
	if b.size >= asyncHashChunkMin {
		w.s.placing.add(time.Since(begin))
	}
	b.endHashing()
}

// endHashing waits for the blob's digests, and drops their reference to its memory.
func (b *blob) endHashing() {
	b.awaitHash()
	b.unref()
}
