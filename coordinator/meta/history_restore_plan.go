package meta

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// A restore has one rule. Its RestoreSpec selects changes by stamp and by actor. Each key gets back
// the state that it had before the unbroken streak of selected changes at the end of its history.
// If a key has selected changes but its last change is not selected, the key is left alone and
// reported as a conflict.

// putBackRowsMax limits the items and removed versions in one step of a restore job. Tests lower
// it.
var putBackRowsMax = 1000

// putBackBytesMax limits the rows and inline bytes that one step writes. The last item may exceed
// it.
const putBackBytesMax = 4 << 20

// RestoreActor returns the access key that the history records for the changes of a restore job.
func RestoreActor(job []byte) string { return object.RestoreActorPrefix + hex.EncodeToString(job) }

// planner computes one step of a restore job, or one page of a dry run.
type planner struct {
	historyReader
	b      *metapb.BucketRow
	spec   *metapb.RestoreSpec
	job    string // the job's RestoreActor; empty in a dry run
	answer *metapb.RestorePlanAnswer
	rows   int // items and versions in the step so far
	bytes  int // estimated bytes that the step writes
}

// plan returns the next step of the restore job q.Job or, without a job, a page of the changes that
// a restore would make.
func (p historyReader) plan(q *metapb.RestorePlanQuery) (*metapb.RestorePlanAnswer, error) {
	job := &metapb.RestoreRow{Bucket: q.Bucket, BucketId: q.BucketId, Spec: q.Spec, Cursor: q.After}
	step := &metapb.PutBack{Job: q.Job, Seen: p.now}
	l := &planner{historyReader: p, answer: &metapb.RestorePlanAnswer{Step: step, Counts: new(metapb.RestoreCounts)}}
	if len(q.Job) > 0 {
		if found, err := load(p.r, restoreKey(q.Job), job); err != nil || !found || job.EndedMs != 0 {
			return nil, cmp.Or(err, refuse(errs.Conflict, "the restore job has ended"))
		}
		l.job = RestoreActor(q.Job)
	}
	b, h, err := p.bucketByID(job.BucketId, job.Bucket)
	bucketDeleted := isRefusal(err, errs.NoSuchBucket) || (err == nil && h.GetDeleted() != nil)
	if l.job != "" && bucketDeleted {
		return &metapb.RestorePlanAnswer{Impossible: "the bucket was deleted"}, nil
	}
	if err != nil {
		return nil, err
	}
	l.b = b
	step.After, step.Cursor = job.Cursor, job.Cursor
	if l.spec, l.answer.Impossible, err = p.reachableSpec(b, h, job.Spec); err != nil || l.answer.Impossible != "" {
		return l.answer, err
	}
	if q.Settings {
		return l.answer, l.planSettings(h)
	}
	step.Incomplete = !bytes.Equal(l.spec.To, job.Spec.To)
	return l.answer, walkKeys(p.r, b.Id, l.spec.Prefix, job.Cursor+"\x00", l.walk)
}

// reachableSpec limits a restore to the part of the history that still exists. If nothing can be
// restored, it returns the reason instead.
func (p historyReader) reachableSpec(b *metapb.BucketRow, h *metapb.HistoryRow, asked *metapb.RestoreSpec) (*metapb.RestoreSpec, string, error) {
	validUntil := len(asked.GetUntil()) == 0 || len(asked.Until) == versionLen
	if len(asked.GetTo()) != versionLen || !validUntil {
		return nil, "", refuse(errs.Invalid, "a restore needs stamps of %d bytes", versionLen)
	}
	if err := checkFilter(asked.Filter); err != nil {
		return nil, "", err
	}
	spec, floor := proto.CloneOf(asked), floorOf(p.c, b, h).Stamp
	if len(spec.Until) == 0 {
		spec.Until = p.now
	}
	switch {
	case !keepsHistory(p.c, b):
		return nil, "soft delete is off for the bucket", nil
	case stampBefore(spec.Until, floor):
		return nil, "the history of the bucket was purged, or pushed out for lack of space", nil
	case !stampBefore(spec.To, floor):
		return spec, "", nil
	}
	// A snapshot below the floor still has the objects of its moment, but no record of who has changed
	// them since.
	snapshots, err := snapshotsOf(p.r, b.Id)
	exact := selectsAnybody(spec) && !spec.Undelete &&
		slices.ContainsFunc(snapshots, func(s *metapb.SnapshotRow) bool { return bytes.Equal(s.At.Stamp, spec.To) })
	if !exact {
		spec.To, spec.Partial = floor, true
	}
	return spec, "", err
}

