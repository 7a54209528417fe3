package meta

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/minio/sha256-simd"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// The actions of an ExpireItem.
const (
	// ExpireObject deletes the current object. In a versioned bucket, it adds a delete marker.
	ExpireObject  = 1
	ExpireVersion = 2 // removes a noncurrent version
	ExpireMarker  = 3 // removes a delete marker without older versions
	ExpireUpload  = 4 // aborts a multipart upload
	ExpireClass   = 5 // changes the storage class of a version (a transition)
)

// Limits of one expiry command.
const (
	expireMax     = 1000 // items of one command
	expireKeepMax = 100  // limits ExpireItem.Keep, as Apply counts those versions
)

// ExpirySeen returns a digest of the mutable fields of a version that lifecycle rules depend on:
// its tags and the time at which it became noncurrent. The computation must never change, because
// all releases must get the same value.
func ExpirySeen(o *metapb.ObjectRow) uint64 {
	h := sha256.New()
	b := binary.BigEndian.AppendUint64(nil, uint64(o.ReplacedMs))
	for _, t := range o.Tags {
		for _, s := range []string{t.Name, t.Value} {
			b = append(binary.BigEndian.AppendUint32(b, uint32(len(s))), s...)
		}
	}
	h.Write(b)
	return binary.BigEndian.Uint64(h.Sum(nil))
}

// expire applies the lifecycle actions that the leader found to be due in a bucket. An item that
// has changed since, or that may not be removed, is skipped until the leader's next walk.
func (t *txn) expire(op *metapb.Expire, res *metapb.Result) error {
	if len(op.Items) > expireMax {
		return refuse(errs.Invalid, "%d items; at most %d can expire at once", len(op.Items), expireMax)
	}
	e := expiry{t: t, counts: new(metapb.Expired), newerByKey: make(map[string]uint32)}
	if len(op.Items) > 0 {
		var err error
		if e.b, err = t.bucket(op.Bucket); err != nil {
			return err
		}
	}
	for i, item := range op.Items {
		t.op = uint16(i)
		if err := e.skipIfRefused(e.expireItem(item)); err != nil {
			return err
		}
	}
	res.Value = &metapb.Result_Released{Released: &metapb.ReleaseResult{Released: e.released(), Done: true}}
	return e.storeProgress(op.Walk)
}

// expireDue deletes the objects whose time to live has passed, earliest first.
func (t *txn) expireDue(op *metapb.ExpireDue, res *metapb.Result) error {
	limit := int(clampLimit(op.Limit, pruneLimitDefault, expireMax))
	r := &metapb.ReleaseResult{Done: true}
	var due []change
	err := scanTable(t.b, []byte{tableDue}, func(k, v []byte) (bool, error) {
		if int64(binary.BigEndian.Uint64(k[1:])) > op.BeforeMs {
			return false, nil
		}
		r.Done = len(due) < limit
		if r.Done {
			due = append(due, change{bytes.Clone(k), bytes.Clone(v)})
		}
		return r.Done, nil
	})
	if err != nil {
		return err
	}
	e := expiry{t: t, counts: new(metapb.Expired)}
	for i, c := range due {
		t.op = uint16(i)
		row := new(metapb.DueRow)
		if err := decodeRow(c.value, row); err != nil {
			return err
		}
		t.remove(c.key)
		if e.b, err = t.bucketNamed(row.Bucket); err != nil {
			return err
		}
		if e.b == nil || !bytes.Equal(e.b.Id, row.BucketId) {
			continue
		}
		version := c.key[len(c.key)-versionLen:]
		if object.ReadOnly(e.b) != "" {
			err = t.postponeExpiry(e.b, row, version, op.BeforeMs)
		} else {
			err = e.skipIfRefused(e.expireObject(row.Key, version, nil))
		}
		if err != nil {
			return err
		}
	}
	r.Released = e.released()
	res.Value = &metapb.Result_Released{Released: r}
	return e.storeProgress(nil)
}

// scheduleExpiry writes the DueRow of an object that has a time to live.
func (t *txn) scheduleExpiry(b *metapb.BucketRow, key string, o *metapb.ObjectRow) error {
	if o.ExpiresMs == 0 {
		return nil
	}
	at := dueKey(o)
	if b.Pair != nil {
		at = pairDueKey(b, o.ExpiresMs, o.Version)
	}
	return t.store(at, &metapb.DueRow{Bucket: b.Name, BucketId: b.Id, Key: key})
}

// pairDueKey is dueKey for a primary or standby bucket. It includes the bucket ID, because the
// version IDs of such a bucket are not unique in the store. dropDue does not remove such a row, so
// the row stays until it is due.
func pairDueKey(b *metapb.BucketRow, ms int64, version []byte) []byte {
	return slices.Concat(binary.BigEndian.AppendUint64([]byte{tableDue}, uint64(ms)), b.Id, version)
}

