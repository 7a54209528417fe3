package softdelete

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"fmt"
	"math"
	"slices"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// These constants limit the number of changes that a restore plan lists.
const (
	planChangesMax = 1000 // for each bucket
	planTotalMax   = 5000
)

// target describes the restore of one bucket.
type target struct {
	*metapb.MomentAnswer
	spec     *metapb.RestoreSpec
	settings settings
	bucket   *iam.Bucket // the bucket with the policy and ACL from settings
	actors   *actors     // the callers seen in the pages of the plan that were read so far
}

// restoreReport collects the parts of the response that a plan and a restore have in common, such
// as notes and skipped buckets.
type restoreReport struct {
	ops.RestoreReport
	actors actors
}

// eachTarget calls f for the bucket that q names or, if it names none, for every bucket. In the
// latter case, a bucket that cannot be restored is reported as skipped instead of causing an error.
func (u undo) eachTarget(q *ops.RestoreRequest, f func(target) error) (out restoreReport, err error) {
	to, err := u.parseMoment(q.To)
	if err != nil {
		return out, err
	}
	until, err := u.parseMoment(q.Until)
	if err != nil {
		return out, err
	}
	if to == "" && q.To != "" {
		return out, u.fail(errs.Invalid, "the moment to return to must be in the past")
	}
	for _, text := range []string{q.To, q.Until} {
		if t, err := time.Parse(time.RFC3339, text); err == nil && t.Nanosecond() > 0 {
			out.Notes = append(out.Notes, fmt.Sprintf("%s means the beginning of its second, %s", text, t.Format(time.RFC3339)))
		}
	}
	h, err := u.history(q.Bucket)
	if err != nil {
		return out, err
	}
	skippable := []errs.Kind{errs.Conflict, errs.NoSuchBucket, errs.AccessDenied, errs.LimitExceeded}
	for rest := h.Buckets; len(rest) > 0; {
		// The current and the deleted buckets of one name are adjacent, and are handled together.
		name, n := rest[0].Bucket.Name, 1
		for n < len(rest) && rest[n].Bucket.Name == name {
			n++
		}
		err := u.restoreName(q, rest[:n], to, until, &out, f)
		if q.Bucket == "" && slices.Contains(skippable, errs.KindOf(err)) {
			out.Skipped = append(out.Skipped, ops.SkippedBucket{Bucket: name, Reason: errs.Message(err)})
		} else if err != nil {
			return out, err
		}
		rest = rest[n:]
	}
	if out.Unmatched = q.Filtered() && !out.actors.matched; out.Unmatched {
		out.Callers = out.actors.callers()
	}
	return out, nil
}

