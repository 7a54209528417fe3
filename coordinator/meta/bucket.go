package meta

import (
	"bytes"
	"encoding/binary"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

const bucketNameBytesMax = 255 // gateways enforce the S3 naming rules

// bucket returns the row of the bucket that a command was authorized for. The caller must not
// modify the row.
//
// It refuses with errs.StaleBucket if the bucket was deleted and created again, and with
// errs.StaleIAM if its documents have another revision. In both cases the gateway must authorize
// the request again.
func (t *txn) bucket(ref *metapb.BucketRef) (*metapb.BucketRow, error) {
	if ref.GetAlias() != "" {
		return nil, refuse(errs.AccessDenied, "the alias %s is read-only", ref.Alias)
	}
	b, err := t.bucketNamed(ref.GetName())
	if err != nil {
		return nil, err
	}
	if b == nil {
		return nil, refuse(errs.NoSuchBucket, "there is no bucket %q", ref.GetName())
	}
	if !bytes.Equal(b.Id, ref.GetId()) {
		return nil, refuse(errs.StaleBucket, "bucket %q was created anew", ref.GetName())
	}
	if b.Revision != ref.GetRevision() {
		return nil, refuse(errs.StaleIAM, "bucket %q is at revision %d, and the request was authorized at %d", b.Name, b.Revision, ref.GetRevision())
	}
	if b.Pair != nil || t.c.Replica != nil {
		if err := t.checkPairRole(b, ref); err != nil {
			return nil, err
		}
	}
	return b, nil
}

// bucketNamed returns the cached row of the bucket with the given name, or nil if there is no such
// bucket.
func (t *txn) bucketNamed(name string) (*metapb.BucketRow, error) {
	if b := t.m.buckets[name]; b != nil {
		return b, nil
	}
	b := new(metapb.BucketRow)
	found, err := t.load(bucketKey(name), b)
	if err != nil || !found {
		return nil, err
	}
	if len(t.m.buckets) >= bucketsCachedMax {
		clear(t.m.buckets)
	}
	t.m.buckets[name] = b
	return b, nil
}

const bucketNonceBytes = 8

// createBucket creates a bucket. Its ID consists of the commit index and the command number, so it
// differs from that of any earlier bucket with the same name.
func (t *txn) createBucket(op *metapb.CreateBucket, res *metapb.Result) error {
	if op.Name == "" || len(op.Name) > bucketNameBytesMax {
		return refuse(errs.Invalid, "a bucket name has 1 to %d bytes", bucketNameBytesMax)
	}
	old, err := t.bucketNamed(op.Name)
	if err != nil {
		return err
	}
	if old != nil {
		// S3 has different errors for a name that the caller owns and one that another account owns.
		if old.Owner == op.Owner {
			return refuse(errs.BucketOwned, "you own bucket %q already", op.Name)
		}
		return refuse(errs.BucketExists, "bucket %q is another's", op.Name)
	}
	b := &metapb.BucketRow{
		Id: bucketID(t.index, t.number), Name: op.Name, Owner: op.Owner, CreatedMs: t.c.TimeMs, Region: op.Region,
		System: op.System, Ownership: op.Ownership, Location: op.Location, ObjectWriter: t.follows(writersOwnObjects),
		DropsSlashes: t.m.cluster.DropsSlashes,
	}
	if seed := t.c.Seed; t.follows(givesBucketsNonces) && len(seed) >= bucketNonceBytes {
		b.Nonce = bytes.Clone(seed[:bucketNonceBytes])
	}
	if len(op.Documents) > 0 {
		if err := checkDocuments(op.Documents); err != nil {
			return err
		}
		b.Revision = t.index
	}
	if op.ObjectLock {
		if err := t.beginLocks(); err != nil {
			return err
		}
		b.ObjectLock = true
		b.Versioning = metapb.Versioning_ENABLED // object lock requires versioning
		b.Revision = t.index
	}
	for _, d := range op.Documents {
		if err := checkPolicySlash(b, d.Name, d.Document); err != nil {
			return err
		}
		if err := t.storeDocument(b.Id, d); err != nil {
			return err
		}
		noteShared(b, d.Name)
	}
	t.buckets = append(t.buckets, op.Name)
	t.stats.buckets++
	// The bucket is empty, so a new UsageRow is correct without a count.
	if op.ObjectLock || t.follows(countsNewBuckets) {
		u, err := t.usage(bucketUsageKey(b.Id), true)
		if err != nil {
			return err
		}
		if err := t.applyImposedQuota(b, u); err != nil {
			return err
		}
	}
	res.Value = &metapb.Result_Bucket{Bucket: b}
	return t.store(bucketKey(op.Name), b)
}

// bucketID returns the ID of the bucket that a command creates:
//
//	0              6         8
//	| commit index | command |
func bucketID(index uint64, command uint16) []byte {
	return binary.BigEndian.AppendUint64(nil, index<<16|uint64(command))
}

// deleteBucket deletes an empty bucket. Open uploads do not prevent that. They become unreachable,
// and are aborted in bounded steps through the deletion queue (M6).
func (t *txn) deleteBucket(op *metapb.DeleteBucket) error {
	b, err := t.bucket(op.Bucket)
	if err != nil {
		return err
	}
	if b.System {
		return refuse(errs.InvalidRequest, "bucket %q is bound to the native API", b.Name)
	}
	if err := checkNotPaired(b, "be deleted"); err != nil {
		return err
	}
	for _, table := range []byte{tableObjects, tableVersions, tableStacks, tableImports} {
		if some, err := t.hasPrefix(tableKey(table, b.Id)); err != nil {
			return err
		} else if some {
			return refuse(errs.BucketNotEmpty, "bucket %q is not empty", b.Name)
		}
	}
	if b.Snapshots > 0 {
		return refuse(errs.InvalidBucketState, "bucket %q has snapshots: remove them first with minikv snapshot rm", b.Name)
	}
	uploads, err := t.hasPrefix(tableKey(tableUploads, b.Id))
	if err != nil {
		return err
	}
	if uploads {
		if err := t.enqueue(&metapb.QueueRow{BucketId: b.Id}); err != nil {
			return err
		}
	}
	// The change feed and the history can outlive the bucket, so each keeps a copy of its row.
	if err := t.noteDeleted(b, true); err != nil {
		return err
	}
	if err := t.keepDeletedBucket(b); err != nil {
		return err
	}
	if err := t.endUsage(b); err != nil {
		return err
	}
	if b.Origin != 0 {
		if err := t.forgetGone(b.Id); err != nil {
			return err
		}
	}
	t.buckets = append(t.buckets, b.Name)
	t.stats.buckets--
	t.remove(bucketKey(b.Name))
	return nil
}

// hasPrefix reports whether the key of any row begins with prefix. It does not see the pending
// changes of the transaction.
func (t *txn) hasPrefix(prefix []byte) (some bool, err error) {
	err = scanTable(t.b, prefix, func(_, _ []byte) (bool, error) {
		some = true
		return false, nil
	})
	return some, err
}

func checkKey(key string) error {
	if key == "" || len(key) > object.KeyBytesMax {
		return refuse(errs.Invalid, "a key has 1 to %d bytes", object.KeyBytesMax)
	}
	return nil
}
