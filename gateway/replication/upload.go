package replication

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"minikv/gateway/bucketconfig"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/client/s3client"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

const (
	headerEncryption = "X-Amz-Server-Side-Encryption"
	headerClass      = "X-Amz-Storage-Class"
	headerLockMode   = "X-Amz-Object-Lock-Mode"
	headerLockUntil  = "X-Amz-Object-Lock-Retain-Until-Date"
	headerLockHold   = "X-Amz-Object-Lock-Legal-Hold"
)

// upload is the transfer of one version to a mirror.
type upload struct {
	*link
	key       string
	obj       *objects.Object
	rule      *bucketconfig.ReplicationRule
	condition s3client.Condition
	mark      string // empty if the mark does not fit into the user metadata
	// position is the store's log position for the user metadata. It is empty if it does not fit, or
	// if the store has no timelines.
	position string

	parts []*metapb.PartRow // empty if the object is sent in one request
	sent  atomic.Int64      // the bytes of large requests that have left
}

// run sends the version with its headers, tags, lock and checksum, in the same parts as it has
// locally, as far as the remote supports them.
func (u *upload) run(ctx context.Context) (done s3client.Uploaded, err error) {
	encrypted := u.obj.Row.Seal != nil && !u.remote.AllowUnencrypted
	if err := u.checkTransport(u.obj.Row); err != nil {
		return done, err
	}
	if encrypted && !u.encrypts.Load() {
		if err := u.checkEncryption(ctx); err != nil {
			return done, err
		}
	}
	if u.parts, err = partsOf(ctx, u.obj); err != nil {
		return done, err
	}
	began := time.Now()
	done, err = u.remoteBucket.Upload(ctx, u.describe())
	if s3client.Status(err) != 0 && u.sent.Load() >= costlyBytes {
		err = costlyError{err, time.Since(began)}
	}
	if err != nil {
		return done, err
	}
	u.state.countSent(u.obj.Size)
	if encrypted && !done.Encrypted {
		u.state.omit(u.key, "the remote has stored it without encryption; accept that with minikv remote set --allow-unencrypted")
	}
	return done, nil
}

// checkEncryption returns an error if the remote ignores requests to encrypt, before the remote
// receives any of the object's bytes. It sends a test byte in a multipart upload that it then
// aborts.
func (u *upload) checkEncryption(ctx context.Context) error {
	// The test names no storage class, because the remote may not support the object's class.
	test := &s3client.Upload{Key: u.key, Header: u.objectHeaders(""), Common: u.sourceHeader()}
	test.Optional = s3client.Tags | s3client.Redirect
	var id string
	_, err := u.remoteBucket.Negotiate(test, func(attempt *s3client.Upload) (_ s3client.Uploaded, err error) {
		id, err = u.remoteBucket.Begin(ctx, attempt)
		return s3client.Uploaded{}, err
	})
	if err != nil {
		return err
	}
	encrypts, err := u.remoteBucket.Encrypts(ctx, *test, id)
	abortErr := u.remoteBucket.Abort(ctx, test, id) // a failed test must not leave its upload behind
	if err := cmp.Or(err, abortErr); err != nil {
		return err
	}
	if !encrypts {
		return invalid("the remote would store it without encryption; accept that with minikv remote set --allow-unencrypted")
	}
	u.encrypts.Store(true)
	return nil
}

// checkTransport returns an error if an encrypted object would be sent over an unprotected
// connection, unless the remote allows that.
func (l *link) checkTransport(row *metapb.ObjectRow) error {
	if row.Seal != nil && !l.remote.AllowUnencrypted && !l.remote.hasSafeTransport() {
		return errs.E("", errs.InvalidRequest, "an encrypted object is only sent over TLS: use an https endpoint, or minikv remote set --allow-unencrypted")
	}
	return nil
}

func partsOf(ctx context.Context, obj *objects.Object) ([]*metapb.PartRow, error) {
	if obj.Row.EtagParts == 0 && obj.Size <= object.PartBytesMax {
		return nil, nil
	}
	parts, err := allParts(ctx, obj)
	if hasShortParts(parts) && obj.Size <= object.PartBytesMax {
		return nil, nil
	}
	return parts, err
}

// hasShortParts reports whether S3 would refuse the parts as too small, which imported ones can be.
func hasShortParts(parts []*metapb.PartRow) bool {
	return slices.ContainsFunc(parts[:max(0, len(parts)-1)], func(p *metapb.PartRow) bool { return p.Size < object.PartBytesMin })
}

func allParts(ctx context.Context, obj *objects.Object) (parts []*metapb.PartRow, err error) {
	for after, more := uint32(0), true; more; {
		page, err := obj.Parts(object.WithCaller(ctx, nil), after, pageSize)
		if errs.Is(err, errs.BlobMissing) {
			return nil, errGone
		}
		if err != nil {
			return nil, outageError{err}
		}
		if parts, more = append(parts, page.Parts...), page.More; more {
			after = parts[len(parts)-1].Number
		}
	}
	return parts, nil
}

