package objects

import (
	"context"

	"minikv/gateway/auth/iam"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// SetBucketLock permanently enables object lock on the permit's bucket, and sets the default
// retention of new objects; a nil d means no default. It returns errs.InvalidBucketState if
// versioning is not enabled.
func (o *Objects) SetBucketLock(ctx context.Context, p Permit, d *metapb.LockDefault) error {
	const op = "objects.SetBucketLock"
	if err := p.requireAction(iam.PutBucketObjectLock); err != nil {
		return errs.Wrap(op, err)
	}
	_, _, err := o.propose(ctx, op, func() *metapb.Command {
		return &metapb.Command{Op: &metapb.Command_SetBucketLock{SetBucketLock: &metapb.SetBucketLock{Bucket: p.ref(), Default: d}}}
	}, &p)
	return err
}

// SetLock sets the legal hold of a version if l specifies one, and otherwise its retention. If
// bypass is set and the caller has that permission, GOVERNANCE retention may be weakened. SetLock
// returns errs.AccessDenied if the existing lock forbids the change, and errs.InvalidRequest if the
// bucket does not have object lock.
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

// requireObjectLock returns errs.InvalidRequest unless the bucket has object lock enabled.
func requireObjectLock(b bucketAccess) error {
	if b.GetObjectLock() {
		return nil
	}
	return errs.E("", errs.InvalidRequest, "%s", object.NoLock)
}

// mayBypassGovernance reports whether the caller may bypass GOVERNANCE retention. The decision is
// not logged, because a denial matters only if the version turns out to be locked.
func (a Ask) mayBypassGovernance(b bucketAccess) bool {
	a.Heard = nil
	return a.authorizeAction(iam.BypassGovernance, a.Key, b) == nil
}

// lockActions returns the additional actions that a write needs in order to set the lock l.
func lockActions(l *metapb.Lock) (too []iam.Action) {
	if l.GetMode() != 0 {
		too = append(too, iam.PutObjectRetention)
	}
	if l.GetHold() != 0 {
		too = append(too, iam.PutObjectLegalHold)
	}
	return too
}
