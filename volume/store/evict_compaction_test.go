package store

import (
	"runtime"
	"testing"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/volume/index"
)

// TestEvictWhileCopied checks that a blob that is evicted while compaction copies it does not
// reappear when the copy is indexed.
func TestEvictWhileCopied(t *testing.T) {
	st := mostlyDeadStore(t, vfs.NewMem())
	before := st.Stats().Blobs
	release, err := st.small.pause()
	must(t, err)
	compacted := make(chan error, 1)
	go func() {
		_, err := st.compactOne(ctx, 0.3)
		compacted <- err
	}()
	var id object.BlobID
	copied := func() bool {
		st.small.mu.Lock()
		defer st.small.mu.Unlock()
		if st.small.filling == nil || len(st.small.filling.entries) == 0 {
			return false
		}
		id = st.small.filling.entries[0].h.ID
		return true
	}
	for !copied() {
		runtime.Gosched()
	}
	evicted := make(chan error, 1)
	go func() {
		_, err := st.Evict(ctx, id)
		evicted <- err
	}()
	begun := func() bool { // reports whether Evict is waiting for the copy or has finished
		p := &st.inFlight.parts[id.Hash()>>(64-flightBits)]
		p.mu.Lock()
		defer p.mu.Unlock()
		e, _, err := st.index.Get(id)
		must(t, err)
		return p.waiting > 0 || e.State() == index.Evicted
	}
	for !begun() {
		runtime.Gosched()
	}
	release()
	must(t, <-compacted)
	must(t, <-evicted)
	_, err = st.ReadAt(ctx, id, make([]byte, 1), 0)
	wantKind(t, err, errs.BlobMissing)
	if got := st.Stats().Blobs; got != before-1 {
		t.Fatalf("%d blobs of %d", got, before)
	}
	must(t, st.Close())
}
