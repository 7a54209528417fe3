package meta

import (
	"bytes"
	"cmp"
	"slices"

	"minikv/proto/metapb"
)

// Copies, versions and history rows share data. From levelRecovery on, the row that counts
// the references to a run, a body or inline bytes also lists the references from histories, which
// are called holds. The data is charged to the usage of one history, and only while it has no live
// reference (M10). Every change of a reference compares the charge before and after, so the order
// in which references are added and dropped does not matter.
//
// The data of a body is in the runs of its parts, which other bodies and objects may share. A body
// therefore passes its charge on: its parts reference their runs with the kind of reference that
// the body is charged to. Updating all parts can be too much work for one command, and then
// continues in later commands (M6); see countBody.

// refKind is the kind of row that holds a reference. The values are stored in metapb.Hold.
type refKind uint32

const (
	refLive     refKind = iota // a version, a part of an open upload, or a PastRow that is not Held
	refSpared                  // a PastRow that is kept only for a snapshot
	refKept                    // a PastRow within the soft delete period
	refReleased                // an unreleased part of a body that a history dropped
	refNone                    // no reference; never stored
)

// ref describes a reference to data. It also names the usage total that the data is charged to.
type ref struct {
	kind   refKind
	bucket string // ID of the history's bucket; empty if not recorded
}

var liveRef, noRef = ref{kind: refLive}, ref{kind: refNone}

func refOfHold(h *metapb.Hold) ref { return ref{refKind(h.GetKind()), string(h.GetBucketId())} }

// hold returns the stored form of a reference, which is nil for a live one.
func (r ref) hold(count uint64) *metapb.Hold {
	if r == liveRef {
		return nil
	}
	return &metapb.Hold{Kind: uint32(r.kind), BucketId: []byte(r.bucket), Count: count}
}

// pastRef returns the reference that a row of a bucket's history has to its data.
func pastRef(bucket []byte, row *metapb.PastRow) ref {
	switch {
	case !row.Held:
		return liveRef
	case row.Spared:
		return ref{refSpared, string(bucket)}
	}
	return ref{refKept, string(bucket)}
}

// holdsMax limits the holds in the row of data that is in the histories of many buckets. References
// from further buckets are counted without a bucket ID, and so only in the totals of the store.
const holdsMax = 64

// references points to the reference count and the holds in the row of a run, a body or inline
// bytes.
type references struct {
	total *uint64
	holds *[]*metapb.Hold
}

// charge returns the reference that the data is charged to. That is liveRef if any reference is
// live. Otherwise a snapshot takes precedence over a soft delete period, because trimming cannot
// free the data of a snapshot. Among buckets, the one that added a reference last is charged.
func (r references) charge() ref {
	held, charged := uint64(0), noRef
	for _, h := range *r.holds {
		held += h.Count
		takesPrecedence := refKind(h.Kind) < charged.kind
		laterBucket := refKind(h.Kind) == charged.kind && len(h.BucketId) > 0
		if takesPrecedence || laterBucket {
			charged = refOfHold(h)
		}
	}
	if held < *r.total {
		return liveRef
	}
	return charged
}

func (r references) index(of ref) int {
	return slices.IndexFunc(*r.holds, func(h *metapb.Hold) bool { return refOfHold(h) == of })
}

// change replaces the reference from with the reference to. Either can be noRef, to add or drop a
// reference.
func (r references) change(from, to ref) error {
	if from != noRef {
		*r.total--
	}
	if to != noRef {
		*r.total++
	}
	if from != noRef && from != liveRef {
		i := r.index(from)
		if i < 0 {
			i = r.index(ref{kind: from.kind})
		}
		if i < 0 {
			return invariantError("the history of bucket %x drops a reference that it does not hold", from.bucket)
		}
		if (*r.holds)[i].Count--; (*r.holds)[i].Count == 0 {
			*r.holds = slices.Delete(*r.holds, i, i+1)
		}
	}
	if to != noRef && to != liveRef {
		i, count := r.index(to), uint64(1)
		if i < 0 && len(*r.holds) >= holdsMax {
			to.bucket = ""
			i = r.index(to)
		}
		if i >= 0 {
			count += (*r.holds)[i].Count
			*r.holds = slices.Delete(*r.holds, i, i+1)
		}
		*r.holds = append(*r.holds, to.hold(count))
	}
	return nil
}

