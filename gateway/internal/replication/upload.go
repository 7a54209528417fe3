package replication

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"minikv/gateway/documents"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/s3client"
	"minikv/proto/metapb"
)

const (
	partsAtOnce = 4               // of one object
	abortWait   = 5 * time.Second // for the abort of a failed upload, also at shutdown
)

const (
	headerEncryption = "X-Amz-Server-Side-Encryption"
	headerClass      = "X-Amz-Storage-Class"
	headerLockMode   = "X-Amz-Object-Lock-Mode"
	headerLockUntil  = "X-Amz-Object-Lock-Retain-Until-Date"
	headerLockHold   = "X-Amz-Object-Lock-Legal-Hold"
)

// uploadHeaders are what a destination adds to the requests of an upload.
type uploadHeaders struct {
	all    http.Header // to each of them
	object http.Header // to PutObject and CreateMultipartUpload
	commit http.Header // to PutObject and CompleteMultipartUpload
}

// The features that an upload can do without. A checksum is named by its algorithm and type.
const (
	featureConditions = "conditions"
	featureEncryption = "encryption"
	featureClass      = "class "
	featureChecksum   = "checksum "
)

// upload is one version on its way.
type upload struct {
	*link
	key     string
	obj     *objects.Object
	rule    *documents.ReplicationRule
	extra   uploadHeaders
	parts   []*metapb.PartRow // none: it goes in one request
	dropped []string          // features that this attempt leaves out

	encrypted bool // the remote has confirmed that it is
}

// upload sends a version with its headers, tags, lock and checksum, in the parts that it has here.
// If the remote refuses an optional feature, it is sent again without that.
func (l *link) upload(ctx context.Context, key string, obj *objects.Object, rule *documents.ReplicationRule, extra uploadHeaders) (err error) {
	u := &upload{link: l, key: key, obj: obj, rule: rule, extra: extra}
	encrypted := obj.Row.Seal != nil && !l.remote.AllowUnencrypted
	if err := l.mayTravel(obj.Row); err != nil {
		return err
	}
	if encrypted && !l.encrypts.Load() {
		if err := u.checkEncryption(ctx); err != nil {
			return err
		}
	}
	if u.parts, err = partsOf(ctx, obj); err != nil {
		return err
	}
	for {
		if len(u.parts) > 0 {
			err = u.multipart(ctx)
		} else {
			err = u.put(ctx)
		}
		feature := u.suspect(err)
		if feature == "" {
			break
		}
		u.dropped = append(u.dropped, feature)
	}
	if err != nil {
		return err
	}
	if n := len(u.dropped); n > 0 {
		l.lacks.Store(u.dropped[n-1], true)
	}
	if l.state.sent(obj.Size); encrypted && !u.encrypted {
		l.state.omit(key, "the remote has stored it without encryption; accept that with minikv remote set --allow-unencrypted")
	}
	return nil
}

// checkEncryption refuses a remote that ignores the request to encrypt, before it gets any of the
// object's bytes. It sends one byte of its own in an upload that is never completed.
func (u *upload) checkEncryption(ctx context.Context) error {
	h := u.header(u.describeObject())
	h.Del(headerClass) // the remote may lack it
	id, err := u.createUpload(ctx, u.key, h)
	if err != nil {
		return err
	}
	query := url.Values{"uploadId": {id}, "partNumber": {"1"}}
	answer, _, err := u.do(ctx, s3client.Request{Method: http.MethodPut, Key: u.key, Query: query, Header: u.header(), Body: "0"})
	if err = cmp.Or(err, u.abortUpload(ctx, u.key, id, u.header())); err != nil {
		return err
	}
	if answer.Get(headerEncryption) == "" {
		return invalid("the remote would store it without encryption; accept that with minikv remote set --allow-unencrypted")
	}
	u.encrypts.Store(true)
	return nil
}

