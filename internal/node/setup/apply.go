package setup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/gateway/auth/iam"
	"minikv/gateway/identity"
	"minikv/gateway/metadata"
	"minikv/gateway/objects"
	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/storage/space"
	"minikv/internal/throttle"
)

// Store holds the gateway's services through which a Worker applies a plan, acting as root.
type Store struct {
	Gateway    string // the name of the node
	Metadata   metadata.Store
	Objects    *objects.Objects
	Identities *identity.Directory
	Settings   Settings
	Root       *iam.Account
	Region     string // the region of new buckets
	Log        *zap.Logger
	// Did is called with each change, for the audit log. It receives either the name of a bucket, or
	// the ARN of a user, group or policy.
	Did func(action iam.Action, bucket, arn string)
	// StoredName returns the name that a declared bucket has in the store.
	StoredName func(ctx context.Context, bucket string) (string, error)
	// KeepImportedPrivate lets the buckets of a takeover keep their access, so that
	// MINIO_DEFAULT_BUCKETS does not open a bucket that was private in MinIO.
	KeepImportedPrivate bool
}

// Worker applies a Plan to a Store.
type Worker struct {
	Store
	plan        *Plan
	differences atomic.Pointer[[]difference]

	applying  throttle.Mutex // guards the fields below
	resources []*resource
	// unrecorded has the results of steps that were taken, but could not be recorded yet.
	unrecorded map[itemID]func(*entry)
	logged     map[string]bool // the differences that have already been logged
}

// New returns a Worker that applies p to s.
func New(p *Plan, s Store) *Worker {
	return &Worker{Store: s, plan: p, unrecorded: map[itemID]func(*entry){}, logged: map[string]bool{}}
}

// Apply applies what has changed in the plan. It returns an error after a transient failure, such
// as a full disk or a missing leader, and should then be called again. Other failures are left to
// AddProblems.
func (w *Worker) Apply(ctx context.Context) error {
	w.applying.Lock()
	defer w.applying.Unlock()
	return w.apply(ctx)
}

func (w *Worker) apply(ctx context.Context) error {
	if err := w.listResources(ctx); err != nil {
		return err
	}
	d, document, err := w.decideOnStableRecord(ctx)
	if err != nil {
		return err
	}
	// The intent is recorded first, so that others complete a resource instead of taking it for an old
	// one. A full disk must not keep a leaked secret alive, so the steps follow in any case.
	recordErr := w.writeRecord(ctx, d.record, document)
	retryErr := d.takeSteps(ctx)
	recordErr = w.recordResultsUnless(ctx, recordErr)
	if recordErr != nil && len(w.resources) > 0 {
		text := "what was applied cannot be recorded: " + errs.Plain(recordErr)
		d.differences = append(d.differences, difference{text: text})
		retryErr = cmp.Or(retryErr, errors.New(text))
	}
	w.publish(d.differences)
	return retryErr
}

func (w *Worker) listResources(ctx context.Context) error {
	if w.resources != nil {
		return nil
	}
	all := w.identities()
	for i := range w.plan.Buckets {
		b := &w.plan.Buckets[i]
		if b.Bucket == (config.Bucket{Name: b.Name}) && b.source == sourceDefaultBuckets {
			name, err := w.StoredName(ctx, b.Name)
			if err != nil {
				return err
			}
			b.Name = name
		}
		all = append(all, w.bucket(b))
	}
	w.resources = append(all, w.settings()...)
	return nil
}

const (
	// decisionsMax limits the attempts to decide while other gateways keep changing the record.
	decisionsMax = 5
	// recordTimeout limits how long a full disk delays the start.
	recordTimeout = 5 * time.Second
)

// decideOnStableRecord decides again if the record has changed meanwhile, because the store may
// have shown the unfinished work of another gateway.
func (w *Worker) decideOnStableRecord(ctx context.Context) (d *decision, document []byte, err error) {
	for range decisionsMax + 1 {
		latest, err := w.readRecord(ctx)
		if err != nil {
			return nil, nil, err
		}
		if d != nil && bytes.Equal(latest, document) {
			return d, document, nil
		}
		document = latest
		r, err := w.withResults(document)
		if err != nil {
			return nil, nil, err
		}
		if d, err = w.decide(ctx, r); err != nil {
			return nil, nil, err
		}
	}
	return nil, nil, errs.E("setup", errs.Conflict, "other gateways keep changing the record")
}

// withResults decodes a record, and adds the results that it lacks.
func (w *Worker) withResults(document []byte) (*record, error) {
	r, err := decodeRecord(document)
	if err != nil {
		return nil, err
	}
	for id, result := range w.unrecorded {
		result(r.entry(id))
	}
	return r, nil
}

