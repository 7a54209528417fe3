// Package client is the REST API client that the command line uses. It signs requests with AWS
// Signature Version 4, so the secret key is never sent, and it verifies uploaded and downloaded
// data against the ETag.
//
// Begin reading at [New] and [Client]. All requests pass through Client.do, which converts failure
// responses to [Error]. [Client.Operate] runs admin operations.
package client

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"time"

	"minikv/internal/buildinfo"
	"minikv/sigv4"

	"minikv/internal/certs"
	"minikv/internal/client/httpclient"
	"minikv/internal/digest"
	"minikv/internal/object"
)

// Config configures a Client.
type Config struct {
	Endpoint  string // http://host:port or https://host:port
	AccessKey string // if empty, requests are not signed
	SecretKey string
	// SessionToken is the token of temporary credentials. It is empty for a permanent access key.
	SessionToken string
	CACert       string // PEM file with CAs to trust in addition to the system's
	// ServerCert, if set, is a PEM file with the only server certificate to accept. Host names are not
	// checked. It is meant for a server on this machine, whose certificate has the names that other
	// machines use.
	ServerCert string
	// Transport, if set, carries the requests in place of this machine's network. CACert and
	// ServerCert do not apply to it.
	Transport http.RoundTripper
}

// Client sends requests to one endpoint of the REST API.
type Client struct {
	base   *url.URL
	signer sigv4.Signer
	token  string
	http   *http.Client

	query url.Values // the parameters that With has added
}

// New returns a Client for cfg. It does not connect to the server.
func New(cfg Config) (*Client, error) {
	u, err := url.Parse(cfg.Endpoint)
	if err != nil || !isEndpoint(u) {
		return nil, fmt.Errorf("endpoint: %q is not allowed; allowed: http://host:port or https://host:port", cfg.Endpoint)
	}
	tlsConfig := &tls.Config{MinVersion: tls.VersionTLS12}
	if cfg.CACert != "" {
		if tlsConfig.RootCAs, err = Trust(cfg.CACert); err != nil {
			return nil, err
		}
	}
	if cfg.ServerCert != "" {
		if err := pinCertificate(tlsConfig, cfg.ServerCert); err != nil {
			return nil, err
		}
	}
	web := httpclient.New(httpclient.Options{
		Proxy:            true,
		Dial:             (&net.Dialer{Timeout: 10 * time.Second}).DialContext,
		TLS:              tlsConfig,
		HandshakeTimeout: 10 * time.Second,
		ContinueTimeout:  time.Second,
		BufferBytes:      256 << 10,
		NoCompression:    true, // the ETag covers the bytes as stored
		Redirect:         httpclient.NoRedirect,
		Transport:        cfg.Transport,
	})
	return &Client{
		base:   &url.URL{Scheme: u.Scheme, Host: u.Host},
		signer: sigv4.Signer{AccessKey: cfg.AccessKey, SecretKey: cfg.SecretKey, Region: "us-east-1"},
		token:  cfg.SessionToken,
		http:   web,
	}, nil
}

// isEndpoint reports whether u names an HTTP server, without a path or credentials.
func isEndpoint(u *url.URL) bool {
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	return isHTTP && u.Host != "" && strings.Trim(u.Path, "/") == "" && u.User == nil
}

// Trust returns a pool of the system's certificate authorities and those in a PEM file.
func Trust(file string) (*x509.CertPool, error) {
	pool, err := certs.LoadPool(file, certs.WithSystem)
	if errors.Is(err, certs.ErrNoCertificate) {
		return nil, fmt.Errorf("ca-cert: %s contains no PEM certificate", file)
	}
	if err != nil {
		return nil, fmt.Errorf("ca-cert: %w", err)
	}
	return pool, nil
}

// Loopback reports whether the host of an endpoint URL is localhost or a loopback address.
func Loopback(endpoint string) bool {
	u, err := url.Parse(endpoint)
	if err != nil {
		return false
	}
	if u.Hostname() == "localhost" {
		return true
	}
	ip, err := netip.ParseAddr(u.Hostname())
	return err == nil && ip.Unmap().IsLoopback()
}

// Error is a failure response from the server.
type Error struct {
	Status    int    `json:"status"`
	Code      string `json:"code"`
	Message   string `json:"message"`
	RequestID string `json:"request_id"`
	// Op is the index of the failed operation in a batch, or nil.
	Op *int `json:"op,omitempty"`

	// Foreign is true if the response is not in the format of minikv's REST API, for example because
	// it comes from a proxy or from the S3 port.
	Foreign bool `json:"-"`
}

func (e *Error) Error() string {
	op := ""
	if e.Op != nil {
		op = fmt.Sprintf("operation %d: ", *e.Op)
	}
	code, request := "", ""
	if e.Code != "" {
		code = " " + e.Code
	}
	if e.RequestID != "" {
		request = ", request " + e.RequestID
	}
	return fmt.Sprintf("%s%s (%d%s%s)", op, e.Message, e.Status, code, request)
}

