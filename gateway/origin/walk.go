package origin

import (
	"bytes"
	"context"
	"slices"

	"minikv/proto/metapb"
)

// eachUncopied calls f for each key that is still only at the origin, until f returns false. It
// follows the origin's continuation tokens and looks up each key locally, so it misses no key even
// if the origin's listing is not sorted. try retries the reads of each page. The result has a Loss
// if an object was replaced at the origin after it was copied.
func (s *Store) eachUncopied(ctx context.Context, b *metapb.BucketRow, try retryFunc, f func(listEntry) bool) (lost []Loss, err error) {
	src, err := s.server(ctx, b)
	if err != nil {
		return nil, err
	}
	for c := src.cursor("", "", "", pageMax); c.More(); {
		var page []listEntry
		var known map[string]*metapb.ObjectRow
		if err = try(func() (err error) { page, err = c.next(ctx); return err }); err == nil && len(page) > 0 {
			err = try(func() (err error) { known, err = s.knownKeys(ctx, b, page); return err })
		}
		if err != nil {
			return nil, err
		}
		for _, there := range page {
			row, isKnown := known[there.Key]
			if !isKnown && !f(there) {
				return lost, nil
			}
			if lost == nil && row != nil && there.replaces(row) {
				lost = []Loss{lossOf(LostChanges, there.Key, "the object was replaced at the origin after it was copied")}
			}
		}
	}
	return lost, nil
}

// replaces reports whether the origin's object was replaced after the local row was copied from it.
// A copy keeps the origin's modification time, in whole seconds. A row with a fractional second was
// written by a local client, and always takes precedence.
func (f *listEntry) replaces(row *metapb.ObjectRow) bool {
	there := newRow(f.ETag, f.Size, f.LastModified)
	switch seconds := f.LastModified.Unix(); {
	case row.ModifiedMs%1000 != 0 || seconds < row.ModifiedMs/1000:
		return false
	case seconds == row.ModifiedMs/1000: // compare sizes, because a copy can have a different ETag
		return row.Size != there.Size
	}
	return !bytes.Equal(row.Etag, there.Etag)
}

// knownKeys returns the keys of an origin's page that are known locally. Each maps to its row, or
// to nil if it was deleted.
func (s *Store) knownKeys(ctx context.Context, b *metapb.BucketRow, page []listEntry) (map[string]*metapb.ObjectRow, error) {
	keys := make([]string, len(page))
	for i := range page {
		keys[i] = page[i].Key
	}
	slices.Sort(keys)
	known := make(map[string]*metapb.ObjectRow, len(keys))
	for len(keys) > 0 {
		local, err := s.objectLister(b, &metapb.ListObjectsQuery{Bucket: b.Name, Start: keys[0]}, 0).readLocal(ctx, "", len(page))
		if err != nil {
			return nil, err
		}
		for _, key := range local.gone.GetKeys() {
			if _, wanted := slices.BinarySearch(keys, key); wanted {
				known[key] = nil
			}
		}
		for _, e := range local.entries {
			if _, wanted := slices.BinarySearch(keys, e.Key); wanted {
				if known[e.Key], err = decodeRow(e); err != nil {
					return nil, err
				}
			}
		}
		end := local.completeUpTo((*metapb.ListEntry).GetKey, "")
		keys = slices.DeleteFunc(keys, func(key string) bool { return end == "" || key <= end })
	}
	return known, nil
}
