package meta

import (
	"cmp"
	"encoding/binary"
	"math"

	"google.golang.org/protobuf/proto"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// When a bucket with a history is deleted, its BucketRow moves into its HistoryRow and its
// documents stay, so that a restore can recreate it. Its name is free immediately.

func deletedPrefix(name string) []byte { return appendEscaped([]byte{tableDeleted}, name) }

func deletedKey(b *metapb.BucketRow) []byte { return append(deletedPrefix(b.Name), b.Id...) }

// createdAt returns the stamp of a bucket's creation.
func createdAt(b *metapb.BucketRow) []byte {
	id := binary.BigEndian.Uint64(b.Id)
	return stamp(id>>16, uint16(id), 0)
}

// keepDeletedBucket moves the row and quota of a bucket that is being deleted into its HistoryRow.
// If the bucket has no history, it removes the bucket's documents instead. It must be called before
// endUsage.
func (t *txn) keepDeletedBucket(b *metapb.BucketRow) error {
	kept := t.keepsHistory(b)
	if !kept && t.follows(keepsBucketsWithHistory) {
		var err error
		if _, kept, err = t.peek(historyKey(b.Id)); err != nil {
			return err
		}
	}
	if !kept {
		return t.removeDocuments(b.Id)
	}
	u, err := t.usage(bucketUsageKey(b.Id), false)
	if err != nil {
		return err
	}
	t.historyChanged = true
	t.put(deletedKey(b), []byte{})
	return t.changeHistory(b, func(h *metapb.HistoryRow) {
		h.Deleted, h.DeletedAt = b, t.currentMoment()
		h.Quota = &metapb.UsageRow{QuotaBytes: u.GetQuotaBytes(), QuotaObjects: u.GetQuotaObjects()}
	})
}

// forgetBucket removes the remaining rows of a deleted bucket whose history is empty.
func (t *txn) forgetBucket(b *metapb.BucketRow) error {
	t.remove(deletedKey(b))
	t.remove(historyKey(b.Id))
	if err := t.removeDocuments(b.Id); err != nil {
		return err
	}
	return t.dropUsage(keptUsageKey(b.Id))
}

// disownDeleted marks the deleted buckets of an account that is being removed, so that they cannot
// be restored.
func (t *txn) disownDeleted(account string) error {
	if !t.follows(disownsDeletedBuckets) {
		return nil
	}
	return scanTable(t.b, []byte{tableDeleted}, func(k, _ []byte) (bool, error) {
		key, h := historyKey(k[len(k)-bucketIDLen:]), new(metapb.HistoryRow)
		if _, err := t.load(key, h); err != nil || h.Deleted.GetOwner() != account {
			return true, err
		}
		h.Ownerless = true
		return true, t.store(key, h)
	})
}

// recreateBucket brings back a deleted bucket with its ID, documents and quota, but without
// objects. It first aborts the uploads that were open at the deletion, because the usage totals no
// longer include them.
func (t *txn) recreateBucket(h *metapb.HistoryRow) error {
	b := proto.CloneOf(h.Deleted)
	if h.Ownerless {
		return refuse(errs.Conflict, "bucket %q cannot be restored, because its account was removed", b.Name)
	}
	if other, err := t.bucketNamed(b.Name); err != nil || other != nil {
		return cmp.Or(err, refuse(errs.Conflict, "another bucket has the name %q by now: delete it, or copy the objects from the alias %s",
			b.Name, object.Alias(b.Name, "TIME")))
	}
	aborted := &metapb.ReleaseResult{Done: true}
	if err := t.abortBucketUploads(b.Id, math.MaxUint64, releaseLimitMax, aborted); err != nil {
		return err
	}
	if !aborted.Done {
		return refuse(errs.Conflict, "the open uploads of the deleted bucket %q are still being aborted: try again after queue.delay", b.Name)
	}
	u, err := t.usage(bucketUsageKey(b.Id), true)
	if err != nil {
		return err
	}
	u.QuotaBytes, u.QuotaObjects = h.Quota.GetQuotaBytes(), h.Quota.GetQuotaObjects()
	if err := t.applyImposedQuota(b, u); err != nil {
		return err
	}
	if err := t.noteDeleted(b, false); err != nil {
		return err
	}
	t.stats.buckets++
	t.remove(deletedKey(b))
	h.Deleted, h.DeletedAt = nil, nil
	h.Quota = nil
	if err := t.store(historyKey(b.Id), h); err != nil {
		return err
	}
	return t.storeBucket(b)
}
