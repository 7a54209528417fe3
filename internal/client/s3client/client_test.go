package s3client

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/sigv4"
)

type oneKey struct{}

func (oneKey) Secret(accessKey string) (string, bool) { return "secret", accessKey == "key" }

// TestOpenFindsTheRegion also checks that Send correctly signs a key and a query that path
// normalization would change.
func TestOpenFindsTheRegion(t *testing.T) {
	verifier := sigv4.NewVerifier(sigv4.Options{Keys: oneKey{}})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		req, err := sigv4.NewRequest(r)
		require.NoError(t, err)
		signed, err := verifier.Verify(req, sigv4.ServiceS3)
		require.NoError(t, err)
		if signed.Scope.Region != "garage" {
			http.Error(w, "<Error><Code>AuthorizationHeaderMalformed</Code><Message>expecting 'garage'</Message></Error>", http.StatusBadRequest)
			return
		}
		fmt.Fprint(w, req.Path, " ", req.Query.Get("q"))
	}))
	defer server.Close()
	c, err := Open(t.Context(), Config{URL: server.URL, Credentials: Static("key", "secret", ""), HTTP: server.Client().Do})
	require.NoError(t, err)
	resp, err := c.Send(t.Context(), Request{Method: http.MethodGet, Bucket: "b", Key: "a/../+ ü%2F", Query: url.Values{"q": {"x y+z"}}})
	require.NoError(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Equal(t, "/b/a/../+ ü%2F x y+z", string(body))
}

func TestErrorResponseHasCodeAndStatus(t *testing.T) {
	for body, code := range map[string]string{
		"<Error><Code>SlowDown</Code></Error>": "SlowDown", "<html>back soon</html>": "", "<Error><Code>a&#10;b</Code></Error>": "",
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, body, http.StatusServiceUnavailable) }))
		_, err := New(Config{URL: server.URL, Credentials: Static("", "", ""), HTTP: server.Client().Do}).Send(t.Context(), Request{Method: http.MethodGet})
		server.Close()
		require.Equal(t, []any{code, 503, true, false}, []any{Code(err), Status(err), Temporary(err), Temporary(Final{err})}, body)
	}
}

// Go's HTTP client repeats only requests such as GET when a server closes a connection.
func TestAClosedConnectionIsATemporaryError(t *testing.T) {
	closes := bucketAt(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	for _, method := range []string{http.MethodGet, http.MethodPut, http.MethodPost, http.MethodDelete} {
		_, err := closes.Client.Send(t.Context(), Request{Method: method})
		require.True(t, Temporary(err), "%s: %v", method, err)
	}

	// With other timing, the same event gives these errors.
	brokenPipe := &net.OpError{Op: "write", Err: os.NewSyscallError("write", syscall.EPIPE)}
	for _, cause := range []error{brokenPipe, errors.New("http: server closed idle connection")} {
		require.True(t, Temporary(&url.Error{Op: "Put", Err: cause}), cause)
	}

	// The same errors from a local file or pipe are permanent, and so is an untrusted certificate.
	for _, err := range []error{io.EOF, syscall.EPIPE, &url.Error{Op: "Put", Err: x509.UnknownAuthorityError{}}} {
		require.False(t, Temporary(err), err)
	}
}

// Two stores may have the same access key with different secrets, and a user must be able to
// correct a mistyped secret without a restart.
func TestEachClientSignsWithItsOwnSecret(t *testing.T) {
	verifier := sigv4.NewVerifier(sigv4.Options{Keys: oneKey{}})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		req, err := sigv4.NewRequest(r)
		if err == nil {
			_, err = verifier.Verify(req, sigv4.ServiceS3)
		}
		if err != nil {
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	defer server.Close()
	var statuses []int
	for _, secret := range []string{"mistyped", "secret", "mistyped"} {
		c := New(Config{URL: server.URL, Credentials: Static("key", secret, ""), HTTP: server.Client().Do})
		resp, err := c.Send(t.Context(), Request{Method: http.MethodGet, Bucket: "b"})
		if err != nil {
			statuses = append(statuses, Status(err))
			continue
		}
		require.NoError(t, resp.Body.Close())
		statuses = append(statuses, resp.StatusCode)
	}
	require.Equal(t, []int{403, 200, 403}, statuses)
}
