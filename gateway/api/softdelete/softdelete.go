// Package softdelete implements the admin operations of soft delete: retention periods, snapshots,
// diffs, point-in-time restores and purges. It authorizes access to each bucket and key itself.
//
// Begin with [Operations], which maps each operation to a method of the per-request type undo.
// restore.go plans and starts restores, changes.go lists recent changes in groups, and access.go
// has the authorization checks.
package softdelete

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/gateway/metadata"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/units"
	"minikv/proto/metapb"
)

// undo holds the state of one request to a soft delete operation. It is named after the `minikv
// undo` command.
type undo struct {
	ctx     context.Context
	meta    metadata.Store
	now     time.Time
	targets Targets
	spec    ops.Spec
	keys    *iam.Keys // the keys that the request affects, or nil for whole buckets
	// filter, if not nil, narrows a restore. Its keys and prefixes are authorized instead of keys.
	filter *metapb.RestoreFilter
}

func handle[Q, A any](s store, op ops.Op[Q, A], f func(undo, *Q) (*A, error)) ops.Handler {
	return ops.Handle(op, func(ctx context.Context, q *Q, _ ops.Progress) (*A, error) {
		u := undo{ctx: ctx, meta: s.meta, now: s.now(), targets: s.targets, spec: op.Spec}
		if err := u.resolveKeys(q); err != nil {
			return nil, err
		}
		return f(u, q)
	})
}

// store holds the dependencies that all requests share.
type store struct {
	meta    metadata.Store
	now     func() time.Time
	targets Targets
}

// Operations returns the handlers of all soft delete operations.
func Operations(meta metadata.Store, now func() time.Time, targets Targets) []ops.Handler {
	s := store{meta, now, targets}
	return []ops.Handler{
		handle(s, ops.UndoStatus, undo.status), handle(s, ops.UndoSet, undo.set), handle(s, ops.UndoPurge, undo.purge),
		handle(s, ops.UndoDiff, undo.diff), handle(s, ops.SnapshotAdd, undo.addSnapshot), handle(s, ops.SnapshotRemove, undo.removeSnapshot),
		handle(s, ops.UndoPlan, undo.plan), handle(s, ops.UndoRestore, undo.restore), handle(s, ops.UndoJobs, undo.jobs),
		handle(s, ops.UndoCancel, undo.cancel), handle(s, ops.UndoDeleted, undo.deleted), handle(s, ops.SnapshotList, undo.snapshots),
		handle(s, ops.UndoChanges, undo.changes), handle(s, ops.UndoMark, undo.mark),
	}
}

func (u undo) fail(kind errs.Kind, format string, args ...any) error {
	return errs.E(u.spec.Name, kind, format, args...)
}

// parseMoment converts a moment as a user writes it to the form that object.ParseMoment reads. It
// additionally accepts what units.ParseTime does, except local times, because the user's zone is
// unknown. For "" and "now" it returns "".
func (u undo) parseMoment(text string) (string, error) {
	parsed, err := units.ParseTime(text, u.now)
	t := parsed.At
	if m, notMoment := object.ParseMoment(strings.ToLower(text)); notMoment == nil {
		if t = m.Time; t.IsZero() {
			return strings.ToLower(text), nil
		}
	} else if text == "" || strings.EqualFold(text, "now") {
		return "", nil
	} else if err != nil || parsed.Local {
		return "", u.fail(errs.Invalid, "%q is not a moment: give a time such as 2026-12-25T18:30:00Z, a duration such as 90m "+
			"for that long ago, the name of a snapshot, or the id of a restore job", text)
	}
	if t.After(u.now) || t.Unix() <= 0 {
		return "", u.fail(errs.Invalid, "%s is in the future, or before 1970; the server's time is %s", text, u.now.UTC().Format(time.RFC3339))
	}
	return t.UTC().Format(object.MomentLayout), nil
}

