package audit

import (
	"bytes"
	"sync/atomic"

	"go.uber.org/zap"

	"minikv/internal/telemetry"
)

// Limits of a queue.
const (
	queueMax = 10000   // the most entries in a queue
	writeMax = 1 << 20 // the approximate maximum size of one write, in bytes
)

// entry holds the encoded records of one request.
type entry struct {
	lines []byte
	n     int           // the number of records in lines
	done  chan struct{} // if not nil, closed once the lines have been written
}

// queue buffers entries for one destination, the file or the webhook, and writes them from its own
// goroutine.
type queue struct {
	name     string
	log      *zap.Logger
	write    func(lines []byte) (lost int, err error)
	entries  chan entry
	ended    chan struct{}
	errorLog telemetry.Seldom

	written, dropped, failed atomic.Uint64 // counts of lines, for metrics
}

func newQueue(name string, log *zap.Logger, write func([]byte) (int, error)) *queue {
	q := &queue{name: name, log: log, write: write, entries: make(chan entry, queueMax), ended: make(chan struct{})}
	go q.run()
	return q
}

// offer queues an entry without blocking. It drops the entry if the queue is full or closed is
// true.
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

// close stops the queue and waits until the queued entries have been written.
func (q *queue) close() {
	close(q.entries)
	<-q.ended
}

// run writes entries until the queue is closed. It combines the entries that arrived during one
// write into the next write.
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
		lineSample(q.name, "written", q.written.Load()),
		lineSample(q.name, "dropped", q.dropped.Load()),
		lineSample(q.name, "failed", q.failed.Load()),
	}
}

func lineSample(sink, result string, n uint64) telemetry.Sample {
	return telemetry.AuditLines.Sample(float64(n), sink, result)
}
