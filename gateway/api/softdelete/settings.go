package softdelete

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// This file decides which changes of a bucket's configuration a restore reverts.

// settings is the configuration of a bucket as a restore will leave it.
type settings struct {
	documents      bucketconfig.Set
	lock           *metapb.LockDefault
	hasExpiryRules bool
	// reverted lists the settings that the restore reverts.
	reverted []*metapb.PastSettingRef
	changes  []ops.SettingChange // all selected changes, including those that are not reverted
	// expiredByCallerRules is true if the caller whose changes are reverted has changed the lifecycle
	// rules, and lifecycle rules have deleted objects.
	expiredByCallerRules bool
	// changedAnonymously is true if that caller has changed the policy or the ACL, and objects have
	// changes without a caller.
	changedAnonymously bool
}

// revertsSettings reports whether a restore also reverts the bucket's configuration. It does so if
// it reverts the changes of one caller, or returns a deleted bucket to a moment. A narrowed
// restore is only about objects.
func revertsSettings(q *ops.RestoreRequest, t target) bool {
	ofOneCaller := q.AccessKey != "" || q.User != ""
	returnsBucket := t.Deleted && !q.Undelete
	return !q.Narrowed() && (ofOneCaller || returnsBucket)
}

// policyFirst sorts setting changes by name, with the bucket policy first, because the restored
// policy decides whether the caller may revert the other settings.
func policyFirst(a, b *metapb.SettingChange) int {
	name := func(c *metapb.SettingChange) string { return strings.TrimPrefix(c.Was.Name, "policy") }
	return strings.Compare(name(a), name(b))
}

// planSettings determines which setting changes the restore reverts, and the configuration that the
// bucket will then have.
func (u undo) planSettings(q *ops.RestoreRequest, t target) (s settings, err error) {
	s.lock, s.hasExpiryRules = t.Bucket.Lock, t.Bucket.Expires
	if s.documents, err = documentsOf(t.MomentAnswer); err != nil || !revertsSettings(q, t) {
		return s, err
	}
	if q.To != "" && q.Filtered() && !t.SettingsKnown && t.Bucket.Revision != 0 {
		const remains = "it may have changed since the moment, before the store recorded by whom: check the policy and the lifecycle rules"
		s.changes = append(s.changes, ops.SettingChange{Bucket: t.Bucket.Name, Setting: "configuration", Remains: remains})
	}
	spec, byCaller := proto.CloneOf(t.spec), q.Filtered() && !q.Lifecycle
	if q.Lifecycle {
		spec.User = ""
	}
	page, err := u.readPlan(&metapb.RestorePlanQuery{Bucket: t.Bucket.Name, BucketId: t.Bucket.Id, Spec: spec, Settings: true})
	if err != nil {
		return s, err
	}
	if byCaller {
		t.actors.add(page)
	}
	slices.SortFunc(page.Settings, policyFirst)
	for _, c := range page.Settings {
		if c.Was.Name == lifecycleName && byCaller {
			if s.expiredByCallerRules, err = u.lifecycleHasDeleted(t); err != nil {
				return s, err
			}
		}
	}
	if byCaller && slices.ContainsFunc(page.Settings, controlsAccess) {
		if s.changedAnonymously, err = u.hasChangesWithoutCaller(t); err != nil {
			return s, err
		}
	}
	// A setting that stays changes the result, and the caller's permissions if it is the policy. The
	// plan therefore starts over after each refusal.
	refused := map[string]string{}
	for {
		result, err := u.revertAll(q, t, s, page.Settings, refused)
		if err != nil {
			return s, err
		}
		name, reason, err := u.firstRefused(t, s.documents, result)
		if err != nil || name == "" {
			return result, err
		}
		refused[name] = reason
	}
}

// revertAll returns a copy of s in which the changes are reverted as far as the caller may do so.
// refused has the names of settings that must stay, with the reasons.
func (u undo) revertAll(
	q *ops.RestoreRequest, t target, s settings, changes []*metapb.SettingChange, refused map[string]string,
) (_ settings, err error) {
	s.documents, s.changes = maps.Clone(s.documents), slices.Clone(s.changes)
	for _, c := range changes {
		if c.Same {
			continue
		}
		change := ops.SettingChange{Bucket: t.Bucket.Name, Setting: c.Was.Name, TimeMs: c.TimeMs}
		change.AccessKey, change.User = object.CutActor(c.By)
		if change.Remains = whyItRemains(q, t, c); change.Remains == "" {
			change.Remains = u.whyNotAllowed(q, t, s.documents, c.Was)
		}
		if change.Remains == "" {
			change.Remains = refused[c.Was.Name]
		}
		if change.Remains == "" {
			if change.Remains, err = s.revert(c); err != nil {
				return s, err
			}
		}
		s.changes = append(s.changes, change)
	}
	return s, nil
}

const lifecycleName = "lifecycle"