// restoreName chooses the bucket to restore among sameName, the current and deleted buckets that
// share a name. It authorizes the restore, calls f, and adds to out whatever the restore leaves
// out.
func (u undo) restoreName(q *ops.RestoreRequest, sameName []*metapb.BucketHistory, to, until string, out *restoreReport, f func(target) error) error {
	name := sameName[0].Bucket.Name
	t, err := u.resolveTarget(q, sameName, to, until)
	if err != nil {
		return err
	}
	// Report what is out of this restore's reach: history that was dropped for space, and the objects
	// of earlier buckets with this name.
	for _, b := range sameName {
		order := bytes.Compare(b.Bucket.Id, t.Bucket.Id)
		keptSinceMoment := b.DeletedMs > t.At.TimeMs && b.Kept.GetKeptRows() > 0
		switch {
		case order == 0 && q.Undelete && to == "" && shortened(b, u.now):
			out.Shortened = true
			out.Notes = append(out.Notes, fmt.Sprintf("lack of space has pushed out what was deleted in %s before %s", name, timeText(b.Floor.TimeMs)))
		case order < 0 && keptSinceMoment && (q.Undelete || q.Filtered()):
			oldest := hex.EncodeToString(b.Floor.GetStamp())
			earlier := *q
			// Resolve it as part of a restore of all buckets, so that spec is nil unless there are objects
			// to restore.
			earlier.Bucket = ""
			e, err := u.resolveTarget(&earlier, sameName, oldest, until)
			if err != nil {
				return err
			}
			if e.spec != nil {
				out.actors.matched = true
				out.Skipped = append(out.Skipped, ops.SkippedBucket{Bucket: name, Reason: fmt.Sprintf("an earlier bucket of this name was deleted "+
					"at %s; while the name is free, minikv undelete %s --since %s brings it back", timeText(b.DeletedMs), name, oldest)})
			}
		}
	}
	if t.settings.expiredByCallerRules {
		out.Skipped = append(out.Skipped, ops.SkippedBucket{Bucket: name, Reason: "that caller has changed the lifecycle rules, and rules have " +
			"deleted objects: repeat the command with --lifecycle instead of the caller to bring them back"})
	}
	if t.settings.changedAnonymously {
		out.Skipped = append(out.Skipped, ops.SkippedBucket{Bucket: name, Reason: "that caller has changed the policy or ACL, and anonymous " +
			"requests or TTLs have changed objects: to revert those too, restore the bucket without --key and --user, after reading that plan"})
	}
	revertsCaller := t.actors != nil && q.Filtered()
	createdAfterMoment := q.To != "" && t.Complete && t.NotKept != "" && !t.Deleted
	if revertsCaller && createdAfterMoment && t.bucket.Rules.Public() {
		// The history does not record who created a bucket or with which ACL, so the restore can only
		// report that the bucket stays public.
		what := "was created after the moment, and stays public"
		if t.actors.matched {
			out.Skipped = append(out.Skipped, ops.SkippedBucket{Bucket: name, Reason: "it " + what})
		} else {
			out.Notes = append(out.Notes, name+" "+what)
		}
	}
	if t.actors != nil {
		out.actors.merge(t.actors, u.authorizeListing(u.effectiveRules(t.bucket, t.Deleted)) == nil)
	}
	switch {
	case t.spec == nil:
		if !t.Deleted { // no object changes, but report the settings that cannot be reverted
			out.Settings = append(out.Settings, t.settings.changes...)
		}
		return nil
	case t.Deleted && sameName[len(sameName)-1].DeletedMs == 0:
		return u.fail(errs.Conflict, "bucket %q was deleted, and another bucket has its name by now: delete that one, or copy the objects "+
			"from the alias %s", name, object.Alias(name, to))
	}
	if err := u.checkOwner(t); err != nil {
		return err
	}
	if err := u.authorizeRestore(t, q); err != nil {
		return err
	}
	if err := f(t); err != nil {
		return conflictOfState(err)
	}
	out.Settings = append(out.Settings, t.settings.changes...)
	switch {
	case !t.bucket.Rules.Public():
	case t.Deleted:
		out.Notes = append(out.Notes, name+" returns with a public policy or ACL")
	case len(t.settings.changes) > 0:
		out.Notes = append(out.Notes, name+" has a public policy or ACL after the restore, which also applies to the restored objects")
	}
	if q.Lifecycle && t.settings.hasExpiryRules {
		out.Notes = append(out.Notes, fmt.Sprintf("%s still has lifecycle rules, which may expire the objects again", name))
	}
	return nil
}

// checkOwner refuses to restore a deleted bucket whose account has been removed, because no account
// could use it.
func (u undo) checkOwner(t target) error {
	if !t.Deleted || !iam.IsStored(t.Bucket.Owner) {
		return nil
	}
	a, err := u.meta.Read(u.ctx, &metapb.Query{Q: &metapb.Query_Caller{Caller: &metapb.CallerQuery{Id: t.Bucket.Owner}}})
	if err == nil && a.GetCaller().GetCaller() == nil {
		err = u.fail(errs.Conflict, "bucket %q cannot be restored, because its account was removed; minikv undo purge %[1]s erases it", t.Bucket.Name)
	}
	return err
}

func timeText(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }

