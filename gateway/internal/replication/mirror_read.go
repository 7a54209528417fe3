package replication

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"minikv/gateway/iam"
	"minikv/gateway/objects"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/s3client"
	"minikv/proto/metapb"
)

// replica is an object of the remote, as HeadObject shows it.
type replica struct {
	version string // the id by which it was asked for; "": it is the current object
	header  http.Header
	size    uint64
	etag    string // without quotes
	mark    mark
}

func versionQuery(q url.Values, version string) url.Values {
	if version != "" {
		q.Set("versionId", version)
	}
	return q
}

// head looks at an object of the remote; nil: there is none.
func (m *mirror) head(ctx context.Context, key, version string) (*replica, error) {
	h, _, err := m.do(ctx, s3client.Request{
		Method: http.MethodHead, Key: key, Query: versionQuery(url.Values{}, version), Header: http.Header{"X-Amz-Checksum-Mode": {"ENABLED"}},
	})
	if s3client.Status(err) == http.StatusNotFound {
		return nil, nil
	}
	if err == nil && version == "" {
		err = m.checkName(ctx, key)
	}
	if err != nil {
		return nil, err
	}
	size, _ := strconv.ParseUint(h.Get("Content-Length"), 10, 64) // some servers send none for an empty object
	return &replica{
		version: version, header: h, size: size, etag: strings.Trim(h.Get("Etag"), `"`),
		mark: parseMark(h.Get(markHeader), m.remote.RemoteBucket, key),
	}, nil
}

// uncleanPath reports whether a key has an empty segment, "." or "..". Servers that store files may
// drop those, and so take it for another key.
func uncleanPath(key string) bool {
	key = "/" + key
	return strings.Contains(key, "//") || strings.Contains(key+"/", "/./") || strings.Contains(key+"/", "/../")
}

// checkName refuses a key for which the remote has answered, if it does not list that very key.
func (m *mirror) checkName(ctx context.Context, key string) error {
	if !uncleanPath(key) {
		return nil
	}
	entries, _, err := m.listPrefix(ctx, key, "", 2, nil) // with 1, it would stop at an empty page
	if err == nil && (len(entries) == 0 || entries[0].Key != key) {
		err = invalid(`the remote takes this key for another one; rename it so that it has no empty, "." or ".." segment`)
	}
	return err
}

// listed is an entry of a remote's listing.
type listed struct {
	Key, ETag, VersionId string
	Size                 uint64
}

// decodeKeys undoes the encoding of a listing, which not every server applies when it is asked to.
func decodeKeys(encoding string, entries []listed) (err error) {
	for i := range entries {
		e := &entries[i]
		if encoding == "url" {
			e.Key, err = url.QueryUnescape(e.Key)
		}
		if err != nil || !utf8.ValidString(e.Key) {
			return fmt.Errorf("the remote lists a key that is not valid: %q", e.Key)
		}
		e.ETag = strings.Trim(e.ETag, `"`)
	}
	return nil
}

// replicasOf finds the versions of the remote that are replicas of a version.
func (m *mirror) replicasOf(ctx context.Context, key string, version []byte, size uint64) (found []*replica, err error) {
	ids, err := m.versionsOf(ctx, key, size)
	if s3client.Status(err) == http.StatusNotImplemented {
		ids, err = []string{""}, nil
	}
	for _, id := range ids {
		there, err := m.head(ctx, key, id)
		if err != nil {
			return nil, err
		}
		if m.wrote(there) && there.mark.version == string(version) {
			found = append(found, there)
		}
	}
	return found, err
}

