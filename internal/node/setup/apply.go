package setup

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"go.uber.org/zap"

	"minikv/gateway/callers"
	"minikv/gateway/iam"
	"minikv/gateway/identity"
	"minikv/gateway/objects"
	"minikv/internal/errs"
)

// Store is where a plan is carried out, as root.
type Store struct {
	Objects    *objects.Objects
	Identities *identity.Directory
	Callers    *callers.Callers
	Root       *iam.Account
	Region     string // of new buckets
	Log        *zap.Logger
	// Did is told of each change, for the audit log: of a bucket, or of the ARN of a
	// user, group or policy.
	Did func(action iam.Action, bucket, arn string)
}

// Worker carries a plan out.
type Worker struct {
	Store
	plan     *Plan
	logged   map[string]bool // lines of the log
	retryErr error           // why something could not be made yet
}

// New makes a Worker.
func New(p *Plan, s Store) *Worker { return &Worker{Store: s, plan: p, logged: make(map[string]bool)} }

// Apply adds what is missing. An error says why something could not be made yet, such as for want
// of room or of a leader: apply it again. What can't be made at all is told by the log.
func (w *Worker) Apply(ctx context.Context) error {
	w.retryErr = nil
	for i := range w.plan.Policies {
		w.applyOne(ctx, "policy", w.plan.Policies[i].Name, func() error { return w.policy(ctx, &w.plan.Policies[i]) })
	}
	for i := range w.plan.Groups {
		w.applyOne(ctx, "group", w.plan.Groups[i].Name, func() error { return w.group(ctx, &w.plan.Groups[i]) })
	}
	for i := range w.plan.Users {
		w.applyOne(ctx, "user", w.plan.Users[i].Name, func() error { return w.user(ctx, &w.plan.Users[i]) })
	}
	for i := range w.plan.Buckets {
		w.applyOne(ctx, "bucket", w.plan.Buckets[i].Name, func() error { return w.bucket(ctx, &w.plan.Buckets[i]) })
	}
	return w.retryErr
}

func (w *Worker) applyOne(ctx context.Context, kind, name string, make func() error) {
	if ctx.Err() != nil {
		w.retryErr = ctx.Err()
		return
	}
	err := make()
	switch {
	case err == nil:
	case isTransient(err) || w.retryErr != nil && errs.KindOf(err) == errs.Other: // what it needs may lack only for now
		w.retryErr = errs.Wrap("creating the "+kind+" "+name, err)
	default:
		w.warnOnce(kind, name, "cannot be created: "+errs.Plain(err))
	}
}

// isTransient says that an error may be another the next time.
func isTransient(err error) bool {
	var e *identity.Error
	if errors.As(err, &e) {
		return e.Code == identity.ConcurrentModification
	}
	switch errs.KindOf(err) {
	case errs.Unavailable, errs.SlowDown, errs.StorageFull, errs.Conflict, errs.StaleBucket, errs.StaleIAM, errs.UnknownSession, errs.NotLeader,
		errs.NotProposed, errs.Canceled, errs.Timeout, errs.IndeterminateResult, errs.Outdated, errs.Locked:
		return true
	}
	return false
}

// warnOnce writes a line once, however often the plan is carried out.
func (w *Worker) warnOnce(kind, name, line string) {
	if key := strings.Join([]string{kind, name, line}, "\n"); !w.logged[key] {
		w.logged[key] = true
		w.Log.Warn("setup: "+line, zap.String(kind, name))
	}
}

// warnDiffers tells what stays as it is, though the plan has it otherwise.
func (w *Worker) warnDiffers(kind, name, line string) {
	w.warnOnce(kind, name, line+"; left unchanged")
}

// recordChange tells of a change.
func (w *Worker) recordChange(kind, name, line string, action iam.Action) {
	w.Log.Info("setup: "+line, zap.String(kind, name))
	if kind == "bucket" {
		w.Did(action, name, "")
		return
	}
	w.Did(action, "", iam.ARN(w.Root.AccountID, kind, "", name))
}

type request map[string]any

// callIdentity does a verb as root.
func callIdentity[A any](ctx context.Context, w *Worker, service, verb string, q request) (A, error) {
	var a A
	text, err := json.Marshal(q)
	if err != nil {
		return a, err
	}
	answer, err := w.Identities.Do(ctx, service, verb, identity.Ask{Who: w.Root, Decode: func(into any) error { return identity.FillJSON(text, into) }})
	if err != nil || answer == nil {
		return a, err
	}
	if text, err = json.Marshal(answer); err == nil {
		err = json.Unmarshal(text, &a)
	}
	return a, err
}

type none struct{}

// create does a verb that makes something, and says whether it did: it may be there.
func (w *Worker) create(ctx context.Context, service, verb string, q request) (made bool, err error) {
	_, err = callIdentity[none](ctx, w, service, verb, q)
	var e *identity.Error
	if errors.As(err, &e) && e.Code == identity.EntityAlreadyExists {
		return false, nil
	}
	return err == nil, err
}
