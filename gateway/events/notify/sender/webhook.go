package sender

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"minikv/internal/client/httpclient"
	"minikv/internal/config/notifyconfig"
)

const (
	httpIdleMax      = 64 // idle connections to keep, one for each lane of a worker
	responseBytesMax = 64 << 10
	redirectsMax     = 5
)

// httpConnection is the HTTP client that webhook and SQS targets share. It uses no proxy.
type httpConnection struct {
	target    *notifyconfig.Target
	transport *http.Transport
	failed    atomic.Bool
}

func openHTTP(t *notifyconfig.Target, dial dialer) (*httpConnection, error) {
	tlsc, err := tlsConfig(t)
	return &httpConnection{target: t, transport: httpclient.NewTransport(httpclient.Options{
		Dial: dial, TLS: tlsc, HandshakeTimeout: connectTimeout, HTTP2: true, NoCompression: true,
		IdlePerHostMax: httpIdleMax, IdleTimeout: time.Minute, HeaderBytesMax: responseBytesMax,
	})}, err
}

func (c *httpConnection) broken() bool { return c.failed.Load() }
func (c *httpConnection) close()       { c.transport.CloseIdleConnections() }

// post sends body to the target's URL, and returns the status and the beginning of the response. It
// calls prepare to add headers to each request. Because the request carries credentials, post
// follows only 307 and 308 redirects to the same origin.
func (c *httpConnection) post(ctx context.Context, body []byte, prepare func(*http.Request) error) (status int, answer []byte, err error) {
	for to, n := c.target.URL, 0; ; n++ {
		a, answer, err := c.postTo(ctx, to, body, prepare)
		if err != nil {
			return 0, nil, err
		}
		repeats := a.StatusCode == http.StatusTemporaryRedirect || a.StatusCode == http.StatusPermanentRedirect
		next, err := a.Location()
		if !repeats || err != nil || originOf(next) != originOf(a.Request.URL) {
			return a.StatusCode, answer, nil
		}
		if n == redirectsMax {
			return 0, nil, fmt.Errorf("the target has redirected the request more than %d times", redirectsMax)
		}
		next.User = a.Request.URL.User
		to = next.String()
	}
}

func originOf(u *url.URL) string {
	return u.Scheme + " " + strings.ToLower(u.Hostname()) + " " + cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme])
}

// postTo sends one request. It returns the response, whose body is closed, and the first
// responseBytesMax bytes of that body.
func (c *httpConnection) postTo(ctx context.Context, to string, body []byte, prepare func(*http.Request) error) (*http.Response, []byte, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, to, bytes.NewReader(body))
	if err != nil {
		return nil, nil, errors.New("the URL is not valid") // err is dropped because it contains the URL
	}
	r.Header.Set("User-Agent", clientName)
	// A nil Idempotency-Key header is not sent, but lets net/http retry the request if an idle
	// connection was closed.
	r.Header["Idempotency-Key"] = nil
	if err := prepare(r); err != nil {
		return nil, nil, err
	}
	// Unlike the errors of http.Client, those of RoundTrip do not contain the URL, which may be
	// secret.
	a, err := c.transport.RoundTrip(r)
	if err != nil {
		c.failed.Store(true)
		if errors.Is(err, io.EOF) {
			err = errors.New("the target closed the connection without a response")
		}
		return nil, nil, err
	}
	defer a.Body.Close()
	answer, _ := io.ReadAll(io.LimitReader(a.Body, responseBytesMax)) // a read error is ignored, because the status decides
	return a, answer, nil
}

func statusError(status int) error {
	text := fmt.Sprintf("the target responded with %d %s", status, http.StatusText(status))
	if status/100 == 3 {
		text += "; only 307 and 308 to the same scheme, host and port are followed"
	}
	return errors.New(text)
}

// webhook sends each message as an HTTP POST. Any 2xx status acknowledges the message.
type webhook struct{ *httpConnection }

func openWebhook(_ context.Context, t *notifyconfig.Target, dial dialer) (connection, error) {
	c, err := openHTTP(t, dial)
	return webhook{c}, err
}

func (w webhook) send(ctx context.Context, m *Message) error {
	status, _, err := w.post(ctx, m.Body, func(r *http.Request) error {
		r.Header.Set("Content-Type", "application/json")
		switch token, user := strings.TrimSpace(w.target.Token), r.URL.User; {
		case strings.Contains(token, " "):
			r.Header.Set("Authorization", token)
		case token != "":
			r.Header.Set("Authorization", "Bearer "+token)
		case user != nil:
			password, _ := user.Password()
			r.SetBasicAuth(user.Username(), password)
		}
		return nil
	})
	if err == nil && status/100 != 2 {
		err = statusError(status)
	}
	return err
}
