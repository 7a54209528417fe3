package kv

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"minikv/internal/pace"
	"minikv/internal/vfs"
)

// Rests after failures in a row. A full disk gets room in seconds, and deletes must not wait for
// much longer than that.
const (
	retryDelayMin = 100 * time.Millisecond
	retryDelayMax = 2 * time.Second
)

// backoff makes new tables wait after failures: Pebble begins a failed flush or compaction anew at
// once, thousands of times a second.
type backoff struct {
	vfs.FS
	onError       func(error)
	closed        chan struct{}
	failed        chan struct{} // holds one when something failed since it was emptied
	tablesChanged atomic.Bool   // tables were made since it was last reset

	mu           sync.Mutex // guards what follows
	delay        time.Duration
	until        time.Time
	pendingError *writeError // the next one
}

// writeError is a failure for another reason than a full disk. Waiting may never end it.
type writeError struct {
	happened chan struct{}
	err      error // set before happened is closed
}

func newWriteError() *writeError { return &writeError{happened: make(chan struct{})} }

func (b *backoff) nextError() *writeError {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.pendingError
}

func newBackoff(fs vfs.FS, onError func(error)) *backoff {
	return &backoff{FS: fs, onError: onError, closed: make(chan struct{}), failed: make(chan struct{}, 1), pendingError: newWriteError()}
}

// listener is called with Pebble's locks held.
func (b *backoff) listener() *pebble.EventListener {
	ended := func(err error) {
		if err == nil {
			b.mu.Lock()
			b.delay, b.until = 0, time.Time{}
			b.mu.Unlock()
			b.tablesChanged.Store(true)
		}
	}
	return &pebble.EventListener{
		BackgroundError: b.fail,
		FlushEnd:        func(i pebble.FlushInfo) { ended(i.Err) },
		CompactionEnd:   func(i pebble.CompactionInfo) { ended(i.Err) },
	}
}

func (b *backoff) fail(err error) {
	b.mu.Lock()
	b.delay = pace.Backoff{First: retryDelayMin, Max: retryDelayMax}.Next(b.delay)
	b.until = time.Now().Add(b.delay)
	if !vfs.IsNoSpace(err) {
		b.pendingError.err = err
		close(b.pendingError.happened)
		b.pendingError = newWriteError()
	}
	b.mu.Unlock()
	select {
	case b.failed <- struct{}{}:
	default:
	}
	if b.onError != nil {
		b.onError(err)
	}
}

// Create is how Pebble begins every file; no lock is held for tables.
func (b *backoff) Create(name string, c pebblevfs.DiskWriteCategory) (vfs.File, error) {
	if strings.HasSuffix(name, ".sst") {
		b.mu.Lock()
		delay := time.Until(b.until)
		b.mu.Unlock()
		if delay > 0 {
			t := time.NewTimer(delay)
			select {
			case <-t.C:
			case <-b.closed:
				t.Stop()
			}
		}
	}
	return b.FS.Create(name, c)
}