// postponeExpiryMs is how long an object that is due in a read-only bucket waits until it is
// checked again.
const postponeExpiryMs = 60_000

// postponeExpiry reschedules an object that is due in a read-only bucket. The primary deletes the
// object, but it must stay scheduled in case this site takes over.
func (t *txn) postponeExpiry(b *metapb.BucketRow, row *metapb.DueRow, version []byte, nowMs int64) error {
	cur, err := t.current(b.Id, row.Key)
	if err != nil || !bytes.Equal(cur.GetVersion(), version) {
		return err
	}
	return t.store(pairDueKey(b, nowMs+postponeExpiryMs, version), row)
}

// dropDue removes the DueRow of a version that is deleted. Below levelLimits, the row stays
// until it is due.
func (t *txn) dropDue(o *metapb.ObjectRow) {
	if o.ExpiresMs != 0 && t.follows(enforcesLimits) {
		t.remove(dueKey(o))
	}
}

func dueKey(o *metapb.ObjectRow) []byte {
	return append(binary.BigEndian.AppendUint64([]byte{tableDue}, uint64(o.ExpiresMs)), o.Version...)
}

// expiry holds the state of one Expire or ExpireDue command. Each of its items takes effect
// independently.
type expiry struct {
	t      *txn
	b      *metapb.BucketRow
	counts *metapb.Expired
	// newerByKey is, for each key, a lower bound on the noncurrent versions that are newer than the
	// remaining items.
	newerByKey map[string]uint32

	workers []*metapb.WorkerRow // of bucket b; loaded by checkReplicated
}

func (e *expiry) released() uint32 {
	return uint32(e.counts.Objects + e.counts.Versions + e.counts.Markers + e.counts.Uploads)
}

// skipIfRefused counts a refused item as kept and returns nil, since the refusal has changed
// nothing. It returns other errors unchanged.
func (e *expiry) skipIfRefused(err error) error {
	var no *refusal
	if errors.As(err, &no) {
		e.counts.Kept++
		return nil
	}
	return err
}

func (e *expiry) expireItem(i *metapb.ExpireItem) error {
	switch i.What {
	case ExpireObject:
		return e.expireObject(i.Key, i.Id, &i.Seen)
	case ExpireVersion:
		return e.expireVersion(i)
	case ExpireMarker:
		return e.expireMarker(i)
	case ExpireUpload:
		return e.expireUpload(i)
	case ExpireClass:
		// Only a command with a storage class has the format level that introduced transitions.
		if i.StorageClass != "" {
			return e.transition(i)
		}
	}
	return refuse(errs.Invalid, "unknown item")
}

// expireObject deletes the current object of a key if it still has the given version and the
// ExpirySeen digest seen. For a time to live, seen is nil.
func (e *expiry) expireObject(key string, version []byte, seen *uint64) error {
	cur, err := e.t.current(e.b.Id, key)
	if err != nil {
		return err
	}
	sameVersion := cur != nil && bytes.Equal(cur.Version, version)
	if !sameVersion || (seen != nil && *seen != ExpirySeen(cur)) {
		return e.refuseChanged()
	}
	// Lifecycle rules wait for replication, but a time to live does not.
	if seen != nil {
		if err := e.checkReplicated(key, cur); err != nil {
			return err
		}
	}
	if err := e.t.unpublish(e.b, key, cur); err != nil {
		return err
	}
	e.counts.Objects++
	if e.b.Versioning == metapb.Versioning_UNVERSIONED {
		e.counts.Bytes += cur.Size
	}
	return e.t.flush()
}

func (e *expiry) refuseChanged() error { return refuse(errs.Conflict, "it is another one by now") }

func (e *expiry) expireVersion(i *metapb.ExpireItem) error {
	row, at := new(metapb.ObjectRow), versionKey(e.b.Id, i.Key, i.Id)
	found, err := e.t.load(at, row)
	if err != nil {
		return err
	}
	if !found || ExpirySeen(row) != i.Seen {
		return e.refuseChanged()
	}
	if err := e.checkReplicated(i.Key, row); err != nil {
		return err
	}
	enough, err := e.hasEnoughNewer(i, at)
	if err != nil {
		return err
	}
	if !enough {
		return e.refuseChanged()
	}
	if err := e.t.pop(e.b, i.Key, versionPlace{row: row, rowKey: at}, false); err != nil {
		return err
	}
	e.counts.Versions++
	e.counts.Bytes += row.Size
	return e.t.flush()
}

