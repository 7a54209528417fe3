package telemetry

import (
	"errors"
	"io"
	"sync"
	"time"

	"go.uber.org/zap/zapcore"
)

// Limits on the size of the buffered log lines, and on the time that they stay in the buffer.
const (
	bufferBytesMax = 64 << 10
	bufferTimeMax  = 50 * time.Millisecond
)

// bufferedCore is a zapcore.Core that batches log lines below the warning level for up to
// bufferTimeMax, because a write for each access log line would slow down small requests. A line at
// the warning level or above flushes the buffer immediately, so that no line is lost when the
// process exits after an error.
type bufferedCore struct {
	zapcore.Core
	out *lineBuffer
}

func newBufferedCore(enc zapcore.Encoder, w io.Writer, level zapcore.LevelEnabler) zapcore.Core {
	out := &lineBuffer{w: w}
	return &bufferedCore{zapcore.NewCore(enc, out, level), out}
}

// With implements zapcore.Core.
func (b *bufferedCore) With(fields []zapcore.Field) zapcore.Core {
	return &bufferedCore{b.Core.With(fields), b.out}
}

// Check implements zapcore.Core.
func (b *bufferedCore) Check(e zapcore.Entry, c *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if b.Enabled(e.Level) {
		return c.AddCore(e, b)
	}
	return c
}

// Write implements zapcore.Core.
func (b *bufferedCore) Write(e zapcore.Entry, fields []zapcore.Field) error {
	err := b.Core.Write(e, fields)
	if e.Level >= zapcore.WarnLevel {
		err = errors.Join(err, b.out.Sync())
	}
	return err
}

// lineBuffer is a zapcore.WriteSyncer that buffers log lines. Each Write must be one line. It is
// safe for concurrent use.
type lineBuffer struct {
	w io.Writer

	mu    sync.Mutex // guards the fields below, and orders the writes to w
	lines []byte
	timer *time.Timer // flushes the buffered lines after bufferTimeMax
	armed bool
}

// Write appends a line to the buffer. It first flushes the buffer if the line would not fit.
func (l *lineBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var err error
	if len(l.lines)+len(p) > bufferBytesMax {
		err = l.flush()
	}
	l.lines = append(l.lines, p...)
	if l.armed {
		return len(p), err
	}
	l.armed = true
	if l.timer == nil {
		l.timer = time.AfterFunc(bufferTimeMax, func() { _ = l.Sync() }) // there is nowhere to report a failure to write the log
	} else {
		l.timer.Reset(bufferTimeMax)
	}
	return len(p), err
}

// Sync writes the buffered lines.
func (l *lineBuffer) Sync() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.armed = false
	return l.flush()
}

// flush writes the buffered lines. The caller must hold l.mu.
func (l *lineBuffer) flush() error {
	if len(l.lines) == 0 {
		return nil
	}
	_, err := l.w.Write(l.lines)
	l.lines = l.lines[:0]
	return err
}
