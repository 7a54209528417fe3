package meta

import (
	"cmp"
	"encoding/binary"

	"google.golang.org/protobuf/proto"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// The change feed of a bucket lists its changes in log order. The command that makes a change also
// writes its ChangeRow, so neither exists without the other (I17). The feed is on only while a
// watcher or a worker needs it. For other buckets, it costs one test of a flag (I22).

// feedsCachedMax bounds the cached FeedRows.
const feedsCachedMax = 4096

// changeKeyLen is the length of the key of a ChangeRow.
const changeKeyLen = 1 + bucketIDLen + 8

func feedKey(bucket []byte) []byte { return tableKey(tableFeeds, bucket) }

func changeKey(bucket []byte, number uint64) []byte {
	k := append(append(make([]byte, 0, changeKeyLen), tableChanges), bucket...)
	return binary.BigEndian.AppendUint64(k, number)
}

// feedCache caches the FeedRows by bucket ID. A nil row means that the bucket has no feed. Every
// write to a bucket changes its FeedRow, so the row is written only once per log entry.
type feedCache struct {
	rows  map[string]*metapb.FeedRow
	dirty map[string]bool
}

// feed returns the FeedRow of a bucket, or nil if it has no feed. The caller must not modify the
// row.
func (t *txn) feed(bucket []byte) (*metapb.FeedRow, error) {
	if row, ok := t.feeds[string(bucket)]; ok {
		return row, nil
	}
	if row, ok := t.m.feeds.rows[string(bucket)]; ok {
		return row, nil
	}
	row := new(metapb.FeedRow)
	if found, err := load(t.b, feedKey(bucket), row); err != nil {
		return nil, err
	} else if !found {
		row = nil
	}
	t.m.feeds.rows[string(bucket)] = row
	return row, nil
}

// feedForUpdate returns the transaction's own copy of a bucket's FeedRow, which the caller may
// modify, and marks the feed as changed. The bucket must have a feed.
func (t *txn) feedForUpdate(bucket []byte) (*metapb.FeedRow, error) {
	if row := t.feeds[string(bucket)]; row != nil {
		return row, nil
	}
	row, err := t.feed(bucket)
	if err != nil || row == nil {
		return nil, cmp.Or(err, invariantError("bucket %x has no change feed", bucket))
	}
	row = proto.CloneOf(row)
	row.Changed, t.feeds[string(bucket)] = t.index, row
	return row, nil
}

// absorbFeeds copies the FeedRows that a committed transaction changed into the cache.
func (m *Machine) absorbFeeds(t *txn) {
	if len(t.feeds) == 0 {
		return
	}
	for id, row := range t.feeds {
		m.feeds.rows[id], m.feeds.dirty[id] = row, true
	}
	m.feedsChanged.Store(t.index)
}

// writeFeeds writes the changed FeedRows to b at the end of a log entry.
func (m *Machine) writeFeeds(b *kv.Batch) error {
	for id := range m.feeds.dirty {
		var err error
		if row := m.feeds.rows[id]; row != nil {
			err = setRow(b, feedKey([]byte(id)), row)
		} else {
			err = b.Delete(feedKey([]byte(id)))
		}
		if err != nil {
			return err
		}
		delete(m.feeds.dirty, id)
	}
	if len(m.feeds.rows) > feedsCachedMax {
		clear(m.feeds.rows)
	}
	return nil
}

// startFeed turns on the change feed of a bucket, unless it is on already. The caller stores b. The
// bucket's revision changes, so that gateways notice the feed and send the client's details with
// every later write.
func (t *txn) startFeed(b *metapb.BucketRow) error {
	if b.Feed {
		return nil
	}
	b.Feed, b.Revision = true, t.index
	t.feeds[string(b.Id)] = &metapb.FeedRow{Bucket: b.Name, Started: t.index<<16 | uint64(t.number), Changed: t.index}
	return t.announceLevel()
}

// openFeed turns on the change feed of a bucket for a watcher, and records when a watcher last
// needed it.
func (t *txn) openFeed(op *metapb.OpenFeed, res *metapb.Result) error {
	b, err := t.bucket(op.Bucket)
	if err != nil {
		return err
	}
	if !b.Feed {
		b = proto.CloneOf(b)
		if err := t.startFeed(b); err != nil {
			return err
		}
		if err := t.storeBucket(b); err != nil {
			return err
		}
	}
	f, err := t.feedForUpdate(b.Id)
	if err != nil {
		return err
	}
	f.WatchedMs = max(1, t.now())
	res.Value = &metapb.Result_Bucket{Bucket: b}
	return nil
}

// noteDeleted records in the change feed of a bucket that the bucket was deleted or, if deleted is
// false, recreated by a restore.
func (t *txn) noteDeleted(b *metapb.BucketRow, deleted bool) error {
	if !b.Feed {
		return nil
	}
	f, err := t.feedForUpdate(b.Id)
	if err != nil {
		return err
	}
	f.Deleted, f.DeletedMs = nil, 0
	if deleted {
		f.Deleted, f.DeletedMs = b, t.now()
	}
	return nil
}

// recordChange adds a change of the version o to the bucket's change feed, if it has one. latest is
// true if o is or was the newest version of the key. Call it only after the last point at which the
// operation can be refused.
func (t *txn) recordChange(b *metapb.BucketRow, kind metapb.ChangeKind, key string, o *metapb.ObjectRow, latest bool) error {
	if !b.Feed {
		return nil
	}
	f, err := t.feedForUpdate(b.Id)
	if err != nil {
		return err
	}
	f.Head++
	c := &metapb.ChangeRow{
		Number: f.Head, Offset: f.HeadOffset, Stamp: t.version(), TimeMs: t.now(), Kind: kind, Key: key, Latest: latest,
		Versioned: b.Versioning != metapb.Versioning_UNVERSIONED, Version: o.Version, NullVersion: o.NullVersion,
		DeleteMarker: o.DeleteMarker, Size: o.Size, Etag: o.Etag, EtagParts: o.EtagParts, Attributes: o.Attributes,
		SealKind: o.Seal.GetKind(), By: t.by, Client: t.c.Client,
		Lifecycle: t.c.GetExpire() != nil || t.c.GetExpireDue() != nil, Replica: t.c.Replica != nil,
		Origin: t.originInfo() != nil || t.c.Import.GetOrigin() != 0, Uuid: o.Uuid, OlderVersions: t.c.Import.GetPosition(),
	}
	if o.Owner != b.Owner {
		c.Owner = o.Owner
	}
	switch kind {
	case metapb.ChangeKind_CHANGE_RENAME:
		c.OtherKey = t.renaming.from
	case metapb.ChangeKind_CHANGE_RENAME_SOURCE:
		c.OtherKey, c.Attributes = t.renaming.to, nil
	case metapb.ChangeKind_CHANGE_DELETE, metapb.ChangeKind_CHANGE_DELETE_VERSION:
		c.Attributes = nil
	}
	if f.Arrived != nil {
		t.noteArrival(f, c)
	}
	used := len(t.arena)
	err = t.store(changeKey(b.Id, f.Head), c)
	f.HeadOffset += uint64(changeKeyLen + len(t.arena) - used)
	return err
}

// recordAdded records in the change feed that the current operation has added the version o to a
// key. It derives the kind of the change from the command.
func (t *txn) recordAdded(b *metapb.BucketRow, key string, o *metapb.ObjectRow, latest bool) error {
	if !b.Feed {
		return nil
	}
	kind := metapb.ChangeKind_CHANGE_PUT
	switch {
	case o.DeleteMarker:
		kind = metapb.ChangeKind_CHANGE_DELETE_MARKER
	case t.renaming.to != "":
		kind = metapb.ChangeKind_CHANGE_RENAME
	case t.c.GetCopyObject() != nil:
		kind = metapb.ChangeKind_CHANGE_COPY
	case t.c.GetCompleteUpload() != nil:
		kind = metapb.ChangeKind_CHANGE_COMPLETE
	case t.c.GetPutBack() != nil, t.c.GetCutKeys() != nil:
		kind = metapb.ChangeKind_CHANGE_RESTORE
	case t.c.Client.GetForm():
		kind = metapb.ChangeKind_CHANGE_POST
	}
	return t.recordChange(b, kind, key, o, latest)
}

// amendKind returns the kind of the change that the command makes to an existing version.
func (t *txn) amendKind() metapb.ChangeKind {
	switch {
	case t.c.GetPutAcl() != nil:
		return metapb.ChangeKind_CHANGE_ACL
	case t.c.GetSetLock().GetLock().GetHold() != 0:
		return metapb.ChangeKind_CHANGE_LEGAL_HOLD
	case t.c.GetSetLock() != nil:
		return metapb.ChangeKind_CHANGE_RETENTION
	case len(t.c.GetPutTags().GetTags()) == 0:
		return metapb.ChangeKind_CHANGE_DELETE_TAGS
	}
	return metapb.ChangeKind_CHANGE_PUT_TAGS
}

// changeAt returns the change with the given number, which must be in the bucket's feed.
func changeAt(r getter, bucket []byte, number uint64) (*metapb.ChangeRow, error) {
	c := new(metapb.ChangeRow)
	if found, err := load(r, changeKey(bucket, number), c); err != nil || !found {
		return nil, cmp.Or(err, errs.E("meta.changeAt", errs.Corrupt, "the feed of bucket %x lacks change %d", bucket, number))
	}
	return c, nil
}
