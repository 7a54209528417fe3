package payload

import (
	"context"
	"sync/atomic"
	"time"
)

// A blob's MD5 is computed while volumes store the blob. If they take much longer than MD5 does,
// hashing can start late at no cost, and can then share SIMD lanes with uploads that arrive in the
// meantime.
const (
	hashTimePerMiB = 2 * time.Millisecond // time for MD5 in SIMD lanes, on a slow core
	hashDelayMax   = 200 * time.Millisecond
)

// placingTime is a moving average of how long large blobs take to reach a quorum.
type placingTime struct{ nanos atomic.Int64 }

// add records a sample. It may lose a concurrent sample, which does not matter for an average.
func (p *placingTime) add(d time.Duration) {
	p.nanos.Store((3*p.nanos.Load() + int64(min(d, 2*hashDelayMax))) / 4)
}

// hashDelay returns how long the MD5 of a write's in-flight blobs can be delayed and most likely
// still finish before the volumes do. size is the length of the body, or -1 if unknown.
func (w *Write) hashDelay(size int64) time.Duration {
	if most := int64(blobsInFlight * w.blobBytes); size < 0 || size > most {
		size = most
	}
	placing := time.Duration(w.s.placing.nanos.Load())
	return min(max(0, placing*3/4-time.Duration(size)*hashTimePerMiB>>20), hashDelayMax)
}

// placeAndHash returns when a blob is both placed on a quorum and hashed. Until then, the blob
// counts as in flight (P5).
func (w *Write) placeAndHash(ctx context.Context, a *attempt) {
	b, begin := a.b, time.Now()
	if b.size >= asyncHashChunkMin {
		w.s.inFlightBytes.Add(int64(b.size))
		defer w.s.inFlightBytes.Add(-int64(b.size))
	}
	w.place(ctx, a)
	if b.size >= asyncHashChunkMin {
		w.s.placing.add(time.Since(begin))
	}
	b.endHashing()
}

// endHashing waits until the blob is hashed, and drops the reference that hashing holds.
func (b *blob) endHashing() {
	b.awaitHash()
	b.unref()
}
