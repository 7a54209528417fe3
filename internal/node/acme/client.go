package acme

import (
	"crypto/tls"
	"errors"
	"net/http"
	"strconv"
	"time"

	"golang.org/x/crypto/acme"

	"minikv/internal/client/httpclient"
)

const (
	requestTimeout = 30 * time.Second
	// requestRetriesMax limits the repetitions of a request after a stale nonce or a server error.
	requestRetriesMax = 5
	// retryAfterMax is the longest period of Let's Encrypt's rate limits.
	retryAfterMax = 7 * 24 * time.Hour
	// rateLimitPause applies to a rate limit without Retry-After.
	rateLimitPause = time.Hour
)

func (m *Manager) newClient() *acme.Client {
	web := httpclient.New(httpclient.Options{
		Proxy: true, NoKeepAlive: true, Timeout: requestTimeout,
		TLS: &tls.Config{RootCAs: m.opt.Roots, MinVersion: tls.VersionTLS12},
	})
	return &acme.Client{DirectoryURL: m.opt.Directory, HTTPClient: web, UserAgent: "minikv", RetryBackoff: requestBackoff}
}

// requestBackoff returns the pause before a request is repeated, or 0 to give up. The library's
// default would repeat it without end, even against a rate limit.
func requestBackoff(failures int, _ *http.Request, resp *http.Response) time.Duration {
	mustWait := resp.StatusCode == http.StatusTooManyRequests || resp.Header.Get("Retry-After") != ""
	if mustWait || failures > requestRetriesMax {
		return 0
	}
	return time.Duration(failures) * 200 * time.Millisecond
}

// retryAfter returns the pause that the CA has demanded with an error, or 0.
func retryAfter(err error) time.Duration {
	refusal, ok := errors.AsType[*acme.Error](err)
	if !ok {
		return 0
	}
	value := refusal.Header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil {
		return min(time.Duration(seconds)*time.Second, retryAfterMax)
	}
	if at, err := http.ParseTime(value); err == nil {
		return min(time.Until(at), retryAfterMax)
	}
	if refusal.StatusCode == http.StatusTooManyRequests {
		return rateLimitPause
	}
	return 0
}
