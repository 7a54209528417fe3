package meta

import (
	"cmp"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// A bucket with an origin shows what that other store has, until gateways bring it here. What was
// removed here must not come back from there, so table g keeps the keys. A key is known here if it
// has an object or is in that table; of the others the origin decides.

func goneKey(bucket []byte, key string) []byte { return namedKey(tableGone, bucket, key) }

// markGone notes that the origin has no say any more in what a key is.
func (t *txn) markGone(b *metapb.BucketRow, key string) {
	if b.Origin != 0 {
		t.put(goneKey(b.Id, key), []byte{})
	}
}

// setOrigin is for a bucket that gets an origin, another one, or none any more. A versioned bucket
// may have delete markers from before, which table g does not have.
func (t *txn) setOrigin(b *metapb.BucketRow, has bool) error {
	if !has {
		b.Origin = 0
		if t.keepsHistory(b) { // its history begins
			if err := t.changeHistory(b, func(h *metapb.HistoryRow) { h.Floor = t.currentMoment() }); err != nil {
				return err
			}
		}
		return t.forgetGone(b.Id)
	}
	if err := checkNotPaired(b, "have an origin"); err != nil {
		return err
	}
	if b.Snapshots > 0 {
		return refuse(errs.InvalidBucketState, "a bucket with snapshots can have no origin")
	}
	if b.Origin == 0 {
		if some, err := t.hasPrefix(tableKey(tableStacks, b.Id)); err != nil {
			return err
		} else if some {
			return refuse(errs.InvalidBucketState, "objects of the bucket were deleted while it had versions; take one without delete markers")
		}
	}
	b.Origin = t.index
	return nil
}

// forgetGone takes all keys of a bucket out of table g. Nothing may be refused after it.
func (t *txn) forgetGone(bucket []byte) error {
	all := tableKey(tableGone, bucket)
	return t.b.DeleteRange(all, prefixEnd(all))
}

// originInfo is what the command says of an object that comes from the origin; nil: it
// comes from a client.
func (t *txn) originInfo() *metapb.Brought {
	if p := t.c.GetPutObject(); p != nil {
		return p.Brought
	}
	return t.c.GetCompleteUpload().GetBrought()
}

// checkOriginWrite refuses an object from the origin if the key is known here, or the bucket has
// another origin by now.
func (t *txn) checkOriginWrite(b *metapb.BucketRow, key string) error {
	from := t.originInfo()
	if from == nil {
		return nil
	}
	if b.Origin == 0 || b.Origin != from.Origin {
		return refuse(errs.SourceChanged, "the bucket has another origin, or none")
	}
	known, err := knownLocally(t, b, key)
	if known {
		return preconditionFailed(object.IfNoneMatch)
	}
	return err
}

// modifiedMs is the time of a new object.
func (t *txn) modifiedMs() int64 { return cmp.Or(t.originInfo().GetModifiedMs(), t.now()) }

func knownLocally(r getter, b *metapb.BucketRow, key string) (known bool, err error) {
	for _, at := range [][]byte{objectKey(b.Id, key), goneKey(b.Id, key)} {
		if _, known, err = r.Get(nil, at); known || err != nil {
			break
		}
	}
	return known, err
}

// listGone is what table g has of a page, rolled up as a listing is.
func listGone(s *kv.Newest, b *metapb.BucketRow, q *metapb.ListObjectsQuery) (*metapb.Gone, error) {
	if b.Origin == 0 {
		return nil, nil
	}
	lower, upper := listBounds(b.Id, q)
	if !belowBound(lower, upper) {
		return new(metapb.Gone), nil
	}
	lower[0], upper[0] = tableGone, tableGone // bounds end within a bucket, or with the next one
	it, err := s.Iter(lower, upper)
	if err != nil {
		return nil, err
	}
	p := newPage(int(min(q.Limit, listLimitMax)))
	err = p.forward(it, q.Prefix, q.Delimiter)
	err = cmp.Or(err, it.Close())
	g := &metapb.Gone{Truncated: p.truncated}
	for _, e := range p.entries() {
		g.Keys = append(g.Keys, e.Key)
	}
	return g, err
}
