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
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/s3client"
	"minikv/proto/metapb"
)

// objectInfo is what the origin says of an object.
type objectInfo struct {
	row    *metapb.ObjectRow // nil: there is none
	part   *metapb.PartRow   // that was asked for; nil: there is none
	header http.Header
}

// lookup reads what the origin says of a key, and of a part if number is not 0. Every row of an
// object at the origin comes from here or from a listing, and never describes another key's object.
func (s *source) lookup(ctx context.Context, key string, number uint32) (d objectInfo, err error) {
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
	case d.row != nil && !usual: // perhaps the maintenance page of a web server in front of the store
		if entry, err = s.listed(ctx, key); entry == nil {
			return objectInfo{}, err
		}
	}
	if err == nil && d.row != nil && hasTags(d.header) {
		if d.row.Tags, err = s.tags(ctx, key, d.header.Get("ETag")); isDenied(err) {
			err = nil // whatever depends on the tags asks again
		}
	}
	if err != nil {
		return objectInfo{}, err
	}
	return d, nil
}

// head asks the origin for a path.
func (s *source) head(ctx context.Context, key string, number uint32) (d objectInfo, err error) {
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

// contentRange reads "bytes 0-4/10"; false: there is none.
func contentRange(h http.Header) (first, last, size uint64, ok bool) {
	n, _ := fmt.Sscanf(h.Get("Content-Range"), "bytes %d-%d/%d", &first, &last, &size)
	return first, last, size, n == 3 && first <= last && last < size
}

// rowOfHeader makes the row that an object would have here.
func rowOfHeader(h http.Header, size int64) (*metapb.ObjectRow, error) {
	modified, err := http.ParseTime(h.Get("Last-Modified"))
	if err != nil || h.Get("Content-Length") == "" {
		return nil, errs.E("origin", errs.Unavailable, "the origin returned no size or modification time for an object: check that it is an S3 server")
	}
	row := newRow(h.Get("ETag"), uint64(size), modified)
	row.Seal = sealOf(h)
	if l, err := s3.ParseLockHeaders(h); err == nil && l != (s3.ObjectLock{}) { // else a copy asks for the lock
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

// classOf is the storage class that an object gets here: the origin's if objects can have it, else
// the standard one ("").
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
	if !ok { // of a store with tags of its own
		tag.Sum = md5.Sum([]byte(etag))
	}
	return &metapb.ObjectRow{
		Version: versionOf(etag), NullVersion: true, Size: size, Etag: tag.Sum[:], EtagParts: tag.Parts, Parts: tag.Parts, ModifiedMs: modified.UnixMilli(),
	}
}

func versionOf(etag string) []byte { return object.OriginVersion(s3client.PlainETag(etag)) }

// open reads n bytes from off on of the object that look has found, and verifies them if they are
// the whole object. errs.SourceChanged: the origin has another one by now.
func (s *source) open(ctx context.Context, key string, row *metapb.ObjectRow, off, n uint64) (io.ReadCloser, error) {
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

// get requests bytes of an object, and checks that the answer is for those bytes of that object.
func (s *source) get(ctx context.Context, key string, row *metapb.ObjectRow, off, n uint64) (*http.Response, error) {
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
