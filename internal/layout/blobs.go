package layout

import (
	"iter"

	"minikv/internal/object"
	"minikv/internal/stripe"
	"minikv/proto/metapb"
)

// Stored yields what volumes store of a run, with its length: each replicated blob once, and each
// piece of each stripe.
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

// Position returns how many blobs of a run come before a blob, or the stripe of a piece. It is
// false if the run's ranges do not name it.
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
