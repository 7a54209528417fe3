//go:build e2e

package docs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/testutil/testenv"
)

// nginxMain is the main configuration file of nginx. It includes the documented file as Debian's
// nginx.conf does, and keeps the files that nginx writes in its prefix directory.
const nginxMain = `daemon off;
master_process off;
pid nginx.pid;
events {}
http {
    gzip on;
    access_log off;
    client_body_temp_path temp;
    proxy_temp_path temp;
    fastcgi_temp_path temp;
    scgi_temp_path temp;
    uwsgi_temp_path temp;
    include minikv.conf;
}
`

// oneClientPolicy denies reads except from 127.0.0.2 over TLS.
const oneClientPolicy = `{"Version": "2012-10-17", "Statement": [
  {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::uploads/*",
   "Condition": {"NotIpAddress": {"aws:SourceIp": "127.0.0.2/32"}}},
  {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::uploads/*",
   "Condition": {"Bool": {"aws:SecureTransport": "false"}}}]}`

// TestNginx runs nginx with the configuration of docs/guides/tls-and-proxies.md, and that page's
// commands against it. Policies must see the client's address and TLS, not those of the proxy.
func TestNginx(t *testing.T) {
	t.Parallel()
	nginx := testenv.Need(t, "nginx", "/usr/sbin/nginx")
	testenv.NeedAll(t, "bash", "aws", "curl")
	page, err := os.ReadFile("../../docs/guides/tls-and-proxies.md")
	require.NoError(t, err)
	binary, err := filepath.Abs(harness.Binary(t))
	require.NoError(t, err)
	dir, proxy := t.TempDir(), harness.FreePort(t)
	read := func(name string) []byte {
		data, err := os.ReadFile(filepath.Join(dir, name))
		require.NoError(t, err)
		return data
	}
	shell := func(script string) {
		bash := exec.CommandContext(t.Context(), "bash", "-ec", `minikv() { "$BINARY" "$@"; }`+"\n"+script)
		bash.Dir = dir
		bash.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "BINARY=" + binary, "AWS_EC2_METADATA_DISABLED=true"}
		out, err := bash.CombinedOutput()
		require.NoError(t, err, "%s", out)
	}

	shell(blockWith(t, page, "minikv cert ca"))
	serve := strings.Fields(blockWith(t, page, "minikv serve --trusted-proxies"))
	node := harness.Start(t, harness.Options{Args: serve[len(serve)-2:]})
	local := strings.NewReplacer("127.0.0.1:9000", strings.TrimPrefix(node.S3, "http://"), "listen 443", "listen "+proxy,
		"/etc/nginx", dir, "https://localhost", "https://"+proxy, "=admin", "="+harness.RootUser, "$(cat root-password)", harness.RootPassword)
	startNginx(t, nginx, dir, local.Replace(blockWith(t, page, "proxy_pass")), proxy)

	// The second upload has a key that a proxy could normalize, and over 4 KiB of response headers.
	shell(local.Replace(blockWith(t, page, "s3 presign") + `
printf %s "$url" >large.url
key='s3://uploads/a//b/../c d+%2F.html'
metadata=$(printf 'm%d=0123456789,' {1..140})
aws --endpoint-url https://localhost s3 cp large.url "$key" --metadata "${metadata%,}" --content-type text/html
aws --endpoint-url https://localhost s3 presign "$key" >odd.url
aws --endpoint-url https://localhost s3api put-bucket-policy --bucket uploads --policy '` + oneClientPolicy + `'`))
	require.Len(t, read("copy.bin"), 20_000_000)
	require.True(t, bytes.Equal(read("large.bin"), read("copy.bin")))

	authority := x509.NewCertPool()
	require.True(t, authority.AppendCertsFromPEM(read("tls/ca.crt")))
	get := func(from, urlFile string, header http.Header) (*http.Response, []byte) {
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
		transport := http.Transport{DialContext: dialer.DialContext, TLSClientConfig: &tls.Config{RootCAs: authority}, DisableKeepAlives: true}
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, strings.TrimSpace(string(read(urlFile))), nil)
		require.NoError(t, err)
		req.Header = header
		resp, err := transport.RoundTrip(req)
		require.NoError(t, err)
		defer func() { _ = resp.Body.Close() }()
		body, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		return resp, body
	}
	resp, _ := get("127.0.0.2", "large.url", http.Header{})
	require.Equal(t, http.StatusOK, resp.StatusCode)
	require.Equal(t, "large.bin", resp.Header.Get("x-amz-meta-file_name"))
	require.Regexp(t, `-\d+"$`, resp.Header.Get("ETag"), "it was a multipart upload")

	resp, body := get("127.0.0.2", "odd.url", http.Header{"X-Forwarded-Host": {"other.test"}, "X-Forwarded-Proto": {"http"}})
	require.Equal(t, http.StatusOK, resp.StatusCode, "%s", body)
	require.Equal(t, read("large.url"), body)
	require.False(t, resp.Uncompressed, "nginx compressed the object")

	resp, body = get("127.0.0.3", "large.url", http.Header{"X-Forwarded-For": {"127.0.0.2"}})
	require.Equal(t, http.StatusForbidden, resp.StatusCode)
	require.Contains(t, string(body), "<Code>AccessDenied</Code>")
}

// blockWith returns the first code block of a page that contains the text.
func blockWith(t *testing.T, page []byte, text string) string {
	t.Helper()
	for i, part := range strings.Split(string(page), "```") {
		if _, code, _ := strings.Cut(part, "\n"); i%2 == 1 && strings.Contains(code, text) {
			return code
		}
	}
	t.Fatalf("no code block contains %q", text)
	return ""
}

// startNginx runs nginx in dir until the test ends, and waits until it listens at the address.
func startNginx(t *testing.T, nginx, dir, config, address string) {
	t.Helper()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "nginx.conf"), []byte(nginxMain), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "minikv.conf"), []byte(config), 0o600))
	log := filepath.Join(dir, "error.log")
	cmd := exec.CommandContext(t.Context(), nginx, "-p", dir, "-c", "nginx.conf", "-e", log, "-g", "error_log "+log+";")
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	harness.Eventually(t, time.Minute, "nginx listens", func() error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			logged, _ := os.ReadFile(log)
			return fmt.Errorf("%w\n%s", err, logged)
		}
		return conn.Close()
	})
}
