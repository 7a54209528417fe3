package s3client

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"minikv/internal/lazyregexp"
)

// Upload describes an object to be written, either with one request or as a multipart upload.
type Upload struct {
	Key       string
	Header    http.Header // the object's headers, for PutObject or CreateMultipartUpload
	Common    http.Header // headers that are sent with every request
	Condition Condition
	Size      int64
	// Digests holds the Content-MD5 and checksum headers of the object. With Parts, it can only hold a
	// checksum of the type FULL_OBJECT.
	Digests http.Header
	// Hash, if not nil, returns the digests of the object or a part just before it is sent, in place
	// of Digests. With PayloadHashHeader among them, the signature covers the data.
	Hash func(offset, size int64) (http.Header, error)
	// Data calls send with a range of the object. It is called again for each attempt.
	Data func(ctx context.Context, offset, size int64, send func(io.Reader) error) error
	// Unmetered, if not nil, is used instead of Data for bytes that are only hashed, and not sent.
	Unmetered func(ctx context.Context, offset, size int64, send func(io.Reader) error) error
	// Tries is the maximum number of attempts for each request with data, if the errors are temporary.
	// At least one attempt is made.
	Tries int

	Parts                           []Part // if empty, the object is sent with a single PutObject
	ChecksumAlgorithm, ChecksumType string // for a multipart upload; may be empty
	Parallel                        int    // the parts that are sent concurrently; partConcurrency if 0
	// ID, if set, is the id of a multipart upload that the caller has created with Begin. After an
	// error, the caller then decides whether to abort the upload.
	ID string
	// Check, if not nil, is called with the ETags of the parts before the upload is completed. An
	// error prevents the completion.
	Check func(etags []string) error

	// Optional has the kinds of features that Negotiate may leave out if the server lacks them.
	// Omitted has those that it has left out of an attempt.
	Optional, Omitted Kind
}

// Part is a part of an Upload. Its part number is its index in Upload.Parts plus 1.
type Part struct {
	Offset, Size int64
	Digests      http.Header // Content-MD5 and the checksum
	ETag         string      // if set, the server already has the part, and it is not sent again
}

// Uploaded is the server's response to the upload of an object or part.
type Uploaded struct {
	ETag      string // without quotes
	Version   string // empty if the bucket has no versioning
	Encrypted bool
	Omitted   Kind // see Upload.Omitted
}

const (
	partConcurrency = 4 // parts of one object that are sent concurrently
	// expectAbove is the body size above which a request is sent with "Expect: 100-continue". A
	// refusal then costs no bandwidth, and is not lost in a connection reset.
	expectAbove  = 64 << 10
	abortTimeout = 10 * time.Second
)

// Upload writes an object. It leaves out those features of u.Optional that the server lacks.
func (b *Bucket) Upload(ctx context.Context, u *Upload) (Uploaded, error) {
	return b.Negotiate(u, func(attempt *Upload) (Uploaded, error) { return b.Attempt(ctx, attempt) })
}

// Attempt writes an object with all features that u has.
func (b *Bucket) Attempt(ctx context.Context, u *Upload) (done Uploaded, err error) {
	if len(u.Parts) > 0 {
		return b.uploadParts(ctx, u)
	}
	digests, err := u.digestsOf(ctx, Part{Size: u.Size, Digests: u.Digests})
	if err != nil {
		return done, err
	}
	q := Request{Method: http.MethodPut, Key: u.Key, Header: mergeHeaders(u.Common, u.Header, digests), Size: u.Size}
	err = b.conditionally(u.Condition, q, func(q Request) (err error) {
		done, err = b.sendData(ctx, u, q, 0)
		return err
	})
	return done, err
}

// digestsOf returns the digests to send with a range of the object. If the server needs a
// Content-MD5 that the caller has not supplied, digestsOf reads the range to compute it.
func (u *Upload) digestsOf(ctx context.Context, p Part) (http.Header, error) {
	if u.Hash != nil {
		return u.Hash(p.Offset, p.Size)
	}
	if u.Omitted&digestless == 0 || hasMD5(p.Digests) {
		return p.Digests, nil
	}
	read, sum := u.Data, md5.New()
	if u.Unmetered != nil {
		read = u.Unmetered
	}
	err := read(ctx, p.Offset, p.Size, func(data io.Reader) error {
		_, err := io.Copy(sum, data)
		return err
	})
	return mergeHeaders(p.Digests, http.Header{"Content-Md5": {base64.StdEncoding.EncodeToString(sum.Sum(nil))}}), err
}

