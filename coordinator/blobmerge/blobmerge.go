// Package blobmerge merges the blob listings of a shard's replicas, in bounded memory. Create a
// [Merge] with [New], add one [Read] function for each volume, and call [Merge.Next].
//
// # Invariants
//
//   - L1: Each blob is returned once, with all volumes that list it. The order is that of the
//     listings, by hash and then by ID.
//   - L2: A page that cannot be read, is too long or is out of order is an error. It is never taken
//     for the end of a listing.
//   - L3: At most one page of each volume is in memory, however long the listings are.
package blobmerge

import (
	"bytes"
	"cmp"
	"context"

	"minikv/internal/errs"
	"minikv/internal/object"
)

// SourcesMax is the maximum number of listings in one Merge, which is the number of bits in
// Blob.From.
const SourcesMax = 64

// Read returns up to limit blobs of a volume's listing that follow the given blob. A shorter page
// marks the end of the listing.
type Read func(ctx context.Context, after object.BlobID, limit int) ([]object.BlobInfo, error)

// AsSlot translates the listing of the given slot of a group, so that its pieces have the IDs of
// their siblings in the slot as. The order does not change, because all pieces of a stripe have the
// same hash. A listing of replicated blobs is left as it is.
func AsSlot(as, slot int, read Read) Read {
	return func(ctx context.Context, after object.BlobID, limit int) ([]object.BlobInfo, error) {
		page, err := read(ctx, after.Sibling(slot), limit)
		for i := range page {
			page[i].ID = page[i].ID.Sibling(as)
		}
		return page, err
	}
}

// Blob is one element of the merged listing.
type Blob struct {
	ID     object.BlobID
	Length int64
	Epoch  uint64 // the highest cluster epoch in which a replica prepared the blob
	From   uint64 // bit i is set if the listing that was added as number i has the blob
}

// Merge iterates over several listings in order. It is not safe for concurrent use.
type Merge struct {
	limit int
	after object.BlobID // the listings begin after this blob
	all   []*list
}

type list struct {
	read Read
	page []object.BlobInfo
	last object.BlobID
	end  bool
}

// New returns a Merge without any listings. Each listing that is added begins after the given blob,
// and is read in pages of limit blobs.
func New(after object.BlobID, limit int) *Merge { return &Merge{limit: limit, after: after} }

// Add adds a listing and reads its first page. If that fails, the listing is not added.
func (m *Merge) Add(ctx context.Context, read Read) error {
	if len(m.all) == SourcesMax {
		return errs.E("lists.Add", errs.LimitExceeded, "more than %d lists", SourcesMax)
	}
	l := &list{read: read, last: m.after}
	if err := l.fill(ctx, m.limit); err != nil {
		return err
	}
	m.all = append(m.all, l)
	return nil
}

// Len returns the number of listings that were added.
func (m *Merge) Len() int { return len(m.all) }

// Next returns the next blob of the merged listing. ok is false at the end.
func (m *Merge) Next(ctx context.Context) (b Blob, ok bool, err error) {
	for _, l := range m.all {
		if len(l.page) == 0 {
			if err := l.fill(ctx, m.limit); err != nil {
				return Blob{}, false, err
			}
		}
		if len(l.page) > 0 && (!ok || compare(l.page[0].ID, b.ID) < 0) {
			b, ok = Blob{ID: l.page[0].ID, Length: l.page[0].Length}, true
		}
	}
	if !ok {
		return b, false, nil
	}
	for i, l := range m.all {
		if len(l.page) > 0 && l.page[0].ID == b.ID {
			b.Epoch = max(b.Epoch, l.page[0].Epochs.Cluster)
			b.From |= 1 << i
			l.page = l.page[1:]
		}
	}
	return b, true, nil
}

// compare orders blob IDs as listings do, by hash and then by ID.
func compare(a, b object.BlobID) int {
	return cmp.Or(cmp.Compare(a.Hash(), b.Hash()), bytes.Compare(a[:], b[:]))
}

// fill reads the next page, unless the list has ended.
func (l *list) fill(ctx context.Context, limit int) error {
	const op = "lists.Next"
	if l.end {
		return nil
	}
	page, err := l.read(ctx, l.last, limit)
	if err != nil {
		return errs.Wrap(op, err)
	}
	if len(page) > limit {
		return errs.E(op, errs.Other, "a page of %d blobs; %d were asked for", len(page), limit)
	}
	before := l.last
	for i := range page {
		if before != (object.BlobID{}) && compare(before, page[i].ID) >= 0 {
			return errs.E(op, errs.Other, "the list is not in order: %s comes after %s", page[i].ID, before)
		}
		before = page[i].ID
	}
	l.page, l.last = page, before
	l.end = len(page) < limit
	return nil
}
