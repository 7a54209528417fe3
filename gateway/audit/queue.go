package audit

import (
	"bytes"
	"sync/atomic"

	"go.uber.org/zap"

	"minikv/internal/telemetry"
)

// Bounds of what waits.
const (
	queueMax = 10000   // entries
	writeMax = 1 << 20 // bytes that are written at once, about
)

// entry is the lines of one request.
type entry struct {
	lines []byte
	n     int
	done  chan struct{} // closed once they are written; nil: nobody waits
}

// queue is what waits for one place that lines go to.
type queue struct {
	name     string
	log      *zap.Logger
	write    func(lines []byte) (lost int, err error)
	entries  chan entry
	ended    chan struct{}
	errorLog telemetry.Seldom

	written, dropped, failed atomic.Uint64 // lines
}

func newQueue(name string, log *zap.Logger, write func([]byte) (int, error)) *queue {
	q := &queue{name: name, log: log, write: write, entries: make(chan entry, queueMax), ended: make(chan struct{})}
	go q.run()
	return q
}

// offer queues an entry, or drops it if there is no room.
func (q *queue) offer(e entry, closed bool) {
	if !closed {
		select {
		case q.entries <- e:
			return
		default:
		}
	}
	q.dropped.Add(uint64(e.n))
}

// close writes what waits.
func (q *queue) close() {
	close(q.entries)
	<-q.ended
}

// run writes what has come meanwhile at once.
func (q *queue) run() {
	defer close(q.ended)
	var lines []byte
	var waiting []chan struct{}
	for e := range q.entries {
		lines, waiting = append(lines[:0], e.lines...), waiting[:0]
		n := e.n
		for {
			if e.done != nil {
				waiting = append(waiting, e.done)
			}
			if len(lines) >= writeMax || len(q.entries) == 0 {
				break
			}
			e = <-q.entries
			lines, n = append(lines, e.lines...), n+e.n
		}
		q.store(lines, n)
		for _, done := range waiting {
			close(done)
		}
	}
}

func (q *queue) store(lines []byte, n int) {
	lost, err := q.write(lines)
	q.written.Add(uint64(n - lost))
	q.failed.Add(uint64(lost))
	if err == nil {
		return
	}
	if now, alike := q.errorLog.Tell(); now {
		q.log.Error("dropping audit log records", zap.String("sink", q.name), zap.Error(err), zap.Int64("alike_since", alike))
	}
}

func countLines(lines []byte) int { return bytes.Count(lines, []byte("\n")) }

func (q *queue) samples() []telemetry.Sample {
	return []telemetry.Sample{
		lineSample(q.name, "written", q.written.Load()), lineSample(q.name, "dropped", q.dropped.Load()), lineSample(q.name, "failed", q.failed.Load()),
	}
}

func lineSample(sink, result string, n uint64) telemetry.Sample {
	return telemetry.AuditLines.Sample(float64(n), sink, result)
}
