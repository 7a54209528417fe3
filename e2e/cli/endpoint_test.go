//go:build e2e

package cli

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
	"minikv/internal/testutil/testenv"
)

// TestS3PortOfAnotherStoreIsRefused imitates a container with remapped ports: on the host, the port
// that the node names belongs to another store with the same credentials.
func TestS3PortOfAnotherStoreIsRefused(t *testing.T) {
	t.Parallel()
	meant, other := harness.Start(t, harness.Options{}), harness.Start(t, harness.Options{})
	bucket := other.Bucket(t)
	mapped := editHeaders(t, meant.REST, func(h http.Header) {
		h.Set(ops.S3PortHeader, other.S3[strings.LastIndexByte(other.S3, ':')+1:])
	})
	for _, flags := range [][]string{nil, {"--endpoint", mapped}} {
		r := (&harness.Node{REST: mapped}).CLI(t, append([]string{"rb", bucket}, flags...)...)
		require.Equal(t, 2, r.Code, r.Err)
		require.Contains(t, r.Err, "is not the same store")
	}
	require.Contains(t, other.CLI(t, "ls").Out, bucket)
}

func TestCommandsAskTheNodeForItsS3Address(t *testing.T) {
	s := start(t, "a").with("MINIKV_S3_ENDPOINT", "")
	link := s.run(0, "presign photos/a")
	require.Contains(t, link.Out, s.S3+"/photos/a?")
	require.Empty(t, link.Err)
	require.Contains(t, s.with("MINIKV_S3_ENDPOINT", "https://named.invalid").run(0, "presign photos/a").Out, "//named.invalid/")
	require.Contains(t, s.run(0, "bench put --objects 2 --warm-up 0s --json").Out, s.S3)

	older := editHeaders(t, s.REST, func(h http.Header) { h.Del(ops.S3PortHeader) })
	link = s.run(0, "presign photos/a --endpoint", older)
	require.Contains(t, link.Out, "http://127.0.0.1:9000/")
	require.Contains(t, link.Err, "warning: assuming")

	_, closed, _ := strings.Cut(testenv.RefusingAddress(t), ":")
	proxied := editHeaders(t, s.REST, func(h http.Header) {
		h.Set(ops.S3PortHeader, closed)
		h.Set(ops.S3URLHeader, s.S3)
	})
	require.Contains(t, s.with("MINIKV_ENDPOINT", proxied).run(0, "ls").Out, "photos")
}

func TestPresignUsesThePublicURL(t *testing.T) {
	s := startWith(t, harness.Options{Args: []string{"--s3-url", "https://s3.invalid"}}, "a").with("MINIKV_S3_ENDPOINT", "")
	require.Contains(t, s.run(0, "presign photos/a").Out, "https://s3.invalid/photos/a?")
}

func TestPlainHTTPToATLSServerIsExplained(t *testing.T) {
	s := startWith(t, harness.Options{TLS: true}).with("MINIKV_S3_ENDPOINT", "")
	plain := strings.NewReplacer("https:", "http:").Replace
	s = s.with("MINIKV_ENDPOINT", plain(s.REST))
	for line, code := range map[string]int{
		"ls": 2, "bench": 2, "export --to " + t.TempDir(): 2, "presign photos/a": 1,
		"ls --endpoint " + plain(s.REST): 1, "ls --endpoint " + plain(s.S3): 1,
	} {
		require.Contains(t, s.run(code, line).Err, "requires TLS", line)
	}
}

// editHeaders returns the URL of a proxy that changes the headers of a server's responses.
func editHeaders(t *testing.T, server string, edit func(http.Header)) string {
	target, err := url.Parse(server)
	require.NoError(t, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ModifyResponse = func(r *http.Response) error {
		edit(r.Header)
		return nil
	}
	front := httptest.NewServer(proxy)
	t.Cleanup(front.Close)
	return front.URL
}
