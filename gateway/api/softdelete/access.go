package softdelete

import (
	"cmp"
	"slices"

	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// This file has the authorization checks of the soft delete operations.

func (u undo) caller() *iam.Requester { return iam.RequesterOf(u.ctx) }

func (u undo) errDenied(bucket string) error {
	if bucket == "" {
		return u.fail(errs.AccessDenied, "this request needs root credentials, or a policy that allows %s", u.spec.Right)
	}
	return u.fail(errs.AccessDenied, "this request needs a policy that allows %s on the bucket %s of your own account", u.spec.Right, bucket)
}

// may reports whether the caller is allowed the operation's undo: action on a bucket or, if u.keys
// is set, on those keys.
func (u undo) may(b *metapb.BucketRow) bool {
	if u.keys != nil {
		return !slices.ContainsFunc(u.keySets(), func(keys iam.Keys) bool { return !u.caller().MayUseKeys(b.Name, b.Owner, keys) })
	}
	return u.caller().MayUse(b.Name, b.Owner)
}

// keySets returns the keys that the request affects. u.keys must be set.
func (u undo) keySets() (all []iam.Keys) {
	for _, key := range u.filter.GetKeys() {
		all = append(all, iam.Keys{Prefix: key, Exact: true})
	}
	for _, prefix := range u.filter.GetPrefixes() {
		all = append(all, iam.Keys{Prefix: prefix})
	}
	if all == nil {
		all = append(all, *u.keys)
	}
	return all
}

// authorize authorizes w on all keys that the request affects.
func (u undo) authorize(w iam.Work) error {
	for _, w.Keys = range u.keySets() {
		if err := u.caller().Authorize(w); err != nil {
			return err
		}
	}
	return nil
}

// mayList reports whether no policy denies the caller the names of some past keys. It leaves no
// audit record, because it does not decide the request.
func (u undo) mayList(b *iam.Bucket, keys iam.Keys) bool {
	if u.caller() == nil {
		return true
	}
	reader := *u.caller()
	reader.Right, reader.Heard = ops.RightUndoRead, nil
	return reader.Authorize(iam.Work{Bucket: b, Keys: keys, Effects: []iam.Action{iam.ListBucket}}) == nil
}

// visibleKeys returns mayList as a function of one key.
func (u undo) visibleKeys(b *iam.Bucket) func(key string) bool {
	return func(key string) bool { return u.mayList(b, iam.Keys{Prefix: key, Exact: true}) }
}

// mayName is like may for a bucket that has not been read yet. It assumes that the caller's account
// owns the bucket.
func (u undo) mayName(bucket string) bool {
	return u.may(&metapb.BucketRow{Name: bucket, Owner: ops.Viewer(u.ctx)})
}

// requireRoot returns an error unless the caller is root. It guards operations that affect the
// whole store.
func (u undo) requireRoot() error {
	if ops.Viewer(u.ctx) != "" {
		return u.fail(errs.AccessDenied, "only root may do this for the whole store: name a bucket")
	}
	return nil
}

func documentsOf(m *metapb.MomentAnswer) (bucketconfig.Set, error) {
	set := bucketconfig.Set{}
	for _, d := range m.Documents {
		if err := set.Stored(d.Name, d.Document); err != nil {
			return nil, err
		}
	}
	return set, nil
}

func withRules(b *metapb.BucketRow, set bucketconfig.Set) *iam.Bucket {
	return &iam.Bucket{Name: b.Name, Owner: b.Owner, Rules: bucketconfig.RulesOf(set)}
}

// findToList is like findMoment for a request that reveals the names of the keys below prefix. It
// also checks that no policy denies the caller listing them.
func (u undo) findToList(bucket, prefix, moment string) (*metapb.MomentAnswer, error) {
	u.keys = &iam.Keys{Prefix: prefix}
	m, b, err := u.findWithRules(bucket, moment)
	if err != nil {
		return nil, err
	}
	return m, u.authorizeListing(b)
}

// findWithRules is like findMoment, and also returns the bucket with its effective rules.
func (u undo) findWithRules(bucket, moment string) (*metapb.MomentAnswer, *iam.Bucket, error) {
	m, err := u.findMoment(bucket, moment)
	if err != nil {
		return nil, nil, err
	}
	set, err := documentsOf(m)
	return m, u.effectiveRules(withRules(m.Bucket, set), m.Deleted), err
}

// effectiveRules returns b with the policy and ACL that apply to the caller. For a deleted bucket,
// none apply to an unrestricted account root: it could normally remove any bucket policy, but the
// policy of a deleted bucket cannot be changed.
func (u undo) effectiveRules(b *iam.Bucket, deleted bool) *iam.Bucket {
	if caller := u.caller(); deleted && caller != nil && caller.Who.Unlimited() {
		return &iam.Bucket{Name: b.Name, Owner: b.Owner}
	}
	return b
}

// authorizeListing returns an error if the caller must not see the names of the request's keys.
func (u undo) authorizeListing(b *iam.Bucket) error {
	return u.authorize(iam.Work{Bucket: b, Effects: []iam.Action{iam.ListBucket}})
}

// authorizeRestore returns an error if the restore could write or delete something that a policy
// denies the caller.
func (u undo) authorizeRestore(t target, q *ops.RestoreRequest) error {
	caller, b := u.caller(), t.bucket
	if caller != nil && caller.Who.CanonicalID != b.Owner && !q.AllAccounts {
		return u.fail(errs.AccessDenied, "the bucket %s belongs to another account: add --all-accounts, or use credentials of that account", b.Name)
	}
	effects := []iam.Action{iam.PutObject}
	if !t.spec.Undelete && !t.spec.Partial && !t.spec.Filter.GetKeepNew() {
		effects = append(effects, iam.DeleteObject)
	}
	if t.Deleted {
		if !caller.MayUse(b.Name, b.Owner) { // permission on some keys is not enough to recreate the bucket
			return u.errDenied(b.Name)
		}
		effects = append(effects, iam.CreateBucket)
	}
	return u.authorize(iam.Work{Bucket: u.effectiveRules(b, t.Deleted), Effects: effects, OtherAccounts: q.AllAccounts})
}

// authorizeErasure authorizes a change that can erase the history of a bucket or of the request's
// keys. It fails if a policy denies the operation's action on any of those keys. The store's root
// may erase history in all accounts, because it manages their disk space.
func (u undo) authorizeErasure(b *metapb.BucketRow) error {
	keys := cmp.Or(u.keys, new(iam.Keys))
	return u.caller().Authorize(iam.Work{Bucket: &iam.Bucket{Name: b.Name, Owner: b.Owner}, Keys: *keys, OtherAccounts: true})
}

// mayUseJob reports whether the caller may perform the operation on all keys of a restore job. b is
// nil if the job's bucket no longer exists. A job with a filter may have a wider prefix than its
// starter is allowed, so the starter needs no permission to watch or cancel it.
func (u undo) mayUseJob(b *metapb.BucketRow, spec *metapb.RestoreSpec) bool {
	if by := spec.GetFilter().GetStartedBy(); b != nil && by != "" && by == object.ActorOf(u.ctx) {
		return true
	}
	u.keys = &iam.Keys{Prefix: spec.GetPrefix(), Exact: spec.GetExact()}
	return b != nil && u.may(b) && u.caller().Authorize(iam.Work{Bucket: &iam.Bucket{Name: b.Name, Owner: b.Owner}, Keys: *u.keys}) == nil
}

// mayListJob reports whether the caller may see the names of a restore job's keys.
func (u undo) mayListJob(b *metapb.BucketRow, spec *metapb.RestoreSpec) bool {
	u.keys = &iam.Keys{Prefix: spec.GetPrefix(), Exact: spec.GetExact()}
	return u.may(b) && u.authorizeListing(&iam.Bucket{Name: b.Name, Owner: b.Owner}) == nil
}

// mayRestorePublicACLs reports whether a restore may bring back public object ACLs, which is the
// case unless a policy denies the caller s3:PutObjectAcl.
func (u undo) mayRestorePublicACLs(b *iam.Bucket, deleted bool) bool {
	return u.authorize(iam.Work{Bucket: u.effectiveRules(b, deleted), Effects: []iam.Action{iam.PutObjectACL}, OtherAccounts: true}) == nil
}

// mayConfigure reports whether the caller may change a bucket's configuration through a restore.
// That requires undo:Restore on the whole bucket, and the S3 action that makes the same change. The
// store's root has no S3 permissions in other accounts, so with allAccounts it is enough that no
// policy denies the action.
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

// maySetQuota is like mayConfigure for the bucket's quota. Either usage:PutQuota or
// admin:SetBucketQuota must be allowed, and neither may be denied.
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
