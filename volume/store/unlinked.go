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

// A segment whose file is deleted while the volume runs stays readable, because the file is open,
// and is lost at the next stop. The janitor treats it as damaged, so that compaction copies its
// blobs to other segments in time.

const (
	causeUnlinked = "the file was deleted while it was in use; its blobs are being copied to other segments"
	unlinkedEvery = 5 * time.Second
	onlyDamaged   = 2 // a dead share that no segment has
)

// findUnlinked marks and returns the open segments that the volume's directory does not list. The
// caller holds the janitor's lock, which keeps the volume from removing any.
func (st *Store) findUnlinked() (unlinked []*seg) {
	if time.Now().Before(st.janitor.unlinkedNext) {
		return nil
	}
	st.janitor.unlinkedNext = time.Now().Add(unlinkedEvery)
	open := *st.segments.Load()
	names, err := st.o.FS.List(st.dir)
	if err != nil { // the whole disk is gone, which its node reports
		return nil
	}
	slices.Sort(names)
	for number, s := range open {
		name := segment.Name(s.Number, s.Kind)
		// A log discards a segment that failed its first write without the janitor's lock.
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

// RescueUnlinked looks for deleted segment files at once, and copies their blobs to other segments.
// An error means that blobs will be lost when the volume is closed.
func (st *Store) RescueUnlinked(ctx context.Context) error {
	const op = "store.RescueUnlinked"
	inner, leave, err := st.janitor.beginTask(ctx)
	if err != nil {
		return errs.Wrap(op, err)
	}
	defer leave()
	// Each round searches again, because the copies may go to a spare segment that was deleted too.
	// One round may find that the background compaction has done its work.
	for idle := 0; ; idle++ {
		left := st.countUnlinkedBlobs()
		if left == 0 {
			return nil
		}
		if idle > 1 {
			return errs.E(op, errs.Unavailable, "%d blobs are only in deleted segment files, and are lost when the volume stops: %v",
				left, cmp.Or(err, errors.New("they cannot be read")))
		}
		tidyErr := st.tidy(inner) // seals the active segments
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
