package store

import (
	"slices"
	"time"

	"minikv/volume/segment"
)

// A segment whose file is deleted while the volume runs stays readable, because the file is open,
// and is lost at the next stop. The janitor treats it as damaged, so that compaction copies its
// blobs to other segments in time.

const (
	causeUnlinked = "the file was deleted while it was in use; its blobs are being copied to other segments"
	unlinkedEvery = 5 * time.Second
)

// findUnlinked marks the open segments that the volume's directory does not list. The caller holds
// the janitor's lock, which keeps the volume from removing any.
func (st *Store) findUnlinked() {
	if time.Now().Before(st.janitor.unlinkedNext) {
		return
	}
	st.janitor.unlinkedNext = time.Now().Add(unlinkedEvery)
	open := *st.segments.Load()
	names, err := st.o.FS.List(st.dir)
	if err != nil { // the whole disk is gone, which its node reports
		return
	}
	slices.Sort(names)
	for number, s := range open {
		name := segment.Name(s.Number, s.Kind)
		// A log discards a segment that failed its first write without the janitor's lock.
		if _, listed := slices.BinarySearch(names, name); listed || (*st.segments.Load())[number] != s {
			continue
		}
		d := Damage{Segment: name, Cause: causeUnlinked}
		st.mu.Lock()
		s.damaged = true
		known := slices.Contains(st.damage, d)
		st.mu.Unlock()
		if !known {
			st.damaged(d)
			wake(st.janitor.dead)
		}
	}
}