func hasMD5(digests http.Header) bool { return digests.Get("Content-Md5") != "" }

// sendData sends PutObject or UploadPart, with the q.Size bytes at offset.
func (b *Bucket) sendData(ctx context.Context, u *Upload, q Request, offset int64) (Uploaded, error) {
	if q.Size > expectAbove {
		q.Header = mergeHeaders(q.Header, http.Header{"Expect": {"100-continue"}})
	}
	for try := 1; ; try++ {
		var answer http.Header
		err := u.Data(ctx, offset, q.Size, func(data io.Reader) (err error) {
			if _, inMemory := data.(*bytes.Reader); !inMemory {
				body := &detachableReader{source: data}
				defer body.detach()
				data = body
			}
			q.Stream = data
			answer, err = b.Change(ctx, q)
			return err
		})
		done := uploadedOf(answer)
		if err == nil && done.ETag == "" {
			err = b.Client.Garbled("a response to PUT: it has no ETag", nil)
		}
		// Web servers send ETags too, so a listing verifies that an S3 server responded.
		if err == nil && !usualETag.MatchString(done.ETag) && answer.Get("X-Amz-Request-Id") == "" {
			_, err = b.List(ListOptions{Prefix: u.Key, PageSize: 1}).Page(ctx)
		}
		if err == nil || try >= u.Tries || !Temporary(err) || !PauseAfter(ctx, try, err) {
			return done, err
		}
	}
}

func uploadedOf(h http.Header) Uploaded {
	return Uploaded{ETag: PlainETag(h.Get("Etag")), Version: h.Get("X-Amz-Version-Id"), Encrypted: h.Get(headerEncryption) != ""}
}

// detachableReader is a request body that can be detached from its source. The HTTP client may
// still read a body after the response has arrived, when the caller is about to close the source.
type detachableReader struct {
	mu     sync.Mutex
	source io.Reader // nil after detach
}

func (r *detachableReader) Read(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.source == nil {
		return 0, io.ErrClosedPipe
	}
	return r.source.Read(p)
}

func (r *detachableReader) detach() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.source = nil
}

var (
	beginRoot    = regexp.MustCompile(`^(Initiate|Create)MultipartUpload`)
	completeRoot = lazyregexp.New(`^CompleteMultipartUpload`)
)

// Begin creates a multipart upload, and returns its ID.
func (b *Bucket) Begin(ctx context.Context, u *Upload) (string, error) {
	h := mergeHeaders(u.Common, u.Header)
	if u.ChecksumAlgorithm != "" {
		h.Set("X-Amz-Checksum-Algorithm", u.ChecksumAlgorithm)
		h.Set("X-Amz-Checksum-Type", u.ChecksumType)
	}
	const what = "a new multipart upload"
	var result struct{ UploadId string }
	q := Request{Method: http.MethodPost, Key: u.Key, Query: url.Values{"uploads": {""}}, Header: h}
	err := b.readDocument(ctx, q, beginRoot, what, &result)
	if err == nil && result.UploadId == "" {
		err = b.Client.Garbled(what, nil)
	}
	return result.UploadId, err
}

// Abort aborts a multipart upload, even if ctx has ended.
func (b *Bucket) Abort(ctx context.Context, u *Upload, id string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
	defer cancel()
	_, err := b.Change(ctx, Request{Method: http.MethodDelete, Key: u.Key, Query: url.Values{"uploadId": {id}}, Header: u.Common})
	return err
}

// SendPart sends u.Parts[i] to the multipart upload with the given id.
func (b *Bucket) SendPart(ctx context.Context, u *Upload, id string, i int) (Uploaded, error) {
	query := url.Values{"uploadId": {id}, "partNumber": {strconv.Itoa(i + 1)}}
	p := u.Parts[i]
	digests, err := u.digestsOf(ctx, p)
	if err != nil {
		return Uploaded{}, err
	}
	if u.Hash != nil {
		u.Parts[i].Digests = digests // the completion repeats the checksums
	}
	q := Request{Method: http.MethodPut, Key: u.Key, Query: query, Header: mergeHeaders(u.Common, digests), Size: p.Size}
	return b.sendData(ctx, u, q, p.Offset)
}

