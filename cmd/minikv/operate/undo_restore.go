package operate

import (
	"cmp"
	"encoding/hex"
	"slices"

	"minikv/gateway/documents"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// Bounds of the changes that a plan names.
const (
	planChangesMax = 1000 // of a bucket
	planTotalMax   = 5000
)

// target is the restore of one bucket.
type target struct {
	*metapb.MomentAnswer
	spec *metapb.RestoreSpec
}

// eachTarget calls f for the bucket of a request, or for all buckets. In that case it returns the
// buckets that can't be restored, instead of failing.
func (u undo) eachTarget(q *ops.RestoreRequest, f func(target) error) (skipped []ops.SkippedBucket, err error) {
	to, err := u.moment(q.To)
	until, badUntil := u.moment(q.Until)
	if err = cmp.Or(err, badUntil); err == nil && to == "" && q.To != "" {
		err = u.fail(errs.Invalid, "the moment to return to must be in the past")
	}
	if err != nil {
		return nil, err
	}
	one := func(bucket string) error {
		t, err := u.target(q, bucket, to, until)
		if err != nil || t.spec == nil {
			return err
		}
		return conflictOfState(f(t))
	}
	if q.Bucket != "" {
		return nil, one(q.Bucket)
	}
	h, err := u.history("")
	if err != nil {
		return nil, err
	}
	for _, b := range slices.CompactFunc(h.Buckets, func(a, b *metapb.BucketHistory) bool { return a.Bucket.Name == b.Bucket.Name }) {
		switch err := one(b.Bucket.Name); errs.KindOf(err) {
		case errs.Conflict, errs.NoSuchBucket, errs.AccessDenied, errs.LimitExceeded:
			skipped = append(skipped, ops.SkippedBucket{Bucket: b.Bucket.Name, Reason: errs.Message(err)})
		default:
			if err != nil {
				return nil, err
			}
		}
	}
	return skipped, nil
}

// target resolves the moments of a request for a bucket. It has no spec if a restore of all buckets
// does not concern this one.
func (u undo) target(q *ops.RestoreRequest, bucket, to, until string) (t target, err error) {
	if t.MomentAnswer, err = u.find(bucket, to); err != nil {
		return t, err
	}
	spec := &metapb.RestoreSpec{Prefix: q.Prefix, To: t.At.Stamp, AccessKey: q.AccessKey, User: q.User, Undelete: q.Undelete}
	filtered := q.AccessKey != "" || q.User != ""
	switch {
	case t.Snapshot && (filtered || q.Undelete || until != ""):
		return t, u.fail(errs.Invalid, "a snapshot is restored as a whole, for all keys and users and up to now: give a time instead")
	case t.Off && !t.Snapshot:
		return t, u.fail(errs.Conflict, "soft delete is off for bucket %q; minikv undo set turns it on for future changes", bucket)
	case t.NotKept == "", q.Undelete, filtered && t.Complete:
	case t.Complete && q.Bucket == "": // it did not exist then
		return t, nil
	case !q.Partial:
		return t, u.fail(errs.Conflict, "%s; a partial restore (--partial) brings back what is still kept", t.NotKept)
	default:
		spec.Partial = true
	}
	if until != "" {
		end, err := u.find(bucket, until)
		if err != nil {
			return t, err
		}
		if spec.Until = end.At.Stamp; t.At.TimeMs > end.At.TimeMs && end.At.TimeMs != 0 {
			return t, u.fail(errs.Invalid, "the end %s is before the moment %s", q.Until, q.To)
		}
	}
	set := documents.Set{}
	for _, d := range t.Documents {
		if err := set.Stored(d.Name, d.Document); err != nil {
			return t, err
		}
	}
	if rules := documents.RulesOf(set); rules != nil {
		spec.BlockPublic = rules.NotPublicACL
	}
	if t.spec = spec; t.Deleted && (filtered || q.Bucket == "" && t.NotKept != "" || q.Bucket == "" && q.Undelete) {
		// Only objects that return are a reason to create the bucket again.
		p, err := u.planOf(t, 0)
		if err != nil || p.Counts.Undeleted+p.Counts.Versions == 0 {
			return target{}, err
		}
	}
	return t, nil
}

// planOf goes through all that the restore of a bucket would do, and names the first changes.
func (u undo) planOf(t target, changes int) (*ops.BucketPlan, error) {
	b := t.Bucket
	p := &ops.BucketPlan{Bucket: b.Name, Recreate: t.Deleted, Partial: t.spec.Partial, Retention: b.Lock != nil, Lifecycle: b.Expires, Changes: []ops.Change{}}
	q := &metapb.RestorePlanQuery{Bucket: b.Name, BucketId: b.Id, Spec: t.spec}
	for {
		a, err := u.meta.Read(u.ctx, &metapb.Query{Q: &metapb.Query_RestorePlan{RestorePlan: q}})
		page := a.GetRestorePlan()
		if err == nil && page.Impossible != "" {
			err = u.fail(errs.Conflict, "%s", page.Impossible)
		}
		if err != nil {
			return nil, err
		}
		addCounts(&p.Counts, page.Counts)
		p.Changes = appendChanges(p.Changes, page.Changes[:min(len(page.Changes), changes-len(p.Changes))])
		if q.After = page.Step.Cursor; page.Step.Done {
			return p, nil
		}
	}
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
	a.Skipped, err = u.eachTarget(q, func(t target) error {
		p, err := u.planOf(t, min(left, planChangesMax))
		if err == nil {
			a.Buckets, left = append(a.Buckets, *p), left-len(p.Changes)
		}
		return err
	})
	return a, err
}

func (u undo) restore(q *ops.RestoreRequest) (a *ops.RestoreJobs, err error) {
	a = &ops.RestoreJobs{Jobs: []ops.RestoreJob{}}
	a.Skipped, err = u.eachTarget(q, func(t target) error {
		r, err := u.meta.Do(u.ctx, &metapb.Command{Op: &metapb.Command_StartRestore{StartRestore: &metapb.StartRestore{
			Bucket: t.Bucket.Name, BucketId: t.Bucket.Id, Spec: t.spec,
		}}})
		if err == nil {
			a.Jobs = append(a.Jobs, jobOf(r.GetRestore()))
		}
		return err
	})
	return a, err
}

func jobOf(row *metapb.RestoreRow) ops.RestoreJob {
	job := ops.RestoreJob{
		ID: hex.EncodeToString(row.Id), Bucket: row.Bucket, Prefix: row.Spec.GetPrefix(), Error: row.Error, Conflicts: row.Conflicts,
		Incomplete: row.Incomplete || row.Spec.GetPartial() && !row.Spec.GetUndelete(), StartedMs: row.StartedMs, EndedMs: row.EndedMs,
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

// jobs lists the jobs of the buckets that the caller may use. Root also sees those of buckets that
// are gone.
func (u undo) jobs(q *ops.RestoreJobsRequest) (*ops.RestoreJobs, error) {
	visible, root := map[string]bool{}, ops.Viewer(u.ctx) == ""
	if !root {
		h, err := u.history("")
		if err != nil {
			return nil, err
		}
		for _, b := range h.Buckets {
			visible[string(b.Bucket.Id)] = true
		}
	}
	r, err := u.meta.Read(u.ctx, &metapb.Query{Q: &metapb.Query_Restores{Restores: &metapb.RestoresQuery{}}})
	if err != nil {
		return nil, err
	}
	a := &ops.RestoreJobs{Jobs: []ops.RestoreJob{}}
	for _, row := range r.GetRestores().GetJobs() {
		if job := jobOf(row); (root || visible[string(row.BucketId)]) && (len(q.IDs) == 0 || slices.Contains(q.IDs, job.ID)) {
			a.Jobs = append(a.Jobs, job)
		}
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
		r, err := u.meta.Do(u.ctx, &metapb.Command{Op: &metapb.Command_InterruptRestore{InterruptRestore: &metapb.InterruptRestore{Job: id.Stamp, End: true}}})
		if err != nil {
			return nil, err
		}
		a.Jobs[i] = jobOf(r.GetRestore())
	}
	return a, nil
}
