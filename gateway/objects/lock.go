package objects

import (
	"context"

	"minikv/gateway/iam"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// SetBucketLock lets objects of the permit's bucket be locked, for good, and sets what new ones
// get; nil: nothing. errs.InvalidBucketState: the bucket has no versions; errs.Outdated: a node
// must be updated first.
func (o *Objects) SetBucketLock(ctx context.Context, p Permit, d *metapb.LockDefault) error {
	const op = "objects.SetBucketLock"
	if err := p.requireAction(iam.PutBucketObjectLock); err != nil {
		return errs.Wrap(op, err)
	}
	if err := o.raiseLevel(ctx, object.LevelIdentity); err != nil {
		return err
	}
	_, _, err := o.propose(ctx, op, func() *metapb.Command {
		return &metapb.Command{Op: &metapb.Command_SetBucketLock{SetBucketLock: &metapb.SetBucketLock{Bucket: p.ref(), Default: d}}}
	}, &p)
	return err
}

// SetLock changes the legal hold of a version, if the lock says something of that, else its
// retention. bypass: GOVERNANCE may be weakened, if the asker has the right. errs.AccessDenied: the
// lock that there is keeps it from that; errs.InvalidRequest: the bucket has no locks.
func (o *Objects) SetLock(ctx context.Context, p Permit, version string, l *metapb.Lock, bypass bool) (*metapb.PutResult, error) {
	const op = "objects.SetLock"
	action := iam.PutObjectRetention
	if l.GetHold() != 0 {
		action = iam.PutObjectLegalHold
	}
	if err := p.requireAction(action); err != nil {
		return nil, errs.Wrap(op, err)
	}
	ask, mayBypass := p.ask, false
	err := o.authorizeWith(ctx, &p, func(b bucketAccess) error {
		mayBypass = bypass && ask.mayBypassGovernance(b)
		if err := ask.authorize(b); err != nil {
			return err
		}
		return requireObjectLock(b)
	})
	if err != nil {
		return nil, err
	}
	res, _, err := o.propose(ctx, op, func() *metapb.Command {
		return &metapb.Command{Op: &metapb.Command_SetLock{SetLock: &metapb.SetLock{
			Bucket: p.ref(), Key: string(p.Key()), Version: version, Lock: l, Bypass: mayBypass,
		}}}
	}, &p)
	if err != nil {
		return nil, p.hideMissingKey(p.Key(), err)
	}
	return res.GetPut(), nil
}

// requireObjectLock refuses locks in a bucket that has none.
func requireObjectLock(b bucketAccess) error {
	if b.GetObjectLock() {
		return nil
	}
	return errs.E("", errs.InvalidRequest, "%s", object.NoLock)
}

// mayBypassGovernance says whether the asker may remove what GOVERNANCE keeps. That he may not is
// no refusal yet: it may not be kept.
func (a Ask) mayBypassGovernance(b bucketAccess) bool {
	a.Heard = nil
	return a.authorizeAction(iam.BypassGovernance, a.Key, b) == nil
}

// lockActions is what a write does besides that brings a lock.
func lockActions(l *metapb.Lock) (too []iam.Action) {
	if l.GetMode() != 0 {
		too = append(too, iam.PutObjectRetention)
	}
	if l.GetHold() != 0 {
		too = append(too, iam.PutObjectLegalHold)
	}
	return too
}
