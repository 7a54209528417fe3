package minioadmin

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"time"

	"minikv/sigv4"
)

// Prefix is the URL path prefix of all admin calls.
const Prefix = "/minio/admin/v3/"

const responseBytesMax = 64 << 20

// Client calls the admin API of a MinIO or minikv server.
type Client struct {
	URL                                string // such as http://host:port
	AccessKey, SecretKey, SessionToken string
	HTTP                               *http.Client
}

// Call is a request to the admin API.
type Call struct {
	Method, Path string // Path is relative to Prefix.
	Query        url.Values
	Body         any  // encoded as JSON, except that a []byte is sent unchanged
	Sealed       bool // whether to encrypt the body with the client's secret key
}

// Refusal is an error response from the admin API.
type Refusal struct {
	Status        int
	Code, Message string
}

func (r *Refusal) Error() string { return r.Message + " (" + r.Code + ")" }

// ErrorCode returns the error code of the response.
func (r *Refusal) ErrorCode() string { return r.Code }

// HTTPStatusCode returns the HTTP status of the response.
func (r *Refusal) HTTPStatusCode() int { return r.Status }

// Do sends a request and decodes the JSON response into the value that into points to, decrypting
// it if necessary. If into is a *[]byte, it receives the raw response. If into is nil, the response
// is discarded. A status of 300 or above is returned as a *Refusal.
func (c *Client) Do(ctx context.Context, q Call, into any) error {
	if c.AccessKey == "" {
		return errors.New("there are no credentials")
	}
	body, ok := q.Body.([]byte)
	if !ok && q.Body != nil {
		var err error
		if body, err = json.Marshal(q.Body); err != nil {
			return err
		}
	}
	if q.Sealed {
		key, err := NewKey(ctx, c.SecretKey)
		if err != nil {
			return err
		}
		if body, err = key.Seal(body); err != nil {
			return err
		}
	}
	sum := sha256.Sum256(body)
	return c.send(ctx, q, bytes.NewReader(body), hex.EncodeToString(sum[:]), into)
}

// Stream is like Do, but sends body in place of q.Body. The signature does not cover the body, so
// the call must protect it in another way.
func (c *Client) Stream(ctx context.Context, q Call, body io.Reader, into any) error {
	return c.send(ctx, q, body, sigv4.UnsignedPayload, into)
}

func (c *Client) send(ctx context.Context, q Call, body io.Reader, payloadHash string, into any) error {
	address := c.URL + Prefix + q.Path
	if len(q.Query) > 0 {
		address += "?" + q.Query.Encode()
	}
	req, err := http.NewRequestWithContext(ctx, q.Method, address, body)
	if err != nil {
		return err
	}
	// Without this content type, MinIO would try to parse the body as a form.
	req.Header.Set("Content-Type", "application/octet-stream")
	if c.SessionToken != "" {
		req.Header.Set("X-Amz-Security-Token", c.SessionToken)
	}
	// Admin requests are signed with an empty region.
	signer := sigv4.Signer{AccessKey: c.AccessKey, SecretKey: c.SecretKey, Service: sigv4.ServiceS3}
	if _, err := signer.Sign(req, payloadHash, time.Now()); err != nil {
		return err
	}
	a, err := c.HTTP.Do(req)
	if err != nil {
		return err
	}
	defer a.Body.Close()
	text, err := io.ReadAll(io.LimitReader(a.Body, responseBytesMax+1))
	switch {
	case err != nil:
		return err
	case len(text) > responseBytesMax:
		return errors.New("the response is too large")
	case a.StatusCode >= http.StatusMultipleChoices:
		r := &Refusal{Status: a.StatusCode, Code: a.Status}
		_ = json.Unmarshal(text, r) // If the body is not JSON, the HTTP status serves as the code.
		r.Status = a.StatusCode
		return r
	}
	return c.decodeResponse(ctx, text, into)
}

func (c *Client) decodeResponse(ctx context.Context, text []byte, into any) (err error) {
	if raw, ok := into.(*[]byte); ok {
		*raw = text
		return nil
	}
	if into == nil || len(text) == 0 {
		return nil
	}
	if !json.Valid(text) {
		if text, _, err = Open(ctx, c.SecretKey, nil, text); err != nil {
			return err
		}
	}
	return json.Unmarshal(text, into)
}

// CodeStarting is the error code of a server that listens, but cannot serve requests yet.
const CodeStarting = "XMinioServerNotInitialized"
