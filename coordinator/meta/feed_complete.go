package meta

import (
	"google.golang.org/protobuf/proto"

	"minikv/internal/errs"
	"minikv/internal/meta/pairing"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// A standby records what a later cut needs: its CompletePoint, and in its change feed what the IDs
// of its versions do not tell. See "Consistent promotion" in docs/protocol.md.

// noteCompletePoint stores a point in the row of a standby's worker, unless it is outdated. The
// point may be nil. The caller stores w.
func (t *txn) noteCompletePoint(w *metapb.WorkerRow, point *metapb.CompletePoint) error {
	s := w.Replication
	switch {
	case point == nil:
		return nil
	case max(len(point.Obstacle), len(point.Store)) > workerTextMax:
		return refuse(errs.Invalid, "the texts of a complete point have at most %d bytes", workerTextMax)
	case point.Position == nil:
		if s.Complete.GetTerm() != point.Term || s.Complete == nil {
			s.Complete = &metapb.CompletePoint{Term: point.Term}
		}
		s.Complete.Obstacle = point.Obstacle
		return nil
	case len(s.Held) == 0 || !pairing.Checked(s.Held, point.Position) || pairing.Precedes(point, s.Complete):
		return nil
	}
	s.Complete = proto.CloneOf(point)
	f, err := t.feed(w.BucketId)
	if err != nil || f == nil || f.Arrived != nil {
		return err
	}
	// The pair is older than the format level. The held position bounds what it has received.
	return t.startArrivals(w.BucketId, object.TermIndex(point.Term, pairing.HighestIndex(s.Held)))
}

// limitCompletePoint handles a new timeline of the primary, which may have lost its log beyond the
// positions in checked. The bucket has had no change between those and the point, which may be nil.
func limitCompletePoint(point *metapb.CompletePoint, checked []*metapb.LogPosition) {
	if highest := pairing.HighestIndex(checked); point.GetPosition().GetIndex() > highest {
		point.Position.Index = highest
		point.Obstacle = "the primary has not confirmed it since its last restart or election"
	}
}

// startArrivals makes a bucket's feed record arrivals from its next change on. bound is the highest
// term index that the bucket can have received.
func (t *txn) startArrivals(bucket []byte, bound uint64) error {
	f, err := t.feedForUpdate(bucket)
	if err != nil {
		return err
	}
	f.Arrived, f.ArrivedSince = &metapb.Arrived{Version: bound, Change: bound}, f.Head
	return nil
}

// noteArrival completes a new change of a feed that records arrivals.
func (t *txn) noteArrival(f *metapb.FeedRow, c *metapb.ChangeRow) {
	c.Arrived = f.Arrived
	if !c.Replica {
		return
	}
	c.PrimaryIndex = t.primaryIndexOf(c)
	f.Arrived = &metapb.Arrived{
		Version: max(f.Arrived.Version, object.StampIndex(c.Version)),
		Change:  max(f.Arrived.Change, c.PrimaryIndex),
	}
}

// primaryIndexOf returns ChangeRow.PrimaryIndex for a change that the primary's request makes.
func (t *txn) primaryIndexOf(c *metapb.ChangeRow) uint64 {
	r := t.c.Replica
	var stated uint64
	if r.ChangeIndex > 0 {
		stated = object.TermIndex(r.Term, r.ChangeIndex)
	}
	switch requested := r.Version.GetVersion(); {
	case pairing.AddsVersion(c):
		return stated
	case !pairing.RemovesVersion(c):
		return 0
	case t.c.GetAmendReplica().GetRemove() && stated == 0:
		return object.TermIndex(r.Term, r.Position.GetIndex())
	case t.c.GetAmendReplica().GetRemove():
		return stated
	case string(requested) != string(c.Version): // A new null version replaces the old one.
		return max(stated, object.StampIndex(requested))
	}
	return 0
}

// recordNeverArrived records that the primary has removed a version that the standby lacks, so that
// a cut does not take an older version for the current one.
func (t *txn) recordNeverArrived(b *metapb.BucketRow, key string, v *metapb.ReplicaVersion) error {
	f, err := t.feed(b.Id)
	if err != nil || f.GetArrived() == nil {
		return err
	}
	row := &metapb.ObjectRow{Version: v.Version, DeleteMarker: v.DeleteMarker, Owner: b.Owner}
	return t.recordChange(b, metapb.ChangeKind_CHANGE_NEVER_ARRIVED, key, row, false)
}
