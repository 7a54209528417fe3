package origin

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"minikv/internal/client/s3client"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// ambiguous reports whether the origin, or a proxy in front of it, might resolve the key's URL path
// to a different object. Servers may drop empty and dot segments, read a backslash as a slash,
// decode twice, read a plus as a space, cut off parameters at a semicolon, trim names, or normalize
// Unicode. MinIO reads the suffix __XLDIR__ as a slash. Policies are evaluated for the key as
// written, so an ambiguous key is requested only if the origin lists exactly that key.
func ambiguous(key string) bool {
	for segment := range strings.SplitSeq(key, "/") {
		if isUnsafeSegment(segment) || strings.HasSuffix(segment, "__XLDIR__") {
			return true
		}
	}
	return strings.ContainsAny(key, "%+;?#") || strings.ContainsFunc(key, func(r rune) bool { return r < ' ' || r >= unicode.MaxASCII })
}

// isUnsafeSegment reports whether a path segment might not be a valid directory name at an origin
// that stores objects as files.
func isUnsafeSegment(s string) bool {
	return s == "" || s[0] == ' ' || strings.TrimRight(s, ". ") != s || strings.Contains(s, `\`)
}

// hasPrefix returns false if prefix has an unsafe segment and no key at the origin begins with it.
// Otherwise it returns true. Listing such a prefix directly proves nothing: for "/private/", MinIO
// lists the directory private and prepends the slash to each key. hasPrefix therefore lists the
// enclosing safe prefix, starting just before prefix.
func (s *server) hasPrefix(ctx context.Context, prefix string) (bool, error) {
	rest := prefix
	for {
		segment, below, isFolder := strings.Cut(rest, "/")
		if !isFolder && segment != "." && segment != ".." && !strings.Contains(segment, `\`) {
			return true, nil
		}
		if isUnsafeSegment(segment) {
			break
		}
		rest = below
	}
	key, err := s.firstKey(ctx, prefix[:len(prefix)-len(rest)], prefix)
	return key != "", err
}

// firstKey returns the first key that begins with prefix in a listing of folder, or "".
func (s *server) firstKey(ctx context.Context, folder, prefix string) (string, error) {
	last, size := utf8.DecodeLastRuneInString(prefix)
	before := prefix[:len(prefix)-size]
	if '!' < last && last < utf8.RuneSelf {
		before += string(last-1) + afterAll
	}
	for c := s.cursor(folder, "", before, probePage); c.More(); {
		page, err := c.next(ctx)
		if err != nil {
			return "", ignoreInvalidName(err)
		}
		if i := slices.IndexFunc(page, func(f listEntry) bool { return f.Key >= prefix }); i >= 0 {
			if !strings.HasPrefix(page[i].Key, prefix) {
				break
			}
			return page[i].Key, nil
		}
	}
	return "", nil
}

// probePage is the page size for listings of which usually only the first key is needed.
const probePage = 100

// listed returns the entry of exactly this key in the origin's listing, or nil.
func (s *server) listed(ctx context.Context, key string) (*listEntry, error) {
	if some, err := s.hasPrefix(ctx, key); !some {
		return nil, err
	}
	page, err := s.cursor(key, "", "", 1).next(ctx) // a key sorts before all longer keys that begin with it
	for i := range page {
		if page[i].Key == key {
			return &page[i], nil
		}
	}
	return nil, ignoreInvalidName(err)
}

// ignoreInvalidName returns nil for the error with which MinIO rejects a prefix that cannot be a
// valid object name there. It returns other errors unchanged.
func ignoreInvalidName(err error) error {
	if strings.HasPrefix(s3client.Code(err), "XMinioInvalid") {
		return nil
	}
	return err
}

// checkMatches returns an error unless row, which comes from a HEAD response, describes the listed
// object. row is nil if the response was 404.
func (f *listEntry) checkMatches(row *metapb.ObjectRow) error {
	if row != nil && row.Size == f.Size && (f.Size == 0 || bytes.Equal(row.Etag, newRow(f.ETag, f.Size, f.LastModified).Etag)) {
		return nil
	}
	return errs.E("origin", errs.Unavailable, "the origin lists the key %q, but does not answer its path with that object", f.Key)
}
