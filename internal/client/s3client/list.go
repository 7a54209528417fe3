package s3client

import (
	"cmp"
	"context"
	"encoding/xml"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	smithytime "github.com/aws/smithy-go/time"
)

// Entry is an object, a version, a delete marker or a common prefix.
type Entry struct {
	Key          string
	Version      string // empty in a listing of current objects
	Size         int64
	ETag         string // without quotes
	Modified     time.Time
	StorageClass string
	Marker       bool // true for a delete marker
	Latest       bool // true for the newest entry of its key
	Prefix       bool // true if Key is a common prefix
}

// ListOptions select the entries of a listing.
type ListOptions struct {
	Prefix, Delimiter string
	// After restricts a listing of objects to the keys after it. Not every server honors it.
	After    string
	PageSize int // if 0, the server's default
	Header   http.Header
}

// Listing reads a listing page by page, and fails if a page does not continue the previous one.
// After an error, the next call requests the same page again.
type Listing struct {
	bucket *Bucket
	header http.Header
	query  url.Values // query for the next page
	last   string     // the key with which the previous page ended
	done   bool

	previous map[entryID]bool // the entries of the last page that had new ones
	seen     map[uint64]bool  // hashes of the query and the first entry of each page
}

// List lists the current objects.
func (b *Bucket) List(o ListOptions) *Listing {
	return b.listing(url.Values{"list-type": {"2"}}, o)
}

// Versions lists the versions and delete markers, grouped by key and newest first.
func (b *Bucket) Versions(o ListOptions) *Listing { return b.listing(url.Values{"versions": {""}}, o) }

func (b *Bucket) listing(q url.Values, o ListOptions) *Listing {
	q.Set("encoding-type", "url") // XML cannot represent every character of a key
	for name, value := range map[string]string{"prefix": o.Prefix, "delimiter": o.Delimiter, "start-after": o.After} {
		if value != "" {
			q.Set(name, value)
		}
	}
	if o.PageSize > 0 {
		q.Set("max-keys", strconv.Itoa(o.PageSize))
	}
	return &Listing{bucket: b, header: o.Header, query: q, seen: map[uint64]bool{}}
}

// More reports whether the listing has another page.
func (l *Listing) More() bool { return !l.done }

// listDocument is the XML of one page of a listing. The SDK's type is not used, because it
// separates versions from delete markers and so loses their order.
type listDocument struct {
	XMLName xml.Name

	EncodingType, KeyMarker, NextKeyMarker, NextVersionIdMarker, NextContinuationToken string

	IsTruncated *bool
	Items       []struct {
		XMLName                                                  xml.Name
		Key, Prefix, VersionId, ETag, LastModified, StorageClass string
		IsLatest                                                 *bool
		Size                                                     int64
	} `xml:",any"`
}

// Servers differ in the name of a listing's root element.
var (
	objectsRoot  = regexp.MustCompile(`^List(Bucket|Objects)(V2)?(Result|Response|Output)$`)
	versionsRoot = regexp.MustCompile(`^List(Bucket|Object)?Versions(Result|Response|Output)$`)
	listingRoot  = regexp.MustCompile(objectsRoot.String() + "|" + versionsRoot.String())
)

// Page reads the next page, which may be empty even if more pages follow. The page has the keys in
// the server's order, followed by the common prefixes. The error wraps ErrUnsupported if the server
// cannot list versions.
func (l *Listing) Page(ctx context.Context) ([]Entry, error) {
	doc, err := l.read(ctx)
	if err != nil {
		return nil, err
	}
	entries, prefixes, flagged, err := doc.entries(l.query.Get("prefix"))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrGarbled, err)
	}
	if l.query.Has("versions") {
		orderVersions(entries, flagged, l.last)
	}
	page, err := l.advance(doc, entries, prefixes)
	if err != nil {
		return nil, fmt.Errorf("%w: the listing of %s %w", ErrGarbled, l.bucket.Name, err)
	}
	return page, nil
}

func (l *Listing) read(ctx context.Context) (*listDocument, error) {
	q, doc := Request{Method: http.MethodGet, Query: l.query, Header: l.header}, new(listDocument)
	if !l.query.Has("versions") {
		return doc, l.bucket.readDocument(ctx, q, objectsRoot, "a listing", doc)
	}
	err := l.bucket.readDocument(ctx, q, listingRoot, "a listing", doc)
	switch {
	case unsupported(err):
		return nil, fmt.Errorf("%w: %w", ErrUnsupported, err)
	case err == nil && !versionsRoot.MatchString(doc.XMLName.Local): // Google sends a listing of its own.
		return nil, fmt.Errorf("cannot list the versions in %s: %w", l.bucket.Name, ErrUnsupported)
	}
	return doc, err
}

// emptyPagesMax limits the number of consecutive empty pages. A server sends such pages while it
// skips over delete markers.
const emptyPagesMax = 10000

