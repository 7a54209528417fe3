package mc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"minikv/cmd/minikv/objectcmd"
	"minikv/internal/throttle"
)

const (
	parallel = 8 // number of concurrent copies
	attempts = 3 // attempts for each object with --retry
)

// plan generates the jobs of a command by calling do for each. It is called twice, so that all jobs
// can be checked before the first change without keeping them in memory. It should print warnings
// only in the first pass.
type plan func(firstPass bool, do func(job) error) error

// batch checks and runs the copies of one cp, mv or mirror command.
type batch struct {
	*session
	*uploadFlags
	sources                     []place // prefixes and paths that the jobs read from
	move, keepGoing, retry, dry bool
	skipUnsafe                  bool // report a job with an unsafe target path, and run the others

	// ordered is set if some jobs may overwrite or remove the sources of others, so that runOrdered is
	// needed.
	ordered bool
	// differentStores caches that a move between two buckets of the same name is known to be between
	// different stores.
	differentStores bool
	count, bytes    atomic.Int64
	failed          atomic.Bool
	encryption      objectcmd.Encryption
}

// run checks all jobs and then runs them. It returns nil even if some jobs have failed and were
// reported, so the caller must also check result.
func (b *batch) run(ctx context.Context, jobs plan) error {
	var prefixes []string
	for _, p := range b.sources {
		prefixes = append(prefixes, p.prefixID())
	}
	if err := jobs(true, func(j job) error { return b.check(ctx, j, prefixes) }); err != nil {
		return err
	}
	run := b.runParallel
	if b.ordered {
		run = b.runOrdered
	}
	if err := run(ctx, func(do func(job) error) error { return jobs(false, do) }); err != nil {
		return err
	}
	if !b.json && !b.quiet {
		fmt.Fprintf(b.out, "Total: %s in %d objects\n", size(b.bytes.Load()), b.count.Load())
	}
	return nil
}

// check returns an error for a job that would write outside the target directory, or for a move
// that would lose its object. It also sets b.ordered if necessary.
func (b *batch) check(ctx context.Context, j job, sourcePrefixes []string) error {
	if j.folder != "" && !b.skipUnsafe {
		if _, err := objectcmd.Confine(j.folder, j.to.key, j.from.isMarker()); err != nil {
			return unable(err, "copy `%s`, so nothing was copied", j.from.arg)
		}
	}
	if b.move && j.to.store == nil && j.from.isMarker() {
		return fmt.Errorf("`%s` has content but ends with a slash, so it cannot become a file; nothing was moved", j.from.arg)
	}
	if b.move && (j.from.link || len(b.sources) > 1 || j.from.hasUncleanKey()) {
		// A symbolic link's destination may be moved too, or two sources may have the same target.
		b.ordered = true
	}
	if (j.from.store == nil) != (j.to.store == nil) {
		return nil
	}
	if b.move {
		if err := j.checkSlashes(ctx, sourcePrefixes); err != nil {
			return err
		}
	}
	to := j.to.id()
	if to != j.from.id() {
		b.ordered = b.ordered || slices.ContainsFunc(sourcePrefixes, func(p string) bool { return strings.HasPrefix(to, p) })
		return nil
	}
	if b.move && !b.differentStores {
		if j.to.store == nil || sameBucket(ctx, j.from, j.to) {
			return fmt.Errorf("`%s` and `%s` are the same, so nothing was moved; `mc cp` changes an object in place", j.from.arg, j.to.arg)
		}
		b.differentStores = len(b.sources) == 1
	}
	return nil
}

// hasUncleanKey reports whether p is remote and has a key that changes when it becomes a path,
// such as a//b.
func (p place) hasUncleanKey() bool {
	return p.store != nil && path.Clean("/"+p.key) != "/"+p.key
}