// changeAndCharge replaces a reference to data of the given size. If that changes which reference
// the data is charged to, it moves the size between the usage totals.
func (t *txn) changeAndCharge(r references, from, to ref, size uint64, inline bool) error {
	was := r.charge()
	if err := r.change(from, to); err != nil {
		return err
	}
	now := r.charge()
	if now == was {
		return nil
	}
	if now.kind == refKept && was.kind != refKept {
		t.charged.add(size, inline)
	}
	if err := t.charge(was, -int64(size), inline); err != nil {
		return err
	}
	return t.charge(now, int64(size), inline)
}

// charge adds bytes, which may be negative, to the usage totals that r stands for. The bucket of r
// may no longer exist, because the parts of a body can be counted in later commands.
func (t *txn) charge(r ref, bytes int64, inline bool) error {
	switch r.kind {
	case refKept:
		u, err := t.usage(keptUsageKey([]byte(r.bucket)), false)
		if u == nil {
			u = new(metapb.UsageRow)
		}
		if inline {
			t.sumKept(u, 0, 0, bytes)
		} else {
			t.sumKept(u, 0, bytes, 0)
		}
		return err
	case refSpared:
		b, err := t.bucketWithHistory([]byte(r.bucket))
		if err != nil || b == nil {
			t.stats.snapshotBytes += bytes
			return err
		}
		return t.countSpared(b, bytes)
	}
	return nil
}

// bucketWithHistory returns the row of the bucket with the given ID. It returns nil if the bucket
// is deleted or has no HistoryRow.
func (t *txn) bucketWithHistory(id []byte) (*metapb.BucketRow, error) {
	h, b := new(metapb.HistoryRow), new(metapb.BucketRow)
	if found, err := t.load(historyKey(id), h); err != nil || !found || h.Deleted != nil {
		return nil, err
	}
	_, err := t.load(bucketKey(h.Name), b)
	return b, err
}

// Limits of the slices whose references one command updates; see countBody. Only the limit of
// TrimHistory is large enough for every possible part.
const (
	countSlicesClient = 128
	countSlicesTrim   = slicesMax
)

// countSlicesMax limits the slices whose references a client's command updates. Tests lower it.
var countSlicesMax = countSlicesClient

// recountKey is the key of the row that stores where the recount of the PastRows continues; see
// startRecount.
var recountKey = []byte{tableUncounted}

func uncountedKey(body []byte) []byte { return tableKey(tableUncounted, body) }

// partRef returns the reference that the slices of a body's part have to their runs.
func partRef(body *metapb.BodyRow, number uint32) ref {
	if number < body.NextPart {
		return refOfHold(body.PartsNext)
	}
	return refOfHold(body.PartsHold)
}

// countBody updates the references from a body's parts to their runs, so that they match the
// reference that the body is charged to, and stores the body's row. If the command's limit of
// slices runs out, the body waits in tableUncounted for a later TrimHistory.
func (t *txn) countBody(id []byte, row *metapb.BodyRow) error {
	waited := row.NextPart > 0
	for {
		if row.NextPart == 0 {
			have := refOfHold(row.PartsHold)
			want := references{&row.References, &row.Holds}.charge()
			if want == noRef {
				want = ref{kind: refReleased}
			}
			releasedWhileLive := have == liveRef && row.References == 0
			if have == want || releasedWhileLive {
				break
			}
			row.PartsNext, row.NextPart = want.hold(0), 1
		}
		done, err := t.countParts(id, row)
		if err != nil {
			return err
		}
		if !done {
			break
		}
		row.PartsHold = row.PartsNext
		row.PartsNext, row.NextPart = nil, 0
	}
	t.setUncounted(id, waited, row.NextPart > 0)
	return t.store(bodyKey(id), row)
}