func (l *planner) walk(w *keyWalk) error {
	step := l.answer.Step
	for ; w.seekSelected(l.spec.Filter) && (!l.spec.Exact || w.key == l.spec.Prefix); w.next() {
		if int(step.Examined) == walkKeysMax || l.full() || len(step.Conflicts) == changesMax {
			return nil
		}
		if err := l.planKey(w); err != nil || step.Unfinished {
			return err
		}
		step.Cursor = w.key
		step.Examined++
		l.answer.Counts.Examined++
	}
	step.Done = true
	return nil
}

func (l *planner) full() bool { return l.rows >= putBackRowsMax || l.bytes >= putBackBytesMax }

// selects reports whether the restore reverts a change with the stamp at and the actor by.
func (l *planner) selects(at []byte, by string) bool {
	if f := l.spec.Filter; f.GetOneActor() && by != f.Actor {
		return false
	}
	return !stampBefore(at, l.spec.To) && stampBefore(at, l.spec.Until) && object.IsActor(by, l.spec.AccessKey, l.spec.User)
}

// actorsMax limits the actors that one page of a dry run lists.
const actorsMax = 100

// noteActor counts, in a dry run, a change within the restore's time range by its actor, so that
// the user can see which actors the restore could select.
func (l *planner) noteActor(at []byte, by string) {
	if l.job != "" || stampBefore(at, l.spec.To) || !stampBefore(at, l.spec.Until) {
		return
	}
	l.answer.Matched = l.answer.Matched || l.selects(at, by)
	if l.answer.Actors == nil {
		l.answer.Actors = map[string]uint64{}
	}
	if len(l.answer.Actors) < actorsMax || l.answer.Actors[by] > 0 {
		l.answer.Actors[by]++
	}
}

// changeStreak follows the changes of a key's current object, oldest first, to find the last streak
// of changes that the restore selects.
type changeStreak struct {
	anySelected  bool              // some change was selected
	lastSelected bool              // the last change was selected
	want         *metapb.ObjectRow // the object before the last streak, or nil if none
	wantAt       []byte            // stamp of the PastRow that holds want
	last         []byte            // stamp of the last change
	by           string
	timeMs       int64
	purged       bool // earlier objects of the key may have been purged
	// revealed has the stamps at which the removal of a delete marker made an object current. It is
	// set only with KeepNew, for a key that has no object, so that reverting them deletes nothing.
	revealed map[string]bool
}

// noteChange adds a change of the key at the stamp at to r. was is the object that the change
// replaced, or nil if the key had none.
func (l *planner) noteChange(r *changeStreak, at []byte, by string, timeMs int64, was *metapb.ObjectRow) {
	if stampBefore(at, l.spec.To) || bytes.Equal(at, r.last) {
		return
	}
	if !l.spec.Undelete {
		l.noteActor(at, by)
	}
	// With KeepNew, a creation can only continue a streak: together with the deletion before it, it
	// amounts to an overwrite.
	createsKey := was == nil && !r.lastSelected && !r.revealed[string(at)]
	keptAsNew := createsKey && l.spec.Filter.GetKeepNew()
	selected := l.selects(at, by) && !keptAsNew
	if selected && (!r.lastSelected || l.spec.Undelete) {
		r.want, r.wantAt = was, at
	}
	r.anySelected = r.anySelected || selected
	r.lastSelected = selected
	r.last = at
	r.by, r.timeMs = by, timeMs
}

// superseded reports whether the key has selected changes, but its last change is not one of them.
func (r *changeStreak) superseded() bool { return r.anySelected && !r.lastSelected }

// conflicts reports whether the restore must leave the key alone, because reverting it could lose
// data that the user did not select. cur is the key's current object, or nil. displacesNull says
// that a new version would discard the key's noncurrent null version.
func (r *changeStreak) conflicts(cur *metapb.ObjectRow, displacesNull bool) bool {
	if r.superseded() {
		return true // reverting would also undo the later change
	}
	// The streak seems to have created the key, so reverting would delete it. After a purge, it may
	// instead have overwritten an object that the history no longer shows.
	creationUncertain := r.lastSelected && r.want == nil && r.purged
	if !displacesNull && !creationUncertain {
		return false
	}
	// Neither risk arises if the key is already as the restore wants it.
	return !sameObject(cur, r.want)
}

