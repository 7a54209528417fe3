package origin

import (
	"bytes"
	"context"
	"crypto/md5"
	"fmt"
	"io"
	"net/http"
	"time"

	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/client/s3client"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// objectInfo is the origin's description of an object, from a HEAD request.
type objectInfo struct {
	row    *metapb.ObjectRow // nil if the object does not exist
	part   *metapb.PartRow   // the requested part, or nil if the origin reported none
	header http.Header
}

// find knows only the current object of a key, which it takes for the null version.
func (s *server) find(ctx context.Context, q *metapb.GetObjectQuery, a *metapb.GetObjectAnswer) error {
	if q.Version != "" && q.Version != object.NullVersion {
		return nil
	}
	d, err := s.lookup(ctx, q.Key, q.PartNumber)
	if d.row == nil {
		return err
	}
	a.Row, d.row.Owner = d.row, a.Bucket.Owner
	if d.part != nil {
		a.Parts = []*metapb.PartRow{d.part}
	}
	return nil
}

// lookup reads the metadata of a key from the origin, and that of a part if number is not 0. It
// never returns the object of a different key, even if the key's path is ambiguous. Every row for
// an object at the origin comes from lookup or from a listing.
func (s *server) lookup(ctx context.Context, key string, number uint32) (d objectInfo, err error) {
	var entry *listEntry
	if ambiguous(key) {
		if entry, err = s.listed(ctx, key); entry == nil {
			return objectInfo{}, err
		}
	}
	if d, err = s.head(ctx, key, number); err != nil {
		return objectInfo{}, err
	}
	switch _, usual := digest.ParseETag(d.header.Get("ETag")); {
	case entry != nil:
		err = entry.checkMatches(d.row)
	// An unusual ETag may belong to the maintenance page of a proxy, so confirm that the origin lists
	// the key.
	case d.row != nil && !usual:
		if entry, err = s.listed(ctx, key); entry == nil {
			return objectInfo{}, err
		}
	}
	if err == nil && d.row != nil && hasTags(d.header) {
		if d.row.Tags, err = s.tags(ctx, key, d.header.Get("ETag")); isDenied(err) {
			err = nil // operations that need the tags request them again and fail then
		}
	}
	if err != nil {
		return objectInfo{}, err
	}
	return d, nil
}

// head sends a HEAD request for a key, or for one of its parts. Unlike lookup, it does not guard
// against ambiguous keys.
func (s *server) head(ctx context.Context, key string, number uint32) (d objectInfo, err error) {
	a, err := s.bucket.Stat(ctx, key, "", int(number))
	switch {
	case err != nil:
		return d, s.convertError(ctx, http.MethodHead, err)
	case a == nil:
		return d, s.checkBucketExists(ctx)
	}
	d.header = a.Header
	if d.row, err = rowOfHeader(a.Header, a.Size); err != nil {
		return d, err
	}
	first, last, size, partial := contentRange(a.Header)
	if partial {
		d.row.Size = size
	}
	if partial && d.row.Parts > 0 {
		d.part = &metapb.PartRow{Number: number, Offset: first, Size: last + 1 - first, Completed: true}
	}
	return d, nil
}

// contentRange parses a Content-Range header such as "bytes 0-4/10". ok is false if it is missing
// or invalid.
func contentRange(h http.Header) (first, last, size uint64, ok bool) {
	n, _ := fmt.Sscanf(h.Get("Content-Range"), "bytes %d-%d/%d", &first, &last, &size)
	return first, last, size, n == 3 && first <= last && last < size
}

// rowOfHeader builds an object row from the headers of the origin's response.
func rowOfHeader(h http.Header, size int64) (*metapb.ObjectRow, error) {
	modified, err := http.ParseTime(h.Get("Last-Modified"))
	if err != nil || h.Get("Content-Length") == "" {
		return nil, errs.E("origin", errs.Unavailable, "the origin returned no size or modification time for an object: check that it is an S3 server")
	}
	row := newRow(h.Get("ETag"), uint64(size), modified)
	row.Seal = sealOf(h)
	// If the lock headers are missing or invalid, a copy requests the lock separately.
	if l, err := s3.ParseLockHeaders(h); err == nil && l != (s3.ObjectLock{}) {
		row.Lock = &metapb.Lock{Mode: l.Mode, UntilMs: l.UntilMS, Hold: l.Hold}
	}
	class := classOf(h.Get("X-Amz-Storage-Class"))
	h = h.Clone()
	h.Set("X-Amz-Storage-Class", class)
	m, err := s3.ParseMetadata(h)
	if err != nil {
		return nil, errs.WrapKind("origin", errs.Unavailable, err)
	}
	row.Attributes = objects.AttributesOf(&m)
	for _, a := range digest.All() {
		if v := h.Get(a.Header()); v != "" {
			if sum, err := digest.Parse(a, v); err == nil {
				row.Checksum = objects.ProtoChecksum(sum)
				break
			}
		}
	}
	return row, nil
}

// classOf returns the local storage class for an object with the given class at the origin. It
// returns "", the standard class, if that class is not supported here.
func classOf(class string) string {
	if class == "" || class == "STANDARD" {
		return ""
	}
	m, err := s3.ParseMetadata(http.Header{"X-Amz-Storage-Class": {class}})
	if err != nil {
		return ""
	}
	return m.StorageClass
}

func newRow(etag string, size uint64, modified time.Time) *metapb.ObjectRow {
	etag = `"` + s3client.PlainETag(etag) + `"`
	tag, ok := digest.ParseETag(etag)
	if !ok { // the origin has its own ETag format, so derive an MD5 from the text
		tag.Sum = md5.Sum([]byte(etag))
	}
	return &metapb.ObjectRow{
		Version: versionOf(etag), NullVersion: true, Size: size, ModifiedMs: modified.UnixMilli(),
		Etag: tag.Sum[:], EtagParts: tag.Parts, Parts: tag.Parts,
	}
}

func versionOf(etag string) []byte { return object.OriginVersion(s3client.PlainETag(etag)) }

// open returns a reader for n bytes at offset off of the object that row describes. If that is the
// whole object, the reader verifies its checksum. open returns errs.SourceChanged if the object has
// since been replaced or deleted at the origin.
func (s *server) open(ctx context.Context, key string, row *metapb.ObjectRow, off, n uint64) (io.ReadCloser, error) {
	a, err := s.get(ctx, key, row, off, n)
	if err != nil {
		return nil, err
	}
	b := &originBody{ReadCloser: a.Body, ctx: ctx, left: n, src: s, key: key, row: row}
	if off == 0 && n == row.Size {
		b.chooseChecksum(a.Header)
	}
	return b, nil
}

// get requests a range of an object, and checks that the response has exactly that range of the
// version in row.
func (s *server) get(ctx context.Context, key string, row *metapb.ObjectRow, off, n uint64) (*http.Response, error) {
	const op = "origin.open"
	h := http.Header{}
	if off != 0 || n != row.Size {
		h["Range"] = []string{fmt.Sprintf("bytes=%d-%d", off, off+n-1)}
	}
	a, err := s.do(ctx, http.MethodGet, key, h)
	if err != nil {
		return nil, err
	}
	if a == nil {
		return nil, errs.E(op, errs.SourceChanged, "the object was deleted at the origin")
	}
	if !bytes.Equal(versionOf(a.Header.Get("ETag")), row.Version) {
		a.Body.Close()
		return nil, errs.E(op, errs.SourceChanged, "the object at the origin has changed")
	}
	if first, _, _, _ := contentRange(a.Header); a.ContentLength != int64(n) || first != off {
		a.Body.Close()
		return nil, errs.E(op, errs.Unavailable, "the origin returned %d bytes at offset %d instead of %d at offset %d", a.ContentLength, first, n, off)
	}
	return a, nil
}

// Open implements objects.Origin.
func (s *Store) Open(ctx context.Context, b *metapb.BucketRow, key string, row *metapb.ObjectRow, off, n uint64) (io.ReadCloser, error) {
	src, err := s.source(ctx, b)
	if err != nil {
		return nil, err
	}
	return src.open(ctx, key, row, off, n)
}
