package monitor

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/procfs"
	"go.uber.org/zap"

	"minikv/internal/ops"
	"minikv/internal/throttle"
	"minikv/internal/vfs"
)

// The history has two resolutions: fine samples for the last six hours, and coarse ones for longer.
const (
	fineStep    = 10 // in seconds, like the other two
	fineSeconds = 6 * 3600
	coarseStep  = 300
)

// tier holds the samples of one resolution, oldest first.
type tier struct {
	step     int64
	capacity int
	samples  []packed
}

// roundUp returns the end of the interval that contains t.
func roundUp(t, step int64) int64 { return (t + step - 1) / step * step }

// add merges a sample into its interval. If the clock was set back, samples that are now in the
// future are dropped.
func (t *tier) add(s sample) {
	s.end = roundUp(s.end, t.step)
	n := len(t.samples)
	for n > 0 && t.samples[n-1].end() > s.end {
		n--
	}
	if n > 0 && t.samples[n-1].end() == s.end {
		n--
		before := t.samples[n].unpack()
		before.extend(&s)
		s = *before
	}
	t.samples = append(t.samples[:n], s.pack())
	t.samples = t.samples[max(0, len(t.samples)-t.capacity):]
}

// History holds the metric samples of one node, for the graphs of recent activity. It is safe for
// concurrent use.
type History struct {
	// QuietWhenIdle keeps samples without requests in memory until the next request or the shutdown,
	// so that the disk can sleep. It must be set before Record is called.
	QuietWhenIdle bool

	mu           sync.Mutex
	fine, coarse tier

	file historyFile // used only by Record
}

// OpenHistory loads the history from a file. If the file is damaged, samples are lost, but the node
// still starts.
func OpenHistory(fs vfs.FS, path string, log *zap.Logger) *History {
	h := &History{
		fine:   tier{step: fineStep, capacity: fineSeconds / fineStep},
		coarse: tier{step: coarseStep, capacity: ops.HistorySecondsMax / coarseStep},
		file:   historyFile{fs: fs, path: path, log: log},
	}
	h.file.load(h)
	return h
}

func (h *History) add(s *sample) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.fine.add(*s)
	h.coarse.add(*s)
}

// Record takes a sample at each multiple of ten seconds, and a last one when ctx is canceled.
// measure reports the gauges of the node's roles and must not block.
func (h *History) Record(ctx context.Context, requests *Requests, measure func(set func(Gauge, uint64))) {
	since := time.Now()
	cpuBefore, _, _ := processUsage()
	for ctx.Err() == nil {
		end := roundUp(time.Now().Unix()+1, fineStep)
		_ = throttle.Sleep(ctx, time.Until(time.Unix(end, 0)))
		now := time.Now()
		if late := now.Unix() - end; late >= fineStep || late < -fineStep { // the process was suspended, or the clock was changed
			end = now.Unix() / fineStep * fineStep
		}
		s := &sample{end: end, millis: uint64(max(1, now.Sub(since).Milliseconds()))}
		since = now
		requests.moveCounts(s)
		measure(s.set)
		if cpu, memory, ok := processUsage(); ok {
			s.set(cpuMillis, cpu-min(cpu, cpuBefore))
			s.set(MemoryBytes, memory)
			cpuBefore = cpu
		}
		h.add(s)
		idle := s.latency == [classCount]histogram{}
		if h.QuietWhenIdle && idle && ctx.Err() == nil {
			h.file.postpone(s.pack())
			continue
		}
		h.file.save(h, s.pack())
	}
}

// processUsage returns the CPU time in milliseconds and the resident memory, on Linux.
func processUsage() (cpu, memory uint64, ok bool) {
	p, err := procfs.Self()
	if err != nil {
		return 0, 0, false
	}
	stat, err := p.Stat()
	return uint64(stat.CPUTime() * 1000), uint64(stat.ResidentMemory()), err == nil
}

// historyQuery requests a node's samples, merged into intervals of Step seconds that end at
// multiples of Step. Times are in Unix seconds.
type historyQuery struct {
	Step   int64 `json:"step"`
	First  int64 `json:"first"` // end of the first interval
	Last   int64 `json:"last"`  // later samples are left out
	Coarse bool  `json:"coarse"`
}

type historyReply struct {
	Since   int64    `json:"since"` // end of the node's oldest sample; 0 if it has none
	Samples []packed `json:"samples"`
}

func (h *History) read(q *historyQuery) *historyReply {
	h.mu.Lock()
	defer h.mu.Unlock()
	from := &h.fine
	if q.Coarse {
		from = &h.coarse
	}
	out := tier{step: max(q.Step, from.step), capacity: from.capacity}
	for _, p := range from.samples {
		if end := p.end(); end > q.First-q.Step && end <= roundUp(q.Last, from.step) {
			out.add(*p.unpack())
		}
	}
	r := &historyReply{Samples: out.samples}
	if len(from.samples) > 0 {
		r.Since = from.samples[0].end()
	}
	return r
}

var callHistory = newNodeCall("history", func(m *Monitor, _ context.Context, q *historyQuery) (*historyReply, error) {
	return m.History.read(q), nil
})
