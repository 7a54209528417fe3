package store

import (
	"minikv/internal/object"
)

// Held returns the length of a live blob from the index, without reading its record. bad reports
// whether the blob is on the repair list. Held returns errs.BlobMissing if the blob is not on this
// volume, and errs.Unavailable if the index cannot be read or the volume is closed.
func (st *Store) Held(id object.BlobID) (length int64, bad bool, err error) {
	e, s, err := st.locate(id)
	if s == nil {
		return 0, false, st.missingError("store.Held", id, err)
	}
	s.Release()
	return int64(e.Length()), st.isBad(id), nil
}

// WhileLanded waits until no prepare or copy of the blob is in flight, and calls do while it holds
// off new ones. do therefore never sees the blob in the middle of a write that a failed sync could
// still undo.
func (st *Store) WhileLanded(id object.BlobID, do func()) {
	for !st.inFlight.tryStart(id) {
	}
	defer st.inFlight.finish(id)
	do()
}
