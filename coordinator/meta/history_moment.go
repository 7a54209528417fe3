package meta

import (
	"bytes"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// history reads the past, for a query or a command. It does not see a command's own changes.
type history struct {
	r         kv.Reader
	c         *metapb.ClusterRow
	now       []byte // the stamp after all changes that r has
	restoring bool   // a restore job runs
}

func (t *txn) history() history {
	return history{t.b, t.m.cluster, t.present().Stamp, t.m.stats.Restoring > 0}
}

func (v *view) history() (history, error) {
	p, stats := history{r: v.s, c: new(metapb.ClusterRow), now: stamp(v.s.Index+1, 0, 0)}, new(metapb.StatsAnswer)
	_, err := load(v.s, clusterKey, p.c)
	if err == nil {
		_, err = load(v.s, statsKey, stats)
	}
	p.restoring = stats.Restoring > 0
	return p, err
}

// incarnation is a bucket, which may be deleted, and a moment of it.
type incarnation struct {
	b        *metapb.BucketRow
	h        *metapb.HistoryRow // empty if it has none
	at       *metapb.Moment
	snapshot bool
}

func (i incarnation) deleted() bool { return i.h.Deleted != nil }

// named returns the buckets that have or had a name, oldest first.
func (p history) named(name string) (all []incarnation, err error) {
	err = scanTable(p.r, deletedPrefix(name), func(k, _ []byte) (bool, error) {
		h := new(metapb.HistoryRow)
		_, err := load(p.r, historyKey(k[len(k)-bucketIDLen:]), h)
		all = append(all, incarnation{b: h.Deleted, h: h})
		return true, err
	})
	if err != nil {
		return nil, err
	}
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

// bucketByID finds a bucket, which may be deleted.
func (p history) bucketByID(id []byte, name string) (*metapb.BucketRow, *metapb.HistoryRow, error) {
	b, h := new(metapb.BucketRow), &metapb.HistoryRow{Name: name}
	if _, err := load(p.r, historyKey(id), h); err != nil || h.Deleted != nil {
		return h.Deleted, h, err
	}
	if _, err := load(p.r, bucketKey(h.Name), b); err != nil || len(id) == 0 || !bytes.Equal(b.Id, id) {
		return nil, nil, cmpErr(err, refuse(errs.NoSuchBucket, "bucket %q is gone", name))
	}
	return b, h, nil
}

// find resolves a moment, and chooses the bucket that had the name then, or else the newest. The
// empty moment is the floor.
func (p history) find(name, moment string) (incarnation, error) {
	all, err := p.named(name)
	if err != nil {
		return incarnation{}, err
	}
	newest := all[len(all)-1]
	if moment == "" {
		newest.at = floorOf(p.c, newest.b, newest.h)
		newest.at = latest(newest.at, &metapb.Moment{Stamp: createdAt(newest.b)})
		return newest, nil
	}
	m, err := object.ParseMoment(moment)
	at := &metapb.Moment{Stamp: m.Stamp}
	switch {
	case err != nil:
		return newest, refuse(errs.Invalid, "%s", errs.Message(err))
	case m.Snapshot != "":
		row := new(metapb.SnapshotRow)
		if found, err := load(p.r, snapshotKey(newest.b.Id, m.Snapshot), row); err != nil || !found {
			return newest, cmpErr(err, refuse(errs.NoSuchBucket, "bucket %q has no snapshot %q", name, m.Snapshot))
		}
		newest.at, newest.snapshot = row.At, true
		return newest, nil
	case m.Stamp == nil:
		at.TimeMs = m.Time.UnixMilli()
		if at.Stamp, err = stampAt(p.r, at.TimeMs, p.now); err != nil {
			return newest, err
		}
	case before(p.now, m.Stamp) || !bytes.Equal(m.Stamp[commandLen:], []byte{0, 0}):
		return newest, refuse(errs.NoSuchBucket, "%s is not a moment of this store", moment)
	}
	for _, i := range slices.Backward(all) {
		if i.at = at; i.existed() {
			return i, nil
		}
	}
	newest.at = at
	return newest, nil
}

// existed reports whether the bucket was there at the moment.
func (i incarnation) existed() bool {
	created := before(createdAt(i.b), i.at.Stamp) && (i.at.TimeMs == 0 || i.b.CreatedMs < i.at.TimeMs)
	return i.snapshot || created && !(i.deleted() && before(i.h.DeletedAt.Stamp, i.at.Stamp))
}

// notKept explains why a bucket can't be shown as of its moment. It is empty if it can.
func (p history) notKept(i incarnation) string {
	floor := floorOf(p.c, i.b, i.h)
	switch {
	case i.snapshot:
		return ""
	case periodOf(p.c, i.b) == 0:
		return fmt.Sprintf("soft delete is off for bucket %q", i.b.Name)
	case i.deleted() && before(i.h.DeletedAt.Stamp, i.at.Stamp):
		return fmt.Sprintf("bucket %q was deleted at %s", i.b.Name, object.MomentText(i.h.DeletedAt.TimeMs))
	case !i.existed() || before(i.at.Stamp, floor.Stamp) || i.at.TimeMs != 0 && i.at.TimeMs < floor.TimeMs:
		return fmt.Sprintf("the oldest time that is kept of bucket %q is %s", i.b.Name, object.MomentText(oldestMs(i.b, floor)))
	}
	return ""
}

// oldestMs returns the first whole second that a bucket can be shown as of.
func oldestMs(b *metapb.BucketRow, floor *metapb.Moment) int64 {
	return (max(floor.TimeMs, b.CreatedMs+1) + msPerSecond - 1) / msPerSecond * msPerSecond
}

// shown is find for a moment that can be shown; otherwise errs.NoSuchBucket.
func (p history) shown(name, moment string) (incarnation, error) {
	i, err := p.find(name, moment)
	if err != nil {
		return i, err
	}
	if why := p.notKept(i); why != "" {
		return i, refuse(errs.NoSuchBucket, "%s", why)
	}
	return i, nil
}

// alias returns the row of the bucket that an alias shows, with the alias and its moment.
func (p history) alias(alias string) (*metapb.BucketRow, error) {
	name, moment, ok := object.CutAlias(alias)
	if !ok {
		return nil, refuse(errs.NoSuchBucket, "there is no bucket %q", alias)
	}
	i, err := p.shown(name, moment)
	if err != nil {
		return nil, err
	}
	i.b.Alias, i.b.At, i.b.Origin, i.b.Expires = alias, i.at, 0, false
	if i.snapshot {
		i.b.At = &metapb.Moment{Stamp: i.at.Stamp}
	}
	return i.b, nil
}

// objectAt returns the current object of a key as of a stamp, or nil.
func objectAt(r kv.Reader, bucket []byte, key string, at []byte) (row *metapb.ObjectRow, err error) {
	past := new(metapb.PastRow)
	err = scan(r, pastKey(bucket, key, pastCurrent, at), pastKey(bucket, key, pastVersion, nil), func(_, v []byte) (bool, error) {
		return false, decodeRow(v, past)
	})
	if row = past.Was; row == nil && err == nil {
		row = new(metapb.ObjectRow)
		_, err = load(r, objectKey(bucket, key), row)
	}
	if err != nil || len(row.Version) == 0 || !before(sinceOf(row), at) {
		return nil, err
	}
	return row, nil
}

// aliasObject reads a key of an alias. Old ACLs grant nothing, and locks and times to live have no
// history.
func aliasObject(r kv.Reader, b *metapb.BucketRow, key, version string) (*metapb.ObjectRow, error) {
	if version != "" {
		return nil, refuse(errs.Invalid, "an alias has no versions: read the key without a version id")
	}
	row, err := objectAt(r, b.Id, key, b.At.Stamp)
	return forAlias(row), err
}

func forAlias(o *metapb.ObjectRow) *metapb.ObjectRow {
	if o != nil {
		o.Acl, o.Lock, o.LockClockMs, o.LockAheadMs, o.ExpiresMs = nil, nil, 0, 0, 0
	}
	return o
}

// aliasSource reads the source of a copy from an alias.
func (t *txn) aliasSource(s *metapb.Source) (*metapb.ObjectRow, error) {
	b, err := t.history().alias(s.Bucket.Alias)
	switch {
	case err != nil:
		return nil, err
	case !bytes.Equal(b.Id, s.Bucket.Id) || b.Revision != s.Bucket.Revision:
		return nil, refuse(errs.StaleIAM, "bucket %q has changed since the request was authorized", b.Name)
	}
	row, err := aliasObject(t.b, b, s.Key, s.Version)
	if err == nil && row == nil {
		err = refuse(errs.NoSuchKey, "the key does not exist")
	}
	return row, err
}

// moment answers what is known of a moment, whether it is kept or not.
func (p history) moment(q *metapb.MomentQuery) (*metapb.MomentAnswer, error) {
	i, err := p.find(q.Bucket, q.Moment)
	if err != nil {
		return nil, err
	}
	floor := floorOf(p.c, i.b, i.h)
	a := &metapb.MomentAnswer{
		Bucket: i.b, At: i.at, NotKept: p.notKept(i), Deleted: i.deleted(), Snapshot: i.snapshot, Off: periodOf(p.c, i.b) == 0,
		Complete: !before(createdAt(i.b), floor.Stamp) && i.b.CreatedMs >= floor.TimeMs,
	}
	if a.Complete && before(i.at.Stamp, createdAt(i.b)) {
		a.At = &metapb.Moment{Stamp: createdAt(i.b), TimeMs: i.at.TimeMs}
	}
	return a, scanConfig(p.r, i.b.Id, func(name string, row *metapb.ConfigRow) {
		a.Documents = append(a.Documents, &metapb.Document{Name: name, Document: row.Document})
	})
}

// describe answers what buckets keep.
func (p history) describe(q *metapb.HistoryQuery) (*metapb.HistoryAnswer, error) {
	all, err := p.selected(q)
	if err != nil {
		return nil, err
	}
	a := &metapb.HistoryAnswer{KeepS: p.c.KeepS}
	for _, i := range all {
		d, err := p.describeBucket(i, q.NowMs)
		if err == nil && q.Bucket != "" {
			d.Snapshots, err = snapshotsOf(p.r, i.b.Id)
		}
		if err != nil {
			return nil, err
		}
		a.Buckets = append(a.Buckets, d)
	}
	return a, nil
}

func (p history) selected(q *metapb.HistoryQuery) (all []incarnation, err error) {
	if q.Bucket != "" {
		return p.named(q.Bucket)
	}
	seen := map[string]bool{}
	err = scanTable(p.r, []byte{tableHistories}, func(k, _ []byte) (bool, error) {
		b, h, err := p.bucketByID(k[1:], "")
		all, seen[string(k[1:])] = append(all, incarnation{b: b, h: h}), true
		return true, err
	})
	if err != nil || q.KeptOnly {
		return all, err
	}
	err = scanTable(p.r, []byte{tableBuckets}, func(_, v []byte) (bool, error) {
		b := new(metapb.BucketRow)
		err := decodeRow(v, b)
		if !seen[string(b.Id)] {
			all = append(all, incarnation{b: b, h: new(metapb.HistoryRow)})
		}
		return true, err
	})
	return all, err
}

func (p history) describeBucket(i incarnation, nowMs int64) (*metapb.BucketHistory, error) {
	d := &metapb.BucketHistory{
		Bucket: i.b, KeepS: periodOf(p.c, i.b), Floor: proto.CloneOf(floorOf(p.c, i.b, i.h)), Kept: new(metapb.UsageRow),
		DeletedMs: i.h.DeletedAt.GetTimeMs(), CutMs: i.h.CutMs,
	}
	d.Floor.TimeMs = oldestMs(i.b, d.Floor)
	end, err := p.trimEnd(i.b, i.h, nowMs-int64(d.KeepS)*msPerSecond, false)
	if err != nil {
		return nil, err
	}
	d.Due = i.deleted() && before(i.h.DeletedAt.Stamp, end)
	if _, err := load(p.r, []byte(keptUsageKey(i.b.Id)), d.Kept); err != nil {
		return nil, err
	}
	u := new(metapb.UsageRow)
	if _, err := load(p.r, []byte(bucketUsageKey(i.b.Id)), u); err != nil {
		return nil, err
	}
	d.Kept.SnapshotBytes = u.SnapshotBytes
	table := tableKey(tablePastOrder, i.b.Id)
	return d, scan(p.r, slices.Concat(table, i.h.Swept), prefixEnd(table), func(k, _ []byte) (bool, error) {
		place, row := k[len(table):], new(metapb.PastRow)
		_, err := load(p.r, pastKey(i.b.Id, string(place[versionLen+1:]), place[versionLen], place[:versionLen]), row)
		d.OldestMs, d.Due = row.TimeMs, before(place[:versionLen], end)
		return false, err
	})
}

// answerHistory answers the queries about the past.
func (v *view) answerHistory(q *metapb.Query, a *metapb.Answer) error {
	p, err := v.history()
	if err != nil {
		return err
	}
	switch q := q.Q.(type) {
	case *metapb.Query_History:
		r, err := p.describe(q.History)
		a.A = &metapb.Answer_History{History: r}
		return err
	case *metapb.Query_Moment:
		r, err := p.moment(q.Moment)
		a.A = &metapb.Answer_Moment{Moment: r}
		return err
	case *metapb.Query_RestorePlan:
		r, err := p.plan(q.RestorePlan)
		a.A = &metapb.Answer_RestorePlan{RestorePlan: r}
		return err
	case *metapb.Query_Diff:
		r, err := p.diff(q.Diff)
		a.A = &metapb.Answer_Diff{Diff: r}
		return err
	}
	r := new(metapb.RestoresAnswer)
	a.A = &metapb.Answer_Restores{Restores: r}
	return scanRestores(p.r, func(job *metapb.RestoreRow) { r.Jobs = append(r.Jobs, job) })
}