// runOrdered runs jobs in rounds, so that nothing is overwritten or removed before it was read.
// It keeps all jobs in memory, because a listing would also return the new copies.
func (b *batch) runOrdered(ctx context.Context, jobs func(do func(job) error) error) error {
	var pending []job
	readers, targets := map[string]int{}, map[string]job{}
	if err := jobs(func(j job) (err error) {
		if j.from.link {
			j.origin, err = objectcmd.Resolve(j.from.key)
		}
		if other, taken := targets[j.to.id()]; taken && b.move {
			return fmt.Errorf("`%s` and `%s` would both become `%s`, so nothing was moved", other.from.arg, j.from.arg, j.to.arg)
		}
		targets[j.to.id()] = j
		readers[j.reads()]++
		pending = append(pending, j)
		return err
	}); err != nil {
		return err
	}
	for len(pending) > 0 && !b.failed.Load() {
		var ready, later []job
		for _, j := range pending {
			readers[j.reads()]-- // Count only the other jobs.
			overwritesSource := readers[j.to.id()] > 0 && j.to.id() != j.from.id()
			removesSource := b.move && readers[j.from.id()] > 0
			if overwritesSource || removesSource {
				later = append(later, j)
			} else {
				ready = append(ready, j)
			}
			readers[j.reads()]++
		}
		if len(ready) == 0 {
			return fmt.Errorf("`%s` would overwrite another source; choose a target outside the source", later[0].from.arg)
		}
		if err := b.runParallel(ctx, func(do func(job) error) error {
			for _, j := range ready {
				readers[j.reads()]--
				if err := do(j); err != nil {
					return err
				}
			}
			return nil
		}); err != nil {
			return err
		}
		pending = later
	}
	if len(pending) > 0 {
		return fmt.Errorf("%d further objects were not copied, because they could overwrite those that failed", len(pending))
	}
	return nil
}

// reads returns the ID of the file or object that the job reads.
func (j job) reads() string {
	if j.origin != "" {
		return j.origin
	}
	return j.from.id()
}

func (b *batch) runParallel(ctx context.Context, jobs func(do func(job) error) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallel)
	err := jobs(func(j job) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		g.Go(func() error { return b.runOne(ctx, j) })
		return nil
	})
	return cmp.Or(g.Wait(), err)
}

// runOne runs one job and prints its result. It returns an error only if the whole command must
// stop.
func (b *batch) runOne(ctx context.Context, j job) error {
	err := b.copyOrMove(ctx, j)
	if err != nil && (!b.keepGoing || affectsAllJobs(ctx, err)) {
		return err
	}
	b.outputMu.Lock()
	defer b.outputMu.Unlock()
	if err != nil {
		b.failed.Store(true)
		b.printError(err)
		return nil
	}
	b.count.Add(1)
	b.bytes.Add(j.from.bytes)
	if !b.quiet || b.json || b.dry {
		b.printResult(fields{"source": j.from.arg, "target": j.to.arg, "size": j.from.bytes}, "`%s` -> `%s`", j.from.arg, j.to.arg)
	}
	return nil
}

// copyOrMove copies the source of a job, with retries if they are enabled. A move removes the
// source only after the copy has succeeded.
func (b *batch) copyOrMove(ctx context.Context, j job) (err error) {
	for try := 1; !b.dry; try++ {
		if err = b.copy(ctx, j); err == nil || !b.retry || try == attempts {
			break
		}
		throttle.NoteRetry(ctx, err)
	}
	if err != nil {
		return unable(err, "copy `%s`", j.from.arg)
	}
	if !b.move {
		return nil
	}
	if j.from.isChangedFile() {
		return fmt.Errorf("`%s` changed while it was copied, so it was not removed", j.from.arg)
	}
	return unable(j.from.remove(ctx), "remove `%s`", j.from.arg)
}

// isChangedFile reports whether the item is a regular file that has changed since it was listed.
func (i *item) isChangedFile() bool {
	if i.store != nil || i.link || !i.mode.IsRegular() {
		return false
	}
	now, err := fileItem(i.key)
	return err == nil && (now.bytes != i.bytes || !now.modified.Equal(i.modified))
}

// affectsAllJobs reports whether the remaining jobs are likely to fail with err too.
func affectsAllJobs(ctx context.Context, err error) bool {
	var network *url.Error
	return ctx.Err() != nil || errors.As(err, &network) || errorCode(err) == "NoSuchBucket"
}

// result returns errReported if a job has failed, and otherwise nil.
func (b *batch) result() error {
	if b.failed.Load() {
		return errReported
	}
	return nil
}

// copyable reports whether an entry of a source folder has content to copy. If warn is set, it
// prints a warning for entries that are skipped, as MinIO's mc also skips them.
func (s *session) copyable(i item, warn bool) bool {
	if i.store == nil && i.mode.IsRegular() && strings.HasSuffix(i.key, objectcmd.PartSuffix) {
		if warn {
			s.warn("`%s` is skipped: its name is that of an unfinished download", i.arg)
		}
		return false
	}
	if warn && !i.mode.IsRegular() && (i.link || !i.mode.IsDir()) {
		s.warn("`%s` is skipped: it is neither a regular file nor a symbolic link to one", i.arg)
	}
	return i.mode.IsRegular()
}
