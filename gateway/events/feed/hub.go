// Package feed reads the change feeds of buckets, for watchers and for the workers that deliver
// changes to notification and replication targets.
//
// A [Hub] wakes the readers of a gateway when their feeds change. Each [Kind] of worker provides a
// [Sender], to which a [Delivery] passes the changes. The Delivery reads ahead of the worker's
// position and sends in lanes, which are queues that run in parallel. All changes of a key share a
// lane, and a lane retries one change until the target has accepted it. The position stays below
// the oldest unfinished change, so after a crash the next holder repeats some changes and skips
// none (I18).
//
// Begin reading at [Hub.Task], and continue with Delivery.run.
package feed

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/gateway/metadata"
	"minikv/internal/telemetry"
	"minikv/proto/metapb"
)

// pollEvery is how often a gateway with subscribers queries which feeds have changed.
const pollEvery = 100 * time.Millisecond

// Config is the configuration of a Hub.
type Config struct {
	Meta  metadata.Store
	Node  string // names this gateway as the holder of workers
	Alone bool   // no other gateway could take a worker over
	// Every is the polling interval of workers, as in worker.Config. Zero means one second.
	Every time.Duration
	Log   *zap.Logger // may be nil
}

// Hub notifies the readers on one gateway when their feeds change. It is safe for concurrent use.
type Hub struct {
	cfg        Config
	buffered   atomic.Int64  // bytes that all workers have read ahead
	subscribed chan struct{} // signaled by Subscribe to wake an idle Run

	mu      sync.Mutex
	readers map[string]map[chan struct{}]bool // by bucket id
	kinds   map[string]*attemptCounts
}

// attemptCounts counts the successful and the failed deliveries of one kind of worker.
type attemptCounts struct{ ok, failed atomic.Uint64 }

// NewHub returns a new Hub. Its subscribers are notified of changes only while Run is running.
func NewHub(cfg Config) *Hub {
	cfg.Every, cfg.Log = cmp.Or(cfg.Every, time.Second), cmp.Or(cfg.Log, zap.NewNop())
	return &Hub{cfg: cfg, subscribed: make(chan struct{}, 1), readers: map[string]map[chan struct{}]bool{}, kinds: map[string]*attemptCounts{}}
}

// Run polls for changed feeds until ctx ends. One query serves all subscribers, and Run sends no
// query while there are none.
func (h *Hub) Run(ctx context.Context) {
	for seen := uint64(0); ctx.Err() == nil; {
		if !h.hasReaders() {
			select {
			case <-h.subscribed:
			case <-ctx.Done():
			}
			continue
		}
		a, err := h.cfg.Meta.Read(ctx, &metapb.Query{Q: &metapb.Query_Feeds{Feeds: &metapb.FeedsQuery{ChangedAfter: seen}}})
		if err == nil { // the metadata client logs outages
			seen = a.Index
			h.wake(a.GetFeeds().GetFeeds())
		}
		sleep(ctx, min(pollEvery, h.cfg.Every), nil)
	}
}

func (h *Hub) hasReaders() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.readers) > 0
}

func (h *Hub) wake(changed []*metapb.FeedState) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range changed {
		for reader := range h.readers[string(s.BucketId)] {
			signal(reader)
		}
	}
}

// Subscribe returns a channel that receives a value after the bucket's feed has changed, and a
// function that ends the subscription.
func (h *Hub) Subscribe(bucket []byte) (_ <-chan struct{}, cancel func()) {
	id, changed := string(bucket), make(chan struct{}, 1)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.readers[id] == nil {
		h.readers[id] = map[chan struct{}]bool{}
	}
	h.readers[id][changed] = true
	signal(h.subscribed)
	return changed, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.readers[id], changed)
		if len(h.readers[id]) == 0 {
			delete(h.readers, id)
		}
	}
}

// Read reads a page of a feed.
func (h *Hub) Read(ctx context.Context, q *metapb.ChangesQuery) (*metapb.ChangesAnswer, error) {
	a, err := h.cfg.Meta.Read(ctx, &metapb.Query{Q: &metapb.Query_Changes{Changes: q}})
	return a.GetChanges(), err
}

// Samples returns the metrics of this gateway's deliveries.
func (h *Hub) Samples() (out []telemetry.Sample) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for kind, n := range h.kinds {
		out = append(out,
			telemetry.WorkerDeliveries.Sample(float64(n.ok.Load()), kind, "ok"),
			telemetry.WorkerDeliveries.Sample(float64(n.failed.Load()), kind, "error"))
	}
	return out
}

// signal sends a value on a channel of capacity 1, unless the channel is already full.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// sleep waits for d, or until ctx ends or early is closed.
func sleep(ctx context.Context, d time.Duration, early <-chan struct{}) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-early:
	case <-ctx.Done():
	}
}
