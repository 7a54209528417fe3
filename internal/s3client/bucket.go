package s3client

import (
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
)

// Bucket is one bucket of a server. Its methods succeed only if the response is the one that S3
// gives, so a page that a proxy serves with the status 200 is an error. It is safe for concurrent
// use, and remembers how the server differs from AWS.
type Bucket struct {
	Client *Client
	Name   string
	// Around, if set, is called for each request, and calls send to send it and read its response.
	// It may change the request, limit its time, or repeat it unless it has a Stream.
	Around func(ctx context.Context, q *Request, send func(context.Context) error) error

	bareETags      atomic.Bool // If-Match works only without quotes
	noChecksumMode atomic.Bool // the credentials may not ask for checksums
}

var (
	// ErrGarbled is a response with a status of success that S3 does not give.
	ErrGarbled = errors.New("the response is not that of an S3 server")
	// ErrUnsupported says that the server does not have a subresource.
	ErrUnsupported = errors.New("the server does not support it")
)

// Garbled returns an ErrGarbled that shows how the response begins.
func (c *Client) Garbled(want string, body []byte) error {
	return fmt.Errorf("%w: %s sent %.60q, which is not %s", ErrGarbled, c, body, want)
}

// roundTrip sends a request, and calls read with a successful response.
func (b *Bucket) roundTrip(ctx context.Context, q Request, read func(*http.Response) error) error {
	q.Bucket = b.Name
	send := func(ctx context.Context) error {
		resp, err := b.Client.Send(ctx, q)
		if refusal, ok := errors.AsType[*Error](err); ok && refusal.Code == "" {
			refusal.Message = q.Method + " was answered with " + http.StatusText(refusal.Status)
		}
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		return read(resp)
	}
	if b.Around == nil {
		return send(ctx)
	}
	return b.Around(ctx, &q, send)
}

// readBody also finds the error document with which CompleteMultipartUpload can fail after it has
// sent its status.
func readBody(resp *http.Response) ([]byte, error) {
	body, err := io.ReadAll(io.LimitReader(resp.Body, ResponseMax))
	if refusal := (Error{Status: http.StatusInternalServerError}); err == nil && rootOf(body) == "Error" &&
		xml.Unmarshal(body, &refusal) == nil && errorCode.MatchString(refusal.Code) {
		return nil, &refusal
	}
	return body, err
}

// rootOf returns the name of a document's root element, or "" if it is not XML.
func rootOf(body []byte) string {
	for d := xml.NewDecoder(bytes.NewReader(body)); ; {
		token, err := d.RawToken()
		if err != nil {
			return ""
		}
		if start, ok := token.(xml.StartElement); ok {
			return start.Name.Local
		}
	}
}

// readDocument sends a request whose response is XML with a root that matches.
func (b *Bucket) readDocument(ctx context.Context, q Request, root *regexp.Regexp, what string, into any) error {
	var body []byte
	err := b.roundTrip(ctx, q, func(resp *http.Response) (err error) {
		body, err = readBody(resp)
		return err
	})
	if err == nil && (!root.MatchString(rootOf(body)) || xml.Unmarshal(body, into) != nil) {
		err = b.Client.Garbled(what, body)
	}
	return err
}

// Change sends a request to which S3 responds without a document, and returns the headers.
func (b *Bucket) Change(ctx context.Context, q Request) (h http.Header, err error) {
	err = b.roundTrip(ctx, q, func(resp *http.Response) error {
		body, err := readBody(resp)
		h = resp.Header
		if err != nil {
			return err
		}
		// Some servers add a document. Few respond to a DELETE with 200, and those name the request.
		page := len(bytes.TrimSpace(body)) > 0 && !alternativeRoot.MatchString(rootOf(body))
		if page || q.Method == http.MethodDelete && resp.StatusCode != http.StatusNoContent && h.Get("X-Amz-Request-Id") == "" {
			return b.Client.Garbled("a response to "+q.Method, body)
		}
		return nil
	})
	return h, err
}

// Object is an object as HeadObject describes it.
type Object struct {
	Entry
	Header http.Header
}

