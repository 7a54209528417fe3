// Package accesslog implements S3 server access logging: it delivers the log lines of a bucket's
// requests to its target bucket.
package accesslog

import (
	"bytes"
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	"minikv/gateway/documents"
	"minikv/gateway/iam"
	"minikv/gateway/objects"
	"minikv/internal/object"
	"minikv/internal/telemetry"
)

// Bounds of what waits.
const (
	batchBytesMax  = 1 << 20          // from which on a batch goes without waiting for its time
	waitBytesMax   = 16 << 20         // of all lines; further ones are lost
	fillBytesMax   = waitBytesMax / 4 // of all batches together; then all go without waiting
	deliverTimeout = 30 * time.Second
)

// Config of a Log. All but Log is required.
type Config struct {
	Objects  *objects.Objects
	Accounts *iam.Directory
	Every    time.Duration // between deliveries
	Log      *zap.Logger   // nil: none
}

// Log gathers lines in memory and delivers them every so often. Safe for concurrent use.
type Log struct {
	cfg     Config
	dropLog telemetry.Seldom
	wake    chan struct{} // enough waits to act before the next interval
	stop    chan struct{}
	ended   chan struct{}

	mu         sync.Mutex
	filling    map[destination]*batch
	retries    []*batch // that could not be delivered yet
	bytes      int      // of both
	filled     int      // bytes in filling
	unresolved []Entry
	lost       uint64
	refusals   map[string]refusal // by the bucket that the lines are about
}

// destination is what the lines of one object have in common.
type destination struct {
	to                    documents.Logging
	owner, bucket, region string // of the bucket they are about
	day                   string // of the requests, if the name of the object tells it
}

type batch struct {
	destination
	key   object.Key // once it was tried: then it is no second object if that worked after all
	lines []byte
}

// New makes a Log, which runs until Close.
func New(cfg Config) *Log {
	if cfg.Log == nil {
		cfg.Log = zap.NewNop()
	}
	l := &Log{cfg: cfg, wake: make(chan struct{}, 1), stop: make(chan struct{}), ended: make(chan struct{}), filling: make(map[destination]*batch),
		refusals: make(map[string]refusal)}
	go l.run()
	return l
}

// Close delivers what there is, as far as that works within some seconds.
func (l *Log) Close() {
	close(l.stop)
	<-l.ended
}

// Samples are for metrics.
func (l *Log) Samples() []telemetry.Sample {
	l.mu.Lock()
	defer l.mu.Unlock()
	return []telemetry.Sample{
		telemetry.AccessLogsWaitingBytes.Sample(float64(l.bytes)),
		telemetry.AccessLogsLost.Sample(float64(l.lost)),
	}
}

// Add takes a line for where the request's bucket wants its lines.
func (l *Log) Add(to documents.Logging, e *Entry) {
	line := e.Append(make([]byte, 0, 512))
	d := destination{to: to, owner: e.Owner, bucket: e.Bucket, region: e.Region}
	if to.Partition == documents.EventTime {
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

// deliver brings all batches where they belong, or only the large ones.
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
