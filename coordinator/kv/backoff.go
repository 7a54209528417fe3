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
	restMin = 100 * time.Millisecond
	restMax = 2 * time.Second
)

// backoff makes new tables wait after failures: Pebble begins a failed flush or compaction anew at
// once, thousands of times a second.
type backoff struct {
	vfs.FS
	tell   func(error)
	closed chan struct{}
	failed chan struct{} // holds one when something failed since it was emptied
	merged atomic.Bool   // tables were made since it was last reset

	mu    sync.Mutex // guards what follows
	rest  time.Duration
	until time.Time
	fault *fault // the next one
}

// fault is a failure for another reason than a full disk. Waiting may never end it.
type fault struct {
	happened chan struct{}
	err      error // set before happened is closed
}

func newFault() *fault { return &fault{happened: make(chan struct{})} }

func (b *backoff) nextFault() *fault {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.fault
}

func newBackoff(fs vfs.FS, tell func(error)) *backoff {
	return &backoff{FS: fs, tell: tell, closed: make(chan struct{}), failed: make(chan struct{}, 1), fault: newFault()}
}

// listener is called with Pebble's locks held.
func (b *backoff) listener() *pebble.EventListener {
	ended := func(err error) {
		if err == nil {
			b.mu.Lock()
			b.rest, b.until = 0, time.Time{}
			b.mu.Unlock()
			b.merged.Store(true)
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
	b.rest = pace.Backoff{First: restMin, Max: restMax}.Next(b.rest)
	b.until = time.Now().Add(b.rest)
	if !vfs.IsNoSpace(err) {
		b.fault.err = err
		close(b.fault.happened)
		b.fault = newFault()
	}
	b.mu.Unlock()
	select {
	case b.failed <- struct{}{}:
	default:
	}
	if b.tell != nil {
		b.tell(err)
	}
}

// Create is how Pebble begins every file; no lock is held for tables.
func (b *backoff) Create(name string, c pebblevfs.DiskWriteCategory) (vfs.File, error) {
	if strings.HasSuffix(name, ".sst") {
		b.mu.Lock()
		rest := time.Until(b.until)
		b.mu.Unlock()
		if rest > 0 {
			t := time.NewTimer(rest)
			select {
			case <-t.C:
			case <-b.closed:
				t.Stop()
			}
		}
	}
	return b.FS.Create(name, c)
}
