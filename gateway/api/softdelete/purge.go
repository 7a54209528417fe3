package softdelete

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strings"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/gateway/metadata"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/units"
	"minikv/proto/metapb"
)

// This file has the operations that can permanently erase soft delete history: setting the period,
// and purging.

// set changes the soft delete period of a bucket or of the store, and reports how much history that
// erases.
func (u undo) set(q *ops.UndoSetRequest) (*ops.UndoStatusAnswer, error) {
	op := &metapb.SetSoftDelete{Bucket: q.Bucket}
	// Only a bucket can return to the default, which a nil KeepS stands for.
	if q.Period != "default" || q.Bucket == "" {
		d, err := units.ParseDuration(q.Period)
		if units.IsOff(q.Period) {
			d = 0
		} else if err != nil || d < time.Second || d > object.KeepMax {
			return nil, u.fail(errs.Invalid, "%q is not a soft delete period: give off, or a duration from 1s to 365d", q.Period)
		}
		op.KeepS = new(uint32(d / time.Second))
	}
	if err := u.authorizePeriod(q.Bucket); err != nil {
		return nil, err
	}
	erased, err := u.erasedBy(op)
	if err != nil {
		return nil, err
	}
	if !q.DryRun {
		cmd := &metapb.Command{By: object.ActorOf(u.ctx), Op: &metapb.Command_SetSoftDelete{SetSoftDelete: op}}
		if _, err := u.meta.Do(u.ctx, cmd); err != nil {
			return nil, err
		}
		if err := u.meta.RefreshLayout(u.ctx); err != nil {
			return nil, err
		}
	}
	a, err := u.status(&ops.UndoStatusRequest{Bucket: q.Bucket})
	if err != nil {
		return nil, err
	}
	a.Erased = erased
	return a, nil
}

// SetDefault sets the store's soft delete period as root, and returns the number of kept objects
// that this erases.
func SetDefault(ctx context.Context, meta metadata.Store, now time.Time, period time.Duration, dryRun bool) (erased uint64, _ error) {
	u := undo{ctx: ctx, meta: meta, now: now, spec: ops.UndoSet.Spec}
	a, err := u.set(&ops.UndoSetRequest{Period: ops.PeriodText(uint32(period / time.Second)), DryRun: dryRun})
	if err != nil || a.Erased == nil {
		return 0, err
	}
	return a.Erased.Objects, nil
}

// authorizePeriod authorizes a change of the soft delete period of a bucket, or of the store if
// bucket is empty.
func (u undo) authorizePeriod(bucket string) error {
	if bucket == "" {
		return u.requireRoot()
	}
	b, err := u.existingBucket(bucket)
	if err != nil {
		return err
	}
	return u.authorizeErasure(b.Bucket)
}

// erasedBy counts the history that the new soft delete period in op would erase immediately. It
// returns nil if no bucket's period gets shorter.
func (u undo) erasedBy(op *metapb.SetSoftDelete) (*ops.UndoErased, error) {
	h, err := u.history(op.Bucket)
	if err != nil {
		return nil, err
	}
	keepS := *cmp.Or(op.KeepS, &h.KeepS)
	erased := new(ops.UndoErased)
	for _, b := range h.Buckets {
		inheritsPeriod := op.Bucket == "" && b.Bucket.KeepS == nil
		isNamedBucket := op.Bucket != "" && b.DeletedMs == 0
		concerned := inheritsPeriod || isNamedBucket
		if !concerned || keepS >= b.KeepS {
			continue
		}
		erased.Buckets++
		q := &metapb.OlderQuery{BucketId: b.Bucket.Id, BeforeMs: u.now.UnixMilli() - int64(keepS)*1000}
		if keepS == 0 {
			q.BeforeMs = math.MaxInt64
		}
		for more := b.Kept.GetKeptRows() > 0; more; more = len(q.After) > 0 {
			a, err := u.meta.Read(u.ctx, &metapb.Query{Q: &metapb.Query_History{History: &metapb.HistoryQuery{Bucket: b.Bucket.Name, Older: q}}})
			if err != nil {
				return nil, err
			}
			page := a.GetHistory().GetOlder()
			erased.Objects += page.GetObjects()
			erased.Bytes += page.GetBytes()
			q.After = page.GetNext()
		}
	}
	if erased.Buckets == 0 {
		return nil, nil
	}
	return erased, nil
}