// resolveTarget resolves the request's moments for one bucket name and builds the restore's spec.
// The spec is nil if there is nothing to restore in this bucket.
func (u undo) resolveTarget(q *ops.RestoreRequest, sameName []*metapb.BucketHistory, to, until string) (t target, err error) {
	bucket := sameName[0].Bucket.Name
	if t.MomentAnswer, err = u.findMoment(bucket, to); err != nil {
		return t, err
	}
	spec := &metapb.RestoreSpec{
		Prefix: q.Prefix, Exact: q.Exact, Filter: u.filter,
		To: t.At.Stamp, AccessKey: q.AccessKey, User: object.ActorUser(q.User), Undelete: q.Undelete,
	}
	if q.Lifecycle {
		spec.User = object.LifecycleUser
	}
	filtered := q.Filtered()
	alreadyDeleted := t.Deleted && t.NotKept != "" && deletedBefore(sameName, t)
	selective := filtered || q.Own || q.KeepNew || q.Undelete
	// Decide whether the history suffices. t.NotKept is set if it cannot show the bucket as of the
	// moment, and t.Complete if it reaches back to the bucket's creation.
	switch {
	case t.Snapshot && (selective || until != ""):
		return t, u.fail(errs.Invalid, "a snapshot is restored as a whole, for all keys and users and up to now: give a time instead")
	case t.Off && !t.Snapshot:
		return t, u.errOff(bucket)
	case t.NotKept == "":
	// The history has everything since the moment.
	case q.Undelete && to == "":
	// An undelete without a moment asks only for what is still kept.
	case (q.Undelete || filtered) && t.Complete && !alreadyDeleted:
		// The bucket is younger than the moment. These restores revert single changes, and the history
		// has all of them.
	case q.Bucket == "" && (t.Complete || alreadyDeleted): // the bucket did not exist at that moment
		return t, nil
	case alreadyDeleted:
		return t, u.fail(errs.Conflict, "%s: give an earlier moment", t.NotKept)
	case !q.Partial && !q.Undelete:
		return t, u.fail(errs.Conflict, "%s; a partial restore (--partial) brings back what is still kept", t.NotKept)
	default:
		spec.Partial = true
	}
	if until != "" {
		end, err := u.findMoment(bucket, until)
		if err != nil {
			return t, err
		}
		spec.Until = end.At.Stamp
		if t.At.TimeMs > end.At.TimeMs && end.At.TimeMs != 0 {
			return t, u.fail(errs.Invalid, "the end %s is before the moment %s", q.Until, q.To)
		}
	}
	t.spec, t.actors = spec, new(actors)
	if t.settings, err = u.planSettings(q, t); err != nil {
		return t, err
	}
	// Public object ACLs return only if both the restored settings and the caller's policies allow it.
	if t.bucket = withRules(t.Bucket, t.settings.documents); t.bucket.Rules != nil {
		spec.BlockPublic = t.bucket.Rules.NotPublicACL
	}
	spec.BlockPublic = spec.BlockPublic || !u.mayRestorePublicACLs(t.bucket, t.Deleted)
	// Look for any change of the named caller, so that a filter that matches nobody is reported.
	if filtered && !t.actors.matched {
		err = u.eachPage(t, func(page *metapb.RestorePlanAnswer) bool {
			t.actors.add(page)
			return !t.actors.matched
		})
		if err != nil {
			return t, err
		}
	}
	// Run the restore even if it changes no object. It either reverts settings, or recreates a deleted
	// bucket without the lifecycle rules that emptied it, so that a later restore with --lifecycle can
	// bring back the objects.
	emptiedByCallerRules := t.Deleted && t.settings.expiredByCallerRules
	changesSettings := !t.Deleted && len(t.settings.reverted) > 0
	if emptiedByCallerRules || changesSettings {
		return t, nil
	}
	// A restore of all buckets skips those in which no object changes, unless it returns a deleted
	// bucket to a moment at which it existed. A restore of one caller's changes recreates a bucket
	// only if objects return.
	returnsBucket := t.Deleted && !q.Undelete && t.NotKept == ""
	skipIfIdle := (q.Bucket == "" && !returnsBucket) || (t.Deleted && filtered)
	if skipIfIdle {
		if idle, err := u.isNoOp(t); err != nil || idle {
			t.spec = nil
			return t, err
		}
	}
	return t, nil
}

// deletedBefore reports whether a deleted bucket is unavailable at t's moment because it had
// already been deleted, and not because its history starts later.
func deletedBefore(sameName []*metapb.BucketHistory, t target) bool {
	return slices.ContainsFunc(sameName, func(b *metapb.BucketHistory) bool {
		if !bytes.Equal(b.Bucket.Id, t.Bucket.Id) {
			return false
		}
		return bytes.Compare(b.Floor.GetStamp(), t.At.Stamp) <= 0 && b.Floor.GetTimeMs() <= cmp.Or(t.At.TimeMs, math.MaxInt64)
	})
}

