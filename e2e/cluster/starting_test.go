//go:build !e2e

package cluster

import (
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/e2e/internal/site"
)

func TestRequestsWaitForTheQuorumOfAStartingNode(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		network := new(memnet.Network)
		c := inproc.NewCluster(t, network, 3)
		opened := make(chan error, len(c.Nodes))
		for i, n := range c.Nodes {
			delay := time.Duration(min(i, 1)) * 30 * time.Second
			time.AfterFunc(delay, func() { opened <- n.Open() })
		}
		time.Sleep(time.Second)
		get := func(path string) (status int, body string) {
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, c.Nodes[0].S3URL()+path, nil)
			require.NoError(t, err)
			resp, err := network.NewHost().Client().Do(req)
			require.NoError(t, err)
			defer resp.Body.Close()
			text, err := io.ReadAll(resp.Body)
			require.NoError(t, err)
			return resp.StatusCode, string(text)
		}
		status, _ := get("/minio/health/live")
		require.Equal(t, http.StatusOK, status)
		status, body := get("/bucket/key")
		require.Equal(t, http.StatusServiceUnavailable, status)
		require.Contains(t, body, "waits for its cluster")
		_, body = get("/bucket/key")
		require.Contains(t, body, "NoSuchBucket", "the store answers a request that has waited")
		for range c.Nodes {
			require.NoError(t, <-opened)
		}
	})
}