// setUncounted adds a body to tableUncounted or removes it, given whether the body was in the table
// and whether it is to be.
func (t *txn) setUncounted(body []byte, was, is bool) {
	switch {
	case is && !was:
		t.put(uncountedKey(body), []byte{})
		t.stats.uncounted++
	case was && !is:
		t.remove(uncountedKey(body))
		t.stats.uncounted--
	}
}

// countParts updates the references of a body's parts, beginning with row.NextPart, and reports
// whether it has reached the last part.
func (t *txn) countParts(id []byte, row *metapb.BodyRow) (done bool, err error) {
	if t.slicesLeft == 0 {
		return false, nil
	}
	from, to := refOfHold(row.PartsHold), refOfHold(row.PartsNext)
	done = true
	err = scan(t.b, partKey(id, row.NextPart), prefixEnd(tableKey(tableParts, id)), func(_, v []byte) (bool, error) {
		p := new(metapb.PartRow)
		if err := decodeRow(v, p); err != nil {
			return false, err
		}
		cost := max(1, len(p.Slices))
		if cost > t.slicesLeft {
			done = false
			t.slicesLeft = 0
			return false, nil
		}
		t.slicesLeft -= cost
		row.NextPart = p.Number + 1
		return true, t.changeSlices(p, from, to)
	})
	return done, err
}

// countBodies continues countBody for the bodies in tableUncounted, and reports whether any is
// still unfinished.
func (t *txn) countBodies() (more bool, err error) {
	if t.m.stats.Uncounted == 0 {
		return false, nil
	}
	err = scan(t.b, uncountedKey([]byte{0}), []byte{tableUncounted + 1}, func(k, _ []byte) (bool, error) {
		id, row := bytes.Clone(k[1:]), new(metapb.BodyRow)
		if found, err := t.load(bodyKey(id), row); err != nil || !found {
			return false, cmp.Or(err, invariantError("body %x waits to be counted and has no row", id))
		}
		err := t.countBody(id, row)
		more = row.NextPart > 0
		return !more, err
	})
	return more, err
}

// startRecount schedules the conversion of all PastRows to holds, when a store is raised to
// levelRecovery. Each PastRow keeps counting its own size until recount converts it, so the
// usage totals are consistent throughout.
func (t *txn) startRecount() {
	if t.m.stats.KeptRows > 0 || t.m.stats.SnapshotBytes > 0 {
		t.put(recountKey, []byte{tablePast})
		t.stats.uncounted++
	}
}

// recount converts up to limit further PastRows of an upgraded store to holds.
func (t *txn) recount(limit uint32) error {
	from, found, err := t.Get(nil, recountKey)
	if err != nil || !found {
		return err
	}
	var next []byte
	read := 0
	err = scan(t.b, from, []byte{tablePast + 1}, func(k, v []byte) (bool, error) {
		if limit == 0 || read > trimBytesMax {
			next = bytes.Clone(k)
			return false, nil
		}
		limit, read = limit-1, read+len(v)
		return true, t.recountRow(bytes.Clone(k), v)
	})
	t.put(recountKey, next)
	if next == nil {
		t.stats.uncounted--
	}
	return err
}

func (t *txn) recountRow(rowKey, value []byte) error {
	row := new(metapb.PastRow)
	if err := decodeRow(value, row); err != nil || row.Held {
		return err
	}
	key, _, err := cutEscaped(rowKey[1+bucketIDLen:])
	if err != nil {
		return err
	}
	b, _, err := t.history().bucketByID(rowKey[1:1+bucketIDLen], "")
	if err != nil {
		return err
	}
	if err := t.countPast(b, key, row, len(value), -1); err != nil {
		return err
	}
	row.Held, row.Last = true, false
	return t.putPast(b, key, rowKey, row, liveRef)
}