// Stat describes a version of a key, or its current object if version is empty. With a part number
// above 0, the size is that of the part. It returns nil if the server responds with 404.
func (b *Bucket) Stat(ctx context.Context, key, version string, part int) (*Object, error) {
	o := &Object{Entry: Entry{Key: key, Version: version}}
	q := Request{Method: http.MethodHead, Key: key, Query: VersionQuery("", version)}
	if part > 0 {
		q.Query.Set("partNumber", fmt.Sprint(part))
	}
	read := func(resp *http.Response) error {
		o.Header, o.ETag = resp.Header, PlainETag(resp.Header.Get("Etag"))
		o.Size = max(resp.ContentLength, 0)                           // some servers send none for an empty object
		o.Modified, _ = http.ParseTime(o.Header.Get("Last-Modified")) // the zero time says that it has none
		return nil
	}
	withChecksums := !b.noChecksumMode.Load()
	if withChecksums {
		q.Header = http.Header{"X-Amz-Checksum-Mode": {"ENABLED"}}
	}
	err := b.roundTrip(ctx, q, read)
	q.Header = nil
	if withChecksums && Status(err) == http.StatusForbidden { // for SSE-KMS, AWS then demands kms:Decrypt
		if err = b.roundTrip(ctx, q, read); err == nil {
			b.noChecksumMode.Store(true)
		}
	}
	switch {
	case Status(err) == http.StatusNotFound:
		return nil, nil
	case err == nil && !usualETag.MatchString(o.ETag): // a response to HEAD has no body that would give a proxy away
		_, err = b.List(ListOptions{Prefix: key, PageSize: 1}).Page(ctx)
		if o.ETag == "" && o.Size > 0 && err == nil {
			err = b.Client.Garbled("an object: it has no ETag", nil)
		}
	}
	if err != nil {
		return nil, err
	}
	return o, nil
}

// usualETag matches an MD5, also with a number of parts.
var usualETag = regexp.MustCompile(`^[0-9a-fA-F]{32}(-\d+)?$`)

// PlainETag removes the quotes of an ETag.
func PlainETag(etag string) string { return strings.Trim(etag, `"`) }

// VersionQuery returns the query for a subresource of a version. Both may be empty.
func VersionQuery(subresource, version string) url.Values {
	q := url.Values{}
	if subresource != "" {
		q.Set(subresource, "")
	}
	if version != "" {
		q.Set("versionId", version)
	}
	return q
}

// Condition says what a write may replace. The zero value: anything.
type Condition struct {
	Absent bool   // the key must have no object
	ETag   string // the key's object must have this one, without quotes
}

// conditionally calls send with the headers of a request and of its condition. Some versions of
// Ceph compare If-Match with the ETag without its quotes, so it tries that too if the object is
// unchanged after a 412.
func (b *Bucket) conditionally(ctx context.Context, key string, c Condition, h http.Header, send func(http.Header) error) error {
	with := func(name, value string) error { return send(mergeHeaders(h, http.Header{name: {value}})) }
	switch {
	case c.Absent:
		return with("If-None-Match", "*")
	case c.ETag == "":
		return send(h)
	case b.bareETags.Load():
		return with("If-Match", c.ETag)
	}
	refusal := with("If-Match", `"`+c.ETag+`"`)
	if Status(refusal) != http.StatusPreconditionFailed {
		return refusal
	}
	if now, err := b.Stat(ctx, key, "", 0); err != nil || now == nil || now.ETag != c.ETag {
		return refusal
	}
	err := with("If-Match", c.ETag)
	if err == nil {
		b.bareETags.Store(true)
	}
	if Status(err) == http.StatusBadRequest {
		return refusal
	}
	return err
}

func mergeHeaders(headers ...http.Header) http.Header {
	all := http.Header{}
	for _, h := range headers {
		maps.Copy(all, h)
	}
	return all
}

// Delete deletes a version, or the current object if version is empty. It returns the version id of
// the delete marker that this makes, if any.
func (b *Bucket) Delete(ctx context.Context, key, version string, c Condition, h http.Header) (marker string, err error) {
	err = b.conditionally(ctx, key, c, h, func(h http.Header) error {
		answer, err := b.Change(ctx, Request{Method: http.MethodDelete, Key: key, Query: VersionQuery("", version), Header: h})
		marker = answer.Get("X-Amz-Version-Id")
		return err
	})
	return marker, err
}
