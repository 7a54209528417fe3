package rest

import (
	"encoding/base64"
	"net/http"
	"strings"
	"unicode/utf8"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// rangeVersions serves GET /range?versions=true. It lists object versions and delete markers,
// ordered by key and then from newest to oldest.
func (c *call) rangeVersions(p map[string]string) error {
	ask := c.ask(iam.ListBucketVersions, "")
	q, err := parseVersions(p)
	if err != nil {
		return c.refuseParameters(ask, err)
	}
	release, err := c.holdListing(q.Limit)
	if err != nil {
		return err
	}
	defer release()
	list, err := c.s.cfg.Store.ListVersions(c.ctx(), ask, q)
	if err != nil {
		return err
	}
	out := &page{Items: make([]item, len(list.Entries)), Count: len(list.Entries), Truncated: list.Truncated}
	for i, e := range list.Entries {
		it := itemOf(e.Key, e.Row)
		it.Version = object.VersionID(e.Row)
		it.Latest = e.Latest
		it.Deleted = e.Row.DeleteMarker
		if it.Deleted {
			it.ETag = ""
		}
		out.Items[i] = it
	}
	if out.Truncated && out.Count > 0 {
		last := list.Entries[out.Count-1]
		out.NextCursor = cursorAfterEntry(last)
	}
	return c.json(http.StatusOK, out)
}

func parseVersions(p map[string]string) (*metapb.ListVersionsQuery, error) {
	cursor := p["cursor"]
	delete(p, "cursor")
	req, err := parseRange(p)
	if err != nil {
		return nil, err
	}
	if req.query.Start != "" || req.query.End != "" || req.query.Reverse || req.values {
		return nil, badRequest("The versions parameter can only be combined with bucket, prefix, limit and cursor.")
	}
	q := &metapb.ListVersionsQuery{Prefix: req.query.Prefix, Limit: req.query.Limit}
	if marker, key, ok := parseMarkerCursor(cursor); ok {
		q.After, err = key, objects.SetVersionMarker(q, marker)
	} else if cursor != "" {
		q.After, q.AfterVersion, err = parseVersionCursor(cursor)
	}
	return q, err
}

// cursorVersion is the first byte of the cursor of a version listing. The last version and the last
// key of the page follow it.
const cursorVersion = 'v'

func cursorAfterVersion(key string, version []byte) string {
	return base64.RawURLEncoding.EncodeToString(append(append([]byte{cursorVersion}, version...), key...))
}

func parseVersionCursor(s string) (key string, version []byte, err error) {
	const head = 1 + object.VersionLen
	b, err := base64.RawURLEncoding.DecodeString(s)
	holdsKey := len(b) > head && len(b) <= head+object.KeyBytesMax && utf8.Valid(b[head:])
	if err != nil || !holdsKey || b[0] != cursorVersion {
		return "", nil, badRequest("The cursor does not belong to this range.")
	}
	return string(b[head:]), b[1:head], nil
}

// cursorMarker begins the cursor after a version that is still at the bucket's origin, and so has
// no lasting internal ID. Its objects.VersionMarker, a slash and its key follow.
const cursorMarker = "m"

func cursorAfterEntry(e *metapb.VersionEntry) string {
	if !object.AtOrigin(e.Row) {
		return cursorAfterVersion(e.Key, e.Row.Version)
	}
	return base64.RawURLEncoding.EncodeToString([]byte(cursorMarker + objects.VersionMarker(e.Row) + "/" + e.Key))
}

func parseMarkerCursor(s string) (marker, key string, ok bool) {
	b, err := base64.RawURLEncoding.DecodeString(s)
	rest, ok := strings.CutPrefix(string(b), cursorMarker)
	marker, key, _ = strings.Cut(rest, "/")
	_, badKey := object.ParseKey(key)
	return marker, key, ok && err == nil && badKey == nil && object.CheckVersionID(marker) == nil
}
