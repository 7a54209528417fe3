package softdelete

import (
	"cmp"

	"minikv/gateway/documents"
	"minikv/gateway/iam"
	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// This file decides what the caller of a soft delete operation may do.

func (u undo) caller() *iam.Requester { return iam.RequesterOf(u.ctx) }

func (u undo) errDenied(bucket string) error {
	if bucket == "" {
		return u.fail(errs.AccessDenied, "this request needs root credentials, or a policy that allows %s", u.spec.Right)
	}
	return u.fail(errs.AccessDenied, "this request needs a policy that allows %s on the bucket %s of your own account", u.spec.Right, bucket)
}

// may reports whether the caller has the operation's right on a bucket, or on the request's keys.
func (u undo) may(b *metapb.BucketRow) bool {
	if u.keys != nil {
		return u.caller().MayUseKeys(b.Name, b.Owner, *u.keys)
	}
	return u.caller().MayUse(b.Name, b.Owner)
}

// mayName is may for a bucket of the caller's account that has not been read yet.
func (u undo) mayName(bucket string) bool {
	return u.may(&metapb.BucketRow{Name: bucket, Owner: ops.Viewer(u.ctx)})
}

// requireRoot guards what changes the whole store.
func (u undo) requireRoot() error {
	if ops.Viewer(u.ctx) != "" {
		return u.fail(errs.AccessDenied, "only root may do this for the whole store: name a bucket")
	}
	return nil
}

func documentsOf(m *metapb.MomentAnswer) (documents.Set, error) {
	set := documents.Set{}
	for _, d := range m.Documents {
		if err := set.Stored(d.Name, d.Document); err != nil {
			return nil, err
		}
	}
	return set, nil
}

func withRules(b *metapb.BucketRow, set documents.Set) *iam.Bucket {
	return &iam.Bucket{Name: b.Name, Owner: b.Owner, Rules: documents.RulesOf(set)}
}

// findToList is find for a request that names the keys below a prefix.
func (u undo) findToList(bucket, prefix, moment string) (*metapb.MomentAnswer, error) {
	u.keys = &iam.Keys{Prefix: prefix}
	m, err := u.findMoment(bucket, moment)
	if err != nil {
		return nil, err
	}
	set, err := documentsOf(m)
	if err != nil {
		return nil, err
	}
	return m, u.authorizeListing(u.effectiveRules(withRules(m.Bucket, set), m.Deleted))
}

// effectiveRules returns a bucket with the rules that bind the caller. The root of an account can
// remove any bucket policy, so that of a deleted bucket, which nobody can change, does not bind it.
func (u undo) effectiveRules(b *iam.Bucket, deleted bool) *iam.Bucket {
	if caller := u.caller(); deleted && caller != nil && caller.Who.Unlimited() {
		return &iam.Bucket{Name: b.Name, Owner: b.Owner}
	}
	return b
}

// authorizeListing refuses unless the caller may learn the names of the request's keys.
func (u undo) authorizeListing(b *iam.Bucket) error {
	return u.caller().Authorize(iam.Work{Bucket: b, Keys: *u.keys, Effects: []iam.Action{iam.ListBucket}})
}

// authorizeRestore refuses a restore that could write or delete what a policy denies the caller.
func (u undo) authorizeRestore(t target, q *ops.RestoreRequest) error {
	caller, b := u.caller(), t.bucket
	if caller != nil && caller.Who.CanonicalID != b.Owner && !q.AllAccounts {
		return u.fail(errs.AccessDenied, "the bucket %s belongs to another account: add --all-accounts, or use credentials of that account", b.Name)
	}
	effects := []iam.Action{iam.PutObject}
	if !t.spec.Undelete && !t.spec.Partial {
		effects = append(effects, iam.DeleteObject)
	}
	if t.Deleted {
		if !caller.MayUse(b.Name, b.Owner) { // the right on some keys does not bring back the bucket
			return u.errDenied(b.Name)
		}
		effects = append(effects, iam.CreateBucket)
	}
	return caller.Authorize(iam.Work{Bucket: u.effectiveRules(b, t.Deleted), Keys: *u.keys, Effects: effects, OtherAccounts: q.AllAccounts})
}

// authorizeErasure refuses a change that can erase the history of a bucket or of the request's
// keys, if a policy denies the operation's right on any of them. Root manages the space of all
// accounts.
func (u undo) authorizeErasure(b *metapb.BucketRow) error {
	keys := cmp.Or(u.keys, new(iam.Keys))
	return u.caller().Authorize(iam.Work{Bucket: &iam.Bucket{Name: b.Name, Owner: b.Owner}, Keys: *keys, OtherAccounts: true})
}

// mayUseJob reports whether a restore job is on keys of the caller. b is nil if the bucket is gone.
func (u undo) mayUseJob(b *metapb.BucketRow, spec *metapb.RestoreSpec) bool {
	u.keys = &iam.Keys{Prefix: spec.GetPrefix(), Exact: spec.GetExact()}
	return b != nil && u.may(b) && u.caller().Authorize(iam.Work{Bucket: &iam.Bucket{Name: b.Name, Owner: b.Owner}, Keys: *u.keys}) == nil
}

// mayListJob reports whether the caller may learn the names of a job's keys.
func (u undo) mayListJob(b *metapb.BucketRow, spec *metapb.RestoreSpec) bool {
	u.keys = &iam.Keys{Prefix: spec.GetPrefix(), Exact: spec.GetExact()}
	return u.authorizeListing(&iam.Bucket{Name: b.Name, Owner: b.Owner}) == nil
}

// mayRestorePublicACLs reports whether a restore may bring back public ACLs: no policy denies the
// caller to set them.
func (u undo) mayRestorePublicACLs(b *iam.Bucket, deleted bool) bool {
	return u.caller().Authorize(iam.Work{Bucket: u.effectiveRules(b, deleted), Keys: *u.keys, Effects: []iam.Action{iam.PutObjectACL}, OtherAccounts: true}) == nil
}

// mayConfigure reports whether the caller may change a bucket's configuration by a restore: it
// needs the right to restore the whole bucket, and the action of the change itself. The store's
// root has no actions in other accounts, and needs none with allAccounts.
func (u undo) mayConfigure(b *iam.Bucket, action iam.Action, allAccounts bool) bool {
	if u.caller() == nil {
		return true
	}
	caller := *u.caller()
	caller.Right = ops.RightUndoRestore
	work := iam.Work{Bucket: b, OtherAccounts: allAccounts}
	if caller.Who.CanonicalID == b.Owner {
		work.Needs = []iam.Action{action}
	} else {
		work.Effects = []iam.Action{action}
	}
	return caller.MayUse(b.Name, b.Owner) && caller.Authorize(work) == nil
}

// maySetQuota is mayConfigure for the quota, for which either of two actions is enough.
func (u undo) maySetQuota(b *iam.Bucket, allAccounts bool) (allowed bool) {
	if u.caller() == nil {
		return true
	}
	caller := *u.caller()
	for _, caller.Right = range []iam.Action{"usage:PutQuota", "admin:SetBucketQuota"} {
		if caller.Authorize(iam.Work{Bucket: b, OtherAccounts: allAccounts}) != nil {
			return false
		}
		allowed = allowed || caller.MayUse(b.Name, b.Owner)
	}
	caller.Right = ops.RightUndoRestore
	return allowed && caller.MayUse(b.Name, b.Owner)
}
