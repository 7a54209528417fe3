package store

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"minikv/internal/errs"
	"minikv/volume/segment"
)

// A segment whose file is deleted while the volume runs stays readable through its open handle, but
// would be lost when the volume is closed. The janitor treats it as damaged, so that compaction
// copies its blobs to other segments in time.

const (
	causeUnlinked = "the file was deleted while it was in use; its blobs are being copied to other segments"
	unlinkedEvery = 5 * time.Second
	onlyDamaged   = 2 // an impossible dead fraction, to skip merely dead segments
)

// findUnlinked marks as damaged and returns the open segments that the volume's directory does not
// list. It lists the directory at most every unlinkedEvery. The caller must hold janitor.tidyMu,
// which keeps the janitor from removing segments.
func (st *Store) findUnlinked() (unlinked []*seg) {
	if time.Now().Before(st.janitor.unlinkedNext) {
		return nil
	}
	st.janitor.unlinkedNext = time.Now().Add(unlinkedEvery)
	open := *st.segments.Load()
	names, err := st.o.FS.List(st.dir)
	if err != nil { // the whole disk has failed, which the node reports elsewhere
		return nil
	}
	slices.Sort(names)
	for number, s := range open {
		name := segment.Name(s.Number, s.Kind)
		// Check that s is still in use, because a log removes a segment whose first write failed without
		// holding janitor.tidyMu.
		if _, listed := slices.BinarySearch(names, name); listed || (*st.segments.Load())[number] != s {
			continue
		}
		unlinked = append(unlinked, s)
		d := Damage{Segment: name, Cause: causeUnlinked}
		st.mu.Lock()
		s.damaged = true
		known := slices.Contains(st.damage, d)
		st.mu.Unlock()
		if !known {
			st.reportDamage(d)
			wake(st.janitor.wakeCompactor)
		}
	}
	return unlinked
}

// RescueUnlinked immediately looks for segment files that were deleted while open, and copies their
// blobs to other segments. An error means that blobs will be lost when the volume is closed.
func (st *Store) RescueUnlinked(ctx context.Context) error {
	const op = "store.RescueUnlinked"
	inner, leave, err := st.janitor.beginTask(ctx)
	if err != nil {
		return errs.Wrap(op, err)
	}
	defer leave()
	// Search again in each round, because the copies may go to a spare segment that was deleted too.
	// One round without progress is tolerated, because the background compaction may have done the
	// work.
	for idle := 0; ; idle++ {
		left := st.countUnlinkedBlobs()
		if left == 0 {
			return nil
		}
		if idle > 1 {
			return errs.E(op, errs.Unavailable, "%d blobs are only in deleted segment files, and are lost when the volume stops: %v",
				left, cmp.Or(err, errors.New("they cannot be read")))
		}
		tidyErr := st.tidy(inner) // seals any deleted active segment so that it can be compacted
		var copied bool
		copied, err = st.compactOne(inner, onlyDamaged)
		err = cmp.Or(err, tidyErr)
		if copied {
			idle = -1
		}
	}
}

// countUnlinkedBlobs lists the directory, and returns the number of live blobs in deleted segments.
func (st *Store) countUnlinkedBlobs() (blobs int64) {
	st.janitor.tidyMu.Lock()
	defer st.janitor.tidyMu.Unlock()
	st.janitor.unlinkedNext = time.Time{}
	for _, s := range st.findUnlinked() {
		blobs += max(s.blobs.Load(), 0)
	}
	return blobs
}