// mayTravel refuses to send an encrypted object where others could read it.
func (l *link) mayTravel(row *metapb.ObjectRow) error {
	if row.Seal != nil && !l.remote.AllowUnencrypted && !l.remote.private() {
		return errs.E("", errs.InvalidRequest, "an encrypted object is only sent over TLS: use an https endpoint, or minikv remote set --allow-unencrypted")
	}
	return nil
}

func partsOf(ctx context.Context, obj *objects.Object) ([]*metapb.PartRow, error) {
	if obj.Row.EtagParts == 0 && obj.Size <= object.PartBytesMax {
		return nil, nil
	}
	return allParts(ctx, obj)
}

func allParts(ctx context.Context, obj *objects.Object) (parts []*metapb.PartRow, err error) {
	for after, more := uint32(0), true; more; {
		page, err := obj.Parts(object.WithCaller(ctx, nil), after, pageSize)
		if errs.Is(err, errs.BlobMissing) {
			return nil, errGone
		}
		if err != nil {
			return nil, targetError{err}
		}
		if parts, more = append(parts, page.Parts...), page.More; more {
			after = parts[len(parts)-1].Number
		}
	}
	return parts, nil
}

// uses reports whether an attempt has a feature.
func (u *upload) uses(feature string) bool {
	_, lacks := u.lacks.Load(feature)
	return !lacks && !slices.Contains(u.dropped, feature)
}

func (u *upload) classFeature() string {
	return featureClass + u.obj.Row.GetAttributes().GetStorageClass()
}

func (u *upload) checksumFeature() string {
	c := objects.DigestChecksum(u.obj.Row.Checksum)
	return featureChecksum + c.Algorithm.String() + " " + c.Type.String() + " " + strconv.FormatBool(len(u.parts) > 0)
}

// suspect returns the feature that may have caused an error; "": none is left.
func (u *upload) suspect(err error) string {
	status, conditional := s3client.Status(err), u.extra.commit.Get("If-Match")+u.extra.commit.Get("If-None-Match") != ""
	switch {
	case status != http.StatusBadRequest && status != http.StatusNotImplemented:
	case s3client.Code(err) == "InvalidStorageClass":
		if u.uses(u.classFeature()) {
			return u.classFeature()
		}
	case !u.checksum().IsZero():
		return u.checksumFeature()
	case u.remote.AllowUnencrypted && u.obj.Row.Seal != nil && u.uses(featureEncryption):
		return featureEncryption
	case status == http.StatusNotImplemented && conditional && u.uses(featureConditions):
		return featureConditions
	}
	return ""
}

// checksum returns the object's checksum, if this attempt sends it.
func (u *upload) checksum() digest.Checksum {
	c := objects.DigestChecksum(u.obj.Row.Checksum)
	lacking := func(p *metapb.PartRow) bool { return partChecksum(p, c.Algorithm).IsZero() }
	if c.IsZero() || !u.uses(u.checksumFeature()) || len(u.parts) == 0 && c.Type == digest.Composite || slices.ContainsFunc(u.parts, lacking) {
		return digest.Checksum{}
	}
	return c
}

func partChecksum(p *metapb.PartRow, a digest.Algorithm) digest.Checksum {
	for _, c := range p.Checksums {
		if digest.Algorithm(c.Algorithm) == a {
			return objects.DigestChecksum(c)
		}
	}
	return digest.Checksum{}
}

// header returns the headers that all requests have, and more.
func (u *upload) header(more ...http.Header) http.Header {
	h := make(http.Header, 12)
	maps.Copy(h, u.extra.all)
	for _, m := range more {
		maps.Copy(h, m)
	}
	if !u.uses(featureConditions) {
		h.Del("If-Match")
		h.Del("If-None-Match")
	}
	return h
}

