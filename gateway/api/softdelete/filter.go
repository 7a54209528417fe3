package softdelete

import (
	"bytes"
	"encoding/hex"
	"maps"
	"slices"
	"strings"

	"minikv/gateway/auth/iam"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// This file narrows a restore to a selection of keys, to the caller's own changes, or to a group.

// narrow sets u.keys and u.filter for a restore. It replaces a group in q with the group's moments,
// and q.Prefix with the longest prefix that the selected keys share.
func (u *undo) narrow(q *ops.RestoreRequest) error {
	u.keys = &iam.Keys{Prefix: q.Prefix, Exact: q.Exact}
	if !q.Narrowed() {
		return nil
	}
	f := &metapb.RestoreFilter{Keys: slices.Sorted(slices.Values(q.Keys)), KeepNew: q.KeepNew, StartedBy: object.ActorOf(u.ctx)}
	for _, prefix := range slices.Sorted(slices.Values(q.Prefixes)) {
		if n := len(f.Prefixes); n == 0 || !strings.HasPrefix(prefix, f.Prefixes[n-1]) {
			f.Prefixes = append(f.Prefixes, prefix)
		}
	}
	if q.Own {
		f.OneActor, f.Actor = true, f.StartedBy
	}
	if q.Group != "" {
		if err := u.selectGroup(q, f); err != nil {
			return err
		}
	}
	if names := slices.Concat(f.Keys, f.Prefixes); len(names) > 0 {
		q.Prefix = sharedPrefix(slices.Min(names), slices.Max(names))
	}
	u.keys.Prefix, u.filter = q.Prefix, f
	if !u.mayName(q.Bucket) {
		return u.errDenied(q.Bucket)
	}
	return nil
}

// selectGroup makes q and f select the changes that the caller sees in the group q.Group. It names
// their keys if they fit into a filter, so that a Deny on other keys does not refuse the restore.
func (u undo) selectGroup(q *ops.RestoreRequest, f *metapb.RestoreFilter) error {
	first, last, ok := parseGroupID(q.Bucket, q.Prefix, q.Group)
	if !ok {
		return u.fail(errs.Invalid, "%q is not a group of %s/%s: name the same bucket and prefix as for minikv undo changes", q.Group, q.Bucket, q.Prefix)
	}
	q.To, q.Until = hex.EncodeToString(first), hex.EncodeToString(afterCommand(last))
	r, err := u.openLosses(q.Bucket, q.Prefix, q.To)
	if err != nil {
		return err
	}
	r.query.From, r.query.Until = first, afterCommand(last)
	keys, hidden := map[string]bool{}, false
	listed := q.Prefix
	next, err := r.each(func(c *metapb.Change) bool {
		// The group's last change is read first, and tells whose group it is.
		if bytes.Equal(c.Before, last) {
			f.OneActor, f.Actor = true, c.By
		}
		switch {
		case !f.OneActor || c.By != f.Actor:
		case !r.visible(c.Key):
			hidden = true
		case len(keys) == 0:
			keys[c.Key] = true
			q.Prefix = c.Key
		default:
			q.Prefix = sharedPrefix(q.Prefix, c.Key)
			if len(keys) <= object.RestoreNamesMax {
				keys[c.Key] = true
			}
		}
		return f.OneActor
	})
	if err != nil {
		return err
	}
	if len(keys) == 0 || next != nil {
		return u.fail(errs.Conflict, "the changes of group %s are no longer kept; minikv undo changes lists those that are", q.Group)
	}
	if q.WithNew { // The history does not list new objects, so they can be anywhere below the prefix.
		q.Prefix = listed
		return nil
	}
	f.KeepNew = true
	if names := slices.Sorted(maps.Keys(keys)); object.RestoreNamesFit(names, nil) {
		f.Keys = names
	} else if hidden {
		return u.fail(errs.AccessDenied, "a policy denies a part of this large group: list and revert the changes of a prefix that it does not cover")
	}
	return nil
}

// checkWithNew refuses to delete a group's new objects if one of its lost objects cannot return,
// because a new object may be the only copy of that one.
func (u undo) checkWithNew(q ops.RestoreRequest) error {
	if !q.WithNew {
		return nil
	}
	q.WithNew = false
	plan, err := u.plan(&q)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(plan.Buckets, func(b ops.BucketPlan) bool { return b.Counts.Conflicts > 0 }) {
		return u.fail(errs.Conflict, "an object of this group cannot return, because its key has changed since, "+
			"and a new object may be its only copy: revert the group without deleting its new objects")
	}
	return nil
}

// mark returns the present as a moment, if the caller could start a restore of the
// request's keys to it.
func (u undo) mark(q *ops.UndoMarkRequest) (*ops.UndoMarkAnswer, error) {
	restore := q.Restore()
	if err := u.narrow(restore); err != nil {
		return nil, err
	}
	m, b, err := u.findWithRules(q.Bucket, "")
	if err != nil {
		return nil, err
	}
	if err := u.authorizeRestore(target{MomentAnswer: m, bucket: b, spec: &metapb.RestoreSpec{Filter: u.filter}}, restore); err != nil {
		return nil, err
	}
	if m.Off {
		return nil, u.errOff(q.Bucket)
	}
	a, err := u.readLosses(&metapb.LossesQuery{Bucket: q.Bucket, BucketId: m.Bucket.Id})
	return &ops.UndoMarkAnswer{Moment: hex.EncodeToString(a.GetNow()), Seconds: a.GetKeepS()}, err
}
