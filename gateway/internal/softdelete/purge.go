package softdelete

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"time"

	"minikv/gateway/iam"
	"minikv/gateway/metadata"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/units"
	"minikv/proto/metapb"
)

// This file has the operations that can permanently erase soft delete history: setting the period,
// and purging.

func (u undo) set(q *ops.UndoSetRequest) (*ops.UndoStatusAnswer, error) {
	op := &metapb.SetSoftDelete{Bucket: q.Bucket}
	if q.Period != "default" || q.Bucket == "" {
		d, err := units.ParseDuration(q.Period)
		if units.IsOff(q.Period) {
			d = 0
		} else if err != nil || d < time.Second || d > object.KeepMax {
			return nil, u.fail(errs.Invalid, "%q is not a soft delete period: give off, or a duration from 1s to 365d", q.Period)
		}
		op.KeepS = new(uint32(d / time.Second))
	}
	err := u.requireRoot()
	if q.Bucket != "" {
		var b *metapb.BucketHistory
		if b, err = u.existingBucket(q.Bucket); err == nil {
			err = cmp.Or(u.authorizeErasure(b.Bucket), u.checkMayRaiseLevel())
		}
	}
	if err != nil {
		return nil, err
	}
	erased, err := u.erasedBy(op)
	if err != nil {
		return nil, err
	}
	inUse, err := u.inUse()
	if err == nil && !q.DryRun && (inUse || op.GetKeepS() > 0 || q.Bucket != "" && op.KeepS != nil) {
		cmd := &metapb.Command{By: metadata.SettingActor(u.ctx, u.meta), Op: &metapb.Command_SetSoftDelete{SetSoftDelete: op}}
		if _, err = u.meta.Do(u.ctx, cmd); err == nil {
			err = u.meta.RefreshLayout(u.ctx)
		}
	}
	if err != nil {
		return nil, err
	}
	a, err := u.status(&ops.UndoStatusRequest{Bucket: q.Bucket})
	if err == nil {
		a.Erased = erased
	}
	return a, err
}

// erasedBy counts the history that the new soft delete period in op would erase immediately. It
// returns nil if no bucket's period gets shorter.
func (u undo) erasedBy(op *metapb.SetSoftDelete) (*ops.UndoErased, error) {
	h, err := u.history(op.Bucket)
	if err != nil {
		return nil, err
	}
	keepS, erased := *cmp.Or(op.KeepS, &h.KeepS), new(ops.UndoErased)
	for _, b := range h.Buckets {
		concerned := op.Bucket == "" && b.Bucket.KeepS == nil || op.Bucket != "" && b.DeletedMs == 0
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
			// A leader of an older release does not return these counts, so use the bucket's whole history
			// as an upper bound.
			page := cmp.Or(a.GetHistory().GetOlder(), &metapb.OlderAnswer{Objects: b.Kept.KeptRows, Bytes: b.Kept.KeptBytes + b.Kept.KeptMetadataBytes})
			erased.Objects, erased.Bytes, q.After = erased.Objects+page.Objects, erased.Bytes+page.Bytes, page.Next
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
	inUse, err := u.inUse()
	switch {
	case err != nil || !inUse:
	case q.Prefix == "":
		err = u.purgeBuckets(q.All, h.Buckets, a)
	case u.meta.Layout().GetCluster().GetLevel() < object.LevelSettings:
		err = u.fail(errs.Conflict, "purging a key or a prefix needs format level %d: run minikv format raise, or purge the whole bucket", object.LevelSettings)
	default:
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
func (u undo) purgeBuckets(all bool, buckets []*metapb.BucketHistory, a *ops.UndoPurgeAnswer) (err error) {
	if all {
		_, err = u.doPurge(new(metapb.PurgeHistory))
	}
	for _, b := range buckets {
		if !all && err == nil {
			_, err = u.doPurge(&metapb.PurgeHistory{BucketId: b.Bucket.Id, Bucket: b.Bucket.Name})
		}
		for more := true; more && err == nil; {
			var r *metapb.Result
			r, err = u.meta.Do(u.ctx, &metapb.Command{Op: &metapb.Command_TrimHistory{TrimHistory: &metapb.TrimHistory{BucketId: b.Bucket.Id}}})
			n := r.GetTrimmed()
			more, a.Objects, a.Bytes = n.GetMore(), a.Objects+n.GetRows(), a.Bytes+n.GetBytes()
		}
		a.Snapshots += b.Bucket.Snapshots
	}
	return err
}

// purgeKeys erases the history of a key or prefix in each of buckets, which are the current and the
// deleted buckets with the requested name.
func (u undo) purgeKeys(q *ops.UndoPurgeRequest, buckets []*metapb.BucketHistory, a *ops.UndoPurgeAnswer) error {
	for _, b := range buckets {
		var inSnapshots, ofExisting uint64
		for n := (&metapb.TrimResult{More: true}); n.More; {
			var err error
			if n, err = u.doPurge(&metapb.PurgeHistory{BucketId: b.Bucket.Id, Bucket: b.Bucket.Name, Prefix: q.Prefix, Exact: q.Exact, After: n.Next}); err != nil {
				return err
			}
			a.Objects, a.Bytes = a.Objects+n.Rows, a.Bytes+n.Bytes
			inSnapshots, ofExisting = inSnapshots+n.InSnapshots, ofExisting+n.OfExisting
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
	if b.Replicates || b.HasRemotes && b.Pair == nil {
		notes = append(notes, fmt.Sprintf("the remotes of %s may still have the objects: minikv remote ls lists them", b.Name))
	}
	return notes
}