// hasEnoughNewer reports whether at least i.Keep noncurrent versions are newer than the version
// whose row has the key at. Clients may have deleted some since the leader checked.
//
// It counts the versions of a key again only for an item with a higher Keep. Items arrive newest
// first, so a version that was counted is not removed by a later item.
func (e *expiry) hasEnoughNewer(i *metapb.ExpireItem, at []byte) (bool, error) {
	if i.Keep <= e.newerByKey[i.Key] {
		return true, nil
	}
	if i.Keep > expireKeepMax {
		return false, refuse(errs.Invalid, "at most %d versions can be kept", expireKeepMax)
	}
	n := uint32(0)
	err := scan(e.t.b, appendEscaped(tableKey(tableVersions, e.b.Id), i.Key), at, func(_, _ []byte) (bool, error) {
		n++
		return n < i.Keep, nil
	})
	e.newerByKey[i.Key] = n
	return n >= i.Keep, err
}

// transition changes the storage class of a current or noncurrent version, unless the version has
// changed since the leader saw it. The class is only a label, so no data moves, and the version
// keeps its ID and modification time.
func (e *expiry) transition(i *metapb.ExpireItem) error {
	for _, at := range [][]byte{objectKey(e.b.Id, i.Key), versionKey(e.b.Id, i.Key, i.Id)} {
		row := new(metapb.ObjectRow)
		found, err := e.t.load(at, row)
		if err != nil {
			return err
		}
		if !found || !bytes.Equal(row.Version, i.Id) || ExpirySeen(row) != i.Seen || row.DeleteMarker {
			continue
		}
		if row.Attributes == nil {
			row.Attributes = new(metapb.Attributes)
		}
		row.Attributes.StorageClass = i.StorageClass
		if err := e.t.store(at, row); err != nil {
			return err
		}
		latest := at[0] == tableObjects
		if err := e.t.recordChange(e.b, metapb.ChangeKind_CHANGE_TRANSITION, i.Key, row, latest); err != nil {
			return err
		}
		return e.t.flush()
	}
	return e.refuseChanged()
}

func (e *expiry) expireMarker(i *metapb.ExpireItem) error {
	s, err := stackOf(e.t, e.b.Id, i.Key)
	if err != nil {
		return err
	}
	if s.Marker == nil || !bytes.Equal(s.Marker.Version, i.Id) {
		return e.refuseChanged()
	}
	below, err := e.t.hasPrefix(appendEscaped(tableKey(tableVersions, e.b.Id), i.Key))
	if err != nil {
		return err
	}
	if below { // removing the marker would reveal an older version
		return e.refuseChanged()
	}
	if err := e.t.pop(e.b, i.Key, versionPlace{row: s.Marker, top: true}, false); err != nil {
		return err
	}
	e.counts.Markers++
	return e.t.flush()
}

func (e *expiry) expireUpload(i *metapb.ExpireItem) error {
	key, row := uploadKey(e.b.Id, i.Key, i.Id), new(metapb.UploadRow)
	found, err := e.t.load(key, row)
	if err != nil {
		return err
	}
	if !found {
		return e.refuseChanged()
	}
	e.counts.Uploads++
	e.counts.Bytes += row.GetBytes()
	return e.t.dropUpload(e.b, key, row)
}

// storeProgress adds the command's counts to the WalkRow. If w is not nil, it also stores w as the
// position at which the leader's lifecycle walk continues.
func (e *expiry) storeProgress(w *metapb.Walk) error {
	if e.released() == 0 && e.counts.Kept == 0 && w == nil {
		return nil
	}
	row := new(metapb.WalkRow)
	if _, err := e.t.load(walkKey, row); err != nil {
		return err
	}
	if w != nil {
		if w.Day != row.Walk.GetDay() || w.StartedMs != row.Walk.GetStartedMs() {
			row.Run = nil
		}
		row.Walk = w
		row.Run = addExpired(row.Run, e.counts)
	}
	row.All = addExpired(row.All, e.counts)
	return e.t.store(walkKey, row)
}

func addExpired(a, b *metapb.Expired) *metapb.Expired {
	return &metapb.Expired{
		Objects: a.GetObjects() + b.Objects, Versions: a.GetVersions() + b.Versions, Markers: a.GetMarkers() + b.Markers,
		Uploads: a.GetUploads() + b.Uploads, Bytes: a.GetBytes() + b.Bytes, Kept: a.GetKept() + b.Kept,
	}
}

// addExpiryStats adds the state of the lifecycle walk, and the time at which the next time to live
// ends, to a.
func addExpiryStats(r kv.Reader, a *metapb.StatsAnswer) error {
	w := new(metapb.WalkRow)
	found, err := load(r, walkKey, w)
	if err != nil {
		return err
	}
	if found {
		a.Walk = w
	}
	return scanTable(r, []byte{tableDue}, func(k, _ []byte) (bool, error) {
		a.NextDueMs = int64(binary.BigEndian.Uint64(k[1:]))
		return false, nil
	})
}
