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

// A restore has one rule. A change is meant if the RestoreSpec selects it. Each key gets back the
// state before the unbroken run of meant changes at the end of its history. If its last change is
// not meant, the key is left alone and reported as a conflict.

// Limits of one step of a restore job. Tests lower the first.
var putBackRowsMax = 1000 // items, and removed versions

const putBackBytesMax = 4 << 20 // of the rows and inline bytes that a step writes, beyond its last item

// RestoreActor is the access key that the history records for the changes of a restore job.
func RestoreActor(job []byte) string { return object.RestoreActorPrefix + hex.EncodeToString(job) }

// planner finds what a restore does with the keys of a bucket.
type planner struct {
	history
	b     *metapb.BucketRow
	spec  *metapb.RestoreSpec
	job   string // its actor; empty: nothing is carried out
	a     *metapb.RestorePlanAnswer
	rows  int // of the step
	bytes int
}

// plan reads the next step of a job, or a page of what a job would do.
func (p history) plan(q *metapb.RestorePlanQuery) (*metapb.RestorePlanAnswer, error) {
	job := &metapb.RestoreRow{Bucket: q.Bucket, BucketId: q.BucketId, Spec: q.Spec, Cursor: q.After}
	step := &metapb.PutBack{Job: q.Job, Seen: p.now}
	l := &planner{history: p, a: &metapb.RestorePlanAnswer{Step: step, Counts: new(metapb.RestoreCounts)}}
	if len(q.Job) > 0 {
		if found, err := load(p.r, restoreKey(q.Job), job); err != nil || !found || job.EndedMs != 0 {
			return nil, cmp.Or(err, refuse(errs.Conflict, "the restore job has ended"))
		}
		l.job = RestoreActor(q.Job)
	}
	b, h, err := p.bucketByID(job.BucketId, job.Bucket)
	if l.job != "" && (isRefusal(err, errs.NoSuchBucket) || err == nil && h.Deleted != nil) {
		return &metapb.RestorePlanAnswer{Impossible: "the bucket was deleted"}, nil
	}
	if err != nil {
		return nil, err
	}
	l.b, step.After, step.Cursor = b, job.Cursor, job.Cursor
	if l.spec, l.a.Impossible, err = p.reachable(b, h, job.Spec); err != nil || l.a.Impossible != "" {
		return l.a, err
	}
	if q.Settings {
		return l.a, l.settings(h)
	}
	step.Incomplete = !bytes.Equal(l.spec.To, job.Spec.To)
	return l.a, walkKeys(p.r, b.Id, l.spec.Prefix, job.Cursor+"\x00", l.walk)
}

// reachable returns the part of a restore that the history still allows, or why it allows none.
func (p history) reachable(b *metapb.BucketRow, h *metapb.HistoryRow, asked *metapb.RestoreSpec) (*metapb.RestoreSpec, string, error) {
	if len(asked.GetTo()) != versionLen || len(asked.Until) != 0 && len(asked.Until) != versionLen {
		return nil, "", refuse(errs.Invalid, "a restore needs stamps of %d bytes", versionLen)
	}
	spec, floor := proto.CloneOf(asked), floorOf(p.c, b, h).Stamp
	if len(spec.Until) == 0 {
		spec.Until = p.now
	}
	switch {
	case !keepsHistory(p.c, b):
		return nil, "soft delete is off for the bucket", nil
	case before(spec.Until, floor):
		return nil, "the history of the bucket was purged, or pushed out for lack of space", nil
	case !before(spec.To, floor):
		return spec, "", nil
	}
	// A snapshot has the objects of its moment, but not who has changed them since.
	snapshots, err := snapshotsOf(p.r, b.Id)
	exact := spec.AccessKey == "" && spec.User == "" && !spec.Undelete &&
		slices.ContainsFunc(snapshots, func(s *metapb.SnapshotRow) bool { return bytes.Equal(s.At.Stamp, spec.To) })
	if !exact {
		spec.To, spec.Partial = floor, true
	}
	return spec, "", err
}

func (l *planner) walk(w *keyWalk) error {
	step := l.a.Step
	for ; w.key != "" && (!l.spec.Exact || w.key == l.spec.Prefix); w.next() {
		if int(step.Examined) == walkKeysMax || l.full() || len(step.Conflicts) == changesMax {
			return nil
		}
		if err := l.key(w); err != nil || step.Unfinished {
			return err
		}
		step.Cursor = w.key
		step.Examined++
		l.a.Counts.Examined++
	}
	step.Done = true
	return nil
}

