package rest

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"
	"unicode/utf8"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// item describes an object in the response to a range. At most one of Value and ValueBase64 is
// set: Value for valid UTF-8, and ValueBase64 for other bytes. resultEncoder writes the same fields
// for a batch.
type item struct {
	Key         string  `json:"key"`
	Size        uint64  `json:"size"`
	ETag        string  `json:"etag"`
	Modified    string  `json:"modified"`
	Revision    string  `json:"revision"`
	Expires     string  `json:"expires,omitempty"`
	ContentType string  `json:"content_type,omitempty"`
	Value       *string `json:"value,omitempty"`
	ValueBase64 *string `json:"value_base64,omitempty"`
	Omitted     string  `json:"value_omitted,omitempty"` // the reason why the value is missing

	// Version, Latest and Deleted describe an object version that was requested, listed or created.
	Version string `json:"version,omitempty"`
	Latest  bool   `json:"latest,omitempty"`
	Deleted bool   `json:"deleted,omitempty"` // the version is a delete marker
}

// page is the JSON response to GET /range.
type page struct {
	Items      []item `json:"items"`
	Count      int    `json:"count"`
	Truncated  bool   `json:"truncated"`
	NextCursor string `json:"next_cursor,omitempty"`
}

// rangeRequest holds the parsed parameters of GET /range.
type rangeRequest struct {
	query  *metapb.ListObjectsQuery
	values bool
}

func rangeKeys(c *call) error {
	p, err := c.params(bucketParam, "start", "end", "prefix", "limit", "reverse", "include_values", "cursor", "versions")
	if err != nil {
		return err
	}
	if err := c.authenticate(); err != nil {
		return err
	}
	ask := c.ask(iam.ListBucket, "")
	versions, err := parseFlag(p, "versions")
	if versions {
		return c.rangeVersions(p)
	}
	if err != nil {
		return c.refuseParameters(ask, err)
	}
	req, err := parseRange(p)
	if err != nil {
		return c.refuseParameters(ask, err)
	}
	release, err := c.holdListing(req.query.Limit)
	if err != nil {
		return err
	}
	var reserved reservations
	defer reserved.release()
	reserved.add(release)
	req.query.WantInline = req.values
	leave := c.s.cfg.Store.Reading()
	defer leave()
	list, err := c.s.cfg.Store.List(c.ctx(), ask, req.query)
	if err != nil {
		return err
	}
	if req.values {
		values := uint64(0)
		for _, e := range list.Entries {
			if size := e.Row.GetSize(); size <= rangeValueMax {
				values += size
			}
		}
		free, err := c.s.responseMemory(c.ctx(), values, c.s.memory.rangeBytesMax)
		if err != nil {
			return err
		}
		reserved.add(free)
	}
	out, err := c.buildPage(list, req)
	if err != nil {
		return err
	}
	leave() // the values are in memory, and the client may be slow
	text, err := json.Marshal(out)
	if err != nil {
		return err
	}
	c.sendValues(append(text, '\n'), &reserved)
	return nil
}

// refuseParameters returns the error for a listing with invalid parameters. It authorizes the
// listing first, so that an unauthorized caller gets 403 instead of the details in invalid.
func (c *call) refuseParameters(ask objects.Ask, invalid error) error {
	if _, err := c.s.cfg.Store.Allow(c.ctx(), ask); err != nil {
		return err
	}
	return invalid
}

func parseRange(p map[string]string) (*rangeRequest, error) {
	q := &metapb.ListObjectsQuery{Prefix: p["prefix"], Start: p["start"], End: p["end"], Limit: rangeLimitDefault}
	req := &rangeRequest{query: q}
	for _, name := range []string{"prefix", "start", "end"} {
		if len(p[name]) > object.KeyBytesMax || !utf8.ValidString(p[name]) {
			return nil, badRequest("%s is longer than %d bytes or not UTF-8.", name, object.KeyBytesMax)
		}
	}
	if s, ok := p["limit"]; ok {
		n, err := strconv.ParseUint(s, 10, 31)
		if err != nil || n == 0 {
			return nil, badRequest("limit: %q is not allowed; allowed: 1 to %d.", s, rangeLimitMax)
		}
		q.Limit = uint32(min(n, rangeLimitMax))
	}
	var err error
	if q.Reverse, err = parseFlag(p, "reverse"); err != nil {
		return nil, err
	}
	if req.values, err = parseFlag(p, "include_values"); err != nil {
		return nil, err
	}
	if s := p["cursor"]; s != "" {
		return req, req.resume(s)
	}
	return req, nil
}

func parseFlag(p map[string]string, name string) (bool, error) {
	s, ok := p[name]
	if !ok {
		return false, nil
	}
	switch s {
	case "true", "1", "":
		return true, nil
	case "false", "0":
		return false, nil
	}
	return false, badRequest("%s: %q is not allowed; allowed: true or false.", name, s)
}

// A range cursor is the base64url encoding of one of these direction bytes, followed by the last
// key of the page. The next page begins after that key, whether or not the key still exists.
const (
	cursorForward = 'f'
	cursorReverse = 'r'
)

