//go:build e2e

package cluster

import (
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// TestLivenessNeedsNoQuorum starts one of three nodes, and later the others.
func TestLivenessNeedsNoQuorum(t *testing.T) {
	t.Parallel()
	for _, withTLS := range []bool{false, true} {
		t.Run(fmt.Sprint("tls=", withTLS), func(t *testing.T) {
			t.Parallel()
			c := harness.NewCluster(t, 3)
			n := c.Nodes[0]
			if withTLS {
				n.UseTLS()
			}
			require.NoError(t, n.Launch())
			client := n.HTTPClient()
			expect := func(url string, status int) error {
				req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
				if err != nil {
					return err
				}
				resp, err := client.Do(req)
				if err != nil {
					return err
				}
				defer resp.Body.Close()
				body, err := io.ReadAll(resp.Body)
				if err == nil && resp.StatusCode != status {
					return fmt.Errorf("%s: %s: %s", url, resp.Status, body)
				}
				return err
			}
			harness.Eventually(t, time.Minute, "liveness", func() error { return expect(n.REST+"/health/live", http.StatusOK) })
			require.NoError(t, expect(n.S3+"/minio/health/live", http.StatusOK))
			readiness := []string{n.REST + "/health/ready", n.S3 + "/minio/health/ready", n.S3 + "/minio/health/cluster"}
			for _, url := range readiness {
				require.NoError(t, expect(url, http.StatusServiceUnavailable))
			}

			for _, other := range c.Nodes[1:] {
				require.NoError(t, other.Launch())
			}
			// The connections from before the quorum now reach the store.
			for _, url := range readiness {
				harness.Eventually(t, 2*time.Minute, "readiness", func() error { return expect(url, http.StatusOK) })
			}
			require.NoError(t, expect(n.S3+"/minio/health/live", http.StatusOK))
			require.NoError(t, harness.PutKey(t.Context(), n.AWS(), n.Bucket(t), "key", nil))
			require.NoError(t, n.Stop())
		})
	}
}
