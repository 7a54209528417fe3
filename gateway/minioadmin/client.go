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

// Prefix is that of the paths of all calls.
const Prefix = "/minio/admin/v3/"

const responseBytesMax = 64 << 20

// Client calls the admin API of a MinIO server, or of this store.
type Client struct {
	URL                                string // http://host:port
	AccessKey, SecretKey, SessionToken string
	HTTP                               *http.Client
}

// Call is a request.
type Call struct {
	Method, Path string // below Prefix
	Query        url.Values
	Body         any  // for JSON; []byte as it is
	Sealed       bool // the body
}

// Refusal is an answer that is none of success.
type Refusal struct {
	Status        int
	Code, Message string
}

func (r *Refusal) Error() string { return r.Message + " (" + r.Code + ")" }

// ErrorCode is the code.
func (r *Refusal) ErrorCode() string { return r.Code }

// HTTPStatusCode is the status.
func (r *Refusal) HTTPStatusCode() int { return r.Status }

// Do makes a request, and reads the answer into a struct, or as it is into *[]byte; nil: nothing of
// it. An answer of another status is a *Refusal.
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
	address := c.URL + Prefix + q.Path
	if len(q.Query) > 0 {
		address += "?" + q.Query.Encode()
	}
	req, err := http.NewRequestWithContext(ctx, q.Method, address, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/octet-stream") // MinIO would look for a form
	if c.SessionToken != "" {
		req.Header.Set("X-Amz-Security-Token", c.SessionToken)
	}
	sum := sha256.Sum256(body)
	signer := sigv4.Signer{AccessKey: c.AccessKey, SecretKey: c.SecretKey, Service: sigv4.ServiceS3} // for no region
	if _, err := signer.Sign(req, hex.EncodeToString(sum[:]), time.Now()); err != nil {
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
		_ = json.Unmarshal(text, r) // else the status tells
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
