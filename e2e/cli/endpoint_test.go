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
)

// TestS3PortOfAnotherStoreIsRefused imitates a container with remapped ports: on the host, the port
// that the node names belongs to another store with the same credentials.
func TestS3PortOfAnotherStoreIsRefused(t *testing.T) {
	t.Parallel()
	meant, other := harness.Start(t, harness.Options{}), harness.Start(t, harness.Options{})
	bucket := other.Bucket(t)
	target, err := url.Parse(meant.REST)
	require.NoError(t, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ModifyResponse = func(r *http.Response) error {
		r.Header.Set(ops.S3PortHeader, other.S3[strings.LastIndexByte(other.S3, ':')+1:])
		return nil
	}
	mapped := httptest.NewServer(proxy)
	defer mapped.Close()
	for _, flags := range [][]string{nil, {"--endpoint", mapped.URL}} {
		r := (&harness.Node{REST: mapped.URL}).CLI(t, append([]string{"rb", bucket}, flags...)...)
		require.Equal(t, 2, r.Code, r.Err)
		require.Contains(t, r.Err, "is not the same store")
	}
	require.Contains(t, other.CLI(t, "ls").Out, bucket)
}
