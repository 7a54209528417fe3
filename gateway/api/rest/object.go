package rest

import (
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/gateway/payload"
	"minikv/gateway/s3"
	"minikv/gateway/server/httpserver"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// putResponse is the JSON response to a PUT.
type putResponse struct {
	Key      string `json:"key"`
	ETag     string `json:"etag"`
	Size     uint64 `json:"size"`
	Modified string `json:"modified"`
	Revision string `json:"revision"`
	Expires  string `json:"expires,omitempty"`
	Version  string `json:"version,omitempty"`
}

func putObject(c *call) error {
	params, err := c.params(bucketParam, "ttl", ifRevisionParam)
	if err != nil {
		return err
	}
	var ttl time.Duration
	if text, given := params["ttl"]; given {
		if ttl, err = parseTTL(text); err != nil {
			return err
		}
	}
	permit, err := c.allow(iam.PutObject)
	if err != nil {
		return err
	}
	req, err := c.putRequest()
	if err != nil {
		return err
	}
	req.TTL = ttl
	req.Permit = permit
	res, err := c.s.cfg.Store.Put(c.ctx(), req)
	if err != nil {
		return err
	}
	etag := digest.ETagOf(res.Etag, res.EtagParts)
	c.w.Header()["ETag"] = []string{etag.Quoted()}
	c.w.Header()[object.RevisionHeader] = []string{revisionOf(res)}
	if object.HidesMD5(res.Seal) {
		c.setOpaqueETag(res.Checksum)
	}
	answer := putResponse{
		Key: string(c.key), ETag: etag.String(), Size: res.Size, Modified: isoTime(res.ModifiedMs),
		Revision: revisionOf(res), Version: c.setVersionHeader(res.Versioning, res),
	}
	if ttl > 0 {
		answer.Expires = isoTime(res.ModifiedMs + ttl.Milliseconds())
	}
	return c.json(http.StatusOK, answer)
}

// setOpaqueETag tells the client that the ETag is not the MD5 of the data, and gives it the
// object's checksum to verify instead.
func (c *call) setOpaqueETag(sum *metapb.Checksum) {
	c.w.Header()[object.OpaqueETagHeader] = []string{"true"}
	if whole := objects.DigestChecksum(sum); whole.Type == digest.FullObject {
		s3.SetChecksumHeader(c.w.Header(), whole)
	}
}

// putRequest builds a write request from the conditions, metadata and checksums in the request's
// headers.
func (c *call) putRequest() (req objects.PutRequest, err error) {
	h := c.HTTP.Header
	if len(h["Content-Range"]) > 0 {
		return req, newError(http.StatusNotImplemented, "NotImplemented", "Partial puts are not implemented.")
	}
	if c.size > object.PartBytesMax {
		return req, newError(http.StatusRequestEntityTooLarge, "EntityTooLarge", "A request can have at most 5 GiB; upload larger objects with an S3 multipart upload.")
	}
	conditions, err := c.writeConditions()
	if err != nil {
		return req, err
	}
	meta, err := s3.ParseMetadata(h)
	if err != nil {
		return req, err
	}
	meta.Redirect = "" // website redirects exist only in the S3 API
	sums, err := s3.ParseChecksums(putOperation, h)
	if err != nil {
		return req, err
	}
	body, err := c.putBody(&sums)
	if err != nil {
		return req, err
	}
	return objects.PutRequest{
		Body: body, Conditions: conditions, Attributes: objects.AttributesOf(&meta),
		Checksum: sums.Algorithm,
	}, nil
}

// putBody returns the body of a PUT, with a Check function that verifies Content-MD5 and the
// checksum header.
func (c *call) putBody(sums *s3.Checksums) (objects.Body, error) {
	if sums.Trailer != digest.None {
		return objects.Body{}, s3.NotImplementedHeader(s3.HeaderTrailer)
	}
	body := objects.Body{Reader: c.body, Size: c.size, Account: c.Account.ID(), Interrupt: c.body.interrupt}
	if !sums.Value.IsZero() {
		body.Want = []uint32{uint32(sums.Value.Algorithm)}
	}
	body.Check = func(d objects.Digests) error {
		if sums.HasMD5 && sums.MD5 != d.MD5 {
			return s3.NewError(s3.CodeBadDigest, "")
		}
		if !sums.Value.IsZero() && (len(d.Checksums) != 1 || string(d.Checksums[0].GetValue()) != string(sums.Value.Bytes())) {
			return s3.NewError(s3.CodeBadDigest, "")
		}
		return nil
	}
	return body, nil
}

// putOperation is the S3 operation PutObject, whose checksum rules s3.ParseChecksums applies to a
// REST PUT.
var putOperation = func() *s3.Operation {
	for i, op := range s3.Operations() {
		if op.Name == "PutObject" {
			return &s3.Operations()[i]
		}
	}
	return &s3.Operation{Name: "PutObject"}
}()

func getObject(c *call) error {
	version, err := c.version(bucketParam, versionParam)
	if err != nil {
		return err
	}
	if err := c.authenticate(); err != nil {
		return err
	}
	cond, err := s3.ParseReadConditions(c.HTTP.Header)
	if err != nil {
		return err
	}
	g := &getter{c: c, cond: &cond}
	ask := c.ask(iam.GetObject, c.key)
	ask.Version = version
	req := objects.GetRequest{Version: version, WantBody: c.HTTP.Method == http.MethodGet}
	if !req.WantBody {
		obj, err := c.s.cfg.Store.Stat(c.ctx(), ask, req)
		if err != nil {
			return err
		}
		if _, _, err = g.choose(obj); err != nil {
			return err
		}
		c.w.WriteHeader(g.setHeaders(obj))
		return nil
	}
	req.ReadOptions = payload.ReadOptions{Account: c.Account.ID(), Interrupt: c.w.interrupt}
	req.Unsent = func() int64 { return httpserver.Unsent(c.HTTP.Context()) }
	obj, body, err := c.s.cfg.Store.Open(c.ctx(), ask, req, g.choose)
	if err != nil {
		return err
	}
	defer body.Close()
	c.w.WriteHeader(g.setHeaders(obj))
	_, err = body.WriteTo(c.w)
	return err // an error here aborts the connection (R3)
}

// getter holds the state of a GET or HEAD between evaluating its conditions and range (choose) and
// setting its response headers.
type getter struct {
	c       *call
	cond    *s3.ReadConditions
	rng     s3.Range
	partial bool
}

// choose evaluates the request's conditions and then its Range header against obj, and returns the
// byte range to read.
func (g *getter) choose(obj *objects.Object) (off, n uint64, err error) {
	c := g.c
	switch named := c.query[versionParam] != ""; {
	case named && obj.Row == nil:
		return 0, 0, errs.E("rest.get", errs.NoSuchVersion, "")
	case named && obj.Row.DeleteMarker:
		return 0, 0, errs.E("rest.get", errs.DeleteMarker, "")
	case obj.Row == nil || obj.Row.DeleteMarker:
		return 0, 0, errs.E("rest.get", errs.NoSuchKey, "")
	}
	if err := obj.Unlock(nil); err != nil {
		return 0, 0, err
	}
	etag := objects.RowETag(obj.Row)
	h := c.w.Header()
	h["ETag"] = []string{etag.Quoted()} // a 304 response also needs ETag and Last-Modified
	h["Last-Modified"] = []string{s3.FormatHTTPTime(obj.Row.ModifiedMs)}
	h[object.RevisionHeader] = []string{revisionOf(obj.Row)}
	if err := g.cond.Check(etag, obj.Row.ModifiedMs); err != nil {
		return 0, 0, err
	}
	header := strings.Join(c.HTTP.Header["Range"], ",")
	if !ifRange(c.HTTP.Header["If-Range"], etag, h["Last-Modified"][0]) {
		header = ""
	}
	g.rng, g.partial, err = s3.ResolveRange(header, obj.Size)
	return g.rng.Offset, g.rng.Length, err
}

// ifRange reports whether the If-Range values allow the Range header to apply (RFC 9110, section
// 13.1.5). If there is a value, it must be exactly the object's ETag or modification date.
func ifRange(values []string, etag digest.ETag, modified string) bool {
	if len(values) == 0 {
		return true
	}
	e, ok := digest.ParseETag(values[0])
	sameETag := ok && e == etag
	return len(values) == 1 && (sameETag || values[0] == modified)
}

// setHeaders sets the response headers for obj and returns the HTTP status.
func (g *getter) setHeaders(obj *objects.Object) int {
	h := g.c.w.Header()
	meta := obj.Metadata()
	meta.Redirect = ""
	meta.SetHeader(h)
	if due := obj.Expires(g.c.ctx(), g.c.key); !due.At.IsZero() && g.c.query[versionParam] == "" {
		h[s3.HeaderExpiration] = []string{s3.Expiration(due.At.UnixMilli(), due.Rule)}
	}
	g.c.setVersionHeader(obj.Bucket.GetVersioning(), obj.Row)
	h["Accept-Ranges"] = []string{"bytes"}
	h["Content-Length"] = []string{strconv.FormatUint(g.rng.Length, 10)}
	// The sandbox keeps stored HTML from running scripts in the origin of this server.
	h["Content-Security-Policy"] = []string{"sandbox; default-src 'none'"}
	if g.partial {
		h["Content-Range"] = []string{g.rng.ContentRange(obj.Size)}
		return http.StatusPartialContent
	}
	if !object.HasMD5ETag(obj.Row) {
		g.c.setOpaqueETag(obj.Row.Checksum)
	}
	return http.StatusOK
}

func deleteObject(c *call) error {
	version, err := c.version(bucketParam, versionParam, ifRevisionParam)
	if err != nil {
		return err
	}
	permit, err := c.allow(iam.DeleteObject)
	if err != nil {
		return err
	}
	cond, err := c.writeConditions()
	if err != nil {
		return err
	}
	res, err := c.s.cfg.Store.Delete(c.ctx(), permit, []*metapb.DeleteKey{
		{Key: string(c.key), Version: version, Conditions: cond, Strict: cond != nil},
	})
	if err != nil {
		return err
	}
	if r := res.GetResults(); len(r) == 1 && r[0].Failed {
		return errs.E("rest.delete", errs.Kind(r[0].Kind), "%s", r[0].Message)
	} else if len(r) != 1 {
		return errors.New("one delete has one result")
	} else if len(r[0].Version) > 0 {
		c.setVersionHeader(metapb.Versioning_ENABLED, r[0])
	}
	c.w.WriteHeader(http.StatusNoContent)
	return nil
}

// versionParam is the query parameter that selects an object version in a versioned bucket.
const versionParam = "version"

// version returns the request's version parameter, or "" if the request is for the latest version.
// It refuses all parameters other than names.
func (c *call) version(names ...string) (string, error) {
	params, err := c.params(names...)
	if v, given := params[versionParam]; err == nil && given && v == "" {
		err = badRequest("The parameter %q is empty.", versionParam)
	}
	return params[versionParam], err
}

// setVersionHeader sets x-amz-version-id to the version that was read, written or deleted, and
// returns that version ID. In an unversioned bucket it only returns "".
func (c *call) setVersionHeader(v metapb.Versioning, version object.Versioned) string {
	if v == metapb.Versioning_UNVERSIONED {
		return ""
	}
	text := object.VersionID(version)
	c.w.Header()["x-amz-version-id"] = []string{text}
	return text
}

// writeConditions parses the If-Match and If-None-Match headers of a write, and its parameter
// if_revision. It returns nil if there are none.
func (c *call) writeConditions() (*metapb.Conditions, error) {
	h := c.HTTP.Header
	for _, name := range []string{"If-Modified-Since", "If-Unmodified-Since", "If-Range"} {
		if len(h[name]) > 0 { // an unsupported condition must not be ignored (R4)
			return nil, newError(http.StatusNotImplemented, "NotImplemented", name+" is not implemented for writes; use If-Match or If-None-Match.")
		}
	}
	if slices.Contains(h["If-None-Match"], "") { // It would hold for every object.
		return nil, badRequest("If-None-Match cannot be empty. Give an ETag or *, or leave the header out.")
	}
	r, err := s3.ParseReadConditions(h)
	cond := objects.ConditionsOf(&r)
	revision, given := c.query[ifRevisionParam]
	if err != nil || !given {
		return cond, err
	}
	if cond, err = withRevision(cond, revision); err != nil {
		return nil, err
	}
	return cond, c.checkRevisionLevel(cond)
}
