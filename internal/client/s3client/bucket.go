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

	"minikv/internal/lazyregexp"
)

// Bucket is a client for one bucket of a server. Its methods succeed only if the response has the
// form that S3 specifies, so a page that a proxy serves with status 200 is an error. A Bucket is
// safe for concurrent use, and remembers how the server deviates from AWS.
type Bucket struct {
	Client *Client
	Name   string
	// Around, if not nil, wraps each request. It must call send, which sends the request and reads the
	// response. It may modify the request, set a timeout, or retry the request unless that has a
	// Stream.
	Around func(ctx context.Context, q *Request, send func(context.Context) error) error

	known record
}

var (
	// ErrGarbled means that a response has a success status, but is not a valid S3 response.
	ErrGarbled = errors.New("the response is not that of an S3 server")
	// ErrUnsupported means that the server does not implement a subresource, or cannot list versions.
	ErrUnsupported = errors.New("the server does not support it")
)

// Garbled returns an error that wraps ErrGarbled. It quotes the beginning of body, and names the
// expected response, want.
func (c *Client) Garbled(want string, body []byte) error {
	return fmt.Errorf("%w: %s sent %.60q, which is not %s", ErrGarbled, c, body, want)
}

// roundTrip sends a request to the bucket, and calls read with the response if it has a success
// status.
func (b *Bucket) roundTrip(ctx context.Context, q Request, read func(*http.Response) error) error {
	q.Bucket = b.Name
	send := func(ctx context.Context) error {
		if q.check.isSet() {
			if err := b.check(ctx, q); err != nil {
				return err
			}
		}
		resp, err := b.Client.Send(ctx, q)
		if err != nil {
			return withStatusText(q.Method, err)
		}
		defer resp.Body.Close()
		return read(resp)
	}
	if b.Around == nil {
		return send(ctx)
	}
	return b.Around(ctx, &q, send)
}

// withStatusText gives a message to a refusal that has no error document.
func withStatusText(method string, err error) error {
	if refusal, ok := errors.AsType[*Error](err); ok && refusal.Code == "" {
		refusal.Message = method + " was answered with " + http.StatusText(refusal.Status)
	}
	return err
}

// readBody reads the body of a successful response. It returns an *Error if the body is an S3 error
// document, because CompleteMultipartUpload can fail after it has sent status 200.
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

// readDocument sends a request and decodes its XML response. It returns ErrGarbled if the name of
// the root element does not match root.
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

// Change sends a request for which S3 returns no body, such as a PUT or DELETE, and returns the
// response's headers.
func (b *Bucket) Change(ctx context.Context, q Request) (h http.Header, err error) {
	err = b.roundTrip(ctx, q, func(resp *http.Response) error {
		body, err := readBody(resp)
		h = resp.Header
		if err != nil {
			return err
		}
		// Some servers add an XML document, which is accepted. A few respond to a DELETE with 200 instead
		// of 204, and a request id distinguishes their responses from a proxy's.
		page := len(bytes.TrimSpace(body)) > 0 && !alternativeRoot.MatchString(rootOf(body))
		fromProxy := q.Method == http.MethodDelete && resp.StatusCode != http.StatusNoContent && h.Get("X-Amz-Request-Id") == ""
		if page || fromProxy {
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

// Stat sends HeadObject for a version of a key, or for its current object if version is empty. If
// part is above 0, the returned size is that of the part. Stat returns nil and no error if the
// server responds with 404.
func (b *Bucket) Stat(ctx context.Context, key, version string, part int) (*Object, error) {
	o := &Object{Entry: Entry{Key: key, Version: version}}
	q := Request{Method: http.MethodHead, Key: key, Query: VersionQuery("", version)}
	if part > 0 {
		q.Query.Set("partNumber", fmt.Sprint(part))
	}
	read := func(resp *http.Response) error {
		o.Header, o.ETag = resp.Header, PlainETag(resp.Header.Get("Etag"))
		o.Size = max(resp.ContentLength, 0)                           // some servers send no Content-Length for an empty object
		o.Modified, _ = http.ParseTime(o.Header.Get("Last-Modified")) // stays zero if the header is missing or invalid
		return nil
	}
	withChecksums := !b.known.skips(feature{kind: checksumMode})
	if withChecksums {
		q.Header = http.Header{"X-Amz-Checksum-Mode": {"ENABLED"}}
	}
	err := b.roundTrip(ctx, q, read)
	q.Header = nil
	// AWS requires kms:Decrypt to return the checksums of an SSE-KMS object, so Stat retries without
	// them.
	if withChecksums && Status(err) == http.StatusForbidden {
		if err = b.roundTrip(ctx, q, read); err == nil {
			b.known.learn(feature{kind: checksumMode}, false)
		}
	}
	switch {
	case Status(err) == http.StatusNotFound:
		return nil, nil
	// A response to HEAD has no body that would reveal a proxy's page. If the ETag is unusual, a
	// listing therefore verifies that an S3 server responded.
	case err == nil && !usualETag.MatchString(o.ETag):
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

// usualETag matches an ETag that is an MD5 sum, optionally followed by a part count.
var usualETag = lazyregexp.New(`^[0-9a-fA-F]{32}(-\d+)?$`)

// PlainETag removes the quotes of an ETag.
func PlainETag(etag string) string { return strings.Trim(etag, `"`) }

// VersionQuery returns the URL query that selects a subresource of a version. Either argument may
// be empty.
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

func mergeHeaders(headers ...http.Header) http.Header {
	all := http.Header{}
	for _, h := range headers {
		maps.Copy(all, h)
	}
	return all
}

// Delete deletes a version, or the current object if version is empty. It returns the version id of
// the delete marker that the request creates, if any.
func (b *Bucket) Delete(ctx context.Context, key, version string, c Condition, h http.Header) (marker string, err error) {
	q := Request{Method: http.MethodDelete, Key: key, Query: VersionQuery("", version), Header: h}
	err = b.conditionally(c, q, func(q Request) error {
		answer, err := b.Change(ctx, q)
		marker = answer.Get("X-Amz-Version-Id")
		return err
	})
	return marker, err
}
