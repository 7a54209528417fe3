package monitor

import (
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"sync"
	"time"

	"minikv/internal/errs"
	"minikv/internal/ops"
)

// watchLease is how long a gateway keeps collecting requests for a stream that has stopped polling.
const watchLease = 15 * time.Second

// traceQuery reads the requests that a gateway has collected for a trace. The first query with a
// new ID starts the collection.
type traceQuery struct {
	ID     string `json:"id"`
	Viewer string `json:"viewer,omitempty"`
	ops.TraceRequest
}

// line returns the trace record of a request, or nil if the query's filters exclude it.
func (q *traceQuery) line(node string, e *Ended) *ops.TracedRequest {
	switch {
	case e.Probe && !q.Probes, q.Errors && !e.failed():
		return nil
	case milliseconds(e.Took) < q.SlowerMs, q.SlowerMs > 0 && e.Stream: // a stream never counts as slow
		return nil
	}
	if t := e.traced(node, q.Viewer); matches(&q.RequestFilter, t) {
		return t
	}
	return nil
}

type traceWatcher struct {
	query traceQuery
	mu    sync.Mutex
	queue batch
}

func (w *traceWatcher) add(node string, e *Ended) {
	if t := w.query.line(node, e); t != nil {
		l := newLine(e.Start.Add(e.Took), ops.TraceEvent{Request: t})
		w.mu.Lock()
		w.queue.add(l)
		w.mu.Unlock()
	}
}

var callTrace = newNodeCall("trace", func(m *Monitor, _ context.Context, q *traceQuery) (*batch, error) {
	fresh := &watcher{id: q.ID, trace: &traceWatcher{query: *q}}
	w, recent, err := m.Requests.watch(fresh, watchLease)
	if err != nil {
		return nil, err
	}
	if w.trace == nil {
		return nil, errs.E(ops.Trace.Name, errs.Invalid, "the ID belongs to another stream")
	}
	b := new(batch)
	if w != fresh {
		w.trace.mu.Lock()
		defer w.trace.mu.Unlock()
		*b, w.trace.queue = w.trace.queue, batch{}
		return b, nil
	}
	for i := range recent {
		if t := q.line(m.Node, &recent[i]); t != nil && !q.NoRecent {
			t.Recent = true
			b.add(newLine(recent[i].Start.Add(recent[i].Took), ops.TraceEvent{Request: t}))
		}
	}
	return b, nil
})

var callUnwatch = newNodeCall("unwatch", func(m *Monitor, _ context.Context, id *string) (*ops.None, error) {
	m.Requests.unwatch(*id)
	return new(ops.None), nil
})

// unwatch tells the gateways to stop collecting for a stream. A gateway that misses the call stops
// when the lease expires.
func (o *operations) unwatch(ctx context.Context, nodes []string, id string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 500*time.Millisecond)
	defer cancel()
	callUnwatch.askEach(ctx, o, nodes, &id)
}

func (o *operations) trace(ctx context.Context, q *ops.TraceRequest, send ops.Progress) (*ops.None, error) {
	which := selection{node: q.Node, gateways: true}
	nodes, err := o.selectNodes(ctx, ops.Trace.Name, which)
	if err != nil {
		return nil, err
	}
	query := traceQuery{ID: rand.Text(), Viewer: ops.Viewer(ctx), TraceRequest: *q}
	s := &stream{o: o, selection: which, follow: q.Follow, keep: recentMax}
	s.read = func(ctx context.Context, node string, before *batch) (*batch, error) {
		next := query
		// Only the first poll gets the recent requests, even if the gateway has restarted since and
		// treats the trace as new.
		next.NoRecent = next.NoRecent || before != nil
		return callTrace.ask(ctx, o, node, &next)
	}
	err = s.run(ctx, nodes, send)
	o.unwatch(ctx, slices.Collect(maps.Keys(s.feeds)), query.ID)
	return new(ops.None), err
}