// history returns the history records of the current and deleted buckets with the given name, or of
// all buckets if the name is empty. It leaves out the buckets for which the caller is not
// authorized.
func (u undo) history(bucket string) (*metapb.HistoryAnswer, error) {
	if bucket != "" && !u.mayName(bucket) {
		return nil, u.errDenied(bucket)
	}
	h, err := metaquery.AllHistories(u.ctx, u.meta.Read, &metapb.HistoryQuery{Bucket: bucket, NowMs: u.now.UnixMilli()})
	if err != nil {
		return nil, err
	}
	h.Buckets = slices.DeleteFunc(h.Buckets, func(b *metapb.BucketHistory) bool { return !u.may(b.Bucket) })
	if len(h.Buckets) == 0 && (bucket != "" || !u.mayName("*")) {
		return nil, u.errDenied(bucket)
	}
	return h, nil
}

// existingBucket returns the history record of the named bucket. It fails if the bucket is deleted
// or the caller is not authorized.
func (u undo) existingBucket(bucket string) (*metapb.BucketHistory, error) {
	if bucket == "" {
		return nil, u.fail(errs.Invalid, "the request names no bucket")
	}
	h, err := u.history(bucket)
	if err != nil {
		return nil, err
	}
	b := h.Buckets[len(h.Buckets)-1]
	if b.DeletedMs != 0 {
		return nil, u.fail(errs.NoSuchBucket, "bucket %q was deleted; minikv undelete brings it back", bucket)
	}
	return b, nil
}

// findMoment looks up a bucket as it was at a moment, and checks that the caller is authorized for
// the bucket.
func (u undo) findMoment(bucket, moment string) (*metapb.MomentAnswer, error) {
	if !u.mayName(bucket) {
		return nil, u.errDenied(bucket)
	}
	if bucket == "" {
		return nil, u.fail(errs.Invalid, "the request names no bucket")
	}
	a, err := u.meta.Read(u.ctx, &metapb.Query{Q: &metapb.Query_Moment{Moment: &metapb.MomentQuery{Bucket: bucket, Moment: moment}}})
	if err == nil && !u.may(a.GetMoment().GetBucket()) {
		err = u.errDenied(bucket)
		// The error must not reveal to another account which snapshots exist.
	} else if errs.Is(err, errs.NoSuchBucket) {
		if _, notOwn := u.history(bucket); notOwn != nil {
			err = notOwn
		}
	}
	return a.GetMoment(), err
}

// shortened reports whether lack of space has evicted history that the bucket's soft delete period
// still covers.
func shortened(b *metapb.BucketHistory, now time.Time) bool {
	begin := now.UnixMilli() - int64(b.KeepS)*1000
	return b.KeepS > 0 && b.CutMs > begin && b.Floor.GetTimeMs() > begin
}

// statusPage is the number of entries after which a status response is truncated. Buckets with the
// same name are never split across pages.
const statusPage = 1000

func (u undo) status(q *ops.UndoStatusRequest) (*ops.UndoStatusAnswer, error) {
	h, err := u.history(q.Bucket)
	if err != nil {
		return nil, err
	}
	a := &ops.UndoStatusAnswer{DefaultSeconds: h.KeepS, Buckets: []ops.BucketState{}}
	for _, b := range h.Buckets {
		wanted := !q.Deleted || b.DeletedMs != 0
		if b.Bucket.Name <= q.After || !wanted {
			continue
		}
		// The cursor is a name, so a page must not end between buckets of the same name.
		if n := len(a.Buckets); n >= statusPage && a.Buckets[n-1].Bucket != b.Bucket.Name {
			a.Next = a.Buckets[n-1].Bucket
			break
		}
		s := ops.BucketState{
			Bucket: b.Bucket.Name, Seconds: b.KeepS, Own: b.Bucket.KeepS != nil, Objects: b.Kept.GetKeptRows(), Bytes: b.Kept.GetKeptBytes(),
			MetadataBytes: b.Kept.GetKeptMetadataBytes(), SnapshotBytes: b.Kept.GetSnapshotBytes(), Shortened: shortened(b, u.now),
			DeletedMs: b.DeletedMs, SnapshotCount: b.Bucket.Snapshots, Origin: b.Bucket.Origin != 0,
		}
		if b.KeepS > 0 {
			s.OldestMs, s.Oldest = b.Floor.GetTimeMs(), hex.EncodeToString(b.Floor.GetStamp())
		}
		a.Buckets = append(a.Buckets, s)
	}
	return a, nil
}

