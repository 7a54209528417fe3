package gateway

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/sigv4"
)

// MinIO's health check paths work on the S3 port. A signed request for the same path addresses an
// object instead.
func TestLegacyHealth(t *testing.T) {
	var down atomic.Bool
	f := newTestGateway(t, func(c *Options) {
		connect := c.Connect
		c.Connect = func(ctx context.Context) (Backend, error) {
			b, err := connect(ctx)
			b.Ready = func(context.Context) error {
				if down.Load() {
					return errs.E("test", errs.NotLeader, "nobody leads")
				}
				return nil
			}
			return b, err
		}
	})
	status := func(method, target, host string) int {
		req := f.request(method, target, nil)
		req.Host = host
		resp, err := f.transport.RoundTrip(req)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		return resp.StatusCode
	}
	for _, path := range []string{"live", "ready", "cluster", "cluster/read"} {
		require.Equal(t, 200, status("GET", "/minio/health/"+path, f.addr), path)
		require.Equal(t, 200, status("HEAD", "/minio/health/"+path, f.addr), path)
	}
	down.Store(true)
	require.Equal(t, 200, status("GET", "/minio/health/live", f.addr))
	require.Equal(t, 503, status("GET", "/minio/health/ready", f.addr))
	require.Equal(t, 503, status("HEAD", "/minio/health/cluster", f.addr))
	down.Store(false)

	require.Equal(t, 501, status("GET", "/minio/health/cluster?maintenance=true", f.addr))
	require.Equal(t, 501, status("GET", "/minio/prometheus/metrics", f.addr))
	for _, other := range []string{"/minio/health", "/minio/health/", "/minio/health/live/", "/minio/health/other", "/minio//health/live", "/other/health/live"} {
		require.Contains(t, []int{403, 404}, status("GET", other, f.addr), other)
	}
	require.Equal(t, 404, status("GET", "/minio/health/live", "minio.s3.test"), "a key of a bucket that the host names")
	require.Contains(t, []int{403, 404}, status("DELETE", "/minio/health/live", f.addr))
	require.Contains(t, []int{403, 404}, status(http.MethodPut, "/minio/health/live", f.addr))

	f.expect(200, "", "PUT", "/minio", nil)
	f.expect(404, "NoSuchKey", "GET", "/minio/health/live", nil)
	f.expect(200, "", "PUT", "/minio/health/live", []byte("mine"))
	require.Equal(t, "mine", string(f.expect(200, "", "GET", "/minio/health/live", nil).body))
	require.Equal(t, 200, status("GET", "/minio/health/live", f.addr))
	require.Equal(t, 403, status("GET", "/minio/health/lively", f.addr))
}

// A failed HEAD has the error code header that `mc alias set` reads, and an unsupported `mc admin`
// call gets a message that names the minikv command to use instead.
func TestMinIOClients(t *testing.T) {
	f := newTestGateway(t)
	a := f.send(sign(t, f.request("HEAD", "/probe-bucket", nil), aliceKey, "not her secret", nil))
	require.Equal(t, 403, a.StatusCode)
	require.Equal(t, "SignatureDoesNotMatch", a.Header.Get("x-minio-error-code"))
	require.NotEmpty(t, a.Header.Get("x-minio-error-desc"))
	require.Equal(t, "NoSuchBucket", f.expect(404, "", "HEAD", "/probe-bucket", nil).Header.Get("x-minio-error-code"))

	a = f.send(sign(t, f.request("GET", "/minio/admin/v4/info", nil), aliceKey, aliceSecret, nil))
	require.Equal(t, 426, a.StatusCode, "signed for a region, and there is no such bucket")
	f.expect(200, "", "PUT", "/minio", nil)
	f.expect(501, "NotImplemented", "GET", "/?events=s3:ObjectRemoved:*&events=s3:ObjectCreated:*&ping=10&prefix=&suffix=", nil)
	f.expect(200, "", "PUT", "/minio/admin/v3/info", nil) // an ordinary key, unless signed for an empty region

	r := f.request("GET", "/minio/admin/v3/top/locks", nil)
	_, err := sigv4.Signer{AccessKey: aliceKey, SecretKey: aliceSecret, Service: "s3"}.Sign(r, sigv4.EmptySHA256, time.Now())
	require.NoError(t, err)
	a = f.send(r)
	require.Equal(t, 501, a.StatusCode)
	require.Equal(t, "application/json", a.Header.Get("Content-Type"))
	require.Contains(t, string(a.body), "minikv status")
}
