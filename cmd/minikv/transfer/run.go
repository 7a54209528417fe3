package transfer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Options of a run.
type Options struct {
	Buckets   []Pair // none: all that the source lists
	Prefix    string
	Versions  bool // older versions and delete markers too
	DryRun    bool // only say what differs
	Verify    bool // only compare
	Overwrite bool // also what clients changed in the target
	Delete    bool // in the target, what the source does not have
	Follow    bool // again and again, until the context ends; then one final pass
	Users     bool // also users, groups, policies and access keys; both sides must be servers
	Parallel  int  // objects at once

	Accept []string // properties whose loss leaves Report.Equal true

	Tell func(Event) // of what people should know; one call at a time
}

// Pair names a bucket on both sides.
type Pair struct{ From, To string }

// Event is a line for people or programs.
type Event struct {
	Kind   string `json:"kind"` // missing, differs, changed here, failed, note, in step, not copied, accepted loss
	Bucket string `json:"bucket,omitempty"`
	Key    string `json:"key,omitempty"`
	Text   string `json:"text,omitempty"`

	Property string `json:"property,omitempty"` // of a loss
}

type run struct {
	Options
	from, to Store

	mu    sync.Mutex
	pairs []*pair // grows when the source gets new buckets

	eventMu sync.Mutex
	noted   map[string]bool // what was told once

	userLosses  losses
	usersSynced bool

	current     atomic.Pointer[pair] // the bucket that is being gone through
	done        atomic.Int64         // see Progress
	total       atomic.Int64
	counted     atomic.Bool
	comparing   atomic.Bool // only the last comparison is left
	verifying   bool
	readThrough bool // the server copies the objects, and clients already use them
}

// readOnly says that nothing is to be written.
func (r *run) readOnly() bool { return r.DryRun || r.verifying }

// deletes says that copies go when the source has deleted them.
func (r *run) deletes() bool { return r.Delete || r.Follow }

// Transfer is a run that is going on.
type Transfer struct{ r *run }

// New finds the buckets of a run.
func New(ctx context.Context, from, to Store, o Options) (*Transfer, error) {
	o.Parallel = max(o.Parallel, 1)
	r := &run{Options: o, from: from, to: to, noted: map[string]bool{}, verifying: o.Verify}
	for _, side := range []Store{from, to} {
		if server, ok := side.(*S3); ok {
			server.identify(ctx)
		}
	}
	return &Transfer{r}, r.findBuckets(ctx)
}

// Run copies, and then compares everything once more. With Options.Follow, the end of the context
// starts the final pass, which cannot be canceled.
func (t *Transfer) Run(ctx context.Context) (*Report, error) {
	began := time.Now()
	err := t.r.copyAndConfirm(ctx)
	return t.r.result(time.Since(began)), err
}

