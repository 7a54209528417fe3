package monitor

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"minikv/internal/errs"
)

const (
	recentMax   = 200 // failed or slow requests kept in memory
	streamsMax  = 16  // live streams that clients may have open on one node
	watchersMax = 64  // traces and tops, from all nodes, for which one gateway collects
)

// Requests observes the requests of one node. It counts them for the history, remembers recent
// failed and slow ones, and passes them to running traces and tops. It is safe for concurrent use.
type Requests struct {
	node string

	counters [counterCount]atomic.Uint64
	latency  [classCount][latencyBuckets]atomic.Uint64
	idle     idleMeter

	buckets, accounts traffic

	runningMu sync.Mutex
	running   Running // sentinel of the circular list of running requests, oldest first

	mu          sync.Mutex // guards recent, and changes of watchers
	recent      [recentMax]Ended
	recentCount int // total number of requests ever added to recent
	watchers    atomic.Pointer[[]*watcher]

	streams  atomic.Int32
	closing  context.Context
	shutdown context.CancelFunc
}

// NewRequests returns the observer for the node with this name.
func NewRequests(node string) *Requests {
	r := &Requests{node: node}
	r.running.prev, r.running.next = &r.running, &r.running
	r.watchers.Store(new([]*watcher))
	r.closing, r.shutdown = context.WithCancel(context.Background())
	return r
}

// Running is a request in progress. The caller embeds it in its own request state, so tracking a
// request allocates nothing.
type Running struct {
	Origin     // must not change after Begin
	prev, next *Running
	subject    Subject
	described  atomic.Bool // subject is set and no longer changes
}

// Describe sets the request's subject, and makes it visible to other goroutines. Only the first
// call has an effect.
func (r *Running) Describe(s Subject) {
	if !r.described.Load() {
		r.subject = s
		r.described.Store(true)
	}
}

// Begin registers a running request. The caller must call End when it finishes.
func (r *Requests) Begin(request *Running) {
	r.runningMu.Lock()
	request.prev, request.next = r.running.prev, &r.running
	request.prev.next, r.running.prev = request, request
	r.runningMu.Unlock()
}

// End unregisters a request and records its outcome. It does not retain e.
func (r *Requests) End(request *Running, e *Ended) {
	r.runningMu.Lock()
	request.prev.next, request.next.prev = request.next, request.prev
	r.runningMu.Unlock()

	if e.Storage && !e.Probe && !e.Stream {
		r.count(e)
		r.countTraffic(e)
	}
	var watchers []*watcher
	slow := e.Took >= slowThreshold && !e.Stream
	if !e.Probe && (e.failed() || slow) {
		// The watchers are loaded under the lock, so that a trace that begins concurrently sees the
		// request exactly once: either among the recent requests or live.
		r.mu.Lock()
		r.recent[r.recentCount%recentMax] = *e
		r.recentCount++
		watchers = *r.watchers.Load()
		r.mu.Unlock()
	} else {
		watchers = *r.watchers.Load()
	}
	for _, w := range watchers {
		if w.trace != nil {
			w.trace.add(r.node, e)
		} else {
			w.top.add(r.node, e)
		}
	}
}

// The classes of requests in the history.
const (
	classGet = iota
	classPut
	classList
	classOther
	classCount
)

func classOf(operation string) int {
	switch operation {
	case "GetObject", "HeadObject", "get", "head":
		return classGet
	case "PutObject", "PostObject", "CopyObject", "UploadPart", "UploadPartCopy", "put":
		return classPut
	}
	if operation == "range" || strings.HasPrefix(operation, "List") {
		return classList
	}
	return classOther
}

func (r *Requests) count(e *Ended) {
	r.idle.busy.Add(int64(e.Took))
	r.latency[classOf(e.Operation)][bucketOf(e.Took)].Add(1)
	if e.Status >= http.StatusInternalServerError {
		r.counters[serverErrors].Add(1)
	} else if e.Status >= http.StatusBadRequest {
		r.counters[clientErrors].Add(1)
	}
	if e.In > 0 {
		r.counters[bytesIn].Add(uint64(e.In))
	}
	if e.Out > 0 {
		r.counters[bytesOut].Add(uint64(e.Out))
	}
}

// moveCounts stores the counts since the last call in a sample, and resets them.
func (r *Requests) moveCounts(s *sample) {
	for i := range r.counters {
		s.counters[i] = r.counters[i].Swap(0)
	}
	for class := range r.latency {
		for i := range r.latency[class] {
			s.latency[class][i] = r.latency[class][i].Swap(0)
		}
	}
}

// runningNow returns the running requests, oldest first, without probes and streams.
func (r *Requests) runningNow() (all []Ended) {
	r.runningMu.Lock()
	defer r.runningMu.Unlock()
	for p := r.running.next; p != &r.running; p = p.next {
		e := Ended{Origin: p.Origin, Took: time.Since(p.Start)}
		if p.described.Load() {
			e.Subject = p.subject
		}
		if !e.Probe && !e.Stream {
			all = append(all, e)
		}
	}
	return all
}

// watcher collects requests for one trace or top. It is removed unless it is read again before its
// lease expires, so that it does not outlive a reading node that crashes.
type watcher struct {
	id    string
	lease *time.Timer
	trace *traceWatcher // exactly one of trace and top is set
	top   *topWatcher
}

// watch renews the lease of the watcher with w's ID and returns that watcher. If there is none, it
// adds w, and also returns the recent failed and slow requests, oldest first.
func (r *Requests) watch(w *watcher, lease time.Duration) (_ *watcher, recent []Ended, _ error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := *r.watchers.Load()
	if i := slices.IndexFunc(all, func(x *watcher) bool { return x.id == w.id }); i >= 0 {
		all[i].lease.Reset(lease)
		return all[i], nil, nil
	}
	if len(all) >= watchersMax {
		return nil, nil, errs.E("monitor", errs.SlowDown, "it already feeds %d live streams", watchersMax)
	}
	w.lease = time.AfterFunc(lease, func() { r.unwatch(w.id) })
	all = append(slices.Clone(all), w)
	r.watchers.Store(&all)
	for i := max(0, r.recentCount-recentMax); i < r.recentCount; i++ {
		recent = append(recent, r.recent[i%recentMax])
	}
	return w, recent, nil
}

func (r *Requests) unwatch(id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := *r.watchers.Load()
	if i := slices.IndexFunc(all, func(w *watcher) bool { return w.id == id }); i >= 0 {
		all[i].lease.Stop()
		all = slices.Concat(all[:i], all[i+1:])
		r.watchers.Store(&all)
	}
}

// OpenStream admits a client's live stream, or returns errs.SlowDown if too many are open. The
// returned context is canceled with ctx or by EndStreams. The caller must call end, and pass the
// reason if it ends the stream early.
func (r *Requests) OpenStream(ctx context.Context) (stream context.Context, end context.CancelCauseFunc, err error) {
	if r.streams.Add(1) > streamsMax {
		r.streams.Add(-1)
		return nil, nil, errs.E("stream", errs.SlowDown, "this node already serves %d live streams; close one, or use another node", streamsMax)
	}
	stream, cancel := context.WithCancelCause(ctx)
	unhook := context.AfterFunc(r.closing, func() { cancel(errs.E("stream", errs.Unavailable, "the node %s is shutting down", r.node)) })
	context.AfterFunc(stream, func() { unhook(); r.streams.Add(-1) })
	return stream, cancel, nil
}

// EndStreams cancels all current and future live streams, so that they do not delay a shutdown.
func (r *Requests) EndStreams() { r.shutdown() }
