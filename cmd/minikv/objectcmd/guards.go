package objectcmd

// Every Run that copies or deletes many objects passes the guards in this file. They catch command
// lines that mean something safer in rsync or rclone, or that an unset variable has widened.

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"strings"

	"minikv/internal/client/s3client"
	"minikv/internal/object"
	"minikv/internal/ops"
)

// Guards connects a Run to its user. The zero value allows everything in silence.
type Guards struct {
	// DeleteMax, unless nil, is the most objects or files that the Run may delete. If it would delete
	// more, it deletes none.
	DeleteMax *int64
	// Warn prints a warning.
	Warn func(text string)
	// Consent, unless nil, is called before a likely mistake has any effect, with the number of
	// objects or files that it deletes. An error ends the Run.
	Consent func(ctx context.Context, count int64, text string) error
}

// consent passes a number of deletions to DeleteMax and Consent.
func (r *Run) consent(ctx context.Context, count int64, format string, args ...any) error {
	if err := r.checkDeletions(count); err != nil || r.Consent == nil {
		return err
	}
	return r.Consent(ctx, count, fmt.Sprintf(format, args...))
}

// warnOnce prints only the first warning about a subject.
func (r *Run) warnOnce(subject, format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.Warn == nil || r.warned[subject] {
		return
	}
	if r.warned == nil {
		r.warned = map[string]bool{}
	}
	r.warned[subject] = true
	r.Warn(fmt.Sprintf(format, args...))
}

// checkDeletions compares the number of planned deletions with DeleteMax.
func (r *Run) checkDeletions(count int64) error {
	if r.DeleteMax == nil || count <= *r.DeleteMax {
		return nil
	}
	text := fmt.Sprintf("nothing was deleted: the command would delete %d, and --max-delete allows %d", count, *r.DeleteMax)
	return statusError{http.StatusPreconditionFailed, text}
}

// limited returns a plan that starts nothing if p would delete more sources than DeleteMax allows.
func (r *Run) limited(p plan) plan {
	if r.DeleteMax == nil {
		return p
	}
	return func(start starter) error {
		items, err := r.collect(p)
		if err != nil {
			return err
		}
		r.update(func(t *Totals) { t.Listing = false })
		return planOf(items)(start)
	}
}

// collect returns all items of a plan that deletes its sources, unless they are too many.
func (r *Run) collect(p plan) (items []Result, _ error) {
	var deletions int64
	err := p(func(item Result) error {
		r.see()
		if item.Err == nil {
			deletions++
		}
		if r.DeleteMax == nil || deletions <= *r.DeleteMax {
			items = append(items, item)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return items, r.checkDeletions(deletions)
}

// countSources returns the number of sources that a plan would work on.
func (r *Run) countSources(p plan) (count int64, _ error) {
	defer r.update(func(t *Totals) { t.Listing, t.Seen = false, 0 })
	err := p(func(item Result) error {
		r.see()
		if item.Err == nil {
			count++
		}
		return nil
	})
	return count, err
}

// guardEmptying guards the removal of all objects of a bucket, as by rm -r BUCKET/$UNSET.
func (r *Run) guardEmptying(ctx context.Context, p Path, filter Filter) error {
	if r.Consent == nil || p.Key != "" || filter.selects() {
		return nil
	}
	count, err := r.countSources(func(start starter) error { return r.startRemoval(ctx, p, true, filter, start) })
	if s3client.Code(err) == "NoSuchBucket" { // The removal reports it, and goes on with the other paths.
		return nil
	}
	if err != nil {
		return fmt.Errorf("%s: %w", p, err)
	}
	if filter.IsSet() {
		return r.consent(ctx, count, "This deletes all objects in %s that are not excluded (%d).", p, count)
	}
	return r.consent(ctx, count, "This deletes all objects in %s (%d).", p, count)
}

// guardDashN guards a sync with --delete and -n, which is the dry run of rsync and rclone.
func (s *syncRun) guardDashN(ctx context.Context) error {
	if s.Consent == nil || !s.job.Delete || !s.job.MayMeanDryRun {
		return nil
	}
	trial := &syncRun{Run: s.Run, job: s.job, filter: s.filter, unmatched: maps.Clone(s.unmatched), unlisted: map[string]bool{}}
	if _, err := s.countSources(trial.copies(ctx)); err != nil {
		return err
	}
	_, count := trial.deletions()
	s.consented = count
	return s.consent(ctx, count, "Here -n means --no-clobber, not --dry-run, so --delete really deletes what only %q has (%d).",
		s.job.Target, count)
}

// guardEmptySource guards a sync whose source has nothing to copy, as with swapped arguments or a
// disk that is not mounted.
func (s *syncRun) guardEmptySource(ctx context.Context, deletions int64) error {
	if s.hasFiles || deletions <= s.consented {
		return s.checkDeletions(deletions)
	}
	return s.consent(ctx, deletions, "The source %q has nothing to copy, so --delete empties %q (%d in all).",
		s.job.Sources[0], s.job.Target, deletions)
}

// guardMoveOut guards a move to BUCKET/KEY, which is an object to ls and rm, but local to mv.
func (r *Run) guardMoveOut(ctx context.Context, c *Copy) error {
	if r.Consent == nil || c.Mode != Move || !r.looksRemote(ctx, c) {
		return nil
	}
	count, err := r.countSources(r.planCopies(ctx, c))
	if err != nil {
		return err
	}
	return r.consent(ctx, count, "The target %q is a new local path, so this moves %s out of the store; within it, write %q.",
		c.Target, ops.CountText(count, "object"), object.Scheme+c.Target.Key)
}

// looksRemote reports whether a local target begins with the name of a bucket, and not with that of
// a directory.
func (r *Run) looksRemote(ctx context.Context, c *Copy) bool {
	first, _, hasKey := strings.Cut(c.Target.Key, "/")
	if _, err := object.ParseBucket(first); err != nil || !c.Target.isLocal() {
		return false
	}
	if _, err := os.Lstat(first); !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	_, err := r.bucket(first).List(s3client.ListOptions{PageSize: 1}).Page(ctx)
	if !hasKey { // Most plain names are meant as files or directories, also that of the source's bucket.
		return err == nil && first != c.Sources[0].Bucket
	}
	return first == c.Sources[0].Bucket || s3client.Code(err) != "NoSuchBucket"
}
