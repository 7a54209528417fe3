package layout

import (
	"iter"

	"minikv/internal/object"
	"minikv/internal/stripe"
	"minikv/proto/metapb"
)

// Stored yields the id and stored length of each replicated blob of a run, and of each piece of its
// stripes.
func Stored(r *metapb.Run) iter.Seq2[object.BlobID, uint32] {
	return func(yield func(object.BlobID, uint32) bool) {
		base, err := object.BlobIDFrom(r.GetBase())
		if err != nil {
			return
		}
		blob, left := object.StoredRun(r)
		for _, g := range r.Ranges {
			code := object.Code(g.Pool)
			for i := range g.Count {
				n := min(left, uint64(blob))
				left -= n
				for slot := range max(1, code.Pieces()) {
					if !yield(base.Run().Piece(code, g.First+i, slot), uint32(stripe.StoredLen(code, int(n)))) {
						return
					}
				}
			}
		}
	}
}

// Position returns the index within its run of a blob, or of the stripe that a piece belongs to. ok
// is false if the id is not in the run's ranges.
func Position(ranges []*metapb.CounterRange, id object.BlobID) (before uint64, ok bool) {
	if id.Coded() && id.Slot() >= id.Code().Pieces() {
		return 0, false
	}
	for _, g := range ranges {
		if n := id.Counter() - g.First; n < g.Count && g.Pool == uint32(id.Pool()) {
			return before + uint64(n), true
		}
		before += uint64(g.Count)
	}
	return 0, false
}
