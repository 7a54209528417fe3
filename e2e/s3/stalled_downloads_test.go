//go:build e2e

package s3

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/sigv4"
)

// stalledGet sends a GET on a connection with a small receive buffer, and never reads the response.
func stalledGet(t *testing.T, n *harness.Node, bucket, key string) net.Conn {
	t.Helper()
	req, err := http.NewRequest(http.MethodGet, n.S3+"/"+bucket+"/"+key, http.NoBody)
	require.NoError(t, err)
	_, err = sigv4.Signer{AccessKey: harness.RootUser, SecretKey: harness.RootPassword, Region: "us-east-1"}.Sign(req, sigv4.UnsignedPayload, time.Now())
	require.NoError(t, err)
	var head bytes.Buffer
	fmt.Fprintf(&head, "GET %s HTTP/1.1\r\nHost: %s\r\n", req.URL.RequestURI(), req.URL.Host)
	require.NoError(t, req.Header.Write(&head))
	head.WriteString("\r\n")
	d := net.Dialer{Control: func(_, _ string, c syscall.RawConn) error {
		var err error
		if cerr := c.Control(func(fd uintptr) { err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 4096) }); cerr != nil {
			return cerr
		}
		return err
	}}
	c, err := d.DialContext(t.Context(), "tcp", req.URL.Host)
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	_, err = c.Write(head.Bytes())
	require.NoError(t, err)
	return c
}

// TestStalledDownloadsDoNotDelayOthers starts hundreds of downloads that read nothing, until they
// hold the gateway's memory budget for responses. Small GETs of the same account must still be fast
// on the S3 and REST ports, and a large GET of another account must finish soon. The gateway must
// then end stalled downloads.
func TestStalledDownloadsDoNotDelayOthers(t *testing.T) {
	config := harness.WriteConfig(t, "users:\n  - access_key: otherkey\n    secret_key: other-secret-key\n")
	n := harness.Start(t, harness.Options{Args: []string{"--config", config}, Env: map[string]string{"MINIKV_BODY_BUDGET": "32MiB", "MINIKV_IDLE_TIMEOUT": "5m"}})
	c, bucket := n.AWS(), n.Bucket(t)
	other := s3.New(s3.Options{Region: "us-east-1", BaseEndpoint: &n.S3, UsePathStyle: true, Retryer: aws.NopRetryer{}, HTTPClient: n.HTTPClient(),
		Credentials: credentials.NewStaticCredentialsProvider("otherkey", "other-secret-key", "")})
	_, err := other.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: aws.String("theirs")})
	require.NoError(t, err)
	small, large := harness.Noise(1, 64<<10), harness.Noise(2, 32<<20)
	require.NoError(t, harness.PutKey(t.Context(), c, bucket, "large", large))
	require.NoError(t, harness.PutKey(t.Context(), c, bucket, "small", small))
	require.NoError(t, harness.PutKey(t.Context(), c, "minikv", "small", small))
	require.NoError(t, harness.PutKey(t.Context(), other, "theirs", "large", large))

	const maxLatency = 4 * time.Second // below the 5 s after which the gateway ends a stalled transfer
	stalled := stalledGets(t, n, bucket, "large")
	pauses, began := harness.WatchStalls(t), time.Now()
	slowest := smallGets(t, n, c, bucket, small)
	require.Less(t, slowest-pauses.Since(began), maxLatency, "a small GET waits behind stalled downloads")
	requireWithin(t, 20*time.Second, "a large GET of another account", func(ctx context.Context) error {
		out, err := other.GetObject(ctx, &s3.GetObjectInput{Bucket: aws.String("theirs"), Key: aws.String("large")})
		if err != nil {
			return err
		}
		b, err := io.ReadAll(out.Body)
		require.True(t, err != nil || bytes.Equal(large, b))
		return err
	})
	harness.Eventually(t, 2*time.Minute, "downloads that stand still are ended", func() error {
		if harness.Metric(t, n, "minikv_gateway_downloads_stalled_total") == 0 {
			return fmt.Errorf("none yet")
		}
		return nil
	})
	closeStalled(t, n, "out", stalled)
}

// stalledGets starts enough stalled downloads to use up the gateway's memory budget for responses,
// and waits until they hold that memory.
func stalledGets(t *testing.T, n *harness.Node, bucket, key string) []net.Conn {
	t.Helper()
	stalled := make([]net.Conn, 400)
	for i := range stalled {
		stalled[i] = stalledGet(t, n, bucket, key)
	}
	harness.Eventually(t, 2*time.Minute, "the memory is taken", func() error {
		if got := harness.Metric(t, n, `minikv_gateway_body_bytes{direction="out"}`); got < 11<<20 {
			return fmt.Errorf("%.0f bytes", got)
		}
		return nil
	})
	return stalled
}

// closeStalled closes the stalled connections, and waits until the gateway has released all body
// memory for direction, which is "in" or "out".
func closeStalled(t *testing.T, n *harness.Node, direction string, stalled []net.Conn) {
	t.Helper()
	for _, conn := range stalled {
		_ = conn.Close()
	}
	harness.Eventually(t, 2*time.Minute, "the memory comes back", func() error {
		if got := harness.Metric(t, n, fmt.Sprintf("minikv_gateway_body_bytes{direction=%q}", direction)); got != 0 {
			return fmt.Errorf("%.0f bytes", got)
		}
		return nil
	})
}

// smallGets reads small objects on the S3 and REST ports, and returns the duration of the slowest
// request.
func smallGets(t *testing.T, n *harness.Node, c *s3.Client, bucket string, small []byte) (slowest time.Duration) {
	t.Helper()
	for range 5 {
		slowest = max(slowest, requireWithin(t, time.Minute, "a small GET", func(ctx context.Context) error {
			out, err := c.GetObject(ctx, &s3.GetObjectInput{Bucket: &bucket, Key: aws.String("small")})
			if err != nil {
				return err
			}
			b, err := io.ReadAll(out.Body)
			require.True(t, err != nil || bytes.Equal(small, b))
			return err
		}))
	}
	return max(slowest, requireWithin(t, time.Minute, "a small GET over REST", func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, n.REST+"/small", nil)
		require.NoError(t, err)
		req.SetBasicAuth(harness.RootUser, harness.RootPassword)
		resp, err := n.HTTPClient().Do(req)
		if err != nil {
			return err
		}
		defer func() { _ = resp.Body.Close() }()
		b, err := io.ReadAll(resp.Body)
		require.True(t, err != nil || bytes.Equal(small, b))
		return err
	}))
}
