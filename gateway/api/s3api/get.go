package s3api

import (
	"math"
	"net/http"
	"strconv"
	"strings"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/gateway/payload"
	"minikv/gateway/s3"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// objectRead holds the parsed parameters of a GetObject or HeadObject request, and the byte range
// and status chosen for the response.
type objectRead struct {
	c           *call
	conditions  s3.ReadConditions
	overrides   s3.Overrides
	part        uint32
	checksum    bool
	rangeText   string
	customerKey []byte // the SSE-C key, or nil

	// The following fields are set by checkAndSelectRange. off and n are the offset and length of the
	// bytes to send.
	off, n       uint64
	status       int
	contentRange string // empty unless the status is 206
	etag         digest.ETag
}

func (c *call) parseRead() (*objectRead, error) {
	r := &objectRead{c: c, rangeText: c.Get("Range")}
	var err error
	if r.conditions, err = s3.ParseReadConditions(c.Headers); err != nil {
		return nil, err
	}
	if r.overrides, err = s3.ParseOverrides(c.query, c.Account != iam.Anonymous); err != nil {
		return nil, err
	}
	if r.customerKey, err = c.customerKey(); err != nil {
		return nil, err
	}
	if r.part, err = s3.ParsePartNumber(c.query); err != nil {
		return nil, err
	}
	if r.checksum, err = s3.ChecksumMode(c.Headers); err != nil {
		return nil, err
	}
	if r.part > 0 && r.rangeText != "" {
		return nil, s3.NewError(s3.CodeInvalidRequest, "Cannot specify both Range header and partNumber query parameter")
	}
	return r, nil
}

func (r *objectRead) request(body bool) objects.GetRequest {
	req := objects.GetRequest{Version: r.c.version, PartNumber: r.part, WantBody: body, Customer: r.customerKey}
	if body {
		req.ReadOptions = payload.ReadOptions{Account: r.c.Account.ID(), Interrupt: r.c.InterruptResponse, Unsent: r.c.Unsent}
	}
	// The object's size is not known yet, so the range is only a hint of where reading will begin.
	if body && r.rangeText != "" {
		if span, partial, err := s3.ResolveRange(r.rangeText, math.MaxInt64); err == nil && partial {
			req.Offset, req.Length = span.Offset, span.Length
			if strings.HasPrefix(strings.TrimPrefix(r.rangeText, "bytes="), "-") {
				req.FromEnd, req.Offset = true, span.Length
			}
		}
	}
	return req
}

// checkAndSelectRange checks that obj exists, that the SSE-C key is right, and that the conditions
// hold, in this order. It then returns the offset and length of the bytes to send.
func (r *objectRead) checkAndSelectRange(obj *objects.Object) (off, n uint64, err error) {
	c := r.c
	if err := c.requireObject(obj.Row); err != nil {
		return 0, 0, err
	}
	if err := obj.Unlock(r.customerKey); err != nil {
		return 0, 0, err
	}
	r.etag = objects.RowETag(obj.Row)
	if err := r.conditions.Check(r.etag, obj.Row.ModifiedMs); err != nil {
		return 0, 0, r.withValidators(err, obj.Row)
	}
	err = r.selectRange(obj)
	return r.off, r.n, err
}

// selectRange determines the bytes to send from the partNumber parameter or the Range header.
func (r *objectRead) selectRange(obj *objects.Object) error {
	r.off, r.n = 0, obj.Size
	r.status, r.contentRange = http.StatusOK, ""
	if r.part > 0 {
		off, n, err := obj.PartRange(r.part)
		if err != nil {
			return s3.InvalidPartNumber(r.part, max(obj.Row.Parts, 1), obj.Size)
		}
		r.off, r.n = off, n
		if n > 0 {
			r.status, r.contentRange = http.StatusPartialContent, s3.Range{Offset: off, Length: n}.ContentRange(obj.Size)
		}
		return nil
	}
	if r.rangeText == "" || !r.ifRange(obj.Row) {
		return nil
	}
	span, partial, err := s3.ResolveRange(r.rangeText, obj.Size)
	if err != nil || !partial {
		return err
	}
	r.off, r.n = span.Offset, span.Length
	r.status, r.contentRange = http.StatusPartialContent, span.ContentRange(obj.Size)
	return nil
}

// ifRange reports whether the If-Range header, if any, allows the Range header to apply (RFC 9110,
// section 13.1.5).
func (r *objectRead) ifRange(row *metapb.ObjectRow) bool {
	v := r.c.Get("If-Range")
	if v == "" {
		return true
	}
	if e, ok := digest.ParseETag(v); ok {
		return e == r.etag
	}
	seconds, ok := s3.ParseHTTPTime(v)
	return ok && seconds == row.ModifiedMs/1000
}

// withValidators adds the validator and caching headers to a 304, so that the client can refresh
// its cached copy. It returns other errors unchanged.
func (r *objectRead) withValidators(err error, row *metapb.ObjectRow) error {
	e := s3.ErrorOf(err)
	if e.Status != http.StatusNotModified {
		return err
	}
	e.WithHeader("ETag", r.etag.Quoted()).WithHeader("Last-Modified", s3.FormatHTTPTime(row.ModifiedMs))
	if v := row.GetAttributes().GetCacheControl(); v != "" {
		e.WithHeader("Cache-Control", v)
	}
	if v := row.GetAttributes().GetExpires(); v != "" {
		e.WithHeader("Expires", v)
	}
	return e
}

// getObject implements GetObject. It parses the range and the conditions, has objects.Open
// authorize the request and find the object, and streams the selected bytes to the client.
func (c *call) getObject() error {
	r, err := c.parseRead()
	if err != nil {
		return err
	}
	obj, body, err := c.s.objects.Open(c.HTTP.Context(), c.ask(), r.request(true), r.checkAndSelectRange)
	if err != nil {
		return err
	}
	defer body.Close()
	r.setHeaders(obj)
	c.WriteHeader(r.status)
	if _, err := body.WriteTo(c); err != nil {
		return err // The headers have been sent, so Fail aborts the connection (F5).
	}
	return nil
}

func (c *call) headObject() error {
	r, err := c.parseRead()
	if err != nil {
		return err
	}
	obj, err := c.s.objects.Stat(c.HTTP.Context(), c.ask(), r.request(false))
	if err != nil {
		return err
	}
	if _, _, err := r.checkAndSelectRange(obj); err != nil {
		return err
	}
	r.setHeaders(obj)
	c.WriteHeader(r.status)
	return nil
}

// setHeaders sets the response headers that describe the object and the selected range.
func (r *objectRead) setHeaders(obj *objects.Object) {
	c, row := r.c, obj.Row
	h := c.Header()
	c.objectSize, c.objectSizeKnown = obj.Size, true
	m := obj.Metadata()
	m.SetHeader(h)
	r.overrides.Apply(h)
	c.Set("ETag", r.etag.Quoted())
	c.Set("Last-Modified", s3.FormatHTTPTime(row.ModifiedMs))
	c.setVersionHeader(obj.Bucket.Versioning, row)
	if c.version == "" {
		c.setExpirationHeader(obj.Expires(c.HTTP.Context(), c.key))
	}
	h["Accept-Ranges"] = acceptRanges
	c.SetUint("Content-Length", r.n)
	if r.contentRange != "" {
		c.Set("Content-Range", r.contentRange)
	}
	if n := len(row.Tags); n > 0 && c.mayRead(obj, iam.GetObjectTagging) {
		c.Set("x-amz-tagging-count", strconv.Itoa(n))
	}
	if status := c.Port.Replication.Header(c.HTTP.Context(), obj.Bucket, string(c.key), row); status != "" {
		c.Set("x-amz-replication-status", status)
	}
	c.setEncryptionHeaders(row.Seal)
	if row.Lock != nil {
		c.setLockHeaders(obj)
	}
	if r.part > 0 && row.Parts > 0 {
		c.SetUint("x-amz-mp-parts-count", uint64(row.Parts))
	}
	if r.checksum {
		r.setChecksumHeaders(obj)
	}
}

// mayRead reports whether the caller may also perform action on the object. It guards optional
// response headers. For example, a caller who may not read the tags does not receive the tag count.
func (c *call) mayRead(obj *objects.Object, action iam.Action) bool {
	ask := c.ask()
	ask.Action = action
	return obj.Allows(c.HTTP.Context(), ask)
}

var acceptRanges = []string{"bytes"}

// setChecksumHeaders sets the checksum headers for a read of the whole object, or of one part of an
// object with a COMPOSITE checksum. Other partial reads get none, because a client would mistake a
// part's checksum for the FULL_OBJECT checksum.
func (r *objectRead) setChecksumHeaders(obj *objects.Object) {
	whole := objects.DigestChecksum(obj.Row.Checksum)
	switch {
	case whole.IsZero():
	case r.part > 0 && obj.Part != nil && whole.Type == digest.Composite:
		part := pickChecksum(obj.Part.Checksums, whole.Algorithm)
		if part.IsZero() {
			return
		}
		r.c.Set(part.Algorithm.Header(), part.String())
		r.c.Set(s3.HeaderChecksumType, whole.Type.String())
	case r.n == obj.Size:
		s3.SetChecksumHeader(r.c.Header(), whole)
	}
}

func (c *call) getObjectAttributes() error {
	p, err := s3.ParseAttributes(c.Headers)
	if err != nil {
		return err
	}
	conditions, err := s3.ParseReadConditions(c.Headers)
	if err != nil {
		return err
	}
	customer, err := c.customerKey()
	if err != nil {
		return err
	}
	obj, err := c.stat()
	if err != nil {
		return err
	}
	if err := obj.Unlock(customer); err != nil {
		return err
	}
	etag := objects.RowETag(obj.Row)
	if err := conditions.Check(etag, obj.Row.ModifiedMs); err != nil {
		return err
	}
	a := s3.Attributes{Params: &p, ETag: etag, Size: obj.Size, Checksum: objects.DigestChecksum(obj.Row.Checksum), PartCount: obj.Row.Parts,
		StorageClass: obj.Row.GetAttributes().GetStorageClass()}
	if p.Parts && obj.Row.Parts > 0 && a.Checksum.Type == digest.Composite {
		if err := c.attributeParts(obj, &a); err != nil {
			return err
		}
	}
	c.Set("Last-Modified", s3.FormatHTTPTime(obj.Row.ModifiedMs))
	c.setVersionHeader(obj.Bucket.Versioning, obj.Row)
	c.SendXML(func(dst []byte) []byte { return s3.AppendAttributes(dst, &a) })
	return nil
}

func (c *call) attributeParts(obj *objects.Object, a *s3.Attributes) error {
	page, err := obj.PartsAfter(c.HTTP.Context(), a.Params.Marker, uint32(max(a.Params.MaxParts, 1)))
	if err != nil {
		return errs.Wrap("gateway.GetObjectAttributes", err)
	}
	a.Truncated = page.More && a.Params.MaxParts > 0 // As in listings, a page of size 0 is never truncated.
	for i, row := range page.Parts[:min(len(page.Parts), a.Params.MaxParts)] {
		position := a.Params.Marker + uint32(i) + 1 // the partNumber with which the part can be read
		a.Parts = append(a.Parts, s3.Part{Number: position, Size: row.Size, ETag: digest.ETagOf(row.Etag, 0),
			Checksum: pickChecksum(row.Checksums, a.Checksum.Algorithm)})
	}
	return nil
}