// describeObject returns the headers that say what the object is.
func (u *upload) describeObject() http.Header {
	row, h := u.obj.Row, make(http.Header, 8)
	m := objects.MetadataOf(row.Attributes)
	if !u.uses(u.classFeature()) {
		m.StorageClass = ""
	}
	m.StorageClass = cmp.Or(u.rule.StorageClass, m.StorageClass)
	m.SetHeader(h)
	if len(row.Tags) > 0 {
		tags := url.Values{}
		for _, t := range row.Tags {
			tags.Set(t.Name, t.Value)
		}
		h.Set("X-Amz-Tagging", strings.ReplaceAll(tags.Encode(), "+", "%20"))
	}
	if retained(row.Lock) {
		h.Set(headerLockMode, s3.LockModeName(row.Lock.Mode))
		h.Set(headerLockUntil, s3.FormatLockDate(row.Lock.UntilMs))
	}
	if row.Lock.GetHold() == object.HoldOn {
		h.Set(headerLockHold, s3.LockHoldName(object.HoldOn))
	}
	switch {
	case row.Seal == nil || !u.uses(featureEncryption):
	case row.Seal.Kind == object.SealedByMaster:
		if h.Set(headerEncryption, "aws:kms"); u.rule.KMSKey != "" {
			h.Set(headerEncryption+"-Aws-Kms-Key-Id", u.rule.KMSKey)
		}
	default:
		h.Set(headerEncryption, "AES256")
	}
	maps.Copy(h, u.extra.object)
	return h
}

// retained reports whether a retention period still runs.
func retained(l *metapb.Lock) bool { return l.GetMode() != 0 && l.UntilMs > time.Now().UnixMilli() }

func (u *upload) put(ctx context.Context) error {
	row, h := u.obj.Row, u.header(u.describeObject(), u.extra.commit)
	if row.EtagParts == 0 {
		u.setMD5(h, row.Etag)
	}
	if c := u.checksum(); !c.IsZero() {
		h.Set(c.Algorithm.Header(), c.String())
	}
	answer, err := u.sendRange(ctx, s3client.Request{Method: http.MethodPut, Key: u.key, Header: h}, 0, u.obj.Size)
	u.encrypted = answer.Get(headerEncryption) != ""
	return err
}

func (u *upload) setMD5(h http.Header, etag []byte) {
	if !object.HidesMD5(u.obj.Row.Seal) && len(etag) > 0 {
		h.Set("Content-Md5", base64.StdEncoding.EncodeToString(etag))
	}
}

// sendRange sends a request whose body is a range of the object.
func (u *upload) sendRange(ctx context.Context, q s3client.Request, off, n uint64) (h http.Header, err error) {
	if q.Size = int64(n); n > smallMax {
		q.Header.Set("Expect", "100-continue") // a refusal then costs no bandwidth, and is not lost in a reset
	}
	err = u.readRange(ctx, u.key, u.obj, off, n, func(body io.Reader) (err error) {
		q.Stream = body
		h, _, err = u.do(ctx, q)
		return err
	})
	return h, err
}

// readRange calls send with a range of an object, within the limits of the remote.
func (l *link) readRange(ctx context.Context, key string, obj *objects.Object, off, n uint64, send func(io.Reader) error) error {
	var err error
	if n <= smallMax {
		err = l.limits.pace.Wait(ctx, int64(n), nil)
	} else if leave, err := l.limits.enter(ctx); err == nil {
		defer leave()
	}
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return err
	}
	r, err := l.open(ctx, key, obj, off, n)
	if err != nil {
		return err
	}
	defer r.Close()
	if n <= smallMax {
		data := make([]byte, n)
		if _, err := io.ReadFull(r, data); err != nil {
			return fmt.Errorf("cannot read the object: %w", err)
		}
		r.Close()
		return send(bytes.NewReader(data))
	}
	body := &pacedBody{ctx: ctx, limits: l.limits, source: r}
	err = send(body)
	if cause := body.stop(); err != nil && cause != nil {
		err = fmt.Errorf("cannot read the object: %w", cause)
	}
	return err
}

