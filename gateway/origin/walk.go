package origin

import (
	"bytes"
	"context"
	"slices"

	"minikv/proto/metapb"
)

// eachUncopied calls f with the keys that are still at the origin, until it says no. It follows the
// origin's continuation tokens and looks each key up here, so it misses none, whatever the order of
// the origin's list. Each page is read by try. It returns a loss if it saw a copy that is outdated.
func (s *Store) eachUncopied(ctx context.Context, b *metapb.BucketRow, try retryFunc, f func(listEntry) bool) (lost []Loss, err error) {
	src, err := s.source(ctx, b)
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

// replaces reports whether the object at the origin is a newer one than its copy here. A copy has
// the origin's time, in whole seconds. What a client has written here counts anyway.
func (f *listEntry) replaces(row *metapb.ObjectRow) bool {
	there := newRow(f.ETag, f.Size, f.LastModified)
	switch seconds := f.LastModified.Unix(); {
	case row.ModifiedMs%1000 != 0 || seconds < row.ModifiedMs/1000:
		return false
	case seconds == row.ModifiedMs/1000: // the copy may have another ETag than its original
		return row.Size != there.Size
	}
	return !bytes.Equal(row.Etag, there.Etag)
}

// knownKeys returns those keys of a page that are known here: with their rows, or with nil if they
// were deleted.
func (s *Store) knownKeys(ctx context.Context, b *metapb.BucketRow, page []listEntry) (map[string]*metapb.ObjectRow, error) {
	keys := make([]string, len(page))
	for i := range page {
		keys[i] = page[i].Key
	}
	slices.Sort(keys)
	known := make(map[string]*metapb.ObjectRow, len(keys))
	for len(keys) > 0 {
		local, err := s.objectLister(b, &metapb.ListObjectsQuery{Bucket: b.Name, Start: keys[0]}, 0).readLocal(ctx, "", pageMax)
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