func (u undo) purge(q *ops.UndoPurgeRequest) (*ops.UndoPurgeAnswer, error) {
	if err := u.requireRoot(); q.All && err != nil {
		return nil, err
	}
	if q.Prefix != "" {
		u.keys = &iam.Keys{Prefix: q.Prefix, Exact: q.Exact}
	}
	h, err := u.history(q.Bucket)
	if err != nil {
		return nil, err
	}
	for _, b := range h.Buckets {
		if err := u.authorizeErasure(b.Bucket); err != nil {
			return nil, err
		}
	}
	a := new(ops.UndoPurgeAnswer)
	if q.Prefix == "" {
		err = u.purgeBuckets(q.All, h.Buckets, a)
	} else {
		err = u.purgeKeys(q, h.Buckets, a)
	}
	for _, b := range h.Buckets {
		a.Notes = append(a.Notes, copiesElsewhere(b.Bucket)...)
	}
	return a, err
}

func (u undo) doPurge(op *metapb.PurgeHistory) (*metapb.TrimResult, error) {
	r, err := u.meta.Do(u.ctx, &metapb.Command{Op: &metapb.Command_PurgeHistory{PurgeHistory: op}})
	return r.GetTrimmed(), err
}

// purgeBuckets erases the whole history of buckets. One command makes a history inaccessible, and
// further commands then delete its rows in batches.
func (u undo) purgeBuckets(all bool, buckets []*metapb.BucketHistory, a *ops.UndoPurgeAnswer) error {
	if all {
		if _, err := u.doPurge(new(metapb.PurgeHistory)); err != nil {
			return err
		}
	}
	for _, b := range buckets {
		if !all {
			if _, err := u.doPurge(&metapb.PurgeHistory{BucketId: b.Bucket.Id, Bucket: b.Bucket.Name}); err != nil {
				return err
			}
		}
		for more := true; more; {
			op := &metapb.TrimHistory{BucketId: b.Bucket.Id}
			r, err := u.meta.Do(u.ctx, &metapb.Command{Op: &metapb.Command_TrimHistory{TrimHistory: op}})
			if err != nil {
				return err
			}
			trimmed := r.GetTrimmed()
			a.Objects += trimmed.GetRows()
			a.Bytes += trimmed.GetBytes()
			more = trimmed.GetMore()
		}
		a.Snapshots += b.Bucket.Snapshots
	}
	return nil
}

// purgeKeys erases the history of a key or prefix in each of buckets, which are the current and the
// deleted buckets with the requested name.
func (u undo) purgeKeys(q *ops.UndoPurgeRequest, buckets []*metapb.BucketHistory, a *ops.UndoPurgeAnswer) error {
	for _, b := range buckets {
		var inSnapshots, ofExisting uint64
		for n := (&metapb.TrimResult{More: true}); n.More; {
			op := &metapb.PurgeHistory{BucketId: b.Bucket.Id, Bucket: b.Bucket.Name, Prefix: q.Prefix, Exact: q.Exact, After: n.Next}
			var err error
			if n, err = u.doPurge(op); err != nil {
				return err
			}
			a.Objects += n.Rows
			a.Bytes += n.Bytes
			inSnapshots += n.InSnapshots
			ofExisting += n.OfExisting
		}
		a.Left += inSnapshots + ofExisting
		if inSnapshots > 0 {
			var names []string
			for _, s := range b.Snapshots {
				names = append(names, s.Name)
			}
			a.Snapshots += b.Bucket.Snapshots
			a.Notes = append(a.Notes, fmt.Sprintf("%d objects stay, because they are in one of the snapshots %s: remove those, and purge again",
				inSnapshots, strings.Join(names, ", ")))
		}
		if ofExisting > 0 {
			a.Notes = append(a.Notes, fmt.Sprintf("%d earlier states of objects stay, because those objects or versions still exist: "+
				"delete them, and purge again", ofExisting))
		}
	}
	return nil
}

// copiesElsewhere returns notes about the standby site and the remote buckets that may still hold
// the objects after a purge.
func copiesElsewhere(b *metapb.BucketRow) (notes []string) {
	if b.Pair != nil {
		notes = append(notes, fmt.Sprintf("the other site of %s has a history of its own: purge it there too", b.Name))
	}
	// The other site of a pair is a remote too, but has its own note.
	if b.Replicates || (b.HasRemotes && b.Pair == nil) {
		notes = append(notes, fmt.Sprintf("the remotes of %s may still have the objects: minikv remote ls lists them", b.Name))
	}
	return notes
}