func (l *planner) full() bool { return l.rows >= putBackRowsMax || l.bytes >= putBackBytesMax }

func (l *planner) meant(at []byte, by string) bool {
	return !before(at, l.spec.To) && before(at, l.spec.Until) && object.IsActor(by, l.spec.AccessKey, l.spec.User)
}

// actorsMax bounds the actors that a page of a plan names.
const actorsMax = 100

// noteActor counts a change for a plan, so that it can say whom a restore could have meant.
func (l *planner) noteActor(at []byte, by string) {
	if l.job != "" || before(at, l.spec.To) || !before(at, l.spec.Until) {
		return
	}
	l.a.Matched = l.a.Matched || l.meant(at, by)
	if l.a.Actors == nil {
		l.a.Actors = map[string]uint64{}
	}
	if len(l.a.Actors) < actorsMax || l.a.Actors[by] > 0 {
		l.a.Actors[by]++
	}
}

// run follows the changes of a key's current object, oldest first.
type run struct {
	some   bool              // a change was meant
	open   bool              // the last change was meant
	want   *metapb.ObjectRow // before the open run; nil: no object
	wantAt []byte            // stamp of its PastRow
	last   []byte            // stamp of the last change
	by     string
	timeMs int64
	purged bool // what the key had earlier may have been purged
}

// change notes that the object was replaced at a stamp. was is nil if the key had none.
func (l *planner) change(r *run, at []byte, by string, timeMs int64, was *metapb.ObjectRow) {
	if before(at, l.spec.To) || bytes.Equal(at, r.last) {
		return
	}
	if !l.spec.Undelete {
		l.noteActor(at, by)
	}
	meant := l.meant(at, by)
	if meant && (!r.open || l.spec.Undelete) {
		r.want, r.wantAt = was, at
	}
	r.some, r.open, r.last, r.by, r.timeMs = r.some || meant, meant, at, by, timeMs
}

// key plans one key.
func (l *planner) key(w *keyWalk) error {
	if l.spec.Undelete && w.hasObject() && (l.job == "" || w.pastKey != w.key) {
		return nil
	}
	cur, err := w.current()
	if err != nil {
		return err
	}
	r := run{purged: cur.GetAfterPurge()}
	err = w.each(pastCurrent, l.spec.To, func(at []byte, row *metapb.PastRow) bool {
		l.change(&r, sinceOf(row.Was), row.Was.By, row.Was.ModifiedMs, nil)
		l.change(&r, at, row.By, row.TimeMs, row.Was)
		r.purged = r.purged || row.Was.AfterPurge
		return true
	})
	if err != nil {
		return err
	}
	if cur != nil {
		l.change(&r, sinceOf(cur), cur.By, cur.ModifiedMs, nil)
	}
	if l.spec.Undelete && cur == nil { // only the deletion counts
		l.noteActor(r.last, r.by)
	}
	displaces, err := l.displacesNull(w.key, &r)
	if err != nil {
		return err
	}
	item, want := &metapb.PutBackItem{Key: w.key}, cur
	switch {
	case l.job != "" && r.by == l.job: // an earlier step has left some versions
	case l.spec.Undelete && (cur != nil || !r.open):
		return nil
	case r.some && !r.open && strings.HasPrefix(r.by, object.RestoreActorPrefix) && sameObject(cur, r.want): // an earlier job has done it
	case r.some && !r.open, (displaces || r.open && r.purged && r.want == nil) && !sameObject(cur, r.want):
		l.a.Step.Conflicts = append(l.a.Step.Conflicts, w.key)
		l.a.Counts.Conflicts++
		l.show(&metapb.Change{Key: w.key, Kind: object.ChangeConflict, Size: cur.GetSize()}, &r)
		return nil
	case !r.open, r.want == nil && l.spec.Partial:
	case r.want == nil:
		want, item.Delete = nil, true
	default:
		want, item.Object = returning(r.want, l.spec), r.wantAt
	}
	if err := l.versions(w, item, cur); err != nil {
		return err
	}
	l.a.Counts.Versions += uint64(len(item.Versions))
	switch {
	case !sameObject(cur, want):
		countPutBack(l.a.Counts, cur, want)
		l.show(changeOf(w.key, cur, want), &r)
	case len(item.Versions) > 0:
		l.show(&metapb.Change{Key: w.key, Kind: object.ChangeVersions}, &r)
	default:
		return nil
	}
	l.rows, l.bytes = l.rows+1, l.bytes+2*proto.Size(cur)+proto.Size(want)
	if want.GetInline() {
		l.bytes += int(want.Size)
	}
	if l.job != "" {
		l.a.Step.Items = append(l.a.Step.Items, item)
	}
	return nil
}

