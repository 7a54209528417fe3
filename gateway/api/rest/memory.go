package rest

import (
	"context"
	"io"
	"net/http"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"minikv/gateway/payload"
	"minikv/gateway/server/request"
	"minikv/internal/errs"
	"minikv/internal/memlimit"
)

// memoryWait is how long a batch or a response waits for memory before the request fails with 503
// SlowDown.
const memoryWait = 30 * time.Second

// memoryLimits has the limits of the requests that the server holds in memory as a whole. They are
// the constants of the same names, reduced for the memory limit of the process.
type memoryLimits struct {
	batchBodyMax, zipMemoryMax      int64
	batchGetBytesMax, rangeBytesMax uint64

	archives  *semaphore.Weighted // bytes of memory for the directories of zip archives
	batches   memoryBudget        // for decoded batches
	rows      memoryBudget        // for the rows of batches; acquired after batches
	responses memoryBudget        // for the values in responses; acquired after rows
}

func newMemoryLimits() memoryLimits {
	// A request takes up to responseCopies times the size of its values, which stays below half of the
	// process's limit.
	values := func(bytes int64) int64 { return max(memlimit.Cap(bytes, 12), 2*rangeValueMax) }
	zip := memlimit.Cap(zipMemoryMax, 8)
	return memoryLimits{
		batchBodyMax: values(batchBodyMax), batchGetBytesMax: uint64(values(batchGetBytesMax)), rangeBytesMax: uint64(values(rangeBytesMax)),
		zipMemoryMax: zip, archives: semaphore.NewWeighted(2 * zip),
		batches: newMemoryBudget(batchMemoryMax), rows: newMemoryBudget(rowMemoryMax), responses: newMemoryBudget(responseMemoryMax),
	}
}

// memoryBudget is a number of bytes that concurrent requests share.
type memoryBudget struct {
	size int64
	free *semaphore.Weighted
}

func newMemoryBudget(bytes int64) memoryBudget {
	size := memlimit.Cap(bytes, 8)
	return memoryBudget{size, semaphore.NewWeighted(size)}
}

// acquire takes n bytes, or the whole budget if that is smaller. It returns errs.SlowDown if they
// do not become available within memoryWait.
func (b memoryBudget) acquire(ctx context.Context, op string, n int64) (release func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, memoryWait)
	defer cancel()
	n = min(n, b.size)
	if err := b.free.Acquire(ctx, n); err != nil {
		return nil, errs.WrapKind(op, errs.SlowDown, err)
	}
	return func() { b.free.Release(n) }, nil
}

// Buffers of these sizes are reused for the responses to batches. Smaller ones are cheap, and
// larger ones would keep too much memory until the garbage collector empties the pool.
const (
	pooledBytesMin = 64 << 10
	pooledBytesMax = 2 << 20
)

var responsePool sync.Pool // of *[]byte

// responseBuffer returns an empty buffer with room for size bytes. It has at most twice that, so
// that the memory which the request has reserved covers it.
func responseBuffer(size int) []byte {
	if size < pooledBytesMin || size > pooledBytesMax {
		return make([]byte, 0, size)
	}
	if b, ok := responsePool.Get().(*[]byte); ok && size <= cap(*b) && cap(*b) <= 2*size {
		return (*b)[:0]
	}
	return make([]byte, 0, size)
}

// recycleResponse keeps b for a later call of responseBuffer.
func recycleResponse(b []byte) {
	if pooledBytesMin <= cap(b) && cap(b) <= pooledBytesMax {
		responsePool.Put(&b)
	}
}

// readJSON reads a JSON body of at most limit bytes. It reserves the memory for decoding it, and
// workBytes for handling the request.
func (c *call) readJSON(limit, workBytes int64) ([]byte, error) {
	body, err := c.ReadWhole(http.MaxBytesReader(c.w, io.NopCloser(c.body), limit), limit, workBytes)
	if err != nil {
		return nil, err
	}
	return body, request.CheckElements(body)
}

// holdListing reserves memory for a listing of at most the given number of entries, and waits if
// none is free. A client that stops reading the response loses the reservation like a stalled
// download.
func (c *call) holdListing(entries uint32) (release func(), err error) {
	n := payload.ListingBytes(int(entries))
	if n == 0 {
		return func() {}, nil
	}
	if c.w.held, err = c.s.cfg.Store.Hold(c.ctx(), c.Account.ID(), c.w.interrupt, n); err != nil {
		return nil, err
	}
	return c.w.held.Release, nil
}
