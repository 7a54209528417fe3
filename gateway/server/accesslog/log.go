// Package accesslog implements S3 server access logging: it delivers the log lines of a bucket's
// requests to its target bucket.
//
// An [Entry] describes one request. A [Log] buffers the lines in memory and periodically stores
// them as objects. Start reading at [Log.Add].
package accesslog

import (
	"bytes"
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/gateway/objects"
	"minikv/internal/object"
	"minikv/internal/telemetry"
)

// Limits on buffered log lines and their delivery.
const (
	batchBytesMax  = 1 << 20          // a batch of this size is delivered early
	waitBytesMax   = 16 << 20         // for all buffered lines; further lines are dropped
	fillBytesMax   = waitBytesMax / 4 // when the open batches total this, all are delivered early
	deliverTimeout = 30 * time.Second
)

// Config configures a Log. All fields except Log are required.
type Config struct {
	Objects  *objects.Objects
	Accounts *iam.Directory
	Every    time.Duration // the interval between deliveries
	Log      *zap.Logger   // may be nil
}

// Log buffers access log lines in memory and delivers them periodically. It is safe for concurrent
// use.
type Log struct {
	cfg     Config
	dropLog telemetry.Seldom // rate-limits the warning about dropped lines
	wake    chan struct{}    // triggers a delivery before the next interval
	stop    chan struct{}
	ended   chan struct{}

	mu         sync.Mutex
	filling    map[destination]*batch // the open batches, which still accept lines
	retries    []*batch               // batches whose delivery failed and will be retried
	bytes      int                    // total size of filling, retries and batches being delivered
	filled     int                    // total size of the batches in filling
	unresolved []Entry                // entries whose bucket has yet to be looked up
	lost       uint64                 // the number of lines that were dropped
	refusals   map[string]refusal     // by the name of the logged bucket
}

// destination identifies the log lines that may be stored together in one object.
type destination struct {
	to                    bucketconfig.Logging
	owner, bucket, region string // describe the logged bucket, not the target
	day                   string // the requests' date, if keys are partitioned by event time
}

// batch holds the log lines that are delivered as one object.
type batch struct {
	destination
	// key is chosen at the first attempt and reused, so that a retry does not create a second object
	// if the first attempt succeeded after all.
	key   object.Key
	lines []byte
}

// New returns a Log that delivers lines in the background until Close.
func New(cfg Config) *Log {
	if cfg.Log == nil {
		cfg.Log = zap.NewNop()
	}
	l := &Log{
		cfg:      cfg,
		wake:     make(chan struct{}, 1),
		stop:     make(chan struct{}),
		ended:    make(chan struct{}),
		filling:  make(map[destination]*batch),
		refusals: make(map[string]refusal),
	}
	go l.run()
	return l
}

// Close makes a last attempt, of at most 30 seconds, to deliver the buffered lines, and stops the
// Log.
func (l *Log) Close() {
	close(l.stop)
	<-l.ended
}

// Samples returns the metrics of the Log.
func (l *Log) Samples() []telemetry.Sample {
	l.mu.Lock()
	defer l.mu.Unlock()
	return []telemetry.Sample{
		telemetry.AccessLogsWaitingBytes.Sample(float64(l.bytes)),
		telemetry.AccessLogsLost.Sample(float64(l.lost)),
	}
}

// Add buffers the log line of e for delivery to the target in to. It drops the line if the buffer
// is full.
func (l *Log) Add(to bucketconfig.Logging, e *Entry) {
	line := e.Append(make([]byte, 0, 512))
	d := destination{to: to, owner: e.Owner, bucket: e.Bucket, region: e.Region}
	if to.Partition == bucketconfig.EventTime {
		d.day = e.At.UTC().Format(time.DateOnly)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.bytes+len(line) > waitBytesMax {
		l.countLost(1)
		return
	}
	b := l.filling[d]
	if b == nil {
		b = &batch{destination: d}
		l.filling[d] = b
	}
	b.lines = append(b.lines, line...)
	l.bytes += len(line)
	l.filled += len(line)
	if len(b.lines) >= batchBytesMax || l.filled >= fillBytesMax {
		l.wakeUp()
	}
}

func (l *Log) countLost(lines uint64) {
	l.lost += lines
	if now, _ := l.dropLog.Tell(); now {
		l.cfg.Log.Warn("dropping access log records: too many are waiting for delivery", zap.Uint64("lost", l.lost))
	}
}

func (l *Log) wakeUp() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

func (l *Log) run() {
	defer close(l.ended)
	tick := time.NewTicker(l.cfg.Every)
	defer tick.Stop()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	for {
		select {
		case <-tick.C:
			l.deliver(ctx, false)
		case <-l.wake:
			l.deliver(ctx, true)
		case <-l.stop:
			l.deliver(ctx, false)
			return
		}
	}
}

// deliver stores the buffered batches in their target buckets, and keeps those that failed with a
// temporary error for a retry. See take for the meaning of onlyLarge.
func (l *Log) deliver(ctx context.Context, onlyLarge bool) {
	ctx, cancel := context.WithTimeout(ctx, deliverTimeout)
	defer cancel()
	l.resolveQueued(ctx)
	for _, b := range l.take(onlyLarge) {
		err := l.put(ctx, b)
		l.mu.Lock()
		if err != nil && retryable(err) {
			l.retries = append(l.retries, b)
		} else {
			l.bytes -= len(b.lines)
			if err != nil {
				l.lost += uint64(bytes.Count(b.lines, []byte("\n")))
			}
		}
		l.mu.Unlock()
		l.report(b, err)
	}
}

// take removes and returns the batches to deliver. If onlyLarge is true, it leaves the retries, and
// also the batches below batchBytesMax unless the open batches total fillBytesMax.
func (l *Log) take(onlyLarge bool) (all []*batch) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !onlyLarge {
		all, l.retries = l.retries, nil
	}
	onlyLarge = onlyLarge && l.filled < fillBytesMax
	for d, b := range l.filling {
		if !onlyLarge || len(b.lines) >= batchBytesMax {
			all = append(all, b)
			l.filled -= len(b.lines)
			delete(l.filling, d)
		}
	}
	return all
}