// readStreak follows the changes of the walk's current key, whose object is cur, from the moment
// that the restore goes back to.
func (l *planner) readStreak(w *keyWalk, cur *metapb.ObjectRow) (changeStreak, error) {
	var err error
	r := changeStreak{purged: cur.GetAfterPurge()}
	if cur == nil && l.spec.Filter.GetKeepNew() {
		if r.revealed, err = w.markerRemovals(l.spec.To); err != nil {
			return r, err
		}
	}
	err = w.eachPastRow(pastCurrent, l.spec.To, func(at []byte, row *metapb.PastRow) bool {
		// A row stands for two changes: its object became current, and was replaced or deleted.
		l.noteChange(&r, sinceOf(row.Was), row.Was.By, row.Was.ModifiedMs, nil)
		l.noteChange(&r, at, row.By, row.TimeMs, row.Was)
		r.purged = r.purged || row.Was.AfterPurge
		return true
	})
	if err != nil {
		return r, err
	}
	if cur != nil {
		l.noteChange(&r, sinceOf(cur), cur.By, cur.ModifiedMs, nil)
	}
	return r, nil
}

// planKey decides what the restore does with the walk's current key, and adds that to the plan.
func (l *planner) planKey(w *keyWalk) error {
	// An undelete skips a key that has an object, unless an earlier step may have restored that.
	mayBeUnfinished := l.job != "" && w.pastKey == w.key
	if l.spec.Undelete && w.hasObject() && !mayBeUnfinished {
		return nil
	}
	cur, err := w.current()
	if err != nil {
		return err
	}
	r, err := l.readStreak(w, cur)
	if err != nil {
		return err
	}
	if l.spec.Undelete && cur == nil { // an undelete considers only the deletion's actor
		l.noteActor(r.last, r.by)
	}
	displaces, err := l.displacesNull(w.key, &r)
	if err != nil {
		return err
	}
	item := &metapb.PutBackItem{Key: w.key}
	want := cur // the empty cases keep the current object, but may still bring back versions
	switch {
	case l.job != "" && r.by == l.job:
		// An earlier step of this job has restored the key's object, but may have left some versions.
	case l.spec.Undelete && (cur != nil || !r.lastSelected):
		return nil // there is no selected deletion to revert
	case r.superseded() && strings.HasPrefix(r.by, object.RestoreActorPrefix) && sameObject(cur, r.want):
		// An earlier restore job has already reverted the key.
	case r.conflicts(cur, displaces):
		l.answer.Step.Conflicts = append(l.answer.Step.Conflicts, w.key)
		l.answer.Counts.Conflicts++
		l.reportChange(&metapb.Change{Key: w.key, Kind: object.ChangeConflict, Size: cur.GetSize()}, &r)
		return nil
	case !r.lastSelected:
		// No change of the current object is selected.
	case r.want == nil && l.spec.Partial:
		// The key may have had an object in the part of the history that is gone.
	case r.want == nil: // the selected changes created the key
		want = nil
		item.Delete = true
	default:
		want = prepareForRestore(r.want, l.spec)
		item.Object = r.wantAt
	}
	if err := l.planVersions(w, item, cur); err != nil {
		return err
	}
	l.answer.Counts.Versions += uint64(len(item.Versions))
	switch {
	case !sameObject(cur, want):
		countPutBack(l.answer.Counts, cur, want)
		l.reportChange(changeOf(w.key, cur, want), &r)
	case len(item.Versions) > 0:
		l.reportChange(&metapb.Change{Key: w.key, Kind: object.ChangeVersions}, &r)
	default:
		return nil
	}
	l.rows++
	l.bytes += 2*proto.Size(cur) + proto.Size(want)
	if want.GetInline() {
		l.bytes += int(want.Size)
	}
	if l.job != "" {
		l.answer.Step.Items = append(l.answer.Step.Items, item)
	}
	return nil
}

// displacesNull reports whether reverting a key would discard its noncurrent null version. From
// levelSettings on, putBackKey avoids that.
func (l *planner) displacesNull(key string, r *changeStreak) (bool, error) {
	if !r.lastSelected || l.b.Versioning != metapb.Versioning_SUSPENDED || plansForNullVersions.at(l.c.Level) {
		return false, nil
	}
	stack, err := stackOf(l.r, l.b.Id, key)
	return len(stack.GetNull()) > 0, err
}

func (l *planner) reportChange(c *metapb.Change, r *changeStreak) {
	c.By, c.TimeMs = r.by, r.timeMs
	if l.job == "" {
		l.answer.Changes = append(l.answer.Changes, c)
	}
}

