package leases

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"time"
)

// sighting is a revision that a successful request has written or read.
type sighting struct {
	Op
	in *Request
}

func (s sighting) isWrite() bool { return s.Op.Op == "put" }

// sightings returns all sightings in the order of their revisions.
func (h History) sightings() (all []sighting) {
	for i := range h {
		for _, op := range h[i].Ops {
			if op.Revision != "" {
				all = append(all, sighting{op, &h[i]})
			}
		}
	}
	slices.SortFunc(all, func(a, b sighting) int { return cmp.Compare(a.Revision, b.Revision) })
	return all
}

// Writes returns the number of acknowledged writes. A history without any proves nothing.
func (h History) Writes() int {
	return len(slices.DeleteFunc(h.sightings(), func(s sighting) bool { return !s.isWrite() }))
}

// Check returns an error for the first violation. trustClocks says whether the servers' clocks have
// run like that of the clients, so that no lease may have ended early.
func (h History) Check(trustClocks bool) error {
	for _, r := range h {
		isExpected := slices.Contains([]int{http.StatusNotFound, http.StatusPreconditionFailed}, r.Status)
		if r.Status/100 == 4 && !isExpected {
			return fmt.Errorf("a request was refused: %+v", r)
		}
	}
	all := h.sightings()
	for i, later := range all {
		for _, earlier := range all[:i] {
			if err := checkPair(earlier, later); err != nil {
				return fmt.Errorf("%w:\n%+v\n%+v", err, *earlier.in, *later.in)
			}
		}
		if err := h.checkAcquisition(all[:i], later); trustClocks && err != nil {
			return err
		}
	}
	return nil
}

// checkPair checks two sightings, of which a does not have the greater revision.
func checkPair(a, b sighting) error {
	if a.Revision == b.Revision {
		if a.isWrite() && b.isWrite() {
			return violation("two writes have the same revision")
		}
		return nil
	}
	isOrdered := a.Key == b.Key || a.isWrite()
	if isOrdered && b.in.Return.Before(a.in.Call) {
		return violation("a later request has a lower revision")
	}
	if !b.isWrite() {
		return nil
	}
	for _, op := range b.in.Ops {
		if op.Key == a.Key && op.IfRevision != "" && op.IfRevision < a.Revision {
			return violation("a write has succeeded with an outdated revision")
		}
		if op.Key == a.Key && op.IfNoneMatch != "" && op.TTL == "" {
			return violation("a write has replaced a key that had to be missing")
		}
	}
	return nil
}

type violation string

func (v violation) Error() string { return string(v) }

// rounding is the precision of the times that the store keeps, for the two ends of a lease.
const rounding = 2 * time.Millisecond

// checkAcquisition checks that a lock was free when s acquired it: the lease before it had been
// released, or had lasted for its whole time.
func (h History) checkAcquisition(earlier []sighting, s sighting) error {
	if s.TTL == "" || s.IfNoneMatch == "" {
		return nil
	}
	for _, lease := range slices.Backward(earlier) {
		if lease.Key != s.Key || !lease.isWrite() {
			continue
		}
		releases := func(r Request) bool {
			return r.Ops[0].Op == "delete" && r.Ops[0].IfRevision == lease.Revision && r.Call.Before(s.in.Return)
		}
		if s.in.Return.Sub(lease.in.Call) < TTL-rounding && !slices.ContainsFunc(h, releases) {
			return fmt.Errorf("a lock was acquired during a lease:\n%+v\n%+v", *lease.in, *s.in)
		}
		return nil
	}
	return nil
}
