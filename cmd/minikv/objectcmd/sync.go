package objectcmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
)

// checkSync refuses arguments that cannot be folders.
func (c *Copy) checkSync() error {
	for _, p := range []Path{c.Sources[0], c.Target} {
		if !p.isLocal() {
			continue
		}
		if st, err := os.Stat(p.Key); p == Stream || (err == nil && !st.IsDir()) {
			return usagef("%q is not a directory; minikv cp copies single files", p)
		}
	}
	if c.Delete {
		return c.Filter.CheckDeletion()
	}
	return nil
}

// syncRun is the state of one sync.
type syncRun struct {
	*Run
	job       *Copy
	filter    Filter
	unmatched map[string]entry // entries of the target that the source is not known to have
	unlisted  map[string]bool  // entries of the source that may hide others, such as links
	hasFiles  bool             // the source has more than folder markers and excluded names
	consented int64            // deletions to which the user has agreed
}

// sync copies what differs. It deletes last, and only if nothing has failed: an extra entry of the
// target may be the only copy of a file that was renamed, or that could not be listed.
func (r *Run) sync(ctx context.Context, c *Copy) (err error) {
	s := syncRun{Run: r, job: c, unlisted: map[string]bool{}}
	if s.filter, err = c.filterFor(c.Sources[0]); err != nil {
		return err
	}
	if s.unmatched, err = r.listTarget(ctx, c.Target, s.filter); err != nil {
		return fmt.Errorf("listing %q: %w", c.Target, err)
	}
	if err := s.guardDashN(ctx); err != nil {
		return err
	}
	r.record = r.openRecord(c)
	err = r.each(ctx, r.copier(c), s.copies(ctx))
	if !r.DryRun {
		_ = r.record.save(err == nil) // Without the record, the next run only reads or copies more.
	}
	switch {
	case err != nil && c.Delete:
		return fmt.Errorf("nothing was deleted: %w", err)
	case err != nil:
		return err
	}
	s.removePartials()
	if !c.Delete {
		return nil
	}
	return s.deleteExtras(ctx)
}

func (s *syncRun) copies(ctx context.Context) plan {
	return func(start starter) error {
		return s.walk(ctx, s.job.Sources[0], s.filter, func(e entry) error { return s.startCopy(e, start) })
	}
}

func (s *syncRun) startCopy(e entry, start starter) error {
	if e.err != nil {
		s.unlisted[e.name] = true
	}
	old, exists := s.unmatched[e.name]
	delete(s.unmatched, e.name)
	item, ok := s.admit(s.job, e)
	if !ok {
		return nil
	}
	s.hasFiles = s.hasFiles || !e.isMarker()
	if exists && old.err == nil {
		item.old = &old.state
	}
	return start(item)
}

func (e entry) isMarker() bool { return e.isFolder() && e.size == 0 }

// removePartials removes what killed downloads have left in the target. The partial files of
// running ones are no extras either.
func (s *syncRun) removePartials() {
	for name, e := range s.unmatched {
		if !e.isPartial() || e.err != nil {
			continue
		}
		delete(s.unmatched, name)
		if s.DryRun {
			s.warnOnce(e.Key, "would remove the unfinished download %q, unless it is still running", e.Path)
			continue
		}
		switch removed, err := removeAbandoned(e); {
		case removed:
			s.warnOnce(e.Key, "removed %q, which an interrupted download had left", e.Path)
		case err != nil && !errors.Is(err, fs.ErrNotExist):
			s.warnOnce(e.Key, "the unfinished download %q stays: %v", e.Path, err)
		}
	}
}

func (s *syncRun) deleteExtras(ctx context.Context) error {
	items, count := s.deletions()
	if err := s.guardEmptySource(ctx, count); err != nil {
		return err
	}
	s.update(func(t *Totals) { t.Deleting = true })
	extras := planOf(items)
	// Other servers may ignore the conditions of a delete, so there each object is compared first.
	if !s.job.Target.isLocal() && count > 1 && s.isMinikv(ctx) {
		extras = s.inBatches(ctx, onlyUnchanged, extras)
	}
	return s.each(ctx, s.removeUnchanged, extras)
}

// listTarget returns the entries of a target by name, without the excluded ones. A folder or
// directory that does not exist yet is empty.
func (r *Run) listTarget(ctx context.Context, target Path, filter Filter) (entries map[string]entry, err error) {
	if target.isLocal() {
		// Downloads go to the resolved directory; see Confine.
		if target.Key, err = Resolve(target.Key); err != nil {
			return nil, err
		}
	}
	entries = map[string]entry{}
	err = r.walk(ctx, target, filter, func(e entry) error {
		r.see()
		if !e.excluded {
			entries[e.name] = e
		}
		return nil
	})
	if errors.Is(err, fs.ErrNotExist) || isEmptyListing(err) {
		return entries, nil
	}
	return entries, err
}

// deletions returns the extra entries of the target, and the number of those that can be deleted.
// Folder markers stay, as directories do.
func (s *syncRun) deletions() (items []Result, count int64) {
	for _, name := range slices.Sorted(maps.Keys(s.unmatched)) {
		e := s.unmatched[name]
		if e.isMarker() || isBelowAny(name, s.unlisted) || (e.isPartial() && e.err == nil) {
			continue
		}
		if e.err == nil {
			count++
		}
		item := Result{Source: e.Path, content: e.Path, seen: e.state, Outcome: Deleted, Err: e.err}
		if errors.Is(e.err, errDirectoryLink) {
			item.Err = errSpecialFile
		}
		items = append(items, item)
	}
	return items, count
}

func isBelowAny(name string, folders map[string]bool) bool {
	for i, c := range name {
		if c == '/' && folders[name[:i]] {
			return true
		}
	}
	return false
}
