package meta

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/minio/sha256-simd"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// What an ExpireItem asks for.
const (
	ExpireObject  = 1 // the current object goes; a versioned bucket gets a delete marker
	ExpireVersion = 2 // an older version
	ExpireMarker  = 3 // a delete marker that has nothing below it
	ExpireUpload  = 4
	ExpireClass   = 5 // a transition: the version stays and gets another storage class
)

// Bounds of one command.
const (
	expireMax     = 1000
	expireKeepMax = 100 // newer versions that may be asked for: they are counted in Apply
)

// ExpirySeen is a digest of what may change of a version and decides whether it expires. Frozen:
// all programs must compute the same.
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

// expire removes what the leader found to be due by the rules of a bucket. What has changed since,
// or may not go, stays until it is looked at again.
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

// expireDue removes objects whose own time has come, the first of them first.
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

// scheduleExpiry says when an object goes that has a time of its own.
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

// pairDueKey is dueKey in a pair, whose ids are not unique in the store. Such a row stays until its
// time.
func pairDueKey(b *metapb.BucketRow, ms int64, version []byte) []byte {
	return slices.Concat(binary.BigEndian.AppendUint64([]byte{tableDue}, uint64(ms)), b.Id, version)
}

// postponeExpiryMs is how long an object that is due in a read-only bucket waits for the next look.
const postponeExpiryMs = 60_000

// postponeExpiry leaves an object to the primary, and keeps it due in case this site takes over.
func (t *txn) postponeExpiry(b *metapb.BucketRow, row *metapb.DueRow, version []byte, nowMs int64) error {
	cur, err := t.current(b.Id, row.Key)
	if err != nil || !bytes.Equal(cur.GetVersion(), version) {
		return err
	}
	return t.store(pairDueKey(b, nowMs+postponeExpiryMs, version), row)
}

// dropDue removes the due row of a version that is gone. Below object.LevelLimits the row stays
// until its time.
func (t *txn) dropDue(o *metapb.ObjectRow) {
	if o.ExpiresMs != 0 && t.enforcesLimits() {
		t.remove(dueKey(o))
	}
}

func dueKey(o *metapb.ObjectRow) []byte {
	return append(binary.BigEndian.AppendUint64([]byte{tableDue}, uint64(o.ExpiresMs)), o.Version...)
}

// expiry is what one command removes, each item on its own.
type expiry struct {
	t          *txn
	b          *metapb.BucketRow
	counts     *metapb.Expired
	newerByKey map[string]uint32 // by key: so many older versions, at least, are newer than those that follow

	workers []*metapb.WorkerRow // of b, once replicated has read them
}

func (e *expiry) released() uint32 {
	return uint32(e.counts.Objects + e.counts.Versions + e.counts.Markers + e.counts.Uploads)
}

// skipIfRefused counts what may not go. A refusal has changed nothing.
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
		if i.StorageClass != "" { // only then has the command the level that knows transitions
			return e.transition(i)
		}
	}
	return refuse(errs.Invalid, "unknown item")
}

// expireObject removes the current version of a key if it is still the one that was seen.
func (e *expiry) expireObject(key string, version []byte, seen *uint64) error {
	cur, err := e.t.current(e.b.Id, key)
	if err != nil {
		return err
	}
	if cur == nil || !bytes.Equal(cur.Version, version) || seen != nil && *seen != ExpirySeen(cur) {
		return e.refuseChanged()
	}
	if seen != nil { // a time to live is kept, whatever becomes of the replicas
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
	if ok, err := e.hasEnoughNewer(i, at); err != nil || !ok {
		return cmp.Or(err, e.refuseChanged())
	}
	if err := e.t.pop(e.b, i.Key, versionPlace{row: row, rowKey: at}, false); err != nil {
		return err
	}
	e.counts.Versions++
	e.counts.Bytes += row.Size
	return e.t.flush()
}

// hasEnoughNewer says whether so many versions above an older one are older ones, too, as are to be
// kept. Those who delete versions may have taken some since the leader looked. It counts a key
// again only for an item that has more of them stay: items come newest first, and what goes is
// never among the newer ones of the next.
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

// transition changes the storage class of a version, current or noncurrent, if it is as it was
// seen. The class is only a name, so no bytes move, and the version keeps its id and its time.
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
		err = cmp.Or(e.t.store(at, row), e.t.recordChange(e.b, metapb.ChangeKind_CHANGE_TRANSITION, i.Key, row, at[0] == tableObjects))
		return cmp.Or(err, e.t.flush())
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
	if err != nil || below {
		return cmp.Or(err, e.refuseChanged())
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
	if err := e.t.countPartBytes(e.b, -int64(row.GetBytes())); err != nil {
		return err
	}
	e.counts.Uploads++
	e.counts.Bytes += row.GetBytes()
	return e.t.endUpload(key, row.Id)
}

// storeProgress adds to the sums, and keeps where the leader goes on.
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

// addExpiryStats adds how that stands to the answer of what there is.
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
