package s3client

// This file leads a Listing from one page to the next. A marker that the client or the server
// misreads would leave out keys without any error, so markers are checked against the pages.

import (
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"net/url"
	"slices"
	"strings"
)

// These errors continue the sentence "the listing of BUCKET".
var (
	errNoProgress = errors.New("is truncated, but has no new continuation token")
	errRepeats    = errors.New("repeats a page instead of continuing")
)

type entryID struct {
	key, version   string
	marker, prefix bool
}

func idOf(e Entry) entryID { return entryID{e.Key, e.Version, e.Marker, e.Prefix} }

var seed = maphash.MakeSeed()

func hashOfQuery(q url.Values) uint64 { return maphash.String(seed, q.Encode()) }

// advance moves the listing past the page doc, and returns the entries and prefixes that are new.
// It changes nothing if it fails.
func (l *Listing) advance(doc *listDocument, entries, prefixes []Entry) ([]Entry, error) {
	if err := l.checkEcho(doc); err != nil {
		return nil, err
	}
	listed := slices.Concat(entries, prefixes)
	// Some servers begin a page with the marker's entry, or repeat a common prefix.
	page := slices.DeleteFunc(slices.Clone(listed), func(e Entry) bool { return l.previous[idOf(e)] })
	isRepeated := len(page) == 0 && len(listed) > 1
	isRestarted := len(page) > 0 && l.seen[maphash.Comparable(seed, idOf(page[0]))]
	if isRepeated || isRestarted {
		return nil, errRepeats
	}
	next := l.query
	if doc.isTruncated() {
		choices := l.nextQueries(doc, page)
		isNew := func(q url.Values) bool { return q.Encode() != l.query.Encode() && !l.seen[hashOfQuery(q)] }
		i := slices.IndexFunc(choices, isNew)
		if i < 0 {
			return nil, errNoProgress
		}
		next = choices[i]
	}
	l.seen[hashOfQuery(l.query)] = true
	l.query, l.done = next, !doc.isTruncated()
	if len(entries) > 0 {
		l.last = entries[len(entries)-1].Key
	}
	if len(page) > 0 && !l.done {
		l.remember(page[0], listed)
	}
	return page, nil
}

func (l *Listing) remember(first Entry, listed []Entry) {
	l.seen[maphash.Comparable(seed, idOf(first))] = true
	l.previous = make(map[entryID]bool, len(listed))
	for _, e := range listed {
		l.previous[idOf(e)] = true
	}
}

// isTruncated also believes the marker of a server that omits the element.
func (doc *listDocument) isTruncated() bool {
	if doc.IsTruncated != nil {
		return *doc.IsTruncated
	}
	return doc.NextContinuationToken != "" || doc.NextKeyMarker != ""
}

// spellings returns the keys that a marker can stand for, in order. Ceph declares URL encoding and
// encodes the keys, but not the markers.
func (doc *listDocument) spellings(marker string) []string {
	if marker == "" {
		return nil
	}
	decoded, err := doc.decodeKey(marker)
	if err != nil || decoded == marker {
		return []string{marker}
	}
	return []string{min(marker, decoded), max(marker, decoded)}
}

// checkEcho fails if the server reports that it has continued at another key than the requested.
func (l *Listing) checkEcho(doc *listDocument) error {
	sent := l.query.Get("key-marker")
	isSent := func(echo string) bool { return strings.HasPrefix(sent, echo) }
	if doc.KeyMarker == "" || sent == "" || slices.ContainsFunc(doc.spellings(doc.KeyMarker), isSent) {
		return nil
	}
	return fmt.Errorf("continues after %q instead of %q", doc.KeyMarker, sent)
}

// nextQueries returns the queries that can ask for the page after doc, the safest first. page has
// its new entries.
func (l *Listing) nextQueries(doc *listDocument, page []Entry) []url.Values {
	if l.query.Has("versions") {
		return l.nextVersionQueries(doc, page)
	}
	q := maps.Clone(l.query)
	switch last := lastOf(page); {
	case doc.NextContinuationToken != "":
		q.Set("continuation-token", doc.NextContinuationToken)
	case last.Key != "":
		q.Del("continuation-token")
		q.Set("start-after", last.Key)
	}
	return []url.Values{q}
}

func (l *Listing) nextVersionQueries(doc *listDocument, page []Entry) (queries []url.Values) {
	markers := doc.spellings(doc.NextKeyMarker)
	if len(page) == 0 { // No key confirms the marker. Its earlier spelling can skip nothing.
		for _, marker := range markers {
			if len(markers) == 1 || marker >= l.last {
				queries = append(queries, l.versionsAfter(marker, doc.NextVersionIdMarker))
			}
		}
		return queries
	}
	last := lastOf(page)
	lacksVersion := doc.NextVersionIdMarker == "" && last.Version != "" && last.Version != "null"
	for _, marker := range slices.Backward(markers) {
		if !lacksVersion && slices.ContainsFunc(page, func(e Entry) bool { return namesKey(marker, e.Key) }) {
			return []url.Values{l.versionsAfter(marker, doc.NextVersionIdMarker)}
		}
	}
	// The server's marker is not a position in the page, so the page's own end is used.
	return []url.Values{l.versionsAfter(last.Key, last.Version)}
}

// namesKey reports whether a marker stands for a key. MinIO appends its own state in brackets.
func namesKey(marker, key string) bool {
	rest, ok := strings.CutPrefix(marker, key)
	return ok && (rest == "" || strings.HasPrefix(rest, "[minio_cache:"))
}

// lastOf returns the entry or common prefix with which a page ends, or the zero Entry.
func lastOf(page []Entry) (last Entry) {
	for _, e := range page {
		if !e.Prefix || e.Key > last.Key {
			last = e
		}
	}
	return last
}

func (l *Listing) versionsAfter(key, version string) url.Values {
	q := maps.Clone(l.query)
	q.Set("key-marker", key)
	q.Del("version-id-marker")
	if version != "" {
		q.Set("version-id-marker", version)
	}
	return q
}