// recordResultsUnless does not wait for a second write if the first has failed with intentErr.
func (w *Worker) recordResultsUnless(ctx context.Context, intentErr error) error {
	if intentErr != nil || len(w.unrecorded) == 0 {
		return intentErr
	}
	document, err := w.readRecord(ctx)
	if err != nil {
		return err
	}
	r, err := w.withResults(document)
	if err != nil {
		return err
	}
	if err := w.writeRecord(ctx, r, document); err != nil {
		return err
	}
	clear(w.unrecorded)
	return nil
}

// takeSteps returns the last transient error.
func (d *decision) takeSteps(ctx context.Context) (retryErr error) {
	for _, s := range d.steps {
		err := d.take(ctx, s)
		if err == nil {
			continue
		}
		d.differences = append(d.differences, failed(s, err))
		if isTransient(err) || ctx.Err() != nil {
			retryErr = errs.Wrap("applying "+s.entry.String(), err)
		}
	}
	return retryErr
}

func (d *decision) take(ctx context.Context, s step) error {
	if s.item == nil {
		if err := d.withdraw(ctx, s.entry, d.declared[s.entry.resource()]); err != nil {
			return err
		}
		d.unrecorded[s.entry.itemID] = func(e *entry) { e.withdrawn(d.Gateway) }
		return nil
	}
	if err := s.item.apply(ctx, s.entry); err != nil {
		return err
	}
	d.unrecorded[s.entry.itemID] = func(e *entry) {
		e.applied(d.Gateway, s.item, s.source)
		e.Granted = e.Granted || s.entry.Granted
		e.Retired = slices.Compact(slices.Sorted(slices.Values(slices.Concat(e.Retired, s.entry.Retired))))
	}
	return nil
}

// withdraw takes back an item that is no longer declared. Without the declaration of its resource,
// it takes back only grants.
func (w *Worker) withdraw(ctx context.Context, e *entry, isResourceDeclared bool) error {
	switch {
	case e.Property == "":
		return nil
	case e.Kind == kindBucket:
		return w.withdrawFromBucket(ctx, e, isResourceDeclared)
	}
	return w.withdrawFromIdentity(ctx, e)
}

// hasGrant reports whether the store has a grant, and returns the command that revokes it.
func (w *Worker) hasGrant(ctx context.Context, id itemID) (has bool, remedy string, err error) {
	if id.Kind == kindBucket {
		has, err = w.hasFormerPublicPolicy(ctx, id.Name)
		return has, "minikv bucket " + id.Name + " --public off", err
	}
	return w.identityHas(ctx, id)
}

func (w *Worker) publish(all []difference) {
	w.differences.Store(&all)
	for _, d := range all {
		if !w.logged[d.text] {
			w.logged[d.text] = true
			w.Log.Warn(d.Error())
		}
	}
}

// isTransient reports whether a retry may succeed after err.
func isTransient(err error) bool {
	var e *identity.Error
	if errors.As(err, &e) {
		return e.Code == identity.ConcurrentModification
	}
	switch errs.KindOf(err) {
	case errs.Unavailable, errs.SlowDown, errs.StorageFull, errs.Conflict, errs.StaleBucket, errs.StaleIAM, errs.UnknownSession,
		errs.NotLeader, errs.NotProposed, errs.Canceled, errs.Timeout, errs.IndeterminateResult, errs.Outdated, errs.Locked,
		errs.Precondition:
		return true
	}
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) || space.IsFreeing(err)
}

// recordChange logs a change and passes it to the audit log.
func (w *Worker) recordChange(kind, name, line string, action iam.Action) {
	w.Log.Info("setup: "+line, zap.String(kind, name))
	if kind == kindBucket {
		w.Did(action, name, "")
		return
	}
	w.Did(action, "", iam.ARN(w.Root.AccountID, kind, "", name))
}

type request map[string]any

// callIdentity runs an action of the identity directory, such as IAM's CreateUser, as root, and
// decodes the result as an A.
func callIdentity[A any](ctx context.Context, w *Worker, service, verb string, q request) (A, error) {
	var a A
	text, err := json.Marshal(q)
	if err != nil {
		return a, err
	}
	decode := func(into any) error { return identity.FillJSON(text, into) }
	answer, err := w.Identities.Do(ctx, service, verb, identity.Ask{Who: w.Root, Decode: decode})
	if err != nil || answer == nil {
		return a, err
	}
	if text, err = json.Marshal(answer); err != nil {
		return a, err
	}
	err = json.Unmarshal(text, &a)
	return a, err
}

type none struct{}

// create runs an action that creates an entity. made is false, with no error, if the entity already
// exists.
func (w *Worker) create(ctx context.Context, service, verb string, q request) (made bool, err error) {
	_, err = callIdentity[none](ctx, w, service, verb, q)
	if hasCode(err, identity.EntityAlreadyExists) {
		return false, nil
	}
	return err == nil, err
}

func hasCode(err error, code identity.Code) bool {
	e, ok := errors.AsType[*identity.Error](err)
	return ok && e.Code == code
}
