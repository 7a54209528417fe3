package monitor

import (
	"cmp"
	"context"
	"crypto/rand"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/internal/throttle"
)

// topNamesMax limits the rows of each table that a gateway collects for a top, because clients
// choose the bucket names. Requests with further names are counted under topOthers.
const (
	topNamesMax = 500
	topOthers   = "(others)"
)

// topTimeout is the longest that an unresponsive gateway can delay an update.
const topTimeout = 3 * time.Second

// topQuery reads and resets the counts that a gateway has collected for a top. The first query with
// a new ID starts the counting.
type topQuery struct {
	ID     string `json:"id"`
	Viewer string `json:"viewer,omitempty"`
	ops.TopRequest
}

// topCounts holds the request counts of one gateway for one interval.
type topCounts struct {
	Seconds      float64             `json:"seconds"` // length of the interval; 0 if counting has just begun
	Total        group               `json:"total"`
	Operations   groups              `json:"operations"`
	Buckets      groups              `json:"buckets"`
	Callers      groups              `json:"callers"`
	RunningCount int                 `json:"running_count"`
	Running      []ops.TracedRequest `json:"running"`
}

func newTopCounts() *topCounts {
	return &topCounts{Operations: groups{}, Buckets: groups{}, Callers: groups{}}
}

type group struct {
	Latency  histogram            `json:"latency"`
	Counters [counterCount]uint64 `json:"counters"`
}

func (g *group) add(e *Ended) {
	g.Latency[bucketOf(e.Took)]++
	g.Counters[bytesIn] += uint64(max(e.In, 0))
	g.Counters[bytesOut] += uint64(max(e.Out, 0))
	if e.Status >= http.StatusInternalServerError {
		g.Counters[serverErrors]++
	} else if e.Status >= http.StatusBadRequest {
		g.Counters[clientErrors]++
	}
}

type groups map[string]*group

func (all groups) add(name string, e *Ended) {
	if all[name] == nil && len(all) >= topNamesMax {
		name = topOthers
	}
	if all[name] == nil {
		all[name] = new(group)
	}
	all[name].add(e)
}

type topWatcher struct {
	query  topQuery
	mu     sync.Mutex
	since  time.Time
	counts *topCounts
}