// planVersions adds to item the removed versions that the restore brings back: those whose removal
// it selects, but not their creation. An undelete brings back the removed objects whenever they
// were created, but no delete markers.
func (l *planner) planVersions(w *keyWalk, item *metapb.PutBackItem, cur *metapb.ObjectRow) error {
	type removed struct {
		at, version, uuid []byte
		null, byID        bool
		bytes             int
	}
	var all []removed
	hasData := false
	err := w.eachPastRow(pastVersion, l.spec.To, func(at []byte, row *metapb.PastRow) bool {
		was := row.Was
		if !l.spec.Undelete {
			l.noteActor(at, row.By)
		}
		if l.selects(at, row.By) && l.bringsBack(was) {
			all = append(all, removed{at, was.Version, was.Uuid, was.NullVersion, keepsItsID(l.c, was), proto.Size(was)})
			hasData = hasData || !was.DeleteMarker
		}
		return true
	})
	if err != nil || len(all) == 0 {
		return err
	}
	// Removing only delete markers undeletes an object, which KeepNew does not revert.
	if !hasData && l.spec.Filter.GetKeepNew() {
		return nil
	}
	stack, err := stackOf(l.r, l.b.Id, w.key)
	if err != nil {
		return err
	}
	slices.SortStableFunc(all, func(a, b removed) int { return bytes.Compare(b.version, a.version) })
	hasNull := hasNullVersion(cur, stack)
	for _, v := range slices.CompactFunc(all, func(a, b removed) bool { return bytes.Equal(a.version, b.version) }) {
		there, err := hasVersion(l.r, l.b.Id, w.key, v.version, cur, stack)
		if err == nil && !there {
			there, err = hasUUID(l.r, l.b.Id, w.key, v.uuid)
		}
		if err != nil {
			return err
		}
		secondNull := v.null && hasNull && !v.byID
		if there || secondNull {
			continue
		}
		if l.job != "" && len(item.Versions) > 0 && l.full() {
			l.answer.Step.Unfinished = true
			break
		}
		item.Versions = append(item.Versions, v.at)
		hasNull = hasNull || v.null
		l.rows++
		l.bytes += v.bytes
	}
	return nil
}

// bringsBack reports whether the restore wants a version whose removal it selects.
func (l *planner) bringsBack(removed *metapb.ObjectRow) bool {
	if l.spec.Undelete {
		return !removed.DeleteMarker
	}
	return !l.selectsCreation(removed)
}

// selectsCreation reports whether the restore is known to select the creation of a version. The row
// names its creator only until the version becomes current again or its tags change.
func (l *planner) selectsCreation(o *metapb.ObjectRow) bool {
	created := object.StoredAt(o)
	return !l.spec.Filter.GetKeepNew() && l.selects(created, o.By) && (selectsAnybody(l.spec) || bytes.Equal(sinceOf(o), created))
}

// keepsItsID reports whether a removed null version comes back as an ordinary version if the key
// has another null version. That applies only to a version that was noncurrent, since a restore
// publishes a current one as a new version.
func keepsItsID(c *metapb.ClusterRow, removed *metapb.ObjectRow) bool {
	return revivesNullVersions.at(c.Level) && !removed.DeleteMarker && removed.ReplacedMs != 0
}

func hasNullVersion(cur *metapb.ObjectRow, s *metapb.StackRow) bool {
	return cur.GetNullVersion() || s.Marker.GetNullVersion() || len(s.Null) > 0
}

func hasVersion(r getter, bucket []byte, key string, version []byte, cur *metapb.ObjectRow, s *metapb.StackRow) (bool, error) {
	if bytes.Equal(cur.GetVersion(), version) || bytes.Equal(s.Marker.GetVersion(), version) {
		return true, nil
	}
	_, found, err := r.Get(nil, versionKey(bucket, key, version))
	return found, err
}

// The groups of a metapb.Grant that make an object public.
const (
	groupAllUsers           = 1
	groupAuthenticatedUsers = 2
)

func isPublic(o *metapb.ObjectRow) bool {
	return slices.ContainsFunc(o.GetAcl().GetGrants(), func(g *metapb.Grant) bool {
		return g.Group == groupAllUsers || g.Group == groupAuthenticatedUsers
	})
}

// prepareForRestore modifies an object from the history for a restore. It clears the time to live,
// and a public ACL if the restore blocks those.
func prepareForRestore(o *metapb.ObjectRow, spec *metapb.RestoreSpec) *metapb.ObjectRow {
	o.ExpiresMs = 0
	if spec.BlockPublic && isPublic(o) {
		o.Acl = nil
	}
	return o
}

// countPutBack adds to n a key whose object cur is replaced with want. Either may be nil.
func countPutBack(n *metapb.RestoreCounts, cur, want *metapb.ObjectRow) {
	switch {
	case want == nil:
		n.Deleted++
		return
	case cur == nil:
		n.Undeleted++
	default:
		n.Reverted++
	}
	if isPublic(want) {
		n.Public++
	}
	if cur.GetSeal() != nil && want.Seal == nil {
		n.Unencrypted++
	}
}
