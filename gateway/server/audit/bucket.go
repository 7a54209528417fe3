package audit

import (
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	"minikv/internal/telemetry"
)

// Limits on delivering audit records to a bucket.
const (
	objectMax   = 4 << 20     // with this many bytes buffered, an object is stored early
	bufferedMax = 16 << 20    // in bytes; further lines are dropped
	putTimeout  = time.Minute // for storing one object
)

// bucketSink buffers audit log lines and periodically stores them as an object in a bucket.
type bucketSink struct {
	put func(ctx context.Context, lines []byte) error
	log *zap.Logger

	mu       sync.Mutex
	lines    []byte
	n        int           // the number of records in lines
	full     chan struct{} // signals that objectMax bytes are buffered
	stop     chan struct{}
	ended    chan struct{}
	errorLog telemetry.Seldom

	written, dropped uint64 // counts of lines, for metrics
}

// Deliver starts copying the audit log to a bucket, in addition to its other destinations. It calls
// put with the buffered lines at the interval every, or earlier if many are buffered. The returned
// function stores the remaining lines and stops the delivery.
func (l *Log) Deliver(every time.Duration, log *zap.Logger, put func(ctx context.Context, lines []byte) error) (end func()) {
	b := &bucketSink{put: put, log: log, full: make(chan struct{}, 1), stop: make(chan struct{}), ended: make(chan struct{})}
	l.mu.Lock()
	l.toBucket = b
	l.mu.Unlock()
	go b.run(every)
	return func() {
		l.mu.Lock()
		l.toBucket = nil
		l.mu.Unlock()
		close(b.stop)
		<-b.ended
	}
}

func (b *bucketSink) run(every time.Duration) {
	defer close(b.ended)
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-b.full:
		case <-b.stop:
			b.store()
			return
		}
		b.store()
	}
}

// offer buffers the lines of e, or drops them if the buffer is full.
func (b *bucketSink) offer(e entry) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.lines)+len(e.lines) > bufferedMax {
		b.dropped += uint64(e.n)
		return
	}
	b.lines, b.n = append(b.lines, e.lines...), b.n+e.n
	if len(b.lines) >= objectMax {
		select {
		case b.full <- struct{}{}:
		default:
		}
	}
}

// store writes the buffered lines as one object. If that fails, the lines are kept for the next
// attempt, provided that the buffer has room.
func (b *bucketSink) store() {
	b.mu.Lock()
	lines, n := b.lines, b.n
	b.lines, b.n = nil, 0
	b.mu.Unlock()
	if n == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), putTimeout)
	defer cancel()
	err := b.put(ctx, lines)
	b.mu.Lock()
	defer b.mu.Unlock()
	if err == nil {
		b.written += uint64(n)
		return
	}
	if now, alike := b.errorLog.Tell(); now {
		b.log.Error("cannot deliver audit log records to their bucket yet", zap.Error(err), zap.Int64("alike_since", alike))
	}
	if len(b.lines)+len(lines) > bufferedMax {
		b.dropped += uint64(n)
		return
	}
	b.lines, b.n = append(lines, b.lines...), b.n+n
}

func (b *bucketSink) samples() []telemetry.Sample {
	b.mu.Lock()
	defer b.mu.Unlock()
	return []telemetry.Sample{lineSample("bucket", "written", b.written), lineSample("bucket", "dropped", b.dropped)}
}
