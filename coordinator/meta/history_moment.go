package meta

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// historyReader reads the soft delete histories of buckets, for a query or a command. It does not
// see a command's pending changes.
type historyReader struct {
	r         kv.Reader
	c         *metapb.ClusterRow
	now       []byte // the stamp that follows all changes in r
	restoring bool   // a restore job is running
	nowMs     int64  // time of the last command, or 0 if unknown
	// trustsTimes turns off the correction of stored times in boundTime. It is set for commands below
	// levelRecovery.
	trustsTimes bool
}

func (t *txn) history() historyReader {
	return historyReader{t.b, t.m.cluster, t.currentMoment().Stamp, t.m.stats.Restoring > 0, t.now(), !t.follows(usesHolds)}
}

func (v *view) history() (historyReader, error) {
	p := historyReader{r: v.s, c: new(metapb.ClusterRow), now: stamp(v.s.Index+1, 0, 0)}
	if _, err := load(v.s, clusterKey, p.c); err != nil {
		return p, err
	}
	stats := new(metapb.StatsAnswer)
	if _, err := load(v.s, statsKey, stats); err != nil {
		return p, err
	}
	p.restoring = stats.Restoring > 0
	if ms := v.m.appliedMs.Load(); ms > 0 {
		p.nowMs = max(ms, p.c.SureMs)
	}
	return p, nil
}

// incarnation is one of the buckets that have had a name, together with a moment at which to show
// it. The bucket may be deleted.
type incarnation struct {
	b        *metapb.BucketRow
	h        *metapb.HistoryRow // empty if the bucket has no HistoryRow
	at       *metapb.Moment
	snapshot bool // the moment is a snapshot

	// floor and createdMs limit the moments that can be shown. withTimeBounds sets them.
	floor     *metapb.Moment
	createdMs int64
}

func (i incarnation) deleted() bool { return i.h.Deleted != nil }