// versionsOf returns the ids of the versions of a key that have a size.
func (m *mirror) versionsOf(ctx context.Context, key string, size uint64) (ids []string, err error) {
	for query := (url.Values{"versions": {""}, "prefix": {key}, "encoding-type": {"url"}}); ; {
		var page struct {
			XMLName                                          xml.Name `xml:"ListVersionsResult"`
			EncodingType, NextKeyMarker, NextVersionIdMarker string
			IsTruncated                                      bool
			Version                                          []listed
		}
		if err := m.get(ctx, s3client.Request{Method: http.MethodGet, Query: query}, &page); err != nil {
			return nil, err
		}
		next := []listed{{Key: page.NextKeyMarker}}
		if err := cmp.Or(decodeKeys(page.EncodingType, page.Version), decodeKeys(page.EncodingType, next)); err != nil {
			return nil, err
		}
		for _, v := range page.Version {
			if v.Key == key && v.Size == size {
				ids = append(ids, v.VersionId)
			}
		}
		if !page.IsTruncated || next[0].Key != key || page.NextVersionIdMarker == query.Get("version-id-marker") {
			return ids, nil
		}
		query.Set("key-marker", key)
		query.Set("version-id-marker", page.NextVersionIdMarker)
	}
}

// list reads a page of the remote's objects that the rules may cover.
func (l *link) list(ctx context.Context, after string, limit int, h http.Header) (entries []listed, truncated bool, err error) {
	return l.listPrefix(ctx, l.rules.prefix(), after, limit, h)
}

func (l *link) listPrefix(ctx context.Context, prefix, after string, limit int, h http.Header) (entries []listed, truncated bool, err error) {
	query := url.Values{"list-type": {"2"}, "encoding-type": {"url"}, "max-keys": {strconv.Itoa(limit)}, "prefix": {prefix}}
	if after != "" {
		query.Set("start-after", after)
	}
	for {
		var page struct {
			XMLName                             xml.Name `xml:"ListBucketResult"`
			EncodingType, NextContinuationToken string
			IsTruncated                         bool
			Contents                            []listed
		}
		if err := l.get(ctx, s3client.Request{Method: http.MethodGet, Query: query, Header: h}, &page); err != nil {
			return nil, false, err
		}
		if len(page.Contents) > 0 || !page.IsTruncated || limit == 1 {
			return page.Contents, page.IsTruncated, decodeKeys(page.EncodingType, page.Contents)
		}
		if page.NextContinuationToken == query.Get("continuation-token") { // else the page had only delete markers
			return nil, false, errors.New("the remote's listing does not advance")
		}
		query.Set("continuation-token", page.NextContinuationToken)
	}
}

// page reads a page on each side, and covers the keys up to where the shorter one ends.
func (m *mirror) page(ctx context.Context, after string, quick bool) (keyPage, error) {
	here, err := m.objects.List(object.WithCaller(ctx, nil), m.ask(iam.ListBucket, ""), &metapb.ListObjectsQuery{
		Prefix: m.rules.prefix(), After: after, Limit: pageSize,
	})
	if err == nil && string(here.Bucket.Id) != string(m.bucket.Id) {
		err = errs.E("replication.page", errs.NoSuchBucket, "the bucket %s was deleted", m.bucket.Name)
	}
	if err != nil {
		return keyPage{}, err
	}
	there, truncated, err := m.list(ctx, after, pageSize, nil)
	if err != nil {
		return keyPage{}, err
	}
	p := keyPage{done: !here.Truncated && !truncated}
	if here.Truncated {
		p.last = here.Entries[len(here.Entries)-1].Key
	}
	if truncated && (p.last == "" || there[len(there)-1].Key < p.last) {
		p.last = there[len(there)-1].Key
	}
	if !p.done && p.last <= after {
		return keyPage{}, errors.New("the remote does not list its keys in order")
	}
	within := func(key string) bool { return key > after && (p.done || key <= p.last) && len(m.rules.forKey(key)) > 0 }
	extra := map[string]listed{}
	for _, e := range there {
		if within(e.Key) {
			extra[e.Key] = e
		}
	}
	for _, e := range here.Entries {
		twin, found := extra[e.Key]
		if delete(extra, e.Key); !within(e.Key) || m.rules.match(e.Key, e.Row) == nil {
			continue
		}
		if p.examined++; !quick || !found || twin.Size != e.Row.Size || twin.ETag != objects.RowETag(e.Row).String() {
			p.keys = append(p.keys, e.Key)
		}
	}
	for key := range extra {
		p.keys = append(p.keys, key)
	}
	p.examined += len(extra)
	slices.Sort(p.keys)
	return p, nil
}
