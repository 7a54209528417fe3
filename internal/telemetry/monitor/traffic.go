package monitor

import (
	"maps"
	"strings"
	"sync"
	"time"

	"minikv/internal/telemetry"
)

const (
	// trafficNamesMax limits the buckets, and the accounts, that have time series of their own.
	trafficNamesMax = 500
	// trafficIdleMin is the time without requests after which a name gives its place to a new one.
	trafficIdleMin = time.Hour
	trafficOthers  = "(other)"
)

// traffic counts requests and bytes by bucket, or by account.
type traffic struct {
	mu     sync.Mutex
	byID   map[string]*trafficRow
	others trafficRow
	swept  time.Time
}

type trafficRow struct {
	name              string
	requests, in, out int64
	last              time.Time
}

func (t *traffic) count(id, name string, e *Ended) {
	t.mu.Lock()
	defer t.mu.Unlock()
	row := t.byID[id]
	if row == nil {
		row = t.add(id, name, e.Start)
	}
	row.requests++
	row.in += max(e.In, 0)
	row.out += max(e.Out, 0)
	row.last = e.Start
}

// add returns the row in which to count an ID that has none.
func (t *traffic) add(id, name string, now time.Time) *trafficRow {
	if len(t.byID) == trafficNamesMax && now.Sub(t.swept) > time.Minute {
		maps.DeleteFunc(t.byID, func(_ string, row *trafficRow) bool { return now.Sub(row.last) > trafficIdleMin })
		t.swept = now
	}
	if len(t.byID) == trafficNamesMax {
		return &t.others
	}
	if t.byID == nil {
		t.byID = map[string]*trafficRow{}
	}
	row := &trafficRow{name: strings.Clone(name)} // The copies do not keep the request's memory.
	t.byID[strings.Clone(id)] = row
	return row
}

// rows returns a copy of the rows by ID.
func (t *traffic) rows() map[string]trafficRow {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := make(map[string]trafficRow, len(t.byID)+1)
	for id, row := range t.byID {
		all[id] = *row
	}
	if rest := t.others; rest.requests > 0 {
		rest.name = trafficOthers
		all[trafficOthers] = rest
	}
	return all
}

func (r *Requests) countTraffic(e *Ended) {
	if e.BucketExists && e.Bucket != "" {
		r.buckets.count(e.Bucket, "", e)
	}
	if e.AccountID != "" {
		r.accounts.count(e.AccountID, e.AccountName, e)
	}
}

// Samples returns the requests and bytes of each bucket and account.
func (r *Requests) Samples() (out []telemetry.Sample) {
	for bucket, row := range r.buckets.rows() {
		out = append(out,
			telemetry.BucketRequests.Sample(float64(row.requests), bucket),
			telemetry.BucketTraffic.Sample(float64(row.in), bucket, "in"),
			telemetry.BucketTraffic.Sample(float64(row.out), bucket, "out"))
	}
	for id, row := range r.accounts.rows() {
		out = append(out,
			telemetry.AccountRequests.Sample(float64(row.requests), row.name, id),
			telemetry.AccountTraffic.Sample(float64(row.in), row.name, id, "in"),
			telemetry.AccountTraffic.Sample(float64(row.out), row.name, id, "out"))
	}
	return out
}
