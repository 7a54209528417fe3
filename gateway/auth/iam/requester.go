package iam

import (
	"context"
	"fmt"
	"strings"

	"minikv/internal/errs"
	"minikv/internal/policy"
)

// Requester is the caller of an operation that starts work on many objects, such as a restore or a
// replication rule. The server does that work later with its own rights, so the operation must
// authorize all of it in advance. A nil Requester is the server itself, which may do everything.
type Requester struct {
	Who   *Account
	Right Action                    // the operation's undo: or admin: action; "" if S3 has authorized it
	Facts func(key string) []string // see Request.Facts
	// Heard, if not nil, is called with authorization decisions for the audit log.
	Heard func(action Action, resource string, d Decision)
}

type requesterKey struct{}

// WithRequester returns a context that carries r as the caller of an operation.
func WithRequester(ctx context.Context, r *Requester) context.Context {
	return context.WithValue(ctx, requesterKey{}, r)
}

// RequesterOf returns the Requester that WithRequester stored in ctx, or nil.
func RequesterOf(ctx context.Context) *Requester {
	r, _ := ctx.Value(requesterKey{}).(*Requester)
	return r
}

// Keys is the set of all object keys that begin with Prefix, whether they exist or not.
type Keys struct {
	Prefix string
	Exact  bool // only the key that equals Prefix
}

// Work describes the actions that an operation will perform on some keys of a bucket.
type Work struct {
	Bucket *Bucket
	Keys
	Needs   []Action // actions that must be allowed
	Effects []Action // actions that need no Allow, but that no policy may deny
	// OtherAccounts allows the store's root to do the work on a bucket of another account.
	OtherAccounts bool
}

// MayUse reports whether the caller is allowed the action r.Right on a bucket with the given owner.
// The name "*" stands for all buckets of the caller's account. The store's root passes for the
// buckets of all accounts, so that it can manage their space and fail them over; access to their
// objects is still subject to Authorize.
func (r *Requester) MayUse(bucket, owner string) bool {
	if r == nil || r.Who.Operator() {
		return true
	}
	return r.Who.CanonicalID == owner && r.decideRight(bucket, nil).Allowed
}

// MayUseKeys is like MayUse for an operation that concerns only some keys. It is then enough that
// r.Right is allowed on all of those keys.
func (r *Requester) MayUseKeys(bucket, owner string, keys Keys) bool {
	if r == nil || r.Who.Operator() {
		return true
	}
	if r.Who.CanonicalID != owner {
		return false
	}
	onBucket := r.decideRight(bucket, nil)
	if onBucket.Allowed {
		return true
	}
	return !onBucket.Denied && r.decideRight(bucket, &keys).Allowed
}

// decideRight authorizes the action r.Right on a bucket or, if keys is not nil, on those keys of
// the bucket.
func (r *Requester) decideRight(bucket string, keys *Keys) Decision {
	if r.Right == "" {
		return Decision{Allowed: true}
	}
	q := Request{Who: r.Who, Action: r.Right, Name: bucket, Facts: r.Facts}
	if !policy.IsUndo(string(r.Right)) {
		q.Name = "arn:aws:s3:::" + bucket
	}
	if keys != nil {
		q.Key, q.KeyIsPrefix = keys.Prefix, !keys.Exact
	}
	d := DecideIdentity(&q)
	if r.Heard != nil && (keys == nil || d.Allowed || d.Denied) {
		r.Heard(r.Right, q.Name, d)
	}
	return d
}

// Authorize returns an error of kind errs.AccessDenied unless the caller may have the work done on
// each of its keys. It decides without reading the objects, so a Deny that can apply to any of the
// keys refuses the work. Call it only after MayUse or MayUseKeys has succeeded.
func (r *Requester) Authorize(w Work) error {
	const op = "iam.Authorize"
	if r == nil {
		return nil
	}
	foreign := r.Who.CanonicalID != w.Bucket.Owner
	if foreign && !(w.OtherAccounts && r.Who.Operator()) {
		return errs.E(op, errs.AccessDenied, "the bucket %s belongs to another account: use credentials of that account", w.Bucket.Name)
	}
	if !r.Who.Operator() {
		if d := r.decideRight(w.Bucket.Name, &w.Keys); d.Denied {
			return w.refusal(r.Right, d)
		}
	}
	for i, action := range append(w.Needs[:len(w.Needs):len(w.Needs)], w.Effects...) {
		q := Request{Who: r.Who, Action: action, Bucket: w.Bucket, Facts: r.factsOf(&w)}
		if policy.OnObjects(string(action)) {
			q.Key, q.KeyIsPrefix = w.Prefix, !w.Exact
		}
		needsAllow := i < len(w.Needs) // for an effect, it is enough that nothing denies it
		if d := Decide(&q); d.Denied || (needsAllow && !d.Allowed) {
			if r.Heard != nil {
				r.Heard(action, "arn:aws:s3:::"+w.Bucket.Name, d)
			}
			return w.refusal(action, d)
		}
	}
	return nil
}

// factsOf returns the condition key lookup for w. Keys that describe an object are policy.AnyValue,
// since any object may be affected. Keys that describe the headers of a single request are
// policy.Settled.
func (r *Requester) factsOf(w *Work) func(key string) []string {
	return func(key string) []string {
		switch {
		case (key == "s3:resourceaccount" || key == "aws:resourceaccount") && r.Who.CanonicalID == w.Bucket.Owner:
			return []string{r.Who.AccountID}
		case key == "s3:prefix":
			return []string{w.Prefix}
		case key == "s3:versionid" || strings.HasPrefix(key, "s3:existingobjecttag/"):
			return policy.AnyValue
		case policy.ActionSpecific(key):
			return policy.Settled
		case r.Facts == nil:
			return nil
		}
		return r.Facts(key)
	}
}

func (w *Work) refusal(action Action, d Decision) error {
	keys := w.Bucket.Name + "/" + w.Prefix
	if !w.Exact {
		keys += "*"
	}
	if !d.Denied {
		return errs.E("iam.Authorize", errs.AccessDenied, "this request needs a policy that allows %s on all of %q", action, keys)
	}
	by := "a policy of the caller"
	if d.By == ByPolicy {
		by = "the bucket's policy"
	}
	if d.Denying > 0 {
		by = fmt.Sprintf("statement %d of %s", d.Denying, by)
	}
	return errs.E("iam.Authorize", errs.AccessDenied, "%s denies %s on %q or a part of it: choose a prefix that it does not cover, or change that policy",
		by, action, keys)
}