func (u undo) snapshots(q *ops.SnapshotListRequest) (*ops.SnapshotListAnswer, error) {
	b, err := u.existingBucket(q.Bucket)
	if err != nil {
		return nil, err
	}
	a := &ops.SnapshotListAnswer{Snapshots: []ops.Snapshot{}}
	for _, row := range b.Snapshots {
		a.Snapshots = append(a.Snapshots, *snapshotOf(q.Bucket, row))
	}
	return a, nil
}

func snapshotOf(bucket string, row *metapb.SnapshotRow) *ops.Snapshot {
	return &ops.Snapshot{Name: row.Name, Alias: object.Alias(bucket, row.Name), TimeMs: row.At.GetTimeMs()}
}

func (u undo) addSnapshot(q *ops.SnapshotRequest) (*ops.Snapshot, error) {
	at, err := u.parseMoment(q.At)
	if err != nil {
		return nil, err
	}
	b, err := u.existingBucket(q.Bucket)
	if err != nil {
		return nil, err
	}
	if err := object.CheckSnapshotName(q.Name); err != nil {
		return nil, err
	}
	switch {
	case b.Bucket.Origin != 0:
		return nil, u.fail(errs.Conflict, "bucket %q can have no snapshot while it has an origin", q.Bucket)
	case at != "" && b.KeepS == 0 && len(b.Snapshots) == 0:
		return nil, u.fail(errs.Conflict, "soft delete is off for bucket %q, so a snapshot can only be taken of the present", q.Bucket)
	}
	return u.setSnapshot(&metapb.SetSnapshot{Bucket: q.Bucket, Name: q.Name, Moment: at})
}

func (u undo) removeSnapshot(q *ops.SnapshotRequest) (*ops.Snapshot, error) {
	b, err := u.existingBucket(q.Bucket)
	switch {
	case err != nil:
		return nil, err
	case q.At != "":
		return nil, u.fail(errs.Invalid, "a snapshot is removed by its name alone")
	case !slices.ContainsFunc(b.Snapshots, func(s *metapb.SnapshotRow) bool { return s.Name == q.Name }):
		return nil, u.fail(errs.NoSuchKey, "bucket %q has no snapshot %q", q.Bucket, q.Name)
	}
	if err := u.authorizeErasure(b.Bucket); err != nil {
		return nil, err
	}
	return u.setSnapshot(&metapb.SetSnapshot{Bucket: q.Bucket, Name: q.Name, Remove: true})
}

func (u undo) setSnapshot(op *metapb.SetSnapshot) (*ops.Snapshot, error) {
	r, err := u.meta.Do(u.ctx, &metapb.Command{Op: &metapb.Command_SetSnapshot{SetSnapshot: op}})
	if err != nil {
		return nil, conflictOfState(err)
	}
	return snapshotOf(op.Bucket, r.GetSnapshot()), nil
}

// conflictOfState converts errs.InvalidBucketState, which the admin API does not know, to
// errs.Conflict. It returns other errors unchanged.
func conflictOfState(err error) error {
	if errs.Is(err, errs.InvalidBucketState) {
		return errs.E("undo", errs.Conflict, "%s", errs.Message(err))
	}
	return err
}

func (u undo) diff(q *ops.DiffRequest) (*ops.DiffAnswer, error) {
	from, err := u.parseMoment(q.From)
	if err != nil {
		return nil, err
	}
	to, err := u.parseMoment(q.To)
	if err != nil {
		return nil, err
	}
	if from == "" {
		return nil, u.fail(errs.Invalid, "a diff needs a first moment that is in the past")
	}
	if _, err := u.findToList(q.Bucket, q.Prefix, from); err != nil {
		return nil, err
	}
	r, err := u.meta.Read(u.ctx, &metapb.Query{Q: &metapb.Query_Diff{Diff: &metapb.DiffQuery{
		Bucket: q.Bucket, Prefix: q.Prefix, From: from, To: to, After: q.After,
	}}})
	if err != nil {
		return nil, err
	}
	page := r.GetDiff()
	a := &ops.DiffAnswer{Changes: appendChanges([]ops.Change{}, page.Changes)}
	if page.Next != "" {
		a.Next = &ops.DiffRequest{Bucket: q.Bucket, Prefix: q.Prefix, From: from, To: cmp.Or(to, page.Pinned), After: page.Next}
	}
	return a, nil
}