// checksum returns the object's checksum if it can be sent, and the zero Checksum otherwise.
func (u *upload) checksum() digest.Checksum {
	c := objects.DigestChecksum(u.obj.Row.Checksum)
	if c.IsZero() {
		return digest.Checksum{}
	}
	lacking := func(p *metapb.PartRow) bool { return partChecksum(p, c.Algorithm).IsZero() }
	compositeWithoutParts := len(u.parts) == 0 && c.Type == digest.Composite
	if compositeWithoutParts || slices.ContainsFunc(u.parts, lacking) {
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

// describe returns the upload for the S3 client.
func (u *upload) describe() *s3client.Upload {
	row := u.obj.Row
	sum := u.checksum()
	a := &s3client.Upload{
		Key: u.key, Header: u.objectHeaders(cmp.Or(u.rule.StorageClass, row.GetAttributes().GetStorageClass())), Common: u.sourceHeader(),
		Size: int64(u.obj.Size), Condition: u.condition, Tries: 1, Data: u.sendRange, Unmetered: u.hashRange,
		Optional: s3client.Checksum | s3client.Tags | s3client.Redirect | s3client.UnevenParts,
	}
	// A large upload takes long enough for another client to write the key, and a remote may ignore
	// the condition.
	a.Condition.Verify = u.obj.Size > verifyAbove
	if u.rule.StorageClass == "" {
		a.Optional |= s3client.Class
	}
	if u.remote.AllowUnencrypted {
		a.Optional |= s3client.Encryption
	}
	switch {
	case len(u.parts) == 0 && row.EtagParts == 0 && !row.OpaqueEtag:
		a.Digests = u.digests(row.Etag, sum)
	case len(u.parts) == 0 || sum.Type == digest.FullObject:
		a.Digests = u.digests(nil, sum)
	}
	for _, p := range u.parts {
		digests := u.digests(p.Etag, partChecksum(p, sum.Algorithm))
		a.Parts = append(a.Parts, s3client.Part{Offset: int64(p.Offset), Size: int64(p.Size), Digests: digests})
		a.Tries = partTries
	}
	if !sum.IsZero() {
		a.ChecksumAlgorithm, a.ChecksumType = sum.Algorithm.String(), sum.Type.String()
	}
	return a
}

// verifyAbove is the size above which an upload's condition is also checked with HEAD.
const verifyAbove = object.PartBytesMin

func (u *upload) sendRange(ctx context.Context, offset, size int64, send func(io.Reader) error) error {
	return u.readRange(ctx, u.key, u.obj, uint64(offset), uint64(size), func(data io.Reader) error {
		if size > smallMax {
			data = countingReader{data, &u.sent}
		}
		return send(data)
	})
}

type countingReader struct {
	source io.Reader
	bytes  *atomic.Int64
}

func (r countingReader) Read(p []byte) (int, error) {
	n, err := r.source.Read(p)
	r.bytes.Add(int64(n))
	return n, err
}

// hashRange is like sendRange, but is not subject to the remote's limits.
func (u *upload) hashRange(ctx context.Context, offset, size int64, hash func(io.Reader) error) error {
	r, err := u.open(ctx, u.key, u.obj, uint64(offset), uint64(size))
	if err != nil {
		return err
	}
	defer r.Close()
	return hash(r)
}

// partTries is the maximum number of attempts for each part, so that one broken connection does not
// fail a large upload.
const partTries = 3

// digests returns the Content-MD5 and checksum headers with which the remote verifies data. Either
// argument may be empty.
func (u *upload) digests(etag []byte, sum digest.Checksum) http.Header {
	h := http.Header{}
	if !object.HidesMD5(u.obj.Row.Seal) && len(etag) > 0 {
		h.Set("Content-Md5", base64.StdEncoding.EncodeToString(etag))
	}
	if !sum.IsZero() {
		h.Set(sum.Algorithm.Header(), sum.String())
	}
	return h
}

// objectHeaders returns the headers that carry the object's metadata, tags, lock, encryption and
// mark.
func (u *upload) objectHeaders(class string) http.Header {
	row, h := u.obj.Row, make(http.Header, 8)
	m := objects.MetadataOf(row.Attributes)
	m.StorageClass = class
	m.SetHeader(h)
	// SetHeader writes lower case, in which the S3 client would not find these optional headers.
	for _, name := range []string{"x-amz-storage-class", "x-amz-website-redirect-location"} {
		if values, isSet := h[name]; isSet {
			delete(h, name)
			h[http.CanonicalHeaderKey(name)] = values
		}
	}
	if len(row.Tags) > 0 {
		tags := url.Values{}
		for _, t := range row.Tags {
			tags.Set(t.Name, t.Value)
		}
		h.Set("X-Amz-Tagging", strings.ReplaceAll(tags.Encode(), "+", "%20"))
	}
	if retentionActive(row.Lock) {
		h.Set(headerLockMode, s3.LockModeName(row.Lock.Mode))
		h.Set(headerLockUntil, s3.FormatLockDate(row.Lock.UntilMs))
	}
	if row.Lock.GetHold() == object.HoldOn {
		h.Set(headerLockHold, s3.LockHoldName(object.HoldOn))
	}
	switch {
	case row.Seal == nil:
	case row.Seal.Kind == object.SealedByMaster:
		h.Set(headerEncryption, "aws:kms")
		if u.rule.KMSKey != "" {
			h.Set(headerEncryption+"-Aws-Kms-Key-Id", u.rule.KMSKey)
		}
	default:
		h.Set(headerEncryption, "AES256")
	}
	if u.mark != "" {
		// The name is in lower case, as SetHeader writes it, so that the new mark replaces one that the
		// object already has.
		h[markHeader] = []string{u.mark}
	}
	delete(h, positionHeader)
	if u.position != "" {
		h[positionHeader] = []string{u.position}
	}
	return h
}

// retentionActive reports whether a lock has a retention period that has not expired.
func retentionActive(l *metapb.Lock) bool {
	return l.GetMode() != 0 && l.UntilMs > time.Now().UnixMilli()
}

// readRange calls send with a reader for a byte range of a local object. It enforces the remote's
// limits on bandwidth and concurrent transfers.
func (l *link) readRange(ctx context.Context, key string, obj *objects.Object, off, n uint64, send func(io.Reader) error) error {
	var err error
	if n <= smallMax {
		err = l.limits.pace.Wait(ctx, int64(n), nil)
	} else if leave, err := l.limits.acquireStream(ctx); err == nil {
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
