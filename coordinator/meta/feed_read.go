package meta

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Limits of the answers to queries about change feeds.
const (
	changesPageMax   = 10000
	changesPageBytes = 1 << 20
	// statsWorkersMax is small because each worker adds a status line and four time series.
	statsWorkersMax = 500
)

// feedRow returns the FeedRow of a bucket, or nil if the bucket has no feed.
func (v *view) feedRow(bucket []byte) (*metapb.FeedRow, error) {
	f := new(metapb.FeedRow)
	if found, err := load(v.s, feedKey(bucket), f); err != nil || !found {
		return nil, err
	}
	return f, nil
}

// changes returns a page of a change feed. The answer also has the bucket's row and, on request,
// its documents and a worker's row, all from the same state.
func (v *view) changes(q *metapb.ChangesQuery) (*metapb.ChangesAnswer, error) {
	f, err := v.feedRow(q.BucketId)
	a, cluster := &metapb.ChangesAnswer{Feed: f, Bucket: f.GetDeleted()}, new(metapb.ClusterRow)
	if err != nil || f == nil {
		return a, err
	}
	if _, err := load(v.s, clusterKey, cluster); err != nil {
		return nil, err
	}
	a.Id = binary.BigEndian.AppendUint64(bytes.Clone(cluster.Id[:min(len(cluster.Id), 8)]), f.Started)
	if a.Bucket == nil {
		if a.Bucket, err = v.bucketNamed(f.Bucket); err != nil {
			return nil, err
		}
	}
	if q.Revision != nil && *q.Revision != a.Bucket.Revision {
		err := scanConfig(v.s, q.BucketId, func(name string, row *metapb.ConfigRow) {
			a.Documents = append(a.Documents, &metapb.Document{Name: name, Document: row.Document, Bound: row.Bound})
		})
		if err != nil {
			return nil, err
		}
	}
	after := max(q.After, f.Floor)
	if q.Worker != "" {
		w := new(metapb.WorkerRow)
		if found, err := load(v.s, workerKey(q.BucketId, q.Worker), w); err != nil || !found {
			return a, err
		}
		w.Bucket, w.Head = f.Bucket, f.Head
		showPair(w, a.Bucket)
		a.Worker, after = w, max(after, object.PositionNumber(w.Position))
	}
	if after >= f.Head || q.Limit == 0 {
		return a, nil
	}
	size, last := 0, min(f.Head, after+uint64(min(q.Limit, changesPageMax)))
	return a, scan(v.s, changeKey(q.BucketId, after+1), changeKey(q.BucketId, last+1), func(_, value []byte) (bool, error) {
		c := new(metapb.ChangeRow)
		a.Changes, size = append(a.Changes, c), size+len(value)
		return size < changesPageBytes, decodeRow(value, c)
	})
}

// scanFeeds calls each with the FeedRow of every bucket that has one. It seeks from row to row,
// because the row of a busy feed has thousands of overwritten values in Pebble's memtable, and Next
// would step over each of them.
func (v *view) scanFeeds(each func(bucket []byte, f *metapb.FeedRow) error) (err error) {
	it, err := v.s.Iter([]byte{tableFeeds}, []byte{tableFeeds + 1})
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, it.Close()) }()
	for ok := it.First(); ok; ok = it.SeekGE(append(bytes.Clone(it.Key()), 0)) {
		f := new(metapb.FeedRow)
		value, err := it.Value()
		if err != nil {
			return err
		}
		if err := decodeRow(value, f); err != nil {
			return err
		}
		if err := each(it.Key()[1:], f); err != nil {
			return err
		}
	}
	return nil
}

// feeds returns the feeds that have changed after the log index q.ChangedAfter. Gateways poll ten
// times a second, so the common case of no change reads no rows.
func (v *view) feeds(q *metapb.FeedsQuery) (*metapb.FeedsAnswer, error) {
	a := new(metapb.FeedsAnswer)
	if q.ChangedAfter >= v.m.feedsChanged.Load() {
		return a, nil
	}
	return a, v.scanFeeds(func(bucket []byte, f *metapb.FeedRow) error {
		if f.Changed <= q.ChangedAfter {
			return nil
		}
		bucket = bytes.Clone(bucket)
		if !q.ForTrimming {
			a.Feeds = append(a.Feeds, &metapb.FeedState{BucketId: bucket, Feed: f})
			return nil
		}
		workers, err := workersOf(v.s, bucket)
		if err != nil {
			return err
		}
		s, err := feedState(v.s, bucket, f, workers)
		if err != nil {
			return err
		}
		a.Feeds = append(a.Feeds, s)
		s.OldestMs, err = v.timeAfter(bucket, f, f.Floor)
		return err
	})
}

// timeAfter returns the time of the change that follows the given change number, or 0 if there is
// none.
func (v *view) timeAfter(bucket []byte, f *metapb.FeedRow, number uint64) (int64, error) {
	if number >= f.Head {
		return 0, nil
	}
	c, err := changeAt(v.s, bucket, number+1)
	return max(1, c.GetTimeMs()), err
}

// describeLag fills in the fields of a bucket's WorkerRow that are not stored, such as the head of
// the feed and the time of the oldest unsent change.
func (v *view) describeLag(w *metapb.WorkerRow) error {
	f, err := v.feedRow(w.BucketId)
	if err != nil || f == nil {
		return err
	}
	w.Bucket, w.Head = f.Bucket, f.Head
	w.BucketDeleted = f.Deleted != nil
	if sent := object.PositionNumber(w.Position); sent < f.Head {
		oldest, err := changeAt(v.s, w.BucketId, sent+1)
		if err != nil {
			return err
		}
		w.OldestMs, w.OldestIndex = max(1, oldest.TimeMs), object.StampIndex(oldest.Stamp)
	}
	return v.describePair(w)
}

// WorkerLag returns how many changes a bucket's worker is behind, and the age of the oldest of
// them. w must come from the answer to a query.
func WorkerLag(w *metapb.WorkerRow, nowMs int64) (changes uint64, seconds float64) {
	return object.WorkerLag(w, nowMs)
}

// describeWorkers adds the total size of the change feeds, and the workers that most need
// attention, to stats. It omits the mover's error if no staged objects are left, because the
// objects that it could not move have then been deleted.
func (v *view) describeWorkers(stats *metapb.StatsAnswer) error {
	a, err := v.workers(nil)
	if err != nil {
		return err
	}
	for _, w := range a.Workers {
		switch {
		case len(w.BucketId) > 0:
			stats.BucketWorkers = append(stats.BucketWorkers, w)
		case w.Error != "" && (w.Name != object.Mover || stats.StagedObjects > 0):
			stats.Failing = append(stats.Failing, w)
		}
	}
	if len(stats.BucketWorkers) > statsWorkersMax {
		slices.SortStableFunc(stats.BucketWorkers, func(a, b *metapb.WorkerRow) int {
			lag := func(w *metapb.WorkerRow) uint64 { return w.Head - object.PositionNumber(w.Position) }
			return cmp.Or(cmp.Compare(b.Lost, a.Lost), cmp.Compare(len(b.Error), len(a.Error)), cmp.Compare(lag(b), lag(a)))
		})
		stats.BucketWorkers = stats.BucketWorkers[:statsWorkersMax]
	}
	return v.scanFeeds(func(_ []byte, f *metapb.FeedRow) error {
		stats.FeedChanges += f.Head - f.Floor
		stats.FeedBytes += f.HeadOffset - f.FloorOffset
		return nil
	})
}