func (r *run) findBuckets(ctx context.Context) error {
	pairs := r.Buckets
	if len(pairs) == 0 {
		names, err := r.from.Buckets(ctx)
		if err != nil {
			return fmt.Errorf("the buckets of %s can't be listed, name them with --bucket: %w", r.from, err)
		}
		for _, b := range names {
			pairs = append(pairs, Pair{b, b})
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range pairs {
		if r.from.String() == r.to.String() && p.From == p.To {
			return fmt.Errorf("bucket %s: source and target are the same", p.From)
		}
		if !slices.ContainsFunc(r.pairs, func(k *pair) bool { return k.from == p.From && k.to == p.To }) {
			r.pairs = append(r.pairs, &pair{from: p.From, to: p.To, prefix: r.Prefix})
		}
	}
	return nil
}

func (r *run) buckets() []*pair {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.pairs)
}

// copyAndConfirm goes through the buckets: once to copy, and once more to compare what has changed.
func (r *run) copyAndConfirm(ctx context.Context) error {
	if r.Follow {
		if err := r.follow(ctx); err != nil {
			return err
		}
		ctx = context.WithoutCancel(ctx)
		if err := r.findBuckets(ctx); err != nil {
			return err
		}
	}
	if err := r.syncOnce(ctx, true); err != nil || r.readOnly() {
		return err
	}
	r.comparing.Store(true)
	for _, p := range r.buckets() {
		if err := r.confirm(ctx, p); err != nil {
			return err
		}
	}
	return nil
}

// confirm compares a bucket once more, unless its last pass had nothing to do or to report.
func (r *run) confirm(ctx context.Context, p *pair) error {
	compared, size := p.confirmed, int64(0)
	p.updateSums(func(s *Sums) { compared, size = compared || s.idle() && s.inSync(), s.Bytes })
	p.confirmed = true
	if compared {
		return nil
	}
	r.verifying = true
	defer func() { r.verifying = false }()
	r.comparing.Store(true)
	r.done.Add(-size)
	if err := r.pass(ctx, p, true); err != nil {
		return fmt.Errorf("bucket %s: %w", p.from, err)
	}
	return nil
}

// syncOnce brings users, settings and objects in step once. See follow for full.
func (r *run) syncOnce(ctx context.Context, full bool) error {
	r.done.Store(0)
	if err := r.syncUsers(ctx); err != nil {
		return err
	}
	for _, p := range r.buckets() {
		var err error
		if !p.prepared {
			err = r.prepare(ctx, p)
			p.prepared = err == nil
		}
		if err == nil && r.readOnly() {
			err = r.syncSettings(ctx, p, afterObjects)
		} else if err == nil && p.settled {
			err = r.syncSettings(ctx, p, beforeObjects)
		}
		if err != nil {
			return fmt.Errorf("bucket %s: %w", p.to, err)
		}
		if err = r.pass(ctx, p, full); p.blocked.Swap(false) && err == nil {
			err = r.passWithVersioning(ctx, p, full)
		}
		if err != nil {
			return fmt.Errorf("bucket %s: %w", p.from, err)
		}
	}
	for _, p := range r.buckets() { // after all buckets: access logs name another one
		if !p.settled && !r.readOnly() {
			if !r.Follow && !p.deferred.Load() { // the policy may forbid the comparison
				if err := r.confirm(ctx, p); err != nil {
					return err
				}
			}
			if err := r.syncSettings(ctx, p, afterObjects); err != nil {
				return fmt.Errorf("bucket %s: %w", p.to, err)
			}
			p.settled = true
		}
		if p.deferred.Load() && full {
			p.updateSums(func(s *Sums) { r.done.Add(-s.Bytes) })
			if err := r.pass(ctx, p, full); err != nil {
				return fmt.Errorf("bucket %s: %w", p.from, err)
			}
		}
	}
	return nil
}

// failuresMax is how many objects may fail before it is plain that none can be copied.
const failuresMax = 1000

// recordOutcome records how an object went. Only what would meet all others too ends the pass.
func (r *run) recordOutcome(ctx context.Context, p *pair, key string, err error) error {
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case isFatal(err):
		return fmt.Errorf("%s: %w", key, err)
	case errors.Is(err, errChanged): // the next pass sees how it is then
		p.updateSums(func(s *Sums) { s.changing++ })
		return nil
	}
	giveUp := false
	p.updateSums(func(s *Sums) { s.Failed++; giveUp = s.Failed >= failuresMax && s.Copied == 0 })
	if giveUp {
		return fmt.Errorf("%d objects failed and none was copied; the last: %s: %w", failuresMax, key, err)
	}
	r.emit(Event{Kind: "failed", Bucket: p.to, Key: key, Text: Plain(err)})
	return nil
}

// countDifference counts a difference, and tells it unless it is about to be mended.
func (r *run) countDifference(p *pair, d difference, key string) {
	p.updateSums(func(s *Sums) {
		switch d {
		case equal:
			s.Equal++
		case missing:
			s.Missing++
		case outdated:
			s.Differ++
		case changedByClient:
			s.Changed++
		}
	})
	if d != equal && r.readOnly() {
		r.emit(Event{Kind: string(d), Bucket: p.to, Key: key})
	}
}

func (r *run) emit(e Event) {
	r.eventMu.Lock()
	defer r.eventMu.Unlock()
	if r.Tell != nil {
		r.Tell(e)
	}
}

// note reports something once, whatever bucket it is about.
func (r *run) note(format string, args ...any) {
	r.emitOnce(Event{Kind: "note", Text: fmt.Sprintf(format, args...)})
}

func (r *run) emitOnce(e Event) {
	r.eventMu.Lock()
	known := r.noted[e.Text]
	r.noted[e.Text] = true
	r.eventMu.Unlock()
	if !known {
		r.emit(e)
	}
}
