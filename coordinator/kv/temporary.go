package kv

import (
	"math"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// temporaryFS is the file system of a store with Options.Temporary. It turns a full disk into an
// error of the store's methods. Pebble by itself would retry a flush forever, block writes
// meanwhile, and panic if it cannot write its MANIFEST.
type temporaryFS struct {
	vfs.FS
	once sync.Once
	full *writeError
}

// noteIfFull reports whether err means that the disk is full. If so, the store has failed for good.
func (t *temporaryFS) noteIfFull(err error) bool {
	if !vfs.IsNoSpace(err) {
		return false
	}
	t.once.Do(func() {
		t.full.err = errs.WrapKind("kv.write", errs.StorageFull, err)
		close(t.full.happened)
	})
	return true
}

// failed returns a channel that is closed once the disk was full. t may be nil.
func (t *temporaryFS) failed() <-chan struct{} {
	if t == nil {
		return nil
	}
	return t.full.happened
}

// err returns an error if the disk was ever full. t may be nil.
func (t *temporaryFS) err() error {
	select {
	case <-t.failed():
		return t.full.err
	default:
		return nil
	}
}

// configure makes Pebble report failed flushes, and never block a write. DB.throttle limits the
// memtables instead.
func (t *temporaryFS) configure(o *pebble.Options) {
	const never = math.MaxInt32
	o.MemTableStopWritesThreshold, o.L0StopWritesThreshold = never, never
	flushEnded := o.EventListener.FlushEnd
	o.EventListener.FlushEnd = func(info pebble.FlushInfo) {
		t.noteIfFull(info.Err)
		flushEnded(info)
	}
}

// throttle waits until a temporary store has memory for another batch.
func (d *DB) throttle() error {
	if d.temporary != nil && d.flushMayStall(d.p.Metrics()) {
		return d.Flush()
	}
	return d.temporary.err()
}

// Create creates a file. If there is no space for a criticalFile, one in memory stands in for it.
func (t *temporaryFS) Create(name string, c vfs.Category) (vfs.File, error) {
	f, err := t.FS.Create(name, c)
	if !strings.Contains(t.PathBase(name), "MANIFEST-") {
		return f, err
	}
	if t.noteIfFull(err) {
		return vfs.NewMem().Create("/discarded", c)
	}
	if err != nil {
		return nil, err
	}
	return criticalFile{f, t}, nil
}

// OpenDir opens a directory as a criticalFile.
func (t *temporaryFS) OpenDir(name string) (vfs.File, error) {
	f, err := t.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return criticalFile{f, t}, nil
}

// criticalFile is a MANIFEST, the marker that names it, or their directory. It hides a full disk
// from Pebble, which would panic in a goroutine of its own.
type criticalFile struct {
	vfs.File
	fs *temporaryFS
}

func (f criticalFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	if f.fs.noteIfFull(err) {
		return len(p), nil
	}
	return n, err
}

func (f criticalFile) Sync() error {
	if err := f.File.Sync(); !f.fs.noteIfFull(err) {
		return err
	}
	return nil
}
