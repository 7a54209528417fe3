package store

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"minikv/internal/errs"
	"minikv/volume/index"
	"minikv/volume/record"
	"minikv/volume/segment"
)

// Erase rewrites every segment that may hold bytes of a blob that was dropped before the call,
// including the active segments. It returns the files that it could not remove, each with the
// reason. Files with damaged data are kept, because they may hold the last copy of a live blob.
// Erase returns the same errors as CompactNow.
func (st *Store) Erase(ctx context.Context) (left []string, err error) {
	const op = "store.Erase"
	inner, leave, err := st.janitor.beginTask(ctx)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	defer leave()
	marked, err := st.markForErasure(inner)
	if err != nil {
		return nil, errs.Wrap(op, cmp.Or(context.Cause(inner), err))
	}
	// Segments that are marked for erasure are compacted like damaged ones.
	r := compactRun{st: st, dead: onlyDamaged, upTo: segment.NumberMax, begin: time.Now()}
	if err := r.run(inner); err != nil {
		return nil, errs.Wrap(op, cmp.Or(context.Cause(inner), err))
	}
	if err := st.tidy(inner); err != nil { // background compaction may have emptied the last marked segment
		return nil, errs.Wrap(op, err)
	}
	left, err = st.listUnerased(marked)
	return left, errs.Wrap(op, err)
}

// markForErasure seals and marks the segments that Erase must rewrite.
func (st *Store) markForErasure(ctx context.Context) (marked []*seg, err error) {
	// Wait for a running compaction, which could still append a copy of a blob that has since been
	// dropped.
	if err := st.compaction.LockContext(ctx); err != nil {
		return nil, err
	}
	defer st.compaction.Unlock()
	for _, s := range slices.Collect(maps.Values(*st.segments.Load())) {
		dead, err := st.hasDeadBytes(ctx, s)
		if (*st.segments.Load())[uint32(s.Number)] != s {
			continue // the segment was removed in the meantime
		}
		if err == nil && dead {
			err = st.markSegmentForErasure(s)
			marked = append(marked, s)
		}
		if err != nil {
			return nil, err
		}
	}
	return marked, nil
}

func (st *Store) logOf(s *seg) *log {
	if s.Kind == segment.Large {
		return st.large
	}
	return st.small
}

func (st *Store) markSegmentForErasure(s *seg) error {
	st.janitor.tidyMu.Lock()
	defer st.janitor.tidyMu.Unlock()
	st.mu.Lock()
	s.erase = true
	s.leftByCompaction, s.retryAtRemovals = 0, 0
	active := s.end == 0
	st.mu.Unlock()
	if !active {
		return nil
	}
	return st.logOf(s).sealEarly(s)
}

func (st *Store) erasing(s *seg) bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	return s.erase
}

// writtenEnd returns the offset at which the complete records of s end, and whether s is sealed.
func (st *Store) writtenEnd(s *seg) (end int64, sealed bool, err error) {
	sealedAt := func() int64 {
		st.mu.Lock()
		defer st.mu.Unlock()
		return s.end
	}
	if end = sealedAt(); end > 0 {
		return end, true, nil
	}
	st.janitor.tidyMu.Lock()
	defer st.janitor.tidyMu.Unlock()
	release, err := st.logOf(s).pause()
	if err != nil {
		return 0, false, err
	}
	defer release()
	if end = sealedAt(); end > 0 {
		return end, true, nil
	}
	return s.Pos(), false, nil
}

// hasDeadBytes reports whether a segment holds anything other than live blobs and control records:
// a dead blob, a duplicate, damage, or data that a crash or a failed write left beyond its end.
func (st *Store) hasDeadBytes(ctx context.Context, s *seg) (dead bool, err error) {
	end, sealed, err := st.writtenEnd(s)
	if err != nil {
		return false, err
	}
	gaps, err := s.Scan(segment.HeaderLen, end, func(off int64, h record.Header, _ []byte) error {
		if h.Type != record.Blob || dead {
			return nil
		}
		e, ok, err := st.lookupUnfiltered(h.ID)
		dead = !ok || e.State() >= index.Dropped || e.Segment != uint32(s.Number) || e.Off() != off
		return cmp.Or(err, ctx.Err())
	})
	if dead = dead || len(gaps) > 0; dead || err != nil || !sealed {
		return dead, err
	}
	for at := end; at < s.Reserved() && !dead && ctx.Err() == nil; at += mib {
		dead = slices.ContainsFunc(s.Raw(at, int(min(s.Reserved()-at, mib))), func(b byte) bool { return b != 0 })
	}
	return dead, ctx.Err()
}

// listUnerased returns a message for each marked segment that still exists, and for each damaged
// segment file that is not in use.
func (st *Store) listUnerased(marked []*seg) (left []string, err error) {
	names, err := st.o.FS.List(st.dir)
	if err != nil {
		return nil, errs.WrapKind("", errs.Unavailable, err)
	}
	slices.Sort(names)
	damage := st.Damage()
	for _, name := range names {
		base := strings.TrimSuffix(strings.TrimSuffix(name, checkedSuffix), lostSuffix)
		number, _, ok := segment.ParseName(base)
		s := (*st.segments.Load())[uint32(number)]
		unopenable := s == nil && slices.ContainsFunc(damage, func(d Damage) bool { return d.Segment == name })
		why := ""
		switch {
		case !ok:
		case strings.HasSuffix(name, checkedSuffix):
			why = "has damaged data that was set aside: remove it if minikv verify --deep finds nothing lost"
		case strings.HasSuffix(name, lostSuffix) || unopenable:
			why = "has damaged data: run minikv verify --deep --repair"
		case slices.Contains(marked, s):
			why = "has live data that cannot be read or moved: run minikv verify --deep --repair"
		}
		if why != "" {
			left = append(left, fmt.Sprintf("%s %s", st.o.FS.PathJoin(st.dir, name), why))
		}
	}
	return left, nil
}