// lifecycleHasDeleted reports whether lifecycle rules have deleted objects within the keys and the
// time range of t.
func (u undo) lifecycleHasDeleted(t target) (some bool, err error) {
	t.spec = proto.CloneOf(t.spec)
	t.spec.AccessKey, t.spec.User = "", object.LifecycleUser
	err = u.eachPage(t, func(page *metapb.RestorePlanAnswer) bool {
		some = page.Counts.GetUndeleted()+page.Counts.GetVersions() > 0
		return !some
	})
	return some, err
}

func controlsAccess(c *metapb.SettingChange) bool {
	return c.Was.Name == "policy" || c.Was.Name == "acl"
}

// hasChangesWithoutCaller reports whether anonymous requests or TTLs have changed objects within
// the keys and the time range of t.
func (u undo) hasChangesWithoutCaller(t target) (some bool, err error) {
	err = u.eachPage(t, func(page *metapb.RestorePlanAnswer) bool {
		some = page.Actors[""] > 0
		return !some
	})
	return some, err
}

// manualSettingCommands lists the settings that a restore never reverts, each with the command that
// changes it. Changing them requires checks of other stores or pools, or erases history.
var manualSettingCommands = map[string]string{
	object.ReplicationDocument: "minikv replicate", object.RemotesDocument: "minikv remote", object.OriginDocument: "minikv origin",
	object.SettingStorage: "minikv storage", object.SettingSoftDelete: "minikv undo set", object.SettingSlashes: "minikv bucket",
}

// whyItRemains returns the reason why a setting change cannot be reverted, regardless of the
// caller's permissions. It returns "" if the change can be reverted.
func whyItRemains(q *ops.RestoreRequest, t target, c *metapb.SettingChange) string {
	b, was := t.Bucket, c.Was
	switch {
	case c.Conflict:
		return "somebody else has changed it later"
	case c.LiftsImposedQuota:
		return "the store's root has set it, and changes it with minikv quota"
	case manualSettingCommands[was.Name] != "":
		return "a restore does not revert it: correct it with " + manualSettingCommands[was.Name]
	case q.Undelete && q.To == "" && !t.Deleted: // without --since, it would revert the whole period's changes
		return "an undelete reverts it only with --since"
	case was.Name != object.SettingVersioning:
	case was.Versioning == metapb.Versioning_UNVERSIONED:
		return "versioning cannot be turned off again"
	case was.Versioning == metapb.Versioning_SUSPENDED && (b.ObjectLock || b.Pair != nil):
		return "versioning cannot be suspended in a bucket with object lock or a standby"
	}
	return ""
}

// whyNotAllowed returns the reason why the caller may not restore the setting was, or "" if the
// caller may. set holds the bucket's documents as restored so far.
func (u undo) whyNotAllowed(q *ops.RestoreRequest, t target, set bucketconfig.Set, was *metapb.Setting) string {
	b := u.effectiveRules(withRules(t.Bucket, set), t.Deleted)
	var action iam.Action
	switch kind := bucketconfig.TypeOf(was.Name); {
	case was.Name == object.SettingQuota && u.maySetQuota(b, q.AllAccounts):
		return ""
	case was.Name == object.SettingQuota:
		return "reverting it needs admin:SetBucketQuota, and undo:Restore on the whole bucket"
	case was.Name == object.SettingVersioning:
		action = iam.PutBucketVersioning
	case was.Name == object.SettingObjectLock:
		action = iam.PutBucketObjectLock
	case kind == nil:
		return "this version of minikv does not know it"
	case len(was.Document) == 0:
		action = kind.Remove()
	default:
		action = kind.Write
	}
	if !u.mayConfigure(b, action, q.AllAccounts) {
		return fmt.Sprintf("reverting it needs %s, and undo:Restore on the whole bucket", action)
	}
	return ""
}

// revert adds c to the changes that the restore reverts, and applies it to s. If c can be reverted
// only partly or not at all, remains explains why.
func (s *settings) revert(c *metapb.SettingChange) (remains string, err error) {
	if c.Buried {
		remains = "only the last changes are reverted: somebody else has changed it after an earlier one"
	}
	switch was := c.Was; {
	case was.Name == object.SettingObjectLock:
		if !was.ObjectLock {
			remains = "object lock cannot be turned off again; only its default retention is removed"
		}
		s.lock = was.Lock
	case bucketconfig.TypeOf(was.Name) == nil:
	case len(was.Document) == 0:
		delete(s.documents, was.Name)
	default:
		old := bucketconfig.Set{}
		if err := old.Stored(was.Name, was.Document); err != nil {
			return "", err
		}
		if c.Buried && bucketconfig.RulesOf(old).Public() {
			return "somebody else has changed it after an earlier change, and left it public", nil
		}
		s.documents[was.Name] = old[was.Name]
	}
	if c.Was.Name == lifecycleName {
		s.hasExpiryRules = c.Was.Expires
	}
	s.reverted = append(s.reverted, &metapb.PastSettingRef{Name: c.Was.Name, At: c.At})
	return remains, nil
}
