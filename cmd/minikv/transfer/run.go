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

// Options configures a Transfer.
type Options struct {
	Buckets   []Pair // if empty, all buckets that the source lists
	Prefix    string
	Versions  bool // also copy noncurrent versions and delete markers
	DryRun    bool // only report what would be copied
	Verify    bool // only compare the two sides
	Overwrite bool // also replace what clients have changed in the target
	Delete    bool // delete objects from the target that the source does not have
	Follow    bool // repeat passes until the context is done, then run a final pass
	// Users also copies users, groups, policies and access keys. Both sides must be S3 servers.
	Users    bool
	Parallel int // number of objects that are handled concurrently

	Accept []string // properties whose loss leaves Report.Equal true

	// Tell, if not nil, is called with each Event of the run. The calls are never concurrent.
	Tell func(Event)
	// Consent, if not nil, is called before an empty source deletes count objects in its target. An
	// error ends the run.
	Consent func(ctx context.Context, count int64, text string) error
}

// Pair holds the names of a bucket in the source and in the target.
type Pair struct{ From, To string }

// Event is a message about a run, which the command prints as a line of text or JSON.
type Event struct {
	// Kind is "missing", "differs", "changed here", "failed", "note", "in step", "not copied" or
	// "accepted loss". Events about identities have the kinds "made", "updated", "removed" and "not
	// taken".
	Kind   string `json:"kind"`
	Bucket string `json:"bucket,omitempty"`
	Key    string `json:"key,omitempty"`
	Text   string `json:"text,omitempty"`

	Property string `json:"property,omitempty"` // set only for a loss
}

// run holds the state of a Transfer.
type run struct {
	Options
	from, to Store

	mu    sync.Mutex
	pairs []*pair // grows when the source gets new buckets

	eventMu sync.Mutex
	noted   map[string]bool // texts that emitOnce has already emitted

	storeLosses losses // those that belong to no bucket, except for identities
	userLosses  losses
	usersSynced bool

	current   atomic.Pointer[pair] // the bucket of the current pass
	done      atomic.Int64         // see Progress.Done
	total     atomic.Int64
	counted   atomic.Bool
	comparing atomic.Bool // only the final comparison remains
	verifying bool
	// readThrough is set for a read-through migration, in which the server copies the objects while
	// clients already use the bucket.
	readThrough bool
	takingOver  bool // see PrepareTakeover
}

// readOnly reports whether the run must not write to the target.
func (r *run) readOnly() bool { return r.DryRun || r.verifying }

// deletes reports whether the run deletes the copies of objects that the source has deleted.
func (r *run) deletes() bool { return r.Delete || r.Follow }

// Transfer copies or compares the buckets of two Stores. New creates one, and Run executes it.
type Transfer struct{ r *run }

// New returns a Transfer from one Store to another. It lists the source's buckets unless o.Buckets
// names some.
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

// Run copies the buckets and then compares both sides once more. With Options.Follow, it keeps
// copying until ctx is done, and then runs a final pass that cannot be canceled.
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

// copyAndConfirm goes through the buckets twice: once to copy, and once more to compare those that
// had changes or differences.
func (r *run) copyAndConfirm(ctx context.Context) error {
	if d, ok := r.from.(*drives); ok {
		return r.importDrives(ctx, d)
	}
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

// confirm compares a bucket once more without writing, unless its last pass had nothing to do or to
// report.
func (r *run) confirm(ctx context.Context, p *pair) error {
	compared := p.confirmed
	var size int64
	p.updateSums(func(s *Sums) {
		size = s.Bytes
		if s.idle() && s.inSync() {
			compared = true
		}
	})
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

// syncOnce synchronizes the users, and the settings and objects of all buckets, once. See follow
// for the difference between full and quick passes.
func (r *run) syncOnce(ctx context.Context, full bool) error {
	r.done.Store(0)
	for _, p := range r.buckets() {
		if err := r.guardEmptySource(ctx, p); err != nil {
			return fmt.Errorf("bucket %s: %w", p.from, err)
		}
	}
	if err := r.syncUsers(ctx); err != nil {
		return err
	}
	for _, p := range r.buckets() {
		var err error
		if !p.prepared {
			err = r.prepare(ctx, p)
			p.prepared = err == nil
		}
		// A read-only run compares all settings at once. Once all are written (settled), later
		// passes bring them up to date before they copy objects.
		if err == nil && r.readOnly() {
			err = r.syncSettings(ctx, p, afterObjects)
		} else if err == nil && p.settled {
			err = r.syncSettings(ctx, p, beforeObjects)
		}
		if err != nil {
			return fmt.Errorf("bucket %s: %w", p.to, err)
		}
		// A pass is blocked if it skipped versions because the target's versioning is suspended.
		if err = r.pass(ctx, p, full); p.blocked.Swap(false) && err == nil {
			err = r.passWithVersioning(ctx, p, full)
		}
		if err != nil {
			return fmt.Errorf("bucket %s: %w", p.from, err)
		}
	}
	// The remaining settings are written after all buckets exist, because an access logging
	// configuration refers to another bucket.
	for _, p := range r.buckets() {
		if !p.settled && !r.readOnly() {
			if !r.Follow && !p.deferred.Load() { // Compare first, because the bucket policy may deny the reads.
				if err := r.confirm(ctx, p); err != nil {
					return err
				}
			}
			if err := r.syncSettings(ctx, p, afterObjects); err != nil {
				return fmt.Errorf("bucket %s: %w", p.to, err)
			}
			p.settled = true
		}
		// Retry what the pass left: ACLs that needed the settings above, and extra versions.
		// Its bytes are subtracted from the progress, because the new pass counts them again.
		if p.deferred.Load() && full {
			p.updateSums(func(s *Sums) { r.done.Add(-s.Bytes) })
			if err := r.pass(ctx, p, full); err != nil {
				return fmt.Errorf("bucket %s: %w", p.from, err)
			}
		}
	}
	return nil
}

// failuresMax is how many objects of a bucket may fail, with none copied, before the run gives up.
const failuresMax = 1000

// recordOutcome counts and reports the error of one key. It returns an error, which ends the pass,
// only if the other keys would fail too.
func (r *run) recordOutcome(ctx context.Context, p *pair, key string, err error) error {
	r.noteLacks(p)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case IsFatal(err):
		return fmt.Errorf("%s: %w", key, err)
	case errors.Is(err, errChanged): // The next pass sees the key's new state.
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

// noteLacks tells the user what the target bucket has been found to lack.
func (r *run) noteLacks(p *pair) {
	if to, ok := r.to.(*S3); ok {
		for _, lack := range to.bucket(p.to).Lacks() {
			r.note("%s %s", p.to, lack)
		}
	}
}

// countDifference counts the result of comparing a key. It emits an event for a difference only in
// a read-only pass, because a pass that writes is followed by a comparison.
func (r *run) countDifference(p *pair, d difference, key string) {
	p.count(d)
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

// note emits a "note" event, unless the run has already emitted the same text.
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