// Next is like Page, but skips empty pages, so that only the last page can be empty.
func (l *Listing) Next(ctx context.Context) ([]Entry, error) {
	for range emptyPagesMax {
		if page, err := l.Page(ctx); err != nil || len(page) > 0 || l.done {
			return page, err
		}
	}
	return nil, fmt.Errorf("%w: the listing of %s has more than %d empty pages in a row", ErrGarbled, l.bucket.Name, emptyPagesMax)
}

// All yields the remaining entries, and ends after an error.
func (l *Listing) All(ctx context.Context) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		for l.More() {
			page, err := l.Next(ctx)
			if err != nil {
				yield(Entry{}, err)
				return
			}
			for _, e := range page {
				if !yield(e, nil) {
					return
				}
			}
		}
	}
}

// entries decodes a page. It drops entries that lack the requested prefix, which servers return if
// they normalize the prefix like a path. hasIsLatest is true if the server has sent IsLatest
// elements.
func (doc *listDocument) entries(prefix string) (entries, prefixes []Entry, hasIsLatest bool, err error) {
	for _, item := range doc.Items {
		kind := item.XMLName.Local
		if kind != "Contents" && kind != "Version" && kind != "DeleteMarker" && kind != "CommonPrefixes" {
			continue
		}
		// A listing of objects has only latest versions, and does not mark them.
		latest := kind == "Contents" || (item.IsLatest != nil && *item.IsLatest)
		e := Entry{
			Version: item.VersionId, Size: item.Size, ETag: PlainETag(item.ETag), StorageClass: item.StorageClass,
			Marker: kind == "DeleteMarker", Prefix: kind == "CommonPrefixes", Latest: latest,
		}
		if e.Key, err = doc.decodeKey(item.Key + item.Prefix); err != nil || !utf8.ValidString(e.Key) {
			return nil, nil, false, fmt.Errorf("the listing has a key that is not valid: %q", item.Key+item.Prefix)
		}
		if item.LastModified != "" {
			if e.Modified, err = smithytime.ParseDateTime(item.LastModified); err != nil {
				return nil, nil, false, err
			}
		}
		hasIsLatest = hasIsLatest || item.IsLatest != nil
		switch {
		case e.Key == "" || !strings.HasPrefix(e.Key, prefix):
		case e.Prefix:
			prefixes = append(prefixes, e)
		default:
			entries = append(entries, e)
		}
	}
	return entries, prefixes, hasIsLatest, nil
}

// decodeKey URL-decodes a key if the page declares that encoding. Not every server encodes keys
// when the request asks for it.
func (doc *listDocument) decodeKey(key string) (string, error) {
	if doc.EncodingType != "url" {
		return key, nil
	}
	return url.QueryUnescape(key)
}

// orderVersions groups the entries by key, with the newest entry of each key first. If the server
// sends no IsLatest elements, it also sets Latest. last is the key with which the previous page
// ended.
func orderVersions(all []Entry, hasIsLatest bool, last string) {
	switches := 0
	for i := 1; i < len(all); i++ {
		if all[i-1].Marker != all[i].Marker {
			switches++
		}
	}
	if switches == 1 { // some servers send all versions of a page, and then all delete markers
		slices.SortStableFunc(all, func(a, b Entry) int { return cmp.Or(strings.Compare(a.Key, b.Key), newestFirst(a, b)) })
	}
	for from, to := 0, 0; from < len(all); from = to {
		for to < len(all) && all[to].Key == all[from].Key {
			to++
		}
		switch group := all[from:to]; {
		case !hasIsLatest:
			group[0].Latest = group[0].Key != last
		case !group[0].Latest && slices.ContainsFunc(group, func(e Entry) bool { return e.Latest }):
			slices.SortStableFunc(group, newestFirst)
		}
	}
}

func newestFirst(a, b Entry) int {
	switch {
	case a.Latest == b.Latest:
		return b.Modified.Compare(a.Modified)
	case a.Latest:
		return -1
	}
	return 1
}

var bucketsRoot = regexp.MustCompile(`^List(AllMyBucketsResult|BucketsResponse)$`)

// Buckets returns the names of the buckets of the credentials' owner. It retries requests after
// temporary errors.
func (c *Client) Buckets(ctx context.Context) (names []string, err error) {
	service := &Bucket{Client: c, Around: c.Retrying}
	tokens := map[string]bool{}
	for q := (url.Values{}); ; {
		var page struct {
			ContinuationToken string
			Names             []string `xml:"Buckets>Bucket>Name"`
		}
		if err := service.readDocument(ctx, Request{Method: http.MethodGet, Query: q}, bucketsRoot, "a listing", &page); err != nil {
			return nil, err
		}
		names = append(names, page.Names...)
		if page.ContinuationToken == "" {
			return names, nil
		}
		if tokens[page.ContinuationToken] {
			return nil, fmt.Errorf("%w: the listing of buckets %w", ErrGarbled, errNoProgress)
		}
		tokens[page.ContinuationToken] = true
		q.Set("continuation-token", page.ContinuationToken)
	}
}