// NeedsTLS is the Message of the Error that results from sending plain HTTP to an HTTPS server.
const NeedsTLS = "Client sent an HTTP request to an HTTPS server."

// ErrDamaged is returned if uploaded or downloaded data does not match the object's ETag.
var ErrDamaged = errors.New("the data does not match its ETag")

// escapeKey percent-encodes a key for a URL path. Only unreserved characters and '/' are kept.
func escapeKey(key string) string {
	const hexDigits = "0123456789ABCDEF"
	var b strings.Builder
	for i := range len(key) {
		c := key[i]
		letter := ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z')
		digit := '0' <= c && c <= '9'
		if letter || digit || strings.IndexByte("-._~/", c) >= 0 {
			b.WriteByte(c)
			continue
		}
		b.Write([]byte{'%', hexDigits[c>>4], hexDigits[c&15]})
	}
	return b.String()
}

func (c *Client) keyURL(key string) *url.URL {
	u := *c.base
	u.Path, u.RawPath = "/kv/"+key, "/kv/"+escapeKey(key)
	u.RawQuery = c.query.Encode()
	return &u
}

// With returns a copy of c whose Put, Get, Delete and JSON also send a query parameter. If value is
// empty, it returns c.
func (c *Client) With(name, value string) *Client {
	if value == "" {
		return c
	}
	with := *c
	with.query = url.Values{name: {value}}
	maps.Copy(with.query, c.query)
	return &with
}

// do signs and sends a request. It returns a response with a status of 300 or above as an *Error,
// and never follows redirects. size is the length of body, or -1 if that is unknown.
func (c *Client) do(ctx context.Context, method string, u *url.URL, body io.Reader, size int64, header http.Header) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, u.String(), nil)
	if err != nil {
		return nil, err
	}
	// Use u itself, because formatting and parsing the URL may have changed its escaping.
	req.URL = u
	if header != nil {
		req.Header = header
	}
	if body != nil && size != 0 {
		req.Body, req.ContentLength = io.NopCloser(body), size
		if s, ok := body.(*requestBody); ok {
			req.Body = s
		}
	}
	req.Header.Set("User-Agent", "minikv/"+version())
	if size < 0 || size > 1<<20 {
		req.Header.Set("Expect", "100-continue")
	}
	if c.token != "" {
		req.Header.Set("X-Amz-Security-Token", c.token)
	}
	if c.signer.AccessKey != "" {
		if _, err := c.signer.Sign(req, sigv4.UnsignedPayload, time.Now()); err != nil {
			return nil, err
		}
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode < 300 {
		return resp, nil
	}
	defer resp.Body.Close()
	e := &Error{}
	b, _ := io.ReadAll(io.LimitReader(resp.Body, 64<<10)) // after a read error, the status is enough
	if json.Unmarshal(b, e) != nil || e.Code == "" {
		e.Code, e.Message = strings.ReplaceAll(http.StatusText(resp.StatusCode), " ", ""), "The server answered "+resp.Status+"."
		e.Foreign = true
		if strings.TrimSpace(string(b)) == NeedsTLS { // the text that net/http's server sends
			e.Message = NeedsTLS
		}
	}
	e.Status = resp.StatusCode
	if e.RequestID == "" {
		e.RequestID = resp.Header.Get("x-amz-request-id")
	}
	return nil, e
}

func version() string {
	v, _ := buildinfo.Get()
	return v
}

// Stored describes the object that Put has stored.
type Stored struct {
	Key  string `json:"key"`
	ETag string `json:"etag"`
	Size int64  `json:"size"`

	Revision string `json:"revision,omitempty"`
	Expires  string `json:"expires,omitempty"` // empty without a time to live
	Version  string `json:"version,omitempty"` // empty if the bucket is not versioned
}