// incarnations returns the buckets that have or had a name, in the order of their deletion. The
// existing bucket, if any, is last.
func (p historyReader) incarnations(name string) (all []incarnation, err error) {
	err = scanTable(p.r, deletedPrefix(name), func(k, _ []byte) (bool, error) {
		h := new(metapb.HistoryRow)
		_, err := load(p.r, historyKey(k[len(k)-bucketIDLen:]), h)
		all = append(all, incarnation{b: h.Deleted, h: h})
		return true, err
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(all, func(a, b incarnation) int { return bytes.Compare(a.h.DeletedAt.Stamp, b.h.DeletedAt.Stamp) })
	live := incarnation{b: new(metapb.BucketRow), h: &metapb.HistoryRow{Name: name}}
	found, err := load(p.r, bucketKey(name), live.b)
	if found && err == nil {
		_, err = load(p.r, historyKey(live.b.Id), live.h)
		all = append(all, live)
	}
	if err == nil && len(all) == 0 {
		err = refuse(errs.NoSuchBucket, "there is no bucket %q, and none is kept that was deleted", name)
	}
	return all, err
}

// bucketByID returns the rows of the bucket with the given ID, which may be deleted. name is needed
// for a bucket that has no HistoryRow.
func (p historyReader) bucketByID(id []byte, name string) (*metapb.BucketRow, *metapb.HistoryRow, error) {
	b, h := new(metapb.BucketRow), &metapb.HistoryRow{Name: name}
	if _, err := load(p.r, historyKey(id), h); err != nil || h.Deleted != nil {
		return h.Deleted, h, err
	}
	if _, err := load(p.r, bucketKey(h.Name), b); err != nil || len(id) == 0 || !bytes.Equal(b.Id, id) {
		return nil, nil, cmp.Or(err, refuse(errs.NoSuchBucket, "bucket %q is gone", name))
	}
	return b, h, nil
}

// find parses a moment, and returns the bucket that had the name at that moment, or else the newest
// bucket with the name. An empty moment means the floor of the history. If the moment is invalid or
// unknown, find returns the newest bucket together with the error.
func (p historyReader) find(name, moment string) (incarnation, error) {
	all, err := p.incarnations(name)
	if err != nil {
		return incarnation{}, err
	}
	for n := range all {
		if all[n], err = p.withTimeBounds(all[n]); err != nil {
			return incarnation{}, err
		}
	}
	newest := all[len(all)-1]
	if moment == "" {
		i, err := p.lastWithObjects(all)
		i.at = latestMoment(i.floor, &metapb.Moment{Stamp: createdAt(i.b)})
		return i, err
	}
	m, err := object.ParseMoment(moment)
	at := &metapb.Moment{Stamp: m.Stamp}
	switch {
	case err != nil:
		return newest, refuse(errs.Invalid, "%s", errs.Message(err))
	case m.Snapshot != "":
		row := new(metapb.SnapshotRow)
		if found, err := load(p.r, snapshotKey(newest.b.Id, m.Snapshot), row); err != nil || !found {
			return newest, cmp.Or(err, refuse(errs.NoSuchBucket, "bucket %q has no snapshot %q", name, m.Snapshot))
		}
		newest.at, newest.snapshot = row.At, true
		return newest, nil
	case m.Stamp == nil:
		at.TimeMs = m.Time.UnixMilli()
		if at.Stamp, err = stampAt(p.r, at.TimeMs, p.now); err != nil {
			return newest, err
		}
	case stampBefore(p.now, m.Stamp) || !bytes.Equal(m.Stamp[commandLen:], []byte{0, 0}):
		return newest, refuse(errs.NoSuchBucket, "%s is not a moment of this store", moment)
	}
	// Try the youngest bucket first. A restored bucket also counts as existing during the time when it
	// was deleted, and a younger bucket may have had its name then.
	slices.SortFunc(all, func(a, b incarnation) int { return bytes.Compare(b.b.Id, a.b.Id) })
	for _, i := range all {
		i.at = at
		if i.existed() {
			return i, nil
		}
	}
	newest.at = at
	return newest, nil
}

// lastWithObjects returns the last of the buckets that had one name. It skips deleted buckets with
// an empty history in favor of an earlier one of the same owner. An application may have created
// such a bucket in place of the one that is to be restored.
func (p historyReader) lastWithObjects(all []incarnation) (incarnation, error) {
	last := all[len(all)-1]
	for _, i := range slices.Backward(all) {
		if !i.deleted() || i.b.Owner != last.b.Owner {
			break
		}
		kept := new(metapb.UsageRow)
		if _, err := load(p.r, []byte(keptUsageKey(i.b.Id)), kept); err != nil || kept.KeptRows > 0 {
			return i, err
		}
	}
	return last, nil
}

// existed reports whether the bucket existed at the moment i.at.
func (i incarnation) existed() bool {
	created := stampBefore(createdAt(i.b), i.at.Stamp) && (i.at.TimeMs == 0 || i.createdMs < i.at.TimeMs)
	return i.snapshot || (created && !i.alreadyDeleted())
}

// alreadyDeleted reports whether the bucket was deleted before the moment i.at.
func (i incarnation) alreadyDeleted() bool {
	return i.deleted() && stampBefore(i.h.DeletedAt.Stamp, i.at.Stamp)
}

// belowFloor reports whether the moment i.at is older than the history, by its stamp or its time.
func (i incarnation) belowFloor() bool {
	return stampBefore(i.at.Stamp, i.floor.Stamp) || (i.at.TimeMs != 0 && i.at.TimeMs < i.floor.TimeMs)
}

// whyNotKept explains why a bucket cannot be shown as of the moment i.at. It returns "" if the
// bucket can be shown.
func (p historyReader) whyNotKept(i incarnation) string {
	switch {
	case i.snapshot:
		return ""
	case periodOf(p.c, i.b) == 0:
		return fmt.Sprintf("soft delete is off for bucket %q", i.b.Name)
	case i.alreadyDeleted():
		return fmt.Sprintf("bucket %q was deleted at %s", i.b.Name, object.MomentText(i.h.DeletedAt.TimeMs))
	case !i.existed() || i.belowFloor():
		return fmt.Sprintf("the oldest time that is kept of bucket %q is %s", i.b.Name, object.MomentText(i.oldestMs()))
	}
	return ""
}

// oldestMs returns the earliest whole second, in Unix milliseconds, as of which the bucket can be
// shown.
func (i incarnation) oldestMs() int64 {
	return (max(i.floor.TimeMs, i.createdMs+1) + msPerSecond - 1) / msPerSecond * msPerSecond
}

// findReadable is like find, but refuses with errs.NoSuchBucket if the bucket cannot be shown as of
// the moment.
func (p historyReader) findReadable(name, moment string) (incarnation, error) {
	i, err := p.find(name, moment)
	if err != nil {
		return i, err
	}
	if why := p.whyNotKept(i); why != "" {
		return i, refuse(errs.NoSuchBucket, "%s", why)
	}
	return i, nil
}

// alias returns the row of the bucket that an alias shows, with Alias and At set. If the moment is
// not kept, the reason is in the row's NotKept instead of an error, so that the gateway can
// authorize the caller before it reveals the reason.
func (p historyReader) alias(alias string) (*metapb.BucketRow, error) {
	name, moment, ok := object.CutAlias(alias)
	if !ok {
		return nil, refuse(errs.NoSuchBucket, "there is no bucket %q", alias)
	}
	i, err := p.findReadable(name, moment)
	switch no, _ := errors.AsType[*refusal](err); {
	case i.b != nil && no != nil && no.kind == errs.NoSuchBucket:
		i.b.NotKept, i.at = no.msg, new(metapb.Moment)
	case err != nil:
		return nil, err
	case i.snapshot:
		i.at = &metapb.Moment{Stamp: i.at.Stamp}
	}
	i.b.Alias, i.b.At = alias, i.at
	i.b.Origin = 0
	i.b.Expires = false
	return i.b, nil
}

// objectAt returns the object that was current for a key as of the stamp at, or nil.
func objectAt(r kv.Reader, bucket []byte, key string, at []byte) (row *metapb.ObjectRow, err error) {
	past := new(metapb.PastRow)
	err = scan(r, pastKey(bucket, key, pastCurrent, at), pastKey(bucket, key, pastVersion, nil), func(_, v []byte) (bool, error) {
		return false, decodeRow(v, past)
	})
	if row = past.Was; row == nil && err == nil {
		row = new(metapb.ObjectRow)
		_, err = load(r, objectKey(bucket, key), row)
	}
	if err != nil || len(row.Version) == 0 || !stampBefore(sinceOf(row), at) {
		return nil, err
	}
	return row, nil
}

// aliasObject returns the object of a key as an alias shows it, or nil.
func aliasObject(r kv.Reader, b *metapb.BucketRow, key, version string) (*metapb.ObjectRow, error) {
	if version != "" {
		return nil, refuse(errs.Invalid, "an alias has no versions: read the key without a version id")
	}
	row, err := objectAt(r, b.Id, key, b.At.Stamp)
	return forAlias(row), err
}

// forAlias clears the fields of o that an alias does not show. Past ACLs must grant nothing, and
// locks and times to live have no history.
func forAlias(o *metapb.ObjectRow) *metapb.ObjectRow {
	if o != nil {
		o.Acl = nil
		clearLock(o)
		o.ExpiresMs = 0
	}
	return o
}

// aliasSource returns the source object of a copy from an alias.
func (t *txn) aliasSource(s *metapb.Source) (*metapb.ObjectRow, error) {
	b, err := t.history().alias(s.Bucket.Alias)
	switch {
	case err != nil:
		return nil, err
	case !bytes.Equal(b.Id, s.Bucket.Id) || b.Revision != s.Bucket.Revision:
		return nil, refuse(errs.StaleIAM, "bucket %q has changed since the request was authorized", b.Name)
	case b.NotKept != "":
		return nil, refuse(errs.NoSuchBucket, "%s", b.NotKept)
	}
	row, err := aliasObject(t.b, b, s.Key, s.Version)
	if err == nil && row == nil {
		err = refuse(errs.NoSuchKey, "the key does not exist")
	}
	return row, err
}

// moment answers a MomentQuery. It describes the moment and the bucket even if the history does not
// reach back that far.
func (p historyReader) moment(q *metapb.MomentQuery) (*metapb.MomentAnswer, error) {
	i, err := p.find(q.Bucket, q.Moment)
	if err != nil {
		return nil, err
	}
	a := &metapb.MomentAnswer{
		Bucket: i.b, At: i.at, NotKept: p.whyNotKept(i), Deleted: i.deleted(), Snapshot: i.snapshot, Off: periodOf(p.c, i.b) == 0,
		Complete: !stampBefore(createdAt(i.b), i.floor.Stamp) && i.createdMs >= i.floor.TimeMs,
	}
	if a.Complete && stampBefore(i.at.Stamp, createdAt(i.b)) {
		a.At = &metapb.Moment{Stamp: createdAt(i.b), TimeMs: i.at.TimeMs}
	}
	if a.SettingsKnown, err = p.settingsKnown(i.b, a.At); err != nil {
		return nil, err
	}
	return a, scanConfig(p.r, i.b.Id, func(name string, row *metapb.ConfigRow) {
		a.Documents = append(a.Documents, &metapb.Document{Name: name, Document: row.Document})
	})
}
