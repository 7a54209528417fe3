package origin

import (
	"context"
	"slices"
	"strings"
	"time"

	"minikv/internal/client/s3client"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// listEntry is an object or a common prefix in a listing of the origin.
type listEntry struct {
	Key          string
	Size         uint64
	ETag         string
	LastModified time.Time
	StorageClass string

	isPrefix bool
	row      *metapb.ObjectRow      // if nil, rowIn builds the row from the fields above
	versions []*metapb.VersionEntry // if nil, the key has only that row
}

// pageMax is the page size of listings. Every S3 server supports it.
const pageMax = 1000

// afterAll is appended to a prefix to get a position after all keys with that prefix. U+10FFFF is
// the highest code point, and is not a character.
const afterAll = "\U0010FFFF"

// cursor reads a listing of the origin page by page.
type cursor struct {
	*s3client.Listing
	src *server
}

func (s *server) cursor(prefix, delimiter, after string, limit int) cursor {
	return cursor{s.bucket.List(s3client.ListOptions{Prefix: prefix, Delimiter: delimiter, After: after, PageSize: limit}), s}
}

// next returns the next page: its keys and then its common prefixes, each in the origin's order.
// Only the last page can be empty. next may be called again after an error.
func (c cursor) next(ctx context.Context) ([]listEntry, error) {
	entries, err := c.Next(ctx)
	page := make([]listEntry, len(entries))
	for i, e := range entries {
		page[i] = listEntry{
			Key: e.Key, isPrefix: e.Prefix,
			Size: uint64(e.Size), ETag: e.ETag, LastModified: e.Modified, StorageClass: e.StorageClass,
		}
	}
	return page, c.src.convertError(ctx, "a listing", err)
}

func (s *server) page(ctx context.Context, want keyRange, after string, _ int) ([]listEntry, bool, error) {
	return s.list(ctx, want.prefix, want.delimiter, after)
}

// list returns a sorted page of the origin's entries that follow after. If more is true, further
// entries follow and the page is not empty. A listing that is not in byte order is an error,
// because it would hide keys.
func (s *server) list(ctx context.Context, prefix, delimiter, after string) (page []listEntry, more bool, err error) {
	if some, err := s.hasPrefix(ctx, prefix); !some {
		return nil, false, err
	}
	if rest, in := strings.CutPrefix(after, prefix); in && delimiter != "" && strings.Contains(rest, delimiter) {
		after = after[:len(prefix)+strings.Index(rest, delimiter)+len(delimiter)] + afterAll
	}
	c := s.cursor(prefix, delimiter, after, pageMax)
	last := map[bool]string{} // the last key and the last common prefix, indexed by isPrefix
	for n := 0; c.More() && len(page) == 0; n++ {
		all, err := c.next(ctx)
		if err == nil && n == 0 {
			err = s.beginsAfter(ctx, all, prefix, delimiter, after)
		}
		if err != nil {
			return nil, false, err
		}
		for _, f := range all {
			if f.Key <= last[f.isPrefix] {
				return nil, false, outOfOrder(f.Key, last[f.isPrefix])
			}
			last[f.isPrefix] = f.Key
			if f.Key > after {
				page = append(page, f)
			}
		}
	}
	slices.SortFunc(page, func(a, b listEntry) int { return strings.Compare(a.Key, b.Key) })
	return page, c.More(), nil
}

// beginsAfter checks the first page of a listing that should start after the key after. The page
// may repeat that key or its common prefix. Earlier keys are harmless only if the origin ignores
// start-after. Otherwise the origin sorts differently, and previous pages have missed those keys.
func (s *server) beginsAfter(ctx context.Context, page []listEntry, prefix, delimiter, after string) error {
	i := slices.IndexFunc(page, func(f listEntry) bool { return f.Key < after && !(f.isPrefix && strings.HasPrefix(after, f.Key)) })
	if i < 0 {
		return nil
	}
	first, err := s.cursor(prefix, delimiter, "", pageMax).next(ctx)
	if err == nil && !slices.EqualFunc(first, page, func(a, b listEntry) bool { return a.Key == b.Key }) {
		err = outOfOrder(page[i].Key, strings.TrimSuffix(after, afterAll))
	}
	return err
}

func outOfOrder(key, after string) error {
	return errs.E("origin.list", errs.Unavailable, "the origin lists %q after %q, which is not in byte order", key, after)
}
