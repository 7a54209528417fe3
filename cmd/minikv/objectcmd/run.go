package objectcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"sync"

	"golang.org/x/sync/errgroup"

	"minikv/cmd/minikv/transfer"
)

// Parallel is the default number of objects that a Run works on concurrently.
const Parallel = 8

// backlogMax is how far the listing runs ahead of the work, so that the progress has a total. An
// object takes about 400 bytes while it waits.
const backlogMax = 10_000

// Run is one command that copies or removes objects. It continues after an object fails, unless
// the others would fail in the same way.
type Run struct {
	*Store
	Guards
	DryRun   bool // report the objects, and change nothing
	Parallel int  // 0 means the default
	// Report is called with the result for each object, and Progress whenever the totals change.
	// These calls and those of Warn are never concurrent.
	Report   func(Result)
	Progress func(Totals)

	moved      movedFiles
	encryption Encryption
	record     *record // of a sync

	mu     sync.Mutex // guards the fields below
	totals Totals
	first  error           // of the first object that failed
	warned map[string]bool // by subject; see warnOnce
}

// Result is the outcome for one object or file.
type Result struct {
	Source, Target Path // Target is zero for a removal
	Size           int64
	UploadID       string // of an incomplete upload that is aborted
	Outcome        Outcome
	Err            error

	content Path   // Source, or the file to which that link leads
	seen    state  // of content, before it was read
	old     *state // of the target, if a sync has listed it
	tally   tally
}

// makesDirectory reports whether item is the download of a folder marker.
func (item *Result) makesDirectory() bool { return item.Target.isLocal() && item.Source.isFolder() }

// Outcome tells apart the results that have no error. It is empty for a command's ordinary work.
type Outcome string

// The values of Outcome.
const (
	Replaced  Outcome = "replaced"  // see Copy.ReportReplaced
	Kept      Outcome = "kept"      // see Copy.NoClobber
	Deleted   Outcome = "deleted"   // see Copy.Delete
	unchanged Outcome = "unchanged" // a target that is up to date, which is not reported
)

// Incomplete is the error of a Run in which some objects failed. Each of them has been reported.
type Incomplete struct {
	Totals
	First error
}

func (e Incomplete) Error() string {
	return fmt.Sprintf("%d done, %d failed or skipped", e.Done, e.Failed)
}
func (e Incomplete) Unwrap() error { return e.First }

// starter queues the work on one object, or reports it as skipped if its Err is set. It returns an
// error if the Run must stop.
type starter func(Result) error

// plan finds the objects of a Run.
type plan func(starter) error

// work copies or removes one object.
type work func(context.Context, *Result) error

func (do work) unlessSkipped(ctx context.Context, item *Result) error {
	if item.Err != nil {
		return item.Err
	}
	return do(ctx, item)
}

// planOf returns a plan that starts the given items.
func planOf(items []Result) plan {
	return func(start starter) error {
		for _, item := range items {
			if err := start(item); err != nil {
				return err
			}
		}
		return nil
	}
}

func (r *Run) parallel() int { return cmp.Or(r.Parallel, Parallel) }

// each does the work concurrently for the objects of the plans, also in a dry run. A plan begins
// when the work of the previous one has ended.
func (r *Run) each(ctx context.Context, do work, plans ...plan) error {
	r.update(func(t *Totals) { t.begin() })
	for i, p := range plans {
		if err := r.carryOut(ctx, do, p, i == len(plans)-1); err != nil {
			return err
		}
	}
	if r.first != nil {
		return Incomplete{r.totals, r.first}
	}
	return nil
}

func (r *Run) carryOut(ctx context.Context, do work, p plan, isLast bool) error {
	group, running := errgroup.WithContext(ctx)
	backlog := make(chan *Result, backlogMax)
	workers := r.parallel()
	if r.DryRun {
		workers = 1 // keeps the order of the listing
	}
	for range workers {
		group.Go(func() error { return r.serve(running, do, backlog) })
	}
	err := p(func(item Result) error {
		r.update(func(t *Totals) { t.add(&item) })
		select {
		case backlog <- &item:
		case <-running.Done():
		}
		return running.Err()
	})
	close(backlog)
	r.update(func(t *Totals) { t.listed = isLast })
	return cmp.Or(group.Wait(), err)
}

func (r *Run) serve(ctx context.Context, do work, backlog <-chan *Result) error {
	for item := range backlog {
		if err := ctx.Err(); err != nil {
			return err
		}
		item.Err = do.unlessSkipped(ctx, item)
		if transfer.IsFatal(item.Err) || errors.As(item.Err, new(*url.Error)) {
			return fmt.Errorf("stopped at %q: %w", item.Source, item.Err)
		}
		r.finish(item)
	}
	return nil
}

func (r *Run) finish(item *Result) {
	r.update(func(t *Totals) {
		t.finish(item)
		r.first = cmp.Or(r.first, item.Err)
		if item.Outcome != unchanged {
			r.Report(*item)
		}
	})
}
