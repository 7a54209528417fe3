package meta

import (
	"cmp"

	"google.golang.org/protobuf/proto"

	"minikv/internal/errs"
	"minikv/internal/meta/pairing"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// A cut returns the current objects of a promoted standby to those that its primary had at one log
// index. It only adds versions. The holder of the pair's worker plans each step, and CutKeys
// changes the keys and the cursor atomically, so a cut survives any crash.

// promoteWithCut promotes standbys and starts their cuts. One command does that for all buckets,
// so that a crash cannot leave them at different indexes.
func (t *txn) promoteWithCut(op *metapb.PromoteWithCut) error {
	if len(op.Token) != pairing.IDLen || len(op.Buckets) > pairing.CutBucketsMax {
		return refuse(errs.Invalid, "a promotion needs %d random bytes, and has at most %d buckets", pairing.IDLen, pairing.CutBucketsMax)
	}
	named := map[string]bool{}
	for _, start := range op.Buckets {
		if named[start.Bucket.GetName()] {
			return refuse(errs.Invalid, "bucket %q is named twice", start.Bucket.GetName())
		}
		named[start.Bucket.GetName()] = true
		if err := t.startCut(start, op.Token); err != nil {
			return err
		}
	}
	return nil
}

func (t *txn) startCut(start *metapb.CutStart, token []byte) error {
	old, w, err := t.pairAndWorker(start.Bucket)
	if err != nil {
		return err
	}
	point := w.Replication.Complete
	if why := pairing.CutObstacle(old.Pair, point); why != "" {
		return refuse(errs.InvalidBucketState, "bucket %q %s", old.Name, why)
	}
	if start.Index < point.FirstIndex || start.Index > point.Position.Index {
		return refuse(errs.InvalidBucketState, "bucket %q is complete only from index %d to %d", old.Name, point.FirstIndex, point.Position.Index)
	}
	b := proto.CloneOf(old)
	pairing.Begin(b.Pair, pairing.Primary, pairing.NextTerm(b.Pair), token)
	b.Pair.Cut = &metapb.Cut{TermIndex: object.TermIndex(point.Term, start.Index), TimeMs: start.TimeMs, Running: true}
	w.Replication.Cut = new(metapb.CutProgress)
	if err := t.store(workerKey(b.Id, w.Name), w); err != nil {
		return err
	}
	return t.storePair(old, b)
}

func (t *txn) pairAndWorker(ref *metapb.BucketRef) (*metapb.BucketRow, *metapb.WorkerRow, error) {
	b, err := t.bucket(ref)
	if err != nil || b.Pair == nil {
		return nil, nil, cmp.Or(err, refuse(errs.InvalidBucketState, "bucket %q is neither a primary nor a standby", ref.GetName()))
	}
	w, err := t.replicator(b.Id, object.ReplicatorOf(b.Pair.Remote))
	return b, w, err
}

// cutKeys applies one step of a cut.
func (t *txn) cutKeys(op *metapb.CutKeys) error {
	b, w, err := t.pairAndWorker(op.Bucket)
	switch {
	case err != nil:
		return err
	case !object.Cutting(b) || w.Replication.Cut.GetCursor() != op.After:
		return refuse(errs.Conflict, "the cut has ended or advanced since the step was planned")
	case len(op.Versions) > pairing.CutKeysMax || op.Progress == nil || proto.Size(op.Progress) > pairing.CutProgressBytesMax:
		return refuse(errs.Invalid, "a step has at most %d keys, and a progress of at most %d bytes", pairing.CutKeysMax, pairing.CutProgressBytesMax)
	}
	last := op.After
	for i, v := range op.Versions {
		if v.Key <= last || v.Key > op.Progress.Cursor {
			return refuse(errs.Invalid, "a step has ascending keys up to its cursor")
		}
		t.op, last = uint16(i), v.Key
		if err := t.cutKey(b, v); err != nil {
			return err
		}
		if len(t.arena) > batchRowBytesMax {
			return refuse(errs.LimitExceeded, "the step writes more than %d MiB of metadata", batchRowBytesMax>>20)
		}
	}
	w.Replication.Cut = proto.CloneOf(op.Progress)
	if op.Done { // A purge must be able to remove every trace of a key.
		w.Replication.Cut.Cursor = ""
	}
	if err := t.store(workerKey(b.Id, w.Name), w); err != nil || !op.Done {
		return err
	}
	ended := proto.CloneOf(b)
	ended.Pair.Cut.Running = false
	return t.storePair(b, ended)
}

// cutKey puts a copy of a version on top of its key, or a delete marker if v names no version.
func (t *txn) cutKey(b *metapb.BucketRow, v *metapb.VersionRef) error {
	cur, err := t.current(b.Id, v.Key)
	if err != nil {
		return err
	}
	if len(v.Version) == 0 {
		return t.unpublish(b, v.Key, cur)
	}
	p, err := placeByID(t, b, v.Key, v.Version)
	if err != nil || p.row == nil || p.row.DeleteMarker {
		return cmp.Or(err, refuse(errs.NoSuchKey, "key %q has no object with the version %x", v.Key, v.Version))
	}
	if err := t.republish(b, v.Key, p.row, cur); err != nil {
		return err
	}
	return t.scheduleExpiry(b, v.Key, p.row)
}
