package store

import (
	"sync"
	"time"
)

// Load counts the reads and writes of the disk since the store was opened. The times include those
// of operations that are still running, so a disk that hangs shows as slow.
type Load struct {
	Open          time.Duration // time since the store was opened
	Busy          time.Duration // time during which at least one operation was running
	Reads, Writes Operations    // one write is a whole group commit, including its fsync
}

// Operations counts disk operations of one kind.
type Operations struct {
	Count, Bytes int64
	Time         time.Duration // sum of the durations of all operations

	running int64
}

// loadMeter keeps a Load up to date.
type loadMeter struct {
	opened time.Time

	mu sync.Mutex
	Load
}

// advance adds the time since the last event to the running operations. It returns with m.mu held.
func (m *loadMeter) advance() {
	now := time.Since(m.opened)
	m.mu.Lock()
	passed := now - m.Open
	if passed <= 0 {
		return
	}
	m.Open = now
	m.Reads.Time += passed * time.Duration(m.Reads.running)
	m.Writes.Time += passed * time.Duration(m.Writes.running)
	if m.Reads.running+m.Writes.running > 0 {
		m.Busy += passed
	}
}

// begin records the start of a disk operation. kind must point to m.Reads or m.Writes.
func (m *loadMeter) begin(kind *Operations) {
	m.advance()
	kind.running++
	m.mu.Unlock()
}

func (m *loadMeter) end(kind *Operations, bytes int) {
	m.advance()
	kind.running--
	kind.Count++
	kind.Bytes += int64(bytes)
	m.mu.Unlock()
}

// Load returns the disk activity since the store was opened.
func (st *Store) Load() Load {
	st.meter.advance()
	defer st.meter.mu.Unlock()
	return st.meter.Load
}
