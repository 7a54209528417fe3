package rest

import (
	"errors"
	"net/http"
	"strconv"
	"strings"

	"minikv/gateway/door"
	"minikv/gateway/iam"
	"minikv/gateway/objects"
	"minikv/gateway/payload"
	"minikv/gateway/s3"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// putResponse is the answer to a put.
type putResponse struct {
	Key      string `json:"key"`
	ETag     string `json:"etag"`
	Size     uint64 `json:"size"`
	Modified string `json:"modified"`
	Expires  string `json:"expires,omitempty"`
	Version  string `json:"version,omitempty"`
}

func putObject(c *call) error {
	params, err := c.params("ttl")
	if err != nil {
		return err
	}
	ttl, err := parseTTL(params)
	if err != nil {
		return err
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
	answer := putResponse{
		Key: string(c.key), ETag: etag.String(), Size: res.Size, Modified: isoTime(res.ModifiedMs),
		Version: c.setVersionHeader(res.Versioning, res.Version, res.NullVersion),
	}
	if ttl > 0 {
		answer.Expires = isoTime(res.ModifiedMs + ttl.Milliseconds())
	}
	return c.json(http.StatusOK, answer)
}

// putRequest reads what the headers say of the object.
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
	meta.Redirect = "" // of websites, which are S3's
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

// putBody checks Content-MD5 and a checksum header against the body.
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

// putOperation tells s3.ParseChecksums what the headers are about.
var putOperation = func() *s3.Operation {
	for i, op := range s3.Operations() {
		if op.Name == "PutObject" {
			return &s3.Operations()[i]
		}
	}
	return &s3.Operation{Name: "PutObject"}
}()

func getObject(c *call) error {
	version, err := c.version()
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
	req.Unsent = func() int64 { return door.Unsent(c.HTTP.Context()) }
	obj, body, err := c.s.cfg.Store.Open(c.ctx(), ask, req, g.choose)
	if err != nil {
		return err
	}
	defer body.Close()
	c.w.WriteHeader(g.setHeaders(obj))
	_, err = body.WriteTo(c.w)
	return err // breaks the connection (R3)
}

// getter is a read of an object: it looks at the object's row and then answers its headers.
type getter struct {
	c       *call
	cond    *s3.ReadConditions
	rng     s3.Range
	partial bool
}

// choose evaluates conditions, then the range.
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
	h["ETag"] = []string{etag.Quoted()} // 304 has these too
	h["Last-Modified"] = []string{s3.FormatHTTPTime(obj.Row.ModifiedMs)}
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

// ifRange says whether a Range header counts (RFC 9110, section 13.1.5): the tag or date must be
// exactly the object's.
func ifRange(values []string, etag digest.ETag, modified string) bool {
	if len(values) == 0 {
		return true
	}
	e, ok := digest.ParseETag(values[0])
	return len(values) == 1 && (ok && e == etag || values[0] == modified)
}

// setHeaders sets the headers and gives the status.
func (g *getter) setHeaders(obj *objects.Object) int {
	h := g.c.w.Header()
	meta := obj.Metadata()
	meta.Redirect = ""
	meta.SetHeader(h)
	if due := obj.Expires(g.c.ctx(), g.c.key); !due.At.IsZero() && g.c.query[versionParam] == "" {
		h[s3.HeaderExpiration] = []string{s3.Expiration(due.At.UnixMilli(), due.Rule)}
	}
	g.c.setVersionHeader(obj.Bucket.GetVersioning(), obj.Row.Version, obj.Row.NullVersion)
	h["Accept-Ranges"] = []string{"bytes"}
	h["Content-Length"] = []string{strconv.FormatUint(g.rng.Length, 10)}
	// What users store must not run as a page of this origin.
	h["Content-Security-Policy"] = []string{"sandbox; default-src 'none'"}
	if !g.partial {
		return http.StatusOK
	}
	h["Content-Range"] = []string{g.rng.ContentRange(obj.Size)}
	return http.StatusPartialContent
}

func deleteObject(c *call) error {
	version, err := c.version()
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
		c.setVersionHeader(metapb.Versioning_ENABLED, r[0].Version, r[0].NullVersion)
	}
	c.w.WriteHeader(http.StatusNoContent)
	return nil
}

// versionParam names a version of a key, in buckets that keep them.
const versionParam = "version"

// version reads that parameter; "": the newest is meant.
func (c *call) version() (string, error) {
	params, err := c.params(versionParam)
	if v, given := params[versionParam]; err == nil && given && v == "" {
		err = badRequest("The parameter %q is empty.", versionParam)
	}
	return params[versionParam], err
}

// setVersionHeader tells which version was read, written or removed; "" in a bucket without
// versions.
func (c *call) setVersionHeader(v metapb.Versioning, version []byte, null bool) string {
	if v == metapb.Versioning_UNVERSIONED {
		return ""
	}
	text := object.VersionText(version, null)
	c.w.Header()["x-amz-version-id"] = []string{text}
	return text
}

// writeConditions reads If-Match and If-None-Match of a write. nil: none.
func (c *call) writeConditions() (*metapb.Conditions, error) {
	h := c.HTTP.Header
	for _, name := range []string{"If-Modified-Since", "If-Unmodified-Since", "If-Range"} {
		if len(h[name]) > 0 { // R4
			return nil, newError(http.StatusNotImplemented, "NotImplemented", name+" is not implemented for writes; use If-Match or If-None-Match.")
		}
	}
	r, err := s3.ParseReadConditions(h)
	return objects.ConditionsOf(&r), err
}