// Put uploads size bytes from r to key, or all of r if size is -1. It returns ErrDamaged if the
// response describes other bytes than were sent.
func (c *Client) Put(ctx context.Context, key string, r io.Reader, size int64, header http.Header) (*Stored, error) {
	if size > 0 {
		r = io.LimitReader(r, size) // a file may have grown since its size was read
	}
	sum := &requestBody{hashingReader: hashingReader{r: r, h: newHasher()}, done: make(chan struct{})}
	resp, err := c.do(ctx, http.MethodPut, c.keyURL(key), sum, size, header)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if size != 0 {
		select {
		case <-sum.done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	if err := sum.verify(resp.Header); err != nil {
		return nil, err
	}
	stored := new(Stored)
	return stored, json.NewDecoder(resp.Body).Decode(stored)
}

// Object is the response to a download. The caller must close Body.
type Object struct {
	Header http.Header
	Size   int64 // length of Body in bytes, or -1 if unknown
	Body   io.ReadCloser
}

// Get downloads an object. If the response has the whole object, the body returns ErrDamaged
// instead of io.EOF when the data does not match its ETag or checksum.
func (c *Client) Get(ctx context.Context, key string, header http.Header) (*Object, error) {
	resp, err := c.do(ctx, http.MethodGet, c.keyURL(key), nil, 0, header)
	if err != nil {
		return nil, err
	}
	o := &Object{Header: resp.Header, Size: resp.ContentLength, Body: resp.Body}
	inParts := len(etagOf(resp.Header)) != 2*md5.Size
	if resp.StatusCode == http.StatusOK && !inParts {
		o.Body = &verifyingBody{hashingReader{r: resp.Body, h: newHasher()}, resp.Body, resp.Header}
	}
	return o, nil
}

// Delete deletes key. A key that does not exist is not an error, unless header has a condition.
func (c *Client) Delete(ctx context.Context, key string, header http.Header) error {
	resp, err := c.do(ctx, http.MethodDelete, c.keyURL(key), nil, 0, header)
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

// JSON sends a request to path and decodes the JSON response into out.
func (c *Client) JSON(ctx context.Context, method, path string, query url.Values, body io.Reader, size int64, out any) error {
	u := *c.base
	all := url.Values{}
	maps.Copy(all, c.query)
	maps.Copy(all, query)
	u.Path, u.RawQuery = path, all.Encode()
	header := http.Header{}
	if body != nil {
		header.Set("Content-Type", "application/json")
	}
	resp, err := c.do(ctx, method, &u, body, size, header)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	return json.NewDecoder(resp.Body).Decode(out)
}

// Endpoint returns the URL of the REST API.
func (c *Client) Endpoint() string { return c.base.String() }

// Send sends a request as it is, without credentials, and trusts the same certificates as c.
func (c *Client) Send(r *http.Request) (*http.Response, error) { return c.http.Do(r) }

// Download posts request as JSON to path and returns the response, whose body the caller must
// close.
func (c *Client) Download(ctx context.Context, path string, request any) (*Object, error) {
	text, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	u := *c.base
	u.Path = path
	resp, err := c.do(ctx, http.MethodPost, &u, bytes.NewReader(text), int64(len(text)), http.Header{"Content-Type": {"application/json"}})
	if err != nil {
		return nil, err
	}
	return &Object{Header: resp.Header, Size: resp.ContentLength, Body: resp.Body}, nil
}

// hashingReader hashes the bytes that are read from r.
type hashingReader struct {
	r io.Reader
	h *digest.Hasher
}

func newHasher() *digest.Hasher {
	return digest.NewHasher(digest.Options{MD5: true, Checksums: digest.SetOf(digest.CRC64NVME)})
}

func (s *hashingReader) Read(p []byte) (int, error) {
	n, err := s.r.Read(p)
	_, _ = s.h.Write(p[:n]) // never fails
	return n, err
}

// verify returns ErrDamaged unless the bytes that were read match the ETag in h. If that is no MD5,
// as with a KMS key, it compares the CRC64NVME checksum, if h has one.
func (s *hashingReader) verify(h http.Header) error {
	sums := s.h.Sums()
	got, want := sums.ETag().String(), etagOf(h)
	if h.Get(object.OpaqueETagHeader) != "" {
		got = sums.Checksum(digest.CRC64NVME).String()
		want = cmp.Or(h.Get(digest.CRC64NVME.Header()), got)
	}
	if got != want {
		return fmt.Errorf("%w: transferred %s, stored %s", ErrDamaged, got, want)
	}
	return nil
}

func etagOf(h http.Header) string { return strings.Trim(h.Get("ETag"), `"`) }

// requestBody is a request body that is hashed while it is sent. net/http may still read it after
// the response has arrived, to find the end of the body, so the hash is only safe to use once the
// body has been closed.
type requestBody struct {
	hashingReader
	once sync.Once
	done chan struct{} // closed by Close
}

// Close implements io.Closer.
func (s *requestBody) Close() error {
	s.once.Do(func() { close(s.done) })
	return nil
}

// verifyingBody is a response body that returns ErrDamaged instead of io.EOF if the MD5 of its data
// is not etag.
type verifyingBody struct {
	hashingReader
	io.Closer
	header http.Header
}

func (c *verifyingBody) Read(p []byte) (int, error) {
	n, err := c.hashingReader.Read(p)
	if errors.Is(err, io.EOF) {
		return n, cmp.Or(c.verify(c.header), io.EOF)
	}
	return n, err
}

// Unreachable reports whether err means that a request got no response, because the connection
// could not be established or broke.
func Unreachable(err error) bool {
	var u *url.Error
	return errors.As(err, &u) && !errors.Is(err, context.Canceled)
}
