//go:build e2e

package deploy

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

func TestServeRefusesBadSettings(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, c := range []struct {
		name string
		env  []string
		args []string
		want []string
	}{
		{"bad fsync", nil, []string{"--fsync", "sometimes"}, []string{"fsync", "sometimes", "always", "interval", "never"}},
		{"unknown flag", nil, []string{"--no-such-flag"}, []string{"no-such-flag"}},
		{"unknown key in the file", nil, []string{"--config", harness.WriteConfig(t, "fsnyc: always\n")}, []string{"fsnyc"}},
		{"unknown environment", []string{"MINIKV_FSNYC=always"}, nil, []string{"MINIKV_FSNYC"}},
		{"bad level", nil, []string{"--log-level", "loud"}, []string{"log-level", "loud"}},
		{"dev off loopback", nil, []string{"--dev", "--s3", "0.0.0.0:0"}, []string{"dev", "loopback"}},
		{"half of tls", nil, []string{"--tls-cert", "x.pem"}, []string{"tls-key"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			args := append([]string{"--data", filepath.Join(dir, "d"), "--s3", "127.0.0.1:0", "--rest", "127.0.0.1:0"}, c.args...)
			out := harness.ServeFails(t, c.env, args...)
			for _, w := range c.want {
				require.Contains(t, out, w)
			}
		})
	}
}

func TestServeLocksItsDataDirectory(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	out := harness.ServeFails(t, nil, "--data", n.Data, "--s3", "127.0.0.1:0", "--rest", "127.0.0.1:0")
	require.Contains(t, out, "pid")
	require.NoError(t, n.Stop(), "SIGTERM ends with status 0")
	n.Run()
}

func TestServeRefusesANewerFormat(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	require.NoError(t, n.Stop())
	path := filepath.Join(n.Data, "minikv.json")
	b, err := os.ReadFile(path)
	require.NoError(t, err)
	newer := strings.Replace(string(b), `"format": 1`, `"format": 99`, 1)
	if newer == string(b) {
		newer = strings.Replace(string(b), `"format":1`, `"format":99`, 1)
	}
	require.NotEqual(t, string(b), newer, "%s", b)
	require.NoError(t, os.WriteFile(path, []byte(newer), 0o600))
	out := harness.ServeFails(t, nil, "--data", n.Data, "--s3", "127.0.0.1:0", "--rest", "127.0.0.1:0")
	require.Contains(t, out, "99")
	require.Contains(t, out, "1")
}

func TestServeMakesCredentialsOnce(t *testing.T) {
	t.Parallel()
	env := map[string]string{"MINIKV_ROOT_USER": "", "MINIKV_ROOT_PASSWORD": ""}
	n := harness.Start(t, harness.Options{Env: env})
	harness.AwaitLog(t, n, "aws configure")
	require.NoError(t, n.Stop())
	first := n.Log()
	found := false
	require.NoError(t, filepath.Walk(n.Data, func(path string, info os.FileInfo, err error) error {
		if err == nil && strings.Contains(filepath.Base(path), "credentials") {
			found = true
			require.Equal(t, os.FileMode(0o600), info.Mode().Perm(), path)
		}
		return err
	}))
	require.True(t, found, "a credentials file in the data directory")
	n.Run()
	require.NotContains(t, strings.TrimPrefix(n.Log(), first), "aws configure", "printed once")
}

func TestServeDefaultBuckets(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Env: map[string]string{"MINIKV_DEFAULT_BUCKETS": "one-bucket,two-bucket"}})
	out, err := n.AWS().ListBuckets(t.Context(), &s3.ListBucketsInput{})
	require.NoError(t, err)
	var names []string
	for _, b := range out.Buckets {
		names = append(names, *b.Name)
	}
	require.Equal(t, []string{"minikv", "one-bucket", "two-bucket"}, names)
}

func TestVirtualHostStyle(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Args: []string{"--domain", "s3.localhost"}})
	bucket := n.Bucket(t)
	// The client's dialer connects to the node for every host name, while the SDK still puts the
	// bucket's name into the Host header.
	endpoint := strings.Replace(n.S3, "127.0.0.1", "s3.localhost", 1)
	c := n.AWS(func(o *s3.Options) {
		o.UsePathStyle = false
		o.BaseEndpoint = &endpoint
		o.HTTPClient = dialTo(n)
	})
	_, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: new("v/h"), Body: strings.NewReader("virtual")})
	require.NoError(t, err)
	require.Equal(t, "virtual", string(harness.Get(t, c, bucket, "v/h")))
	require.Equal(t, "virtual", string(harness.Get(t, n.AWS(), bucket, "v/h")))
}

// TestServeKeepsServingDuringShutdownDelay checks that after SIGTERM, a gateway fails its readiness
// checks but keeps serving requests for the duration of shutdown-delay.
func TestServeKeepsServingDuringShutdownDelay(t *testing.T) {
	t.Parallel()
	if harness.Tiers() {
		t.Skip("of one process")
	}
	n := harness.Start(t, harness.Options{Args: []string{"--shutdown-delay", "1h"}})
	client := n.HTTPClient()
	ask := func(method, url, body string) *http.Response {
		req, err := http.NewRequest(method, url, strings.NewReader(body))
		require.NoError(t, err)
		req.SetBasicAuth(harness.RootUser, harness.RootPassword)
		if strings.HasPrefix(url, n.S3) {
			req.Header.Del("Authorization")
		}
		resp, err := client.Do(req)
		require.NoError(t, err)
		_, err = io.Copy(io.Discard, resp.Body)
		require.NoError(t, errors.Join(err, resp.Body.Close()))
		return resp
	}
	minio := n.S3 + "/minio/health/ready"
	require.Equal(t, http.StatusOK, ask("GET", minio, "").StatusCode)
	require.NoError(t, syscall.Kill(n.Pid(), syscall.SIGTERM))
	harness.Eventually(t, time.Minute, "it is not ready", func() error {
		if ask("GET", n.REST+"/health/ready", "").StatusCode != http.StatusServiceUnavailable || ask("GET", minio, "").StatusCode != http.StatusServiceUnavailable {
			return errors.New("it is")
		}
		return nil
	})
	for _, c := range []struct {
		method, url string
		status      int
	}{{"PUT", n.REST + "/late", 200}, {"GET", n.REST + "/late", 200}, {"GET", n.REST + "/health/live", 200}, {"GET", n.S3 + "/minio/health/live", 200}, {"GET", n.S3 + "/", 403}} {
		resp := ask(c.method, c.url, "late")
		require.Equal(t, c.status, resp.StatusCode, c.url)
		require.True(t, resp.Close, "%s: the connection ends", c.url)
	}
	require.Error(t, n.Stop(), "a second signal ends it at once")
}

// dialTo returns an HTTP client that connects to the node's S3 port, regardless of the host in the
// URL.
func dialTo(n *harness.Node) *http.Client {
	addr := n.S3[strings.LastIndex(n.S3, "/")+1:]
	return &http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			var d net.Dialer
			return d.DialContext(ctx, network, addr)
		},
	}}
}
