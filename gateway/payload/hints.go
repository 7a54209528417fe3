package payload

import (
	"context"
	"slices"
	"sync"
	"time"

	"minikv/internal/object"
)

// Limits for commit and abort hints. While hintsMax hints are queued, further ones are dropped.
// That is safe, because a lost hint leaves a blob prepared, and the volume still keeps and serves
// it.
const (
	hintsMax    = 1 << 16
	hintsLinger = 200 * time.Millisecond // each flush costs a call and a write on every volume
	hintsBatch  = 4096                   // maximum number of blob ids in one call
)

// hintSender sends commit and abort hints to volumes, asynchronously and in batches. It runs one
// goroutine, which close stops.
type hintSender struct {
	volume  func(uint32) (Volume, bool)
	timeout time.Duration
	wake    chan struct{}
	quit    chan struct{}
	done    chan struct{}

	mu      sync.Mutex
	waiting int
	queues  map[uint32]*hintQueue
}

// hintQueue holds the unsent hints for one volume.
type hintQueue struct {
	commits, aborts []object.BlobID
}

func newHintSender(volume func(uint32) (Volume, bool), timeout time.Duration) *hintSender {
	h := &hintSender{
		volume: volume, timeout: timeout, queues: map[uint32]*hintQueue{},
		wake: make(chan struct{}, 1), quit: make(chan struct{}), done: make(chan struct{}),
	}
	go h.run()
	return h
}

// add queues a hint, or drops it if the queue is full.
func (h *hintSender) add(volume uint32, id object.BlobID, abort bool) {
	h.mu.Lock()
	if h.waiting >= hintsMax {
		h.mu.Unlock()
		return
	}
	q := h.queues[volume]
	if q == nil {
		q = &hintQueue{}
		h.queues[volume] = q
	}
	if abort {
		q.aborts = append(q.aborts, id)
	} else {
		q.commits = append(q.commits, id)
	}
	h.waiting++
	h.mu.Unlock()
	select {
	case h.wake <- struct{}{}:
	default:
	}
}

func (h *hintSender) run() {
	defer close(h.done)
	t := time.NewTimer(0)
	defer t.Stop()
	for {
		select {
		case <-h.wake:
		case <-h.quit:
			h.flush()
			return
		}
		t.Reset(hintsLinger)
		select {
		case <-t.C:
		case <-h.quit:
		}
		h.flush()
	}
}

// flush sends all queued hints, to all volumes concurrently, and returns when each volume has
// responded or timed out.
func (h *hintSender) flush() {
	h.mu.Lock()
	queues := h.queues
	h.queues, h.waiting = make(map[uint32]*hintQueue, len(queues)), 0
	h.mu.Unlock()
	var wg sync.WaitGroup
	for number, q := range queues {
		if v, ok := h.volume(number); ok {
			wg.Go(func() { h.send(v, q) })
		}
	}
	wg.Wait()
}

// send delivers the hints in q to one volume. It ignores errors, because losing a hint is harmless.
func (h *hintSender) send(v Volume, q *hintQueue) {
	ctx, cancel := context.WithTimeout(context.Background(), h.timeout)
	defer cancel()
	_, _ = callOrAbandon(ctx, func() error {
		for ids := range slices.Chunk(q.commits, hintsBatch) {
			_ = v.Commit(ctx, ids...)
		}
		for ids := range slices.Chunk(q.aborts, hintsBatch) {
			_ = v.Abort(ctx, ids...)
		}
		return nil
	})
}

// close sends the queued hints and stops the goroutine.
func (h *hintSender) close() {
	close(h.quit)
	<-h.done
}
