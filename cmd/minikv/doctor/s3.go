package doctor

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"minikv/internal/client/httpclient"
	"minikv/internal/client/s3client"
)

// responseMax is the maximum number of bytes that are read of a response body.
const responseMax = 64 << 10

// server is an S3 endpoint and a bucket there, which is addressed in path style.
type server struct {
	base   *s3client.Client
	bucket string
}

func newServer(endpoint string, cfg Config, t http.RoundTripper) (*server, error) {
	u, err := s3client.ParseURL(endpoint)
	if err != nil {
		return nil, fmt.Errorf("endpoint: %w", err)
	}
	return &server{bucket: cfg.Bucket, base: s3client.New(s3client.Config{
		URL: u.String(), Region: cfg.Region, Credentials: s3client.Static(cfg.AccessKey, cfg.SecretKey, ""),
		HTTP: httpclient.New(httpclient.Options{Transport: t, Timeout: cfg.Timeout}).Do,
	})}, nil
}

func transport(c *tls.Config, writers int) *http.Transport {
	return httpclient.NewTransport(httpclient.Options{Proxy: true, TLS: c, IdlePerHostMax: writers, HandshakeTimeout: 10 * time.Second})
}

// response is the outcome of one S3 request.
type response struct {
	status      int
	etag        string
	contentType string
	code        string // the S3 error code, if any
	body        []byte
	err         error // set if the response is missing or incomplete
}

// refused reports whether the server definitely did not apply a write, because its condition was
// false or it conflicted with a concurrent write.
func (a response) refused() bool {
	return a.err == nil && (a.status == http.StatusPreconditionFailed || a.status == http.StatusConflict || a.status == http.StatusNotFound)
}

func (a response) ok() bool { return a.err == nil && a.status >= 200 && a.status < 300 }

func (a response) String() string {
	if a.err != nil {
		return a.err.Error()
	}
	if a.code != "" {
		return fmt.Sprintf("%d %s", a.status, a.code)
	}
	if a.contentType != "" {
		return fmt.Sprintf("%d (%.100q)", a.status, a.contentType)
	}
	return strconv.Itoa(a.status)
}

// do sends a request for key, or for the bucket if key is empty. header holds alternating header
// names and values.
func (s *server) do(ctx context.Context, method, key string, body []byte, header ...string) response {
	q := s3client.Request{Method: method, Bucket: s.bucket, Key: key, Body: string(body), Header: http.Header{}}
	for i := 0; i < len(header); i += 2 {
		q.Header.Set(header[i], header[i+1])
	}
	resp, err := s.base.Send(ctx, q)
	if refused := new(s3client.Error); errors.As(err, &refused) {
		return response{status: refused.Status, code: refused.Code, contentType: refused.ContentType}
	}
	if err != nil {
		return response{err: err}
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, responseMax))
	return response{status: resp.StatusCode, etag: resp.Header.Get("ETag"), contentType: resp.Header.Get("Content-Type"), body: b, err: err}
}
