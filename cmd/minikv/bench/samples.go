package bench

import (
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// samples is what one store did of one operation. It may be added to concurrently: a lock costs
// less than to merge what each client saw.
type samples struct {
	mu        sync.Mutex
	requests  int64 // that were done
	bytes     int64 // of objects
	keys      int64 // of listings and batches
	errors    map[string]int64
	firstErr  error // the first
	latency   *histogram
	firstByte *histogram    // until the first byte of the answer
	length    time.Duration // of all slices
	cpu       time.Duration // that this process took meanwhile
	serverCPU time.Duration // that the server's took; 0: not known
	series    []int64       // requests that ended in each second
	parts     map[Op]*samples

	slice  *histogram // since the last one ended
	slices []sliceStats
}

// sliceStats of one slice, which is one turn of a store that is compared.
type sliceStats struct{ rate, p50, p99, cpu float64 }

func newSamples() *samples {
	return &samples{errors: map[string]int64{}, latency: newHistogram(), firstByte: newHistogram(), slice: newHistogram()}
}

func (m *samples) add(l *load, op Op, d outcome, at, end time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.count(op, d, at, end)
	if l.op == Mixed {
		if m.parts == nil {
			m.parts = map[Op]*samples{}
		}
		if m.parts[op] == nil {
			m.parts[op] = newSamples()
		}
		m.parts[op].count(op, d, at, end)
	}
	if d.err != nil {
		return
	}
	second := int((m.length + end.Sub(l.begin)) / time.Second)
	for len(m.series) <= second {
		m.series = append(m.series, 0)
	}
	m.series[second]++
}

func (m *samples) count(op Op, d outcome, at, end time.Time) {
	if d.err != nil {
		m.errors[kindOf(d.err)]++
		if m.firstErr == nil {
			m.firstErr = d.err
		}
		return
	}
	m.requests++
	if op == List {
		m.keys += d.bytes
	} else {
		m.bytes, m.keys = m.bytes+d.bytes, m.keys+d.keys
	}
	m.latency.add(end.Sub(at))
	m.firstByte.add(d.firstByte.Sub(at))
	m.slice.add(end.Sub(at))
}

// endSlice takes the figures of what was added since the last call.
func (m *samples) endSlice(length, cpu, server time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.length, m.cpu, m.serverCPU = m.length+length, m.cpu+cpu, m.serverCPU+server
	if n := m.slice.h.TotalCount(); n > 0 {
		m.slices = append(m.slices, sliceStats{
			rate: float64(n) / length.Seconds(), p50: m.slice.percentile(50).Seconds(), p99: m.slice.percentile(99).Seconds(), cpu: server.Seconds() / float64(n),
		})
	}
	m.slice.h.Reset()
	for _, p := range m.parts {
		p.length = m.length
	}
}

// completed is how many requests have ended.
func (m *samples) completed() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.requests
}

// histogram are durations, to a thousandth of each.
type histogram struct {
	h            *hdrhistogram.Histogram // in nanoseconds
	sum, longest time.Duration
}

const (
	histogramMin = time.Microsecond
	histogramMax = time.Hour
)

func newHistogram() *histogram {
	return &histogram{h: hdrhistogram.New(int64(histogramMin), int64(histogramMax), 3)}
}

func (t *histogram) add(d time.Duration) {
	t.sum, t.longest = t.sum+d, max(t.longest, d)
	_ = t.h.RecordValue(int64(min(max(d, 0), histogramMax))) // which it takes
}

func (t *histogram) percentile(percent float64) time.Duration {
	return min(time.Duration(t.h.ValueAtQuantile(percent)), t.longest)
}