// isNoOp reports whether a restore is known to change no object, and so needs no job. For an
// existing bucket, it reads only the first page of the plan. For a deleted bucket, it reads on
// until it finds a change, because the bucket is recreated only if objects return.
func (u undo) isNoOp(t target) (idle bool, err error) {
	err = u.eachPage(t, func(page *metapb.RestorePlanAnswer) bool {
		idle = len(page.Changes) == 0 && page.Step.Done && (t.Deleted || !t.spec.Partial)
		return len(page.Changes) == 0 && t.Deleted
	})
	return idle, err
}

// eachPage calls f with each page of a restore's plan, until f returns false.
func (u undo) eachPage(t target, f func(*metapb.RestorePlanAnswer) bool) error {
	q := &metapb.RestorePlanQuery{Bucket: t.Bucket.Name, BucketId: t.Bucket.Id, Spec: t.spec}
	for {
		page, err := u.readPlan(q)
		if err != nil || !f(page) || page.Step.Done {
			return err
		}
		q.After = page.Step.Cursor
	}
}

func (u undo) readPlan(q *metapb.RestorePlanQuery) (*metapb.RestorePlanAnswer, error) {
	a, err := u.meta.Read(u.ctx, &metapb.Query{Q: &metapb.Query_RestorePlan{RestorePlan: q}})
	page := a.GetRestorePlan()
	if err == nil && page.Impossible != "" {
		err = u.fail(errs.Conflict, "%s", page.Impossible)
	}
	return page, err
}

// planOf reads the whole plan for one bucket. It counts all changes, and lists at most the given
// number of them.
func (u undo) planOf(t target, changes int) (*ops.BucketPlan, error) {
	p := &ops.BucketPlan{
		Bucket: t.Bucket.Name, Recreate: t.Deleted, Partial: t.spec.Partial,
		Retention: t.settings.lock != nil, Lifecycle: t.settings.hasExpiryRules,
		Changes: []ops.Change{},
	}
	return p, u.eachPage(t, func(page *metapb.RestorePlanAnswer) bool {
		addCounts(&p.Counts, page.Counts)
		p.Changes = appendChanges(p.Changes, page.Changes[:min(len(page.Changes), changes-len(p.Changes))])
		return true
	})
}

func addCounts(to *ops.RestoreCounts, n *metapb.RestoreCounts) {
	to.Examined += n.GetExamined()
	to.Undeleted += n.GetUndeleted()
	to.Reverted += n.GetReverted()
	to.Deleted += n.GetDeleted()
	to.Versions += n.GetVersions()
	to.Conflicts += n.GetConflicts()
	to.Public += n.GetPublic()
	to.Unencrypted += n.GetUnencrypted()
}

func (u undo) plan(q *ops.RestoreRequest) (a *ops.RestorePlan, err error) {
	a, left := &ops.RestorePlan{Buckets: []ops.BucketPlan{}}, planTotalMax
	if err := u.checkWithNew(*q); err != nil {
		return nil, err
	}
	if err := u.narrow(q); err != nil {
		return nil, err
	}
	out, err := u.eachTarget(q, func(t target) error {
		changesMax := min(left, planChangesMax)
		if u.authorizeListing(u.effectiveRules(t.bucket, t.Deleted)) != nil { // without permission to list the keys, return only counts
			changesMax = 0
		}
		p, err := u.planOf(t, changesMax)
		if err == nil {
			a.Buckets, left = append(a.Buckets, *p), left-len(p.Changes)
		}
		return err
	})
	a.RestoreReport = out.RestoreReport
	return a, err
}

func (u undo) restore(q *ops.RestoreRequest) (a *ops.RestoreJobs, err error) {
	if err := u.checkWithNew(*q); err != nil {
		return nil, err
	}
	if err := u.narrow(q); err != nil {
		return nil, err
	}
	a = &ops.RestoreJobs{Jobs: []ops.RestoreJob{}}
	out, err := u.eachTarget(q, func(t target) error {
		op := &metapb.StartRestore{Bucket: t.Bucket.Name, BucketId: t.Bucket.Id, Spec: t.spec, Settings: t.settings.reverted}
		if len(op.Settings) > 0 {
			op.Revision = t.Bucket.Revision
		}
		r, err := u.meta.Do(u.ctx, &metapb.Command{Op: &metapb.Command_StartRestore{StartRestore: op}})
		if err == nil {
			a.Jobs = append(a.Jobs, jobOf(r.GetRestore()))
		}
		return err
	})
	a.RestoreReport = out.RestoreReport
	return a, err
}

