package meta

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"minikv/proto/metapb"
)

// rangeDeleteMin is the number of changes from which trimming uses a range deletion. That costs the
// same for any number of rows, but each range deletion slows down reads until it is compacted.
const rangeDeleteMin = 1024

// FeedUnused reports whether a TrimFeed command with the given times would turn off the feed.
func FeedUnused(s *metapb.FeedState, beforeMs, watchedBeforeMs int64) bool {
	if s.Feed.Deleted != nil {
		return s.Workers == 0 && !s.Revivable && s.Feed.DeletedMs < beforeMs
	}
	return s.Workers == 0 && s.Feed.WatchedMs < watchedBeforeMs
}

// feedState returns the state of a feed that trimming needs, except for OldestMs.
func feedState(r getter, bucket []byte, f *metapb.FeedRow, workers []*metapb.WorkerRow) (s *metapb.FeedState, err error) {
	s = &metapb.FeedState{BucketId: bucket, Feed: f, Sent: sentByAll(f, workers), Workers: uint32(countActiveWorkers(f, workers))}
	s.KeptForCut = slices.ContainsFunc(workers, func(w *metapb.WorkerRow) bool { return w.Replication.GetComplete() != nil && w.Error != "" })
	if f.Deleted != nil {
		_, s.Revivable, err = r.Get(nil, deletedKey(f.Deleted))
	}
	return s, err
}

// trimFeed drops the oldest changes of a feed, or turns off a feed that is unused. A worker that
// has not sent the dropped changes is moved past them, and counts them as lost (I18). The work is
// bounded, however many changes are dropped.
func (t *txn) trimFeed(op *metapb.TrimFeed, res *metapb.Result) error {
	out, id := new(metapb.TrimResult), op.BucketId
	res.Value = &metapb.Result_Trimmed{Trimmed: out}
	f, err := t.feed(id)
	if err != nil || f == nil {
		return err
	}
	workers, err := workersOf(t.b, id)
	if err != nil {
		return err
	}
	s, err := feedState(t, id, f, workers)
	if err != nil {
		return err
	}
	if FeedUnused(s, op.BeforeMs, op.WatchedBeforeMs) {
		out.Rows, out.MetadataBytes = f.Head-f.Floor, f.HeadOffset-f.FloorOffset
		return t.endFeed(id, f, workers)
	}
	floor, offset, err := t.newFloor(op, s)
	if err != nil || floor == f.Floor {
		return err
	}
	for _, w := range workers {
		lost, err := t.skipChanges(w, floor)
		if err == nil && lost > 0 {
			w.Lost, w.LostTotal = w.Lost+lost, w.LostTotal+lost
			err = t.store(workerKey(id, w.Name), w)
		}
		if err != nil {
			return err
		}
	}
	if f, err = t.feedForUpdate(id); err != nil {
		return err
	}
	from := f.Floor
	out.Rows, out.MetadataBytes = floor-from, offset-f.FloorOffset
	f.Floor, f.FloorOffset = floor, offset
	return t.dropChanges(id, from, floor)
}

// newFloor returns the number of the last change that op drops, and the byte offset after that
// change. It uses a binary search, so after the clock was set back, it may keep old changes for
// longer.
func (t *txn) newFloor(op *metapb.TrimFeed, s *metapb.FeedState) (floor, offset uint64, err error) {
	f := s.Feed
	floor, offset = f.Head, f.HeadOffset
	for dropped := f.Floor; dropped < floor; {
		c, err := changeAt(t, op.BucketId, dropped+1+(floor-dropped-1)/2)
		if err != nil {
			return 0, 0, err
		}
		sent := c.Number <= s.Sent
		dropForAge := c.TimeMs < op.BeforeMs && ((sent && !s.KeptForCut) || c.TimeMs < op.UnsentBeforeMs)
		dropForSpace := c.Offset-f.FloorOffset < op.Bytes && (sent || op.Unsent)
		if dropForAge || dropForSpace {
			dropped = c.Number
		} else {
			floor, offset = c.Number-1, c.Offset
		}
	}
	return floor, offset, nil
}

// dropChanges deletes the changes with numbers in (after, through]. It may bypass the transaction,
// so the command must not be refused afterward.
func (t *txn) dropChanges(bucket []byte, after, through uint64) error {
	if through-after >= rangeDeleteMin {
		return t.b.DeleteRange(changeKey(bucket, after+1), changeKey(bucket, through+1))
	}
	for n := after + 1; n <= through; n++ {
		t.remove(changeKey(bucket, n))
	}
	return nil
}

// endFeed turns off a change feed and removes its workers. For a deleted bucket, it also removes
// the documents that were kept for those workers.
func (t *txn) endFeed(bucket []byte, f *metapb.FeedRow, workers []*metapb.WorkerRow) error {
	for _, w := range workers {
		if err := t.removeWorker(bucket, w.Name); err != nil {
			return err
		}
	}
	t.feeds[string(bucket)] = nil
	if err := t.dropChanges(bucket, f.Floor, f.Head); err != nil {
		return err
	}
	if f.Deleted != nil {
		return t.removeDocuments(bucket)
	}
	b, err := t.bucketNamed(f.Bucket)
	if err != nil || b == nil {
		return cmp.Or(err, invariantError("the feed of %q has no bucket", f.Bucket))
	}
	b = proto.CloneOf(b)
	b.Feed = false
	return t.storeBucket(b)
}
