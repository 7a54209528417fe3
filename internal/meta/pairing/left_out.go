package pairing

import (
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// A deep walk leaves out the damaged versions that it cannot replace at the standby. Only another
// deep walk in the same direction can tell that they are repaired. The standby therefore stores the
// result too, and keeps it in every role until its primary reports another one.

// NeedsDeepWalk reports whether the next walk of a pair's worker must be deep, because the last
// deep walk has not ended with nothing omitted or parked.
func NeedsDeepWalk(w *metapb.WorkerRow) bool {
	r := w.GetReplication()
	unclean := r.GetOmitted()+r.GetParked() > 0 || object.Walking(w)
	return r.GetDeepWalkDue() || (r.GetWalk().GetDeep() && unclean)
}

// LeftOutThere returns what a deep walk of the worker w has left out at the other site. own is the
// state of the worker's site. The result is nil if that site cannot tell.
func LeftOutThere(own *metapb.PairState, w *metapb.WorkerRow) *metapb.LeftOut {
	r := w.GetReplication()
	switch {
	case r.GetWalk().GetDeep() && r.Omitted > 0:
		return &metapb.LeftOut{Count: r.Omitted, Key: r.OmittedKey}
	case Sends(own) && !NeedsDeepWalk(w):
		return new(metapb.LeftOut)
	}
	return nil
}
