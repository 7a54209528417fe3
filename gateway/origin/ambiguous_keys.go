package origin

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"minikv/internal/errs"
	"minikv/internal/s3client"
	"minikv/proto/metapb"
)

// ambiguous reports whether a store, or a proxy in front of it, may take the path of a key for that
// of another object. They drop empty and dot segments, read a backslash as a slash, decode twice,
// read a plus as a space, cut parameters off at a semicolon, trim names, or normalize Unicode.
// MinIO reads the suffix __XLDIR__ as a slash. Policies are evaluated for the key as it is written,
// so such a key is requested only if the origin lists exactly that key.
func ambiguous(key string) bool {
	for segment := range strings.SplitSeq(key, "/") {
		if isUnsafeSegment(segment) || strings.HasSuffix(segment, "__XLDIR__") {
			return true
		}
	}
	return strings.ContainsAny(key, "%+;?#") || strings.ContainsFunc(key, func(r rune) bool { return r < ' ' || r >= unicode.MaxASCII })
}

// isUnsafeSegment reports whether a file system may not have this part of a path as the name of a
// folder.
func isUnsafeSegment(s string) bool {
	return s == "" || s[0] == ' ' || strings.TrimRight(s, ". ") != s || strings.Contains(s, `\`)
}

// hasPrefix reports false if a prefix has an odd folder and no key of the origin begins with it.
// A listing with such a prefix proves nothing: for "/private/", MinIO lists the folder private,
// and puts the slash before each key. So this lists the folder above, from just before the prefix.
func (s *source) hasPrefix(ctx context.Context, prefix string) (bool, error) {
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
	last, size := utf8.DecodeLastRuneInString(prefix)
	before := prefix[:len(prefix)-size]
	if '!' < last && last < utf8.RuneSelf {
		before += string(last-1) + afterAll
	}
	for c := s.cursor(prefix[:len(prefix)-len(rest)], "", before, probePage); c.More(); {
		page, err := c.next(ctx)
		if err != nil {
			return false, ignoreInvalidName(err)
		}
		if i := slices.IndexFunc(page, func(f listEntry) bool { return f.Key >= prefix }); i >= 0 {
			return strings.HasPrefix(page[i].Key, prefix), nil
		}
	}
	return false, nil
}

// probePage is the size of a page of which mostly only the first key is needed.
const probePage = 100

// listed returns the entry of exactly this key in the origin's listing, or nil.
func (s *source) listed(ctx context.Context, key string) (*listEntry, error) {
	if some, err := s.hasPrefix(ctx, key); !some {
		return nil, err
	}
	page, err := s.cursor(key, "", "", 1).next(ctx) // a key comes before all that begin with it
	for i := range page {
		if page[i].Key == key {
			return &page[i], nil
		}
	}
	return nil, ignoreInvalidName(err)
}

// ignoreInvalidName drops the error with which MinIO refuses to list what none of its keys can be.
func ignoreInvalidName(err error) error {
	if strings.HasPrefix(s3client.Code(err), "XMinioInvalid") {
		return nil
	}
	return err
}

// checkMatches refuses an answer to HEAD that does not describe the listed object. row is nil for
// 404.
func (f *listEntry) checkMatches(row *metapb.ObjectRow) error {
	if row != nil && row.Size == f.Size && (f.Size == 0 || bytes.Equal(row.Etag, newRow(f.ETag, f.Size, f.LastModified).Etag)) {
		return nil
	}
	return errs.E("origin", errs.Unavailable, "the origin lists the key %q, but does not answer its path with that object", f.Key)
}
