package payload

import "sync/atomic"

// Counts holds the erasure coding and compression totals since the Store was created.
type Counts struct {
	Stripes       uint64 // blobs written as stripes
	Fallbacks     uint64 // blobs that should have been stripes but were replicated
	DegradedReads uint64 // reads of a piece that needed reconstruction from other pieces
	// CompressedIn and CompressedOut are the bytes of compressed bodies before and after compression.
	// Incompressible is the bytes of the bodies that did not compress.
	CompressedIn, CompressedOut, Incompressible uint64
}

type counts struct {
	stripes, fallbacks, degradedReads           atomic.Uint64
	compressedIn, compressedOut, incompressible atomic.Uint64
}

// Counts returns the current totals.
func (s *Store) Counts() Counts {
	c := &s.counts
	return Counts{
		Stripes: c.stripes.Load(), Fallbacks: c.fallbacks.Load(), DegradedReads: c.degradedReads.Load(),
		CompressedIn: c.compressedIn.Load(), CompressedOut: c.compressedOut.Load(), Incompressible: c.incompressible.Load(),
	}
}

// updateCounts adds a successful write to the store's Counts. tried is true if compression was
// attempted.
func (w *Write) updateCounts(tried bool) {
	c := &w.s.counts
	if w.frames != nil {
		c.compressedIn.Add(w.Size())
		c.compressedOut.Add(w.size)
	} else if tried {
		c.incompressible.Add(w.size)
	}
	if w.code == 0 {
		return
	}
	for _, a := range w.attempts {
		if a.id.Coded() {
			c.stripes.Add(1)
		} else if a.b.shape.Code != 0 {
			c.fallbacks.Add(1)
		}
	}
}