// displacesNull reports whether reverting a key would discard its noncurrent null version. From
// object.LevelSettings on, putBackKey avoids that.
func (l *planner) displacesNull(key string, r *run) (bool, error) {
	if !r.open || l.b.Versioning != metapb.Versioning_SUSPENDED || l.c.Level >= object.LevelSettings {
		return false, nil
	}
	stack, err := stackOf(l.r, l.b.Id, key)
	return len(stack.GetNull()) > 0, err
}

func (l *planner) show(c *metapb.Change, r *run) {
	c.By, c.TimeMs = r.by, r.timeMs
	if l.job == "" {
		l.a.Changes = append(l.a.Changes, c)
	}
}

// versions adds the removed versions that return to an item: those whose removal is meant, but not
// their creation. An undelete brings back all objects, and no delete markers.
func (l *planner) versions(w *keyWalk, item *metapb.PutBackItem, cur *metapb.ObjectRow) error {
	type removed struct {
		at, version []byte
		null, byID  bool
		bytes       int
	}
	var all []removed
	err := w.each(pastVersion, l.spec.To, func(at []byte, row *metapb.PastRow) bool {
		was := row.Was
		if !l.spec.Undelete {
			l.noteActor(at, row.By)
		}
		if l.meant(at, row.By) && (l.spec.Undelete && !was.DeleteMarker || !l.spec.Undelete && !l.meantCreation(was)) {
			all = append(all, removed{at, was.Version, was.NullVersion, keepsItsID(l.c, was), proto.Size(was)})
		}
		return true
	})
	if err != nil || len(all) == 0 {
		return err
	}
	stack, err := stackOf(l.r, l.b.Id, w.key)
	if err != nil {
		return err
	}
	slices.SortStableFunc(all, func(a, b removed) int { return bytes.Compare(b.version, a.version) })
	hasNull := hasNullVersion(cur, stack)
	for _, v := range slices.CompactFunc(all, func(a, b removed) bool { return bytes.Equal(a.version, b.version) }) {
		there, err := hasVersion(l.r, l.b.Id, w.key, v.version, cur, stack)
		if err != nil {
			return err
		}
		if there || v.null && hasNull && !v.byID {
			continue
		}
		if l.job != "" && len(item.Versions) > 0 && l.full() {
			l.a.Step.Unfinished = true
			break
		}
		item.Versions, hasNull = append(item.Versions, v.at), hasNull || v.null
		l.rows, l.bytes = l.rows+1, l.bytes+v.bytes
	}
	return nil
}

// meantCreation reports whether a restore is known to revert the creation of a version. Its row
// names the author only until somebody else reveals it or changes its tags.
func (l *planner) meantCreation(o *metapb.ObjectRow) bool {
	created := object.StoredAt(o)
	anybody := l.spec.AccessKey == "" && l.spec.User == ""
	return l.meant(created, o.By) && (anybody || bytes.Equal(sinceOf(o), created))
}

// keepsItsID reports whether a removed null version comes back as an ordinary one if the key has
// another null version. One that was current needs no place, since a restore publishes it anew.
func keepsItsID(c *metapb.ClusterRow, removed *metapb.ObjectRow) bool {
	return c.Level >= object.LevelSettings && !removed.DeleteMarker && removed.ReplacedMs != 0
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

// returning changes a row of the history to what a restore brings back.
func returning(o *metapb.ObjectRow, spec *metapb.RestoreSpec) *metapb.ObjectRow {
	o.ExpiresMs = 0
	if spec.BlockPublic && isPublic(o) {
		o.Acl = nil
	}
	return o
}

// countPutBack counts a key that gets want in place of cur.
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
