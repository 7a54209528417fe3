package s3client

import (
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"

	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/smithy-go/encoding/httpbinding"

	"minikv/internal/lazyregexp"
)

// Size limits, in bytes, of the responses that are read into memory.
const (
	// ResponseMax limits a document or a page of a listing. A page with 1,000 encoded keys can have
	// about 3 MiB.
	ResponseMax = 16 << 20
	errorMax    = 64 << 10
)

// Request is a request to the server, to a bucket, or to a key. The key is sent without any path
// normalization.
type Request struct {
	Method, Bucket, Key string
	Region              string // if empty, the client's region

	Query  url.Values
	Header http.Header
	Body   string

	// Stream, if Size is not 0, is a body of Size bytes that is sent instead of Body. The signature
	// covers it only if Header has PayloadHashHeader.
	Stream io.Reader
	Size   int64

	// check, if set, is a condition that a Bucket tests with HEAD before each attempt.
	check Condition
}

// PayloadHashHeader has the hexadecimal SHA-256 of a body.
const PayloadHashHeader = "X-Amz-Content-Sha256"

// Error is the error for a response with a status of 300 or higher.
type Error struct {
	Code            string // empty if the response is not an S3 error document
	Message, Region string
	HasSnapshots    bool // minikv adds this to BucketNotEmpty

	Status      int    `xml:"-"`
	ContentType string `xml:"-"`

	completing bool // it is the response to CompleteMultipartUpload
}

func (e *Error) Error() string { return fmt.Sprintf("%s (%d %s)", e.Message, e.Status, e.Code) }

// ErrorCode returns the code, as the SDK's errors do.
func (e *Error) ErrorCode() string { return e.Code }

// HTTPStatusCode returns the status, as the SDK's errors do.
func (e *Error) HTTPStatusCode() int { return e.Status }

// Code returns the S3 error code of an error from Send or from the SDK, or "" if err has none.
func Code(err error) string {
	var answer interface{ ErrorCode() string }
	if errors.As(err, &answer) {
		return answer.ErrorCode()
	}
	return ""
}

// Status returns the HTTP status of an error from Send or from the SDK, or 0 if err has none.
func Status(err error) int {
	var answer interface{ HTTPStatusCode() int }
	if errors.As(err, &answer) {
		return answer.HTTPStatusCode()
	}
	return 0
}

// Send signs and sends a request without retrying it. The caller must close the response's body. A
// status of 300 or higher is returned as an *Error.
func (c *Client) Send(ctx context.Context, q Request) (*http.Response, error) {
	region := cmp.Or(q.Region, c.cfg.Region)
	u, err := url.Parse(c.Endpoint(region))
	if err != nil {
		return nil, err
	}
	if c.cfg.VirtualHost && !c.aws && q.Bucket != "" {
		u.Host, u.Path = q.Bucket+"."+u.Host, u.Path+"/"+q.Key
	} else {
		u.Path += "/" + q.Bucket
		if q.Key != "" {
			u.Path += "/" + q.Key
		}
	}
	u.RawPath = httpbinding.EscapePath(u.Path, false)
	u.RawQuery = encodeQuery(q.Query)
	body, size := q.Stream, q.Size
	payload := cmp.Or(q.Header.Get(PayloadHashHeader), "UNSIGNED-PAYLOAD")
	if size == 0 {
		sum := sha256.Sum256([]byte(q.Body))
		body, size = strings.NewReader(q.Body), int64(len(q.Body))
		payload = hex.EncodeToString(sum[:])
	}
	req, err := http.NewRequestWithContext(ctx, q.Method, u.String(), body)
	if err != nil {
		return nil, err
	}
	req.ContentLength = size
	maps.Copy(req.Header, q.Header)
	if q.Body != "" {
		sum := md5.Sum([]byte(q.Body))
		req.Header.Set("Content-Md5", base64.StdEncoding.EncodeToString(sum[:]))
	}
	if keys, err := c.cfg.Credentials.Retrieve(ctx); err == nil && keys.HasKeys() {
		req.Header.Set(PayloadHashHeader, payload)
		if err := c.signerFor(keys.SecretAccessKey).SignHTTP(ctx, keys, req, payload, "s3", region, time.Now()); err != nil {
			return nil, err
		}
	}
	resp, err := c.do(req)
	if err != nil || resp.StatusCode < http.StatusMultipleChoices {
		return resp, err
	}
	defer resp.Body.Close()
	return nil, c.errorOf(resp)
}

func encodeQuery(q url.Values) string { return strings.ReplaceAll(q.Encode(), "+", "%20") }

// signer is the SDK's signer for one secret key. Each secret needs its own signer, because the SDK
// caches signing keys by access key alone.
type signer struct {
	*v4.Signer
	secret string
}

func (c *Client) signerFor(secret string) *signer {
	s := c.signer.Load()
	if s == nil || s.secret != secret {
		s = &signer{v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true }), secret}
		c.signer.Store(s)
	}
	return s
}

// errorCode matches well-formed S3 error codes. Other codes are dropped, because callers print a
// code without quoting it.
var errorCode = lazyregexp.New(`^[\w.:-]{1,100}$`)

func (c *Client) errorOf(resp *http.Response) *Error {
	e := &Error{Status: resp.StatusCode, ContentType: resp.Header.Get("Content-Type")}
	text, _ := io.ReadAll(io.LimitReader(resp.Body, errorMax)) // after a read error, the status alone is reported
	if xml.Unmarshal(text, e) != nil || !errorCode.MatchString(e.Code) {
		e.Code, e.Message = "", fmt.Sprintf("%s does not answer as an S3 server, but with %.40q", c, e.ContentType)
	}
	e.Region = cmp.Or(e.Region, resp.Header.Get("X-Amz-Bucket-Region"))
	return e
}
