package store

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"minikv/internal/errs"
	"minikv/internal/vfs"
	"minikv/volume/segment"
)

// A segment whose file is deleted or replaced while the volume runs stays readable, because the
// file is open, and is lost at the next stop. The janitor treats it as damaged, so that compaction
// copies its blobs to other segments in time.

const (
	causeUnlinked = "the file was deleted or replaced while it was in use; its blobs are being copied to other segments"
	// The volume does not create its directory again, because its disk may only be unmounted.
	causeNoDirectory = "the volume's directory has disappeared while it was in use; export the data before you stop the server"
	unlinkedEvery    = 5 * time.Second
	onlyDamaged      = 2 // an impossible dead fraction, to skip merely dead segments
)

// unlinked reports whether d is about a segment whose open file has lost its name.
func (d Damage) unlinked() bool { return d.Cause == causeUnlinked || d.Cause == causeNoDirectory }

// findUnlinked marks and returns the open segments whose files have lost their names. Finding a
// replaced file takes two system calls, so sealed segments are checked for that only if thorough is
// set. Other searches run at most once in unlinkedEvery. The caller must hold janitor.tidyMu, which
// keeps the janitor from removing segments.
func (st *Store) findUnlinked(thorough bool) (unlinked []*seg) {
	if !thorough && time.Now().Before(st.janitor.unlinkedNext) {
		return nil
	}
	st.janitor.unlinkedNext = time.Now().Add(unlinkedEvery)
	open := *st.segments.Load()
	cause := causeUnlinked
	names, err := st.o.FS.List(st.dir)
	if vfs.IsNotExist(err) {
		cause = causeNoDirectory
	} else if err != nil { // the disk has failed, which its node reports
		return nil
	}
	slices.Sort(names)
	writable := st.writableSegments()
	for number, s := range open {
		name := segment.Name(s.Number, s.Kind)
		_, named := slices.BinarySearch(names, name)
		if named && (thorough || writable[s.File]) {
			named = !s.Replaced(st.o.FS)
		}
		// Check that s is still in use, because a log removes a segment whose first write failed without
		// holding janitor.tidyMu.
		if named || (*st.segments.Load())[number] != s {
			continue
		}
		unlinked = append(unlinked, s)
		d := Damage{Segment: name, Cause: cause}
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

// RescueUnlinked looks for deleted and replaced segment files, and copies their blobs to other
// segments. An error means that blobs will be lost when the volume is closed.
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
	for _, s := range st.findUnlinked(true) {
		blobs += max(s.blobs.Load(), 0)
	}
	return blobs
}