func cursorAfter(key string, reverse bool) string {
	kind := byte(cursorForward)
	if reverse {
		kind = cursorReverse
	}
	return base64.RawURLEncoding.EncodeToString(append([]byte{kind}, key...))
}

// resume narrows the query to the keys that come after the cursor in the direction of the listing.
func (r *rangeRequest) resume(cursor string) error {
	b, err := base64.RawURLEncoding.DecodeString(cursor)
	want := byte(cursorForward)
	if r.query.Reverse {
		want = cursorReverse
	}
	holdsKey := len(b) > 1 && len(b) <= 1+object.KeyBytesMax && utf8.Valid(b)
	if err != nil || !holdsKey || b[0] != want {
		return badRequest("The cursor does not belong to this range.")
	}
	key := string(b[1:])
	switch {
	case !r.query.Reverse:
		r.query.After = key
	case r.query.End == "" || key < r.query.End:
		r.query.End = key
	}
	return nil
}

// buildPage builds the response to GET /range. If values are included, it ends the page early so
// that they do not exceed rangeBytesMax, but it always includes the first item.
func (c *call) buildPage(list *objects.ListPage, req *rangeRequest) (*page, error) {
	out := &page{Items: make([]item, 0, len(list.Entries)), Truncated: list.Truncated}
	bytes := uint64(0)
	for _, e := range list.Entries {
		it := itemOf(e.Key, e.Row)
		if ms := e.Row.GetExpiresMs(); ms != 0 {
			it.Expires = isoTime(ms)
		}
		if req.values {
			if it.Size <= rangeValueMax && bytes+it.Size > c.s.memory.rangeBytesMax {
				out.Truncated = true
				break
			}
			if err := c.readValue(&it, list.Bucket, e); err != nil {
				return nil, err
			}
			if it.Omitted == "" {
				bytes += it.Size
				c.noteAccess(access{http.MethodGet, e.Key, "", http.StatusOK})
			}
		}
		out.Items = append(out.Items, it)
	}
	out.Count = len(out.Items)
	if out.Truncated && out.Count > 0 {
		out.NextCursor = cursorAfter(out.Items[out.Count-1].Key, req.query.Reverse)
	}
	return out, nil
}

// isoTime formats Unix milliseconds as S3's XML does: 2006-01-02T15:04:05.000Z.
func isoTime(ms int64) string { return string(s3.AppendTime(nil, ms)) }

func itemOf(key string, row *metapb.ObjectRow) item {
	return item{
		Key: key, Size: row.GetSize(), ETag: objects.RowETag(row).String(), Modified: isoTime(row.GetModifiedMs()),
		Revision: revisionOf(row), ContentType: row.GetAttributes().GetContentType(),
	}
}

// readValue reads an object's data into the item it. If the object is larger than rangeValueMax or
// the caller cannot access it, readValue sets it.Omitted instead.
func (c *call) readValue(it *item, bucket *metapb.BucketRow, e objects.ListEntry) error {
	value, omitted, err := c.valueOf(bucket, e, it.Version, rangeValueMax)
	switch {
	case err != nil:
		return err
	case omitted != "":
		it.Omitted = omitted
	case utf8.Valid(value):
		it.Value = new(string(value))
	default:
		it.ValueBase64 = new(base64.StdEncoding.EncodeToString(value))
	}
	return nil
}

// valueOf returns an object's data. If the object is larger than limit bytes or the caller cannot
// access it, valueOf returns the text for item.Omitted instead.
func (c *call) valueOf(bucket *metapb.BucketRow, e objects.ListEntry, version string, limit uint64) (value []byte, omitted string, err error) {
	size := e.Row.GetSize()
	if size > limit {
		return nil, "too large", nil
	}
	if size == 0 {
		return nil, "", nil
	}
	ask := c.ask(iam.GetObject, object.Key(e.Key))
	ask.Version = version
	body, err := c.s.cfg.Store.OpenRow(c.ctx(), ask, bucket, e)
	if reason := omissionReason(err); reason != "" {
		return nil, reason, nil
	}
	if err != nil {
		return nil, "", err
	}
	defer body.Close()
	value = make([]byte, size)
	if _, err := io.ReadFull(body, value); err != nil {
		return nil, "", err
	}
	return value, "", nil
}

// omissionReason returns the text for item.Omitted if err means that the caller cannot read this
// one object, for lack of permission or of its encryption key. The other objects of the response
// are still returned. For all other errors it returns "".
func omissionReason(err error) string {
	var key *s3.Error
	switch {
	case errs.Is(err, errs.AccessDenied):
		return "not allowed"
	case errs.Is(err, errs.InvalidRequest):
		return "encrypted with a customer-provided key (SSE-C)"
	case errors.As(err, &key) && key.Code == s3.CodeKMSDisabled:
		return "its key is disabled"
	case errors.As(err, &key) && key.Code == s3.CodeKMSNotFound, errs.Is(err, errs.Locked):
		return "its key is not available"
	}
	return ""
}