func (w *topWatcher) add(node string, e *Ended) {
	if e.Probe || e.Stream {
		return
	}
	t := e.traced(node, w.query.Viewer)
	if !matches(&w.query.RequestFilter, t) {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.counts.Total.add(e)
	w.counts.Operations.add(t.Operation, e)
	w.counts.Callers.add(cmp.Or(t.Caller, "(not authenticated)"), e)
	if t.Bucket != "" {
		w.counts.Buckets.add(t.Bucket, e)
	}
}

func (w *topWatcher) take() *topCounts {
	w.mu.Lock()
	defer w.mu.Unlock()
	c, now := w.counts, time.Now()
	c.Seconds = now.Sub(w.since).Seconds()
	w.counts, w.since = newTopCounts(), now
	return c
}

var callTop = newNodeCall("top", func(m *Monitor, _ context.Context, q *topQuery) (*topCounts, error) {
	fresh := &watcher{id: q.ID, top: &topWatcher{query: *q, since: time.Now(), counts: newTopCounts()}}
	w, _, err := m.Requests.watch(fresh, watchLease+time.Duration(q.IntervalSeconds)*time.Second)
	if err != nil {
		return nil, err
	}
	if w.top == nil {
		return nil, errs.E(ops.Top.Name, errs.Invalid, "the ID belongs to another stream")
	}
	c := newTopCounts()
	if w != fresh {
		c = w.top.take()
	}
	for _, e := range m.Requests.runningNow() {
		if t := e.traced(m.Node, q.Viewer); matches(&q.RequestFilter, t) {
			c.RunningCount++
			if len(c.Running) < q.Rows {
				c.Running = append(c.Running, *t)
			}
		}
	}
	return c, nil
})

func (o *operations) top(ctx context.Context, q *ops.TopRequest, send ops.Progress) (*ops.None, error) {
	which := selection{node: q.Node, gateways: true}
	nodes, err := o.selectNodes(ctx, ops.Top.Name, which)
	if err != nil {
		return nil, err
	}
	query := &topQuery{ID: rand.Text(), Viewer: ops.Viewer(ctx), TopRequest: *q}
	query.IntervalSeconds = cmp.Or(q.IntervalSeconds, 1)
	query.Rows = cmp.Or(q.Rows, 10)
	var current atomic.Pointer[[]string]
	current.Store(&nodes)
	defer func() { o.unwatch(ctx, *current.Load(), query.ID) }()

	ctx, cancel := context.WithCancel(ctx)
	var listing sync.WaitGroup
	defer listing.Wait()
	defer cancel()
	// The list of nodes is refreshed in the background, because without a leader that takes longer
	// than an interval.
	listing.Go(func() {
		for q.Node == "" && throttle.Sleep(ctx, peersMaxAge) == nil {
			names := which.filter(o.peers(ctx, peersMaxAge))
			if ctx.Err() == nil {
				current.Store(&names)
			}
		}
	})
	read := func() *ops.TopEvent {
		ctx, cancel := context.WithTimeout(ctx, topTimeout)
		defer cancel()
		replies, missing := callTop.askEach(ctx, o, *current.Load(), query)
		return topEvent(replies, missing, query.Rows)
	}

	read() // starts the counting; a failure is reported in the first event
	tick := time.NewTicker(time.Duration(query.IntervalSeconds) * time.Second)
	defer tick.Stop()
	endless := q.Count == 0 && q.Follow
	for sent := 0; endless || sent < max(q.Count, 1); sent++ {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		ev := read()
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if err := send(ev); err != nil {
			return nil, err
		}
	}
	return new(ops.None), nil
}

// topEvent combines the counts of all gateways.
func topEvent(replies []reply[topCounts], missing []ops.MissingNode, rows int) *ops.TopEvent {
	ev := &ops.TopEvent{Time: time.Now(), Running: []ops.TracedRequest{}, Missing: missing}
	var total topSum
	operations := topTable{}
	buckets := topTable{}
	callers := topTable{}
	nodes := topTable{}
	for _, r := range replies {
		c := r.answer
		ev.RunningCount += c.RunningCount
		ev.Running = append(ev.Running, c.Running...)
		if c.Seconds <= 0 {
			ev.Missing = append(ev.Missing, ops.MissingNode{Node: r.node, Reason: "it has only just begun to count"})
			continue
		}
		total.add(&c.Total, c.Seconds)
		operations.add(c.Operations, c.Seconds)
		buckets.add(c.Buckets, c.Seconds)
		callers.add(c.Callers, c.Seconds)
		nodes.add(groups{r.node: &c.Total}, c.Seconds)
	}
	slices.SortFunc(ev.Running, func(a, b ops.TracedRequest) int { return cmp.Compare(b.DurationMs, a.DurationMs) })
	ev.Running = ev.Running[:min(len(ev.Running), rows)]
	ev.Total = total.row("total")
	ev.Operations = operations.rows(rows)
	ev.Buckets = buckets.rows(rows)
	ev.Callers = callers.rows(rows)
	ev.Nodes = nodes.rows(rows)
	return ev
}

// topSum adds up one row of a top across gateways. It sums rates instead of counts, because the
// gateways' intervals differ slightly.
type topSum struct {
	latency histogram
	rate    float64
	rates   [counterCount]float64
}

func (s *topSum) add(g *group, seconds float64) {
	s.latency.add(&g.Latency)
	s.rate += float64(g.Latency.count()) / seconds
	for i, n := range g.Counters {
		s.rates[i] += float64(n) / seconds
	}
}

func (s *topSum) row(name string) ops.TopRow {
	return ops.TopRow{
		Name: name, Requests: s.latency.count(), Rate: round(s.rate),
		ClientErrors: round(s.rates[clientErrors]), ServerErrors: round(s.rates[serverErrors]),
		BytesIn: round(s.rates[bytesIn]), BytesOut: round(s.rates[bytesOut]),
		P50Ms: s.latency.quantile(0.5), P99Ms: s.latency.quantile(0.99),
	}
}

type topTable map[string]*topSum

func (t topTable) add(all groups, seconds float64) {
	for name, g := range all {
		if t[name] == nil {
			t[name] = new(topSum)
		}
		t[name].add(g, seconds)
	}
}

// rows returns the rows with the most requests, limited to the given number.
func (t topTable) rows(most int) []ops.TopRow {
	rows := []ops.TopRow{}
	for name, sum := range t {
		rows = append(rows, sum.row(name))
	}
	slices.SortFunc(rows, func(a, b ops.TopRow) int {
		return cmp.Or(cmp.Compare(b.Requests, a.Requests), strings.Compare(a.Name, b.Name))
	})
	return rows[:min(len(rows), most)]
}
