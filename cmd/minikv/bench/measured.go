package bench

import (
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// measured is what one store did of one operation. It may be added to concurrently: a lock costs
// less than to merge what each client saw.
type measured struct {
	mu       sync.Mutex
	requests int64 // that were done
	bytes    int64 // of objects
	keys     int64 // of listings and batches
	errors   map[string]int64
	fault    error // the first
	whole    *times
	first    *times        // until the first byte of the answer
	length   time.Duration // of all slices
	cpu      time.Duration // that this process took meanwhile
	server   time.Duration // that the server's took; 0: not known
	series   []int64       // requests that ended in each second
	parts    map[Op]*measured

	slice  *times // since the last one ended
	slices []figures
}

// figures of one slice, which is one turn of a store that is compared.
type figures struct{ rate, p50, p99, cpu float64 }

func newMeasured() *measured {
	return &measured{errors: map[string]int64{}, whole: newTimes(), first: newTimes(), slice: newTimes()}
}

func (m *measured) add(l *load, op Op, d done, at, end time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.count(op, d, at, end)
	if l.op == Mixed {
		if m.parts == nil {
			m.parts = map[Op]*measured{}
		}
		if m.parts[op] == nil {
			m.parts[op] = newMeasured()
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

func (m *measured) count(op Op, d done, at, end time.Time) {
	if d.err != nil {
		m.errors[kindOf(d.err)]++
		if m.fault == nil {
			m.fault = d.err
		}
		return
	}
	m.requests++
	if op == List {
		m.keys += d.bytes
	} else {
		m.bytes, m.keys = m.bytes+d.bytes, m.keys+d.keys
	}
	m.whole.add(end.Sub(at))
	m.first.add(d.first.Sub(at))
	m.slice.add(end.Sub(at))
}

// endSlice takes the figures of what was added since the last call.
func (m *measured) endSlice(length, cpu, server time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.length, m.cpu, m.server = m.length+length, m.cpu+cpu, m.server+server
	if n := m.slice.h.TotalCount(); n > 0 {
		m.slices = append(m.slices, figures{
			rate: float64(n) / length.Seconds(), p50: m.slice.at(50).Seconds(), p99: m.slice.at(99).Seconds(), cpu: server.Seconds() / float64(n),
		})
	}
	m.slice.h.Reset()
	for _, p := range m.parts {
		p.length = m.length
	}
}

// so is how many requests have ended.
func (m *measured) so() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.requests
}

// times are durations, to a thousandth of each.
type times struct {
	h        *hdrhistogram.Histogram // in nanoseconds
	sum, top time.Duration
}

const (
	timesMin = time.Microsecond
	timesMax = time.Hour
)

func newTimes() *times { return &times{h: hdrhistogram.New(int64(timesMin), int64(timesMax), 3)} }

func (t *times) add(d time.Duration) {
	t.sum, t.top = t.sum+d, max(t.top, d)
	_ = t.h.RecordValue(int64(min(max(d, 0), timesMax))) // which it takes
}

func (t *times) at(percent float64) time.Duration {
	return min(time.Duration(t.h.ValueAtQuantile(percent)), t.top)
}
