package layout

import (
	"iter"

	"minikv/internal/object"
	"minikv/internal/storage/stripe"
	"minikv/proto/metapb"
)

// Stored yields the id and stored length of each replicated blob of a run, and of each piece of its
// stripes.
func Stored(r *metapb.Run) iter.Seq2[object.BlobID, uint32] {
	return func(yield func(object.BlobID, uint32) bool) {
		for id, length := range Blobs(r) {
			for slot := range max(1, id.Code().Pieces()) {
				if !yield(id.Sibling(slot), uint32(stripe.StoredLen(id.Code(), length))) {
					return
				}
			}
		}
	}
}

// Blobs yields the id and the stored length of each blob of a run, in the order of the data. For a
// stripe, that is the id of its first piece, and its length without parity.
func Blobs(r *metapb.Run) iter.Seq2[object.BlobID, int] {
	return func(yield func(object.BlobID, int) bool) {
		base, err := object.BlobIDFrom(r.GetBase())
		if err != nil {
			return
		}
		blob, left := object.StoredRun(r)
		for _, g := range r.Ranges {
			for i := range g.Count {
				n := min(left, uint64(blob))
				left -= n
				if !yield(base.Run().Piece(object.Code(g.Pool), g.First+i, 0), int(n)) {
					return
				}
			}
		}
	}
}

// Recode returns the ranges that a run has if each blob is stored as a PUT with the given code
// would store it by default, and reports whether any blob changes its pool. The counters stay the
// same.
func Recode(r *metapb.Run, code object.Code) (ranges []*metapb.CounterRange, changed bool) {
	return RecodeFrom(r, code, 0)
}

// RecodeFrom is like Recode, for a gateway that replicates the blobs of fewer than bytesMin bytes.
func RecodeFrom(r *metapb.Run, code object.Code, bytesMin int) (ranges []*metapb.CounterRange, changed bool) {
	full, _ := object.StoredRun(r)
	bytesMin = min(max(bytesMin, stripe.BlobMin(code)), int(full))
	for id, length := range Blobs(r) {
		var pool uint32
		if code != 0 && id.Counter() < object.StripeCountersMax && length >= bytesMin {
			pool = uint32(code)
		}
		changed = changed || pool != uint32(id.Pool())
		if n := len(ranges) - 1; n < 0 || ranges[n].Pool != pool || ranges[n].First+ranges[n].Count != id.Counter() {
			ranges = append(ranges, &metapb.CounterRange{First: id.Counter(), Pool: pool})
		}
		ranges[len(ranges)-1].Count++
	}
	return ranges, changed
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
