// Package audit writes the audit log: one line of JSON for each request, each key of a bulk request
// and each action of the server itself.
//
//	A1 A change is answered after its line is in the file.
//	A2 Nothing else waits: lines that find a queue full are dropped, and counted.
//	A3 A line has the fields of Record and no others, so that no credential gets in.
package audit

import (
	"bytes"
	"sync"
	"time"

	"go.uber.org/zap"

	"minikv/internal/telemetry"
)

// Log is the audit log. A nil one takes nothing. Safe for concurrent use.
type Log struct {
	file *file // nil: none
	hook *webhook
	// The queues of the two; nil: there is none.
	toFile, toHook *queue

	toBucket *bucketSink // nil: none

	mu     sync.RWMutex // held by all who put something into a queue
	closed bool
}

// Options of a Log.
type Options struct {
	File string      // made if there is none; "": none
	Hook HookOptions // without a URL: none
	Log  *zap.Logger
}

// Open opens the log. Close it.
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

// Write takes the lines of one request. With wait they are in the file when it returns; a file that
// can't be written stops nothing, or nobody could delete what fills the disk.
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

// put queues an entry. done, if it is not nil, is closed once the entry is in the file.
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

// Reopen opens the file's name anew: rotation has moved the file away.
func (l *Log) Reopen() error {
	if l == nil || l.file == nil {
		return nil
	}
	return l.file.reopen()
}

// Close writes what waits. What comes later, of requests that were broken off, is dropped.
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

// Samples are the log's metrics.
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

// Since is how long ago something began, in seconds.
func Since(begun time.Time) float64 { return float64(time.Since(begun).Microseconds()) / 1e6 }