func jobOf(row *metapb.RestoreRow) ops.RestoreJob {
	job := ops.RestoreJob{
		ID: hex.EncodeToString(row.Id), Bucket: row.Bucket, Prefix: row.Spec.GetPrefix(), Error: row.Error, Conflicts: row.Conflicts,
		Incomplete: row.Incomplete, StartedMs: row.StartedMs, EndedMs: row.EndedMs, Narrowed: row.Spec.GetFilter() != nil,
	}
	addCounts(&job.Counts, row.Counts)
	switch {
	case row.Canceled:
		job.State = "canceled"
	case row.EndedMs == 0 && row.Error == "":
		job.State = "running"
	case row.EndedMs == 0:
		job.State = "waiting"
	case row.Error != "":
		job.State = "failed"
	default:
		job.State = "done"
	}
	return job
}

// jobs lists the restore jobs on keys for which the caller is authorized. Root also sees the jobs
// of other accounts and of buckets that no longer exist, but without the names of conflicting keys.
func (u undo) jobs(q *ops.RestoreJobsRequest) (*ops.RestoreJobs, error) {
	h, err := metaquery.AllHistories(u.ctx, u.meta.Read, &metapb.HistoryQuery{NowMs: u.now.UnixMilli()})
	if err != nil {
		return nil, err
	}
	buckets, root := map[string]*metapb.BucketRow{}, ops.Viewer(u.ctx) == ""
	for _, b := range h.Buckets {
		buckets[string(b.Bucket.Id)] = b.Bucket
	}
	asked := new(metapb.RestoresQuery)
	for _, text := range q.IDs {
		id, _ := hex.DecodeString(text) // a malformed ID is reported below as an unknown job
		asked.Ids = append(asked.Ids, id)
	}
	r, err := u.meta.Read(u.ctx, &metapb.Query{Q: &metapb.Query_Restores{Restores: asked}})
	if err != nil {
		return nil, err
	}
	a := &ops.RestoreJobs{Jobs: []ops.RestoreJob{}}
	for _, row := range r.GetRestores().GetJobs() {
		job := jobOf(row)
		own := u.mayUseJob(buckets[string(row.BucketId)], row.Spec)
		if !own || !u.mayListJob(buckets[string(row.BucketId)], row.Spec) {
			job.Conflicts = nil
		}
		if (own || root) && (len(q.IDs) == 0 || slices.Contains(q.IDs, job.ID)) {
			a.Jobs = append(a.Jobs, job)
		}
	}
	if len(a.Jobs) == 0 && !u.mayName("*") && !slices.ContainsFunc(h.Buckets, func(b *metapb.BucketHistory) bool { return u.may(b.Bucket) }) {
		return nil, u.errDenied("")
	}
	for _, id := range q.IDs {
		if !slices.ContainsFunc(a.Jobs, func(j ops.RestoreJob) bool { return j.ID == id }) {
			return nil, u.fail(errs.NoSuchKey, "there is no restore job %q; minikv undo jobs lists them", id)
		}
	}
	return a, nil
}

func (u undo) cancel(q *ops.RestoreJobsRequest) (*ops.RestoreJobs, error) {
	if len(q.IDs) == 0 {
		return nil, u.fail(errs.Invalid, "the request names no job")
	}
	a, err := u.jobs(q)
	if err != nil {
		return nil, err
	}
	for i, job := range a.Jobs {
		id, _ := object.ParseMoment(job.ID)
		op := &metapb.InterruptRestore{Job: id.Stamp, End: true}
		r, err := u.meta.Do(u.ctx, &metapb.Command{Op: &metapb.Command_InterruptRestore{InterruptRestore: op}})
		if err != nil {
			return nil, err
		}
		a.Jobs[i] = jobOf(r.GetRestore())
		a.Jobs[i].Conflicts = job.Conflicts // jobs has already hidden the keys that the caller may not see
	}
	return a, nil
}