// Encrypts sends a test byte to the multipart upload with the given id, and reports whether the
// server has encrypted it. Some servers accept a request to encrypt, but ignore it. The caller must
// abort the upload.
func (b *Bucket) Encrypts(ctx context.Context, u Upload, id string) (bool, error) {
	// AWS requires a digest if the object has a retention period.
	const testByte, md5OfTestByte = "0", "z80ghJXVZe9m59/5+Ydk2g=="
	u.Parts = []Part{{Size: 1, Digests: http.Header{"Content-Md5": {md5OfTestByte}}}}
	u.Data = func(_ context.Context, _, _ int64, send func(io.Reader) error) error {
		return send(strings.NewReader(testByte))
	}
	part, err := b.SendPart(ctx, &u, id, 0)
	return part.Encrypted, err
}

func (b *Bucket) uploadParts(ctx context.Context, u *Upload) (done Uploaded, err error) {
	id := u.ID
	if id == "" {
		if id, err = b.Begin(ctx, u); err != nil {
			return done, err
		}
		defer func() {
			if err != nil {
				_ = b.Abort(ctx, u, id) // the upload's error is reported instead
			}
		}()
	}
	sent := make([]Uploaded, len(u.Parts))
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(cmp.Or(u.Parallel, partConcurrency))
	for i, p := range u.Parts {
		sent[i].ETag = p.ETag
		if p.ETag == "" {
			group.Go(func() (err error) {
				if err := running.Err(); err != nil {
					return err
				}
				sent[i], err = b.SendPart(running, u, id, i)
				return err
			})
		}
	}
	if err := group.Wait(); err != nil {
		return done, err
	}
	etags := make([]string, len(sent))
	for i := range sent {
		etags[i] = sent[i].ETag
	}
	if u.Check != nil {
		if err := u.Check(etags); err != nil {
			return done, err
		}
	}
	done, err = b.complete(ctx, u, id, etags)
	if refusal, ok := errors.AsType[*Error](err); ok {
		refusal.completing = true
	}
	done.Encrypted = done.Encrypted || sent[0].Encrypted
	return done, err
}

func (b *Bucket) complete(ctx context.Context, u *Upload, id string, etags []string) (done Uploaded, err error) {
	var body strings.Builder
	element := func(name, text string) {
		body.WriteString("<" + name + ">")
		_ = xml.EscapeText(&body, []byte(text)) // writing to a strings.Builder never fails
		body.WriteString("</" + name + ">")
	}
	body.WriteString(`<CompleteMultipartUpload xmlns="http://s3.amazonaws.com/doc/2006-03-01/">`)
	for i, etag := range etags {
		body.WriteString("<Part>")
		element("PartNumber", strconv.Itoa(i+1))
		element("ETag", `"`+etag+`"`)
		if sum := u.Parts[i].Digests.Get("X-Amz-Checksum-" + u.ChecksumAlgorithm); sum != "" {
			element("Checksum"+u.ChecksumAlgorithm, sum)
		}
		body.WriteString("</Part>")
	}
	body.WriteString("</CompleteMultipartUpload>")
	h := mergeHeaders(u.Common, u.Digests)
	if len(u.Digests) > 0 {
		h.Set("X-Amz-Checksum-Type", u.ChecksumType)
	}
	q := Request{Method: http.MethodPost, Key: u.Key, Query: url.Values{"uploadId": {id}}, Header: h, Body: body.String()}
	err = b.conditionally(u.Condition, q, func(q Request) error {
		return b.roundTrip(ctx, q, func(resp *http.Response) error {
			var result struct{ ETag string }
			text, err := readBody(resp)
			if err == nil && (!completeRoot.MatchString(rootOf(text)) || xml.Unmarshal(text, &result) != nil) {
				err = b.Client.Garbled("a completed upload", text)
			}
			done = uploadedOf(resp.Header)
			done.ETag = PlainETag(result.ETag)
			return err
		})
	})
	return done, err
}