func (u undo) deleted(q *ops.DeletedRequest) (*ops.DeletedAnswer, error) {
	m, err := u.findToList(q.Bucket, q.Prefix, "")
	if err != nil {
		return nil, err
	}
	if m.Off {
		return nil, u.errOff(q.Bucket)
	}
	r, err := u.meta.Read(u.ctx, &metapb.Query{Q: &metapb.Query_Deleted{Deleted: &metapb.DeletedQuery{
		Bucket: q.Bucket, BucketId: m.Bucket.Id, Prefix: q.Prefix, Delimiter: q.Delimiter, After: q.Token, Limit: q.Limit,
	}}})
	if err != nil {
		return nil, err
	}
	a := &ops.DeletedAnswer{Objects: []ops.DeletedObject{}, Prefixes: []string{}, Next: r.GetDiff().GetNext()}
	for _, c := range r.GetDiff().GetChanges() {
		if c.Kind == object.ChangeFolder {
			a.Prefixes = append(a.Prefixes, c.Key)
			continue
		}
		key, user := object.CutActor(c.By)
		a.Objects = append(a.Objects, ops.DeletedObject{
			Key: c.Key, Size: c.Size, DeletedMs: c.TimeMs, AccessKey: key, User: user, Lifecycle: c.By == object.LifecycleActor,
			Alias: object.Alias(q.Bucket, hex.EncodeToString(c.Before)),
		})
	}
	return a, nil
}

func (u undo) errOff(bucket string) error {
	return u.fail(errs.Conflict, "soft delete is off for bucket %q; minikv undo set turns it on for future changes", bucket)
}

var changeKinds = map[uint32]string{
	object.ChangeAdded: "added", object.ChangeModified: "modified", object.ChangeDeleted: "deleted",
	object.ChangeVersions: "versions", object.ChangeConflict: "conflict",
}

func appendChanges(dst []ops.Change, changes []*metapb.Change) []ops.Change {
	for _, c := range changes {
		key, user := object.CutActor(c.By)
		dst = append(dst, ops.Change{
			Key: c.Key, Kind: changeKinds[c.Kind], Size: c.Size, ETag: c.Etag, TimeMs: c.TimeMs,
			AccessKey: key, User: user, Lifecycle: c.By == object.LifecycleActor,
		})
	}
	return dst
}

// shortenedWait limits how long NoteShortened may delay a status response.
const shortenedWait = 2 * time.Second

// NoteShortened adds a note to st if lack of space has shortened the soft delete history of any
// bucket.
func NoteShortened(ctx context.Context, meta metadata.Store, now time.Time, st *ops.StatusAnswer) {
	if st.SoftDelete == nil || st.SoftDelete.Evicted == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, shortenedWait)
	defer cancel()
	newest := int64(0)
	h, err := metaquery.AllHistories(ctx, meta.Read, &metapb.HistoryQuery{KeptOnly: true, NowMs: now.UnixMilli()})
	if err != nil {
		return // the status already reports why the metadata cannot be read
	}
	for _, b := range h.Buckets {
		if shortened(b, now) {
			st.SoftDelete.Shortened, newest = st.SoftDelete.Shortened+1, max(newest, b.Floor.TimeMs)
		}
	}
	if n := st.SoftDelete.Shortened; n > 0 {
		st.Notes = append(st.Notes, fmt.Sprintf("writes at the space limit, or a full disk, have cut the soft delete period of %d buckets short, "+
			"at worst to %s: see minikv undo status, and raise soft-delete.limit or use snapshots", n, time.UnixMilli(newest).UTC().Format(time.RFC3339)))
	}
}
