package store

import (
	"slices"
	"sync"

	"minikv/internal/object"
)

// inFlightSet is a per-blob lock. It holds the IDs of the blobs that are being prepared or copied,
// so that two writers do not both append the same blob. There are about as many IDs as writers, so
// each part has only a few, and a linear search is faster than a map.
type inFlightSet struct {
	parts [flightParts]struct {
		mu      sync.Mutex
		landed  sync.Cond
		ids     []object.BlobID
		waiting int
		_       [64]byte
	}
}

const (
	flightBits  = 6
	flightParts = 1 << flightBits
)

func (f *inFlightSet) init() {
	for i := range f.parts {
		f.parts[i].landed.L = &f.parts[i].mu
	}
}

// tryStart marks id as in flight and returns true. If id is already in flight, it waits until some
// blob of the same part finishes and returns false, and the caller may try again.
func (f *inFlightSet) tryStart(id object.BlobID) bool {
	p := &f.parts[id.Hash()>>(64-flightBits)]
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Contains(p.ids, id) {
		p.ids = append(p.ids, id)
		return true
	}
	p.waiting++
	p.landed.Wait()
	p.waiting--
	return false
}

// finish removes id from the set and wakes the goroutines that wait in tryStart.
func (f *inFlightSet) finish(id object.BlobID) {
	p := &f.parts[id.Hash()>>(64-flightBits)]
	p.mu.Lock()
	if i := slices.Index(p.ids, id); i >= 0 {
		last := len(p.ids) - 1
		p.ids[i] = p.ids[last]
		p.ids = p.ids[:last]
	}
	if p.waiting > 0 {
		p.landed.Broadcast()
	}
	p.mu.Unlock()
}
