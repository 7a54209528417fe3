package softdelete

import (
	"slices"

	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// resolveKeys drops the leading slashes of the keys in a request, if its bucket does. Prefixes
// count as keys, because the commands name a single object by a prefix too.
//
// A request can also concern deleted buckets of the same name. If one of those kept leading
// slashes, the keys stay literal, so that a purge never erases another key than the named one.
func (u undo) resolveKeys(request any) error {
	bucket, keys := keysOf(request)
	hasSlash := slices.ContainsFunc(keys, func(key *string) bool { return object.HasLeadingSlash(*key) })
	if bucket == "" || !hasSlash {
		return nil
	}
	h, err := metaquery.AllHistories(u.ctx, u.meta.Read, &metapb.HistoryQuery{Bucket: bucket, NowMs: u.now.UnixMilli()})
	if errs.Is(err, errs.NoSuchBucket) {
		return nil // the operation reports that, if the caller may know it
	}
	if err != nil {
		return err
	}
	if slices.ContainsFunc(h.Buckets, func(b *metapb.BucketHistory) bool { return !b.Bucket.DropsSlashes }) {
		return nil
	}
	for _, key := range keys {
		*key = object.DropLeadingSlashes(*key)
	}
	return nil
}

// keysOf returns the bucket of a request, and its fields that hold a key or a prefix.
func keysOf(request any) (bucket string, keys []*string) {
	switch q := request.(type) {
	case *ops.RestoreRequest:
		return q.Bucket, append(elementsOf(q.Keys, q.Prefixes), &q.Prefix)
	case *ops.UndoMarkRequest:
		return q.Bucket, elementsOf(q.Keys, q.Prefixes)
	case *ops.UndoPurgeRequest:
		return q.Bucket, []*string{&q.Prefix}
	case *ops.DeletedRequest:
		return q.Bucket, []*string{&q.Prefix}
	case *ops.DiffRequest:
		return q.Bucket, []*string{&q.Prefix}
	case *ops.ChangeGroupsRequest:
		return q.Bucket, []*string{&q.Prefix}
	}
	return "", nil
}

func elementsOf(lists ...[]string) (all []*string) {
	for _, list := range lists {
		for i := range list {
			all = append(all, &list[i])
		}
	}
	return all
}