func (u *upload) multipart(ctx context.Context) error {
	h, sum := u.header(u.describeObject()), u.checksum()
	if !sum.IsZero() {
		h.Set("X-Amz-Checksum-Algorithm", sum.Algorithm.String())
		h.Set(s3.HeaderChecksumType, sum.Type.String())
	}
	id, err := u.createUpload(ctx, u.key, h)
	if err != nil {
		return err
	}
	etags := make([]string, len(u.parts))
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(partsAtOnce)
	answers := make([]http.Header, len(u.parts))
	for i, p := range u.parts {
		group.Go(func() (err error) {
			h := u.header()
			if u.setMD5(h, p.Etag); !sum.IsZero() {
				h.Set(sum.Algorithm.Header(), partChecksum(p, sum.Algorithm).String())
			}
			query := url.Values{"uploadId": {id}, "partNumber": {strconv.Itoa(i + 1)}}
			answers[i], err = u.sendPart(running, s3client.Request{Method: http.MethodPut, Key: u.key, Query: query, Header: h}, p)
			etags[i] = answers[i].Get("Etag")
			return err
		})
	}
	if err = group.Wait(); err == nil {
		u.encrypted = answers[0].Get(headerEncryption) != ""
		err = u.complete(ctx, id, etags, sum)
	}
	if err != nil {
		_ = u.abortUpload(ctx, u.key, id, u.header()) // the first error is the one to report
	}
	return err
}

// partTries is how often a part is sent, so that one broken connection does not void a large
// upload.
const partTries = 3

func (u *upload) sendPart(ctx context.Context, q s3client.Request, p *metapb.PartRow) (http.Header, error) {
	for try := 1; ; try++ {
		h, err := u.sendRange(ctx, q, p.Offset, p.Size)
		if err == nil || try == partTries || !s3client.Temporary(err) || !s3client.Pause(ctx, try) {
			return h, err
		}
	}
}

func (u *upload) complete(ctx context.Context, id string, etags []string, sum digest.Checksum) error {
	body := s3.AppendRoot(nil, "CompleteMultipartUpload")
	for i, etag := range etags {
		body = s3.AppendElement(s3.AppendOpen(body, "Part"), "PartNumber", strconv.Itoa(i+1))
		if body = s3.AppendElement(body, "ETag", etag); !sum.IsZero() {
			body = s3.AppendElement(body, sum.Algorithm.Element(), partChecksum(u.parts[i], sum.Algorithm).String())
		}
		body = s3.AppendClose(body, "Part")
	}
	h := u.header(u.extra.commit)
	if sum.Type == digest.FullObject {
		h.Set(sum.Algorithm.Header(), sum.String())
		h.Set(s3.HeaderChecksumType, sum.Type.String())
	}
	ctx, cancel := context.WithTimeout(ctx, completeWait)
	defer cancel()
	var result struct {
		XMLName xml.Name `xml:"CompleteMultipartUploadResult"`
	}
	return u.get(ctx, s3client.Request{
		Method: http.MethodPost, Key: u.key, Query: url.Values{"uploadId": {id}}, Header: h, Body: string(s3.AppendClose(body, "CompleteMultipartUpload")),
	}, &result)
}

func (l *link) createUpload(ctx context.Context, key string, h http.Header) (id string, err error) {
	var result struct{ UploadId string }
	err = l.get(ctx, s3client.Request{Method: http.MethodPost, Key: key, Query: url.Values{"uploads": {""}}, Header: h}, &result)
	if err == nil && result.UploadId == "" {
		err = errors.New("the response to CreateMultipartUpload has no upload id")
	}
	return result.UploadId, err
}

func (l *link) abortUpload(ctx context.Context, key, id string, h http.Header) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortWait)
	defer cancel()
	_, _, err := l.do(ctx, s3client.Request{Method: http.MethodDelete, Key: key, Query: url.Values{"uploadId": {id}}, Header: h})
	return err
}
