// Package audit writes the audit log: one line of JSON for each request, for each key of a bulk
// request and for each action of the server itself.
//
// A [Record] is one line. A [Log] sends records to a file, a webhook and a bucket, in any
// combination. Start reading at [Log.Write].
//
// The package maintains these invariants:
//
//   - A1: The response to a request that may change data is sent after its record is in the file.
//   - A2: No other request waits for the audit log. If a queue is full, records are dropped and
//     counted.
//   - A3: A line has only the fields of Record, so that no credential can end up in the log.
package audit

import (
	"bytes"
	"sync"
	"time"

	"go.uber.org/zap"

	"minikv/internal/telemetry"
)

// Log is the audit log. It is safe for concurrent use. Write, Reopen and Samples do nothing on a
// nil Log.
type Log struct {
	file *file    // nil if no file is configured
	hook *webhook // nil if no webhook is configured
	// toFile and toHook queue the lines for the file and the webhook. Each is nil if its destination
	// is not configured.
	toFile, toHook *queue

	toBucket *bucketSink // nil unless Deliver is active

	mu     sync.RWMutex // read-locked to enqueue; guards closed and toBucket
	closed bool
}

// Options configures a Log.
type Options struct {
	File string      // the log file, created if missing; empty for no file
	Hook HookOptions // the webhook, which is off if its URL is empty
	Log  *zap.Logger
}

// Open opens the audit log. The caller must call Close.
func Open(o Options) (*Log, error) {
	l := new(Log)
	if o.File != "" {
		f, err := openFile(o.File)
		if err != nil {
			return nil, err
		}
		l.file, l.toFile = f, newQueue("file", o.Log, f.write)
	}
	if o.Hook.URL != "" {
		l.hook = newWebhook(o.Hook, o.Log)
		l.toHook = newQueue("webhook", o.Log, l.hook.write)
	}
	return l, nil
}

// Write logs the records of one request. If wait is true, it returns only after they have been
// written to the file (A1). A failed write is logged and counted but not returned, because
// otherwise a full disk would block the deletes that free space.
func (l *Log) Write(wait bool, records ...Record) {
	if l == nil || len(records) == 0 {
		return
	}
	var b bytes.Buffer
	for i := range records {
		records[i].appendLine(&b)
	}
	e := entry{lines: b.Bytes(), n: len(records)}
	if done := l.put(e, wait); done != nil {
		<-done
	}
}

// put queues an entry for every destination. If the returned channel is not nil, it is closed once
// the entry has been written to the file.
func (l *Log) put(e entry, wait bool) (done chan struct{}) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.toHook != nil {
		l.toHook.offer(e, l.closed)
	}
	if l.toBucket != nil {
		l.toBucket.offer(e)
	}
	switch {
	case l.toFile == nil:
		return nil
	case !wait || l.closed:
		l.toFile.offer(e, l.closed)
		return nil
	}
	e.done = make(chan struct{})
	l.toFile.entries <- e
	return e.done
}

// Reopen reopens the log file by name. Call it after log rotation has renamed the file.
func (l *Log) Reopen() error {
	if l == nil || l.file == nil {
		return nil
	}
	return l.file.reopen()
}

// Close writes the queued records and closes the destinations. Records that arrive later, from
// aborted requests, are dropped.
func (l *Log) Close() error {
	l.mu.Lock()
	l.closed = true
	l.mu.Unlock()
	if l.toHook != nil {
		l.hook.beginClose()
		l.toHook.close()
		l.hook.close()
	}
	if l.toFile == nil {
		return nil
	}
	l.toFile.close()
	return l.file.close()
}

// Samples returns the metrics of the audit log.
func (l *Log) Samples() (all []telemetry.Sample) {
	if l == nil {
		return nil
	}
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.toBucket != nil {
		all = l.toBucket.samples()
	}
	for _, q := range []*queue{l.toFile, l.toHook} {
		if q != nil {
			all = append(all, q.samples()...)
		}
	}
	return all
}

// Since returns the seconds that have elapsed since begun, for Record.Seconds.
func Since(begun time.Time) float64 { return float64(time.Since(begun).Microseconds()) / 1e6 }
