//go:build e2e

package tracing

import (
	"crypto/md5"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"
	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"

	"minikv/e2e/harness"
)

// fetch sends a GET request without credentials, and returns the response body. The headers are
// alternating names and values.
func fetch(t *testing.T, url string, headers ...string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	require.NoError(t, err)
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return string(body)
}

const openMetrics = "application/openmetrics-text;version=1.0.0,text/plain;version=0.0.4;q=0.5"

// TestOneProcess checks that a single process records the same tree of spans as a cluster, that
// logs and metrics refer to the traces, and that spans contain no secrets.
func TestOneProcess(t *testing.T) {
	t.Parallel()
	r := startReceiver(t)
	audit := filepath.Join(t.TempDir(), "audit.jsonl")
	env := r.environment("grpc")
	maps.Copy(env, map[string]string{
		"OTEL_TRACES_SAMPLER": "", "OTEL_SERVICE_NAME": "photos", "OTEL_RESOURCE_ATTRIBUTES": "team=a%20b",
		"OTEL_EXPORTER_OTLP_HEADERS": "x-tenant=hunter2", "OTEL_METRICS_EXPORTER": "otlp",
	})
	n := harness.Start(t, harness.Options{Env: env, Args: []string{
		"--log-format", "json", "--audit.file", audit, "--blob.size", "64KiB", "--customer-keys-plaintext",
	}})
	c, bucket := n.AWS(), n.Bucket(t)

	t.Run("settings", func(t *testing.T) {
		all := awaitTrace(t, r, put(t, c, bucket, "small", small), putPaths(0))
		require.Subset(t, all[0].attributes, map[string]string{"service.name": "photos", "team": "a b"})
		r.mu.Lock()
		defer r.mu.Unlock()
		require.Equal(t, "hunter2", r.tenants[0])
		harness.AwaitLog(t, n, "does not support these variables: OTEL_METRICS_EXPORTER")
		require.NotContains(t, n.Log(), "hunter2")
	})
	t.Run("logs and exemplars", func(t *testing.T) {
		id := put(t, c, bucket, "medium", medium)
		all := awaitTrace(t, r, id, putPaths(1))
		awaitSharedSpan(t, r, all.at(proposePath)[0], "raft.entry")
		awaitSharedSpan(t, r, all.at(preparePath)[0], "volume.group_commit")
		awaitTrace(t, r, get(t, c, bucket, "medium", medium), getPaths())
		harness.AwaitLog(t, n, `"trace_id":"`+id+`"`)
		harness.AwaitLog(t, n, `"request_id":"`+all.at("PutObject")[0].attributes["aws.request_id"]+`"`)
		harness.AwaitText(t, func() string { b, _ := os.ReadFile(audit); return string(b) }, `"trace_id":"`+id+`"`)
		exemplar := regexp.MustCompile(`minikv_s3_request_seconds_bucket\{operation="PutObject",le="[^"]+"\} \d+ # \{trace_id="` + id + `"\}`)
		harness.AwaitText(t, func() string { return exemplar.FindString(fetch(t, n.REST+"/metrics", "Accept", openMetrics)) }, id)
	})
	t.Run("blobs past the first 64 are summed", func(t *testing.T) {
		all := awaitTrace(t, r, put(t, c, bucket, "long", 70*medium), putPaths(1))
		require.Len(t, all.at(preparePath), 64)
		require.Subset(t, all.at("PutObject")[0].attributes, map[string]string{
			"minikv.omitted.blob_calls": "6", "minikv.omitted.blob_bytes": fmt.Sprint(6 * medium),
		})
	})
	t.Run("a client's error is no failure", func(t *testing.T) {
		id, option := newTrace()
		_, err := c.GetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: aws.String("missing")}, option)
		harness.RequireStatus(t, err, 404, "NoSuchKey")
		root := awaitTrace(t, r, id, map[string]int{"GetObject": 1}).at("GetObject")[0]
		require.False(t, root.failed)
		require.Subset(t, root.attributes, map[string]string{"http.response.status_code": "404", "minikv.error.code": "NoSuchKey"})
		harness.AwaitText(t, func() string { return n.CLI(t, "trace", "--errors", "--no-follow", "--json").Out }, `"trace_id":"`+id+`"`)
	})
	t.Run("no secrets and no probes", func(t *testing.T) {
		const secret = "hunter2-hunter2-hunter2-hunter2!"
		key, sum := base64.StdEncoding.EncodeToString([]byte(secret)), md5.Sum([]byte(secret))
		_, err := c.PutObject(t.Context(), &s3.PutObjectInput{
			Bucket: &bucket, Key: aws.String("encrypted"), Body: strings.NewReader(secret), Tagging: aws.String("a=hunter2"),
			ContentType: aws.String("text/hunter2"), Metadata: map[string]string{"a": secret}, SSECustomerAlgorithm: aws.String("AES256"),
			SSECustomerKey: &key, SSECustomerKeyMD5: aws.String(base64.StdEncoding.EncodeToString(sum[:])),
		})
		require.NoError(t, err)
		_, err = c.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: &bucket, Prefix: aws.String(secret)})
		require.NoError(t, err)
		_, err = n.AWSAs("hunter2", secret).ListBuckets(t.Context(), nil)
		require.Error(t, err)
		link, err := s3.NewPresignClient(c).PresignGetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: aws.String("small")})
		require.NoError(t, err)
		id, _ := newTrace()
		fetch(t, link.URL, "traceparent", "00-"+id+"-"+clientSpan+"-01", "tracestate", "a=hunter2", "baggage", "a=hunter2",
			"User-Agent", secret, "Cookie", "a=hunter2", "Referer", "http://localhost/hunter2")
		fetch(t, n.S3+"/"+bucket+"/%ff%fe") // invalid UTF-8 must not make the export of a batch fail
		harness.RESTAsRoot(t, n, http.MethodGet, "/admin/status", "")
		for _, probe := range []string{n.REST + "/health/live", n.REST + "/health/ready", n.REST + "/metrics", n.S3 + "/minio/health/ready"} {
			fetch(t, probe)
		}
		awaitTrace(t, r, id, map[string]int{"GetObject": 1})
		awaitTrace(t, r, put(t, c, bucket, "last", small), putPaths(0))
		require.Zero(t, harness.Metric(t, n, `minikv_tracing_spans_total{result="failed"}`))
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, text := range []string{"hunter2", key, "X-Amz-", harness.RootUser, harness.RootPassword, "/health/", "/metrics"} {
			require.False(t, strings.Contains(string(r.raw), text), "a span has %q", text)
		}
	})
}

// TestShutdownSendsTheLastSpans checks that a node exports its queued spans when it stops. The
// collector requires mutual TLS, and must receive the configured header.
func TestShutdownSendsTheLastSpans(t *testing.T) {
	t.Parallel()
	for _, protocol := range []string{"http/protobuf", "grpc"} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			r := &receiver{}
			server := httptest.NewUnstartedServer(r)
			if server.EnableHTTP2 = protocol == "grpc"; server.EnableHTTP2 {
				g := grpc.NewServer()
				collector.RegisterTraceServiceServer(g, r)
				server.Config.Handler = g
			}
			server.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
			server.StartTLS()
			t.Cleanup(server.Close)
			key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
			require.NoError(t, err)
			file := filepath.Join(t.TempDir(), "both.pem")
			require.NoError(t, os.WriteFile(file, append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}),
				pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...), 0o600))

			env := endpoints{server.URL, server.URL}.environment(protocol)
			maps.Copy(env, map[string]string{
				"OTEL_BSP_SCHEDULE_DELAY": "3600000", "OTEL_EXPORTER_OTLP_HEADERS": "X-Tenant=a%20b", "OTEL_EXPORTER_OTLP_CERTIFICATE": file,
				"OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE": file, "OTEL_EXPORTER_OTLP_CLIENT_KEY": file,
			})
			n := harness.Start(t, harness.Options{Env: env})
			id := put(t, n.AWS(), n.Bucket(t), "key", medium)
			require.Empty(t, r.all())
			require.NoError(t, n.Stop())
			awaitTrace(t, r, id, putPaths(1))
			require.Equal(t, []string{"a b"}, r.tenants)
		})
	}
}

// TestADeadCollectorDelaysNothing checks that requests and shutdown do not wait for the collector,
// and that dropped spans are counted (T6 in internal/telemetry/tracing/otlp). The collector accepts
// connections but never responds, and the export timeout is an hour.
func TestADeadCollectorDelaysNothing(t *testing.T) {
	t.Parallel()
	for _, protocol := range []string{"http/protobuf", "grpc"} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			l, err := net.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
			defer l.Close()
			url := "http://" + l.Addr().String()
			env := endpoints{url, url}.environment(protocol)
			maps.Copy(env, map[string]string{"OTEL_BSP_MAX_QUEUE_SIZE": "16", "OTEL_BSP_EXPORT_TIMEOUT": "3600000", "OTEL_EXPORTER_OTLP_TIMEOUT": "3600000"})
			n := harness.Start(t, harness.Options{Env: env})
			c, bucket := n.AWS(), n.Bucket(t)
			for range 20 {
				put(t, c, bucket, "key", small)
			}
			require.Greater(t, harness.Metric(t, n, `minikv_tracing_spans_total{result="dropped"}`), 100.0)
			require.Zero(t, harness.Metric(t, n, `minikv_tracing_spans_total{result="exported"}`))
			require.NoError(t, n.Stop())
			harness.AwaitLog(t, n, "the collector did not take the last spans")
		})
	}
}

func TestARefusingCollectorIsCountedAndLogged(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(server.Close)
	n := harness.Start(t, harness.Options{Env: endpoints{http: server.URL}.environment("http/protobuf")})
	put(t, n.AWS(), n.Bucket(t), "key", small)
	harness.AwaitLog(t, n, "cannot export spans")
	require.Positive(t, harness.Metric(t, n, `minikv_tracing_spans_total{result="failed"}`))
}

// TestDisabledTracingHasNoEffect checks that, with OTEL_SDK_DISABLED, a node exports no spans, and
// its logs and metrics show no sign of tracing.
func TestDisabledTracingHasNoEffect(t *testing.T) {
	t.Parallel()
	r := startReceiver(t)
	env := r.environment("http/protobuf")
	env["OTEL_SDK_DISABLED"] = "true"
	n := harness.Start(t, harness.Options{Env: env})
	id := put(t, n.AWS(), n.Bucket(t), "key", medium)
	metrics := fetch(t, n.REST+"/metrics", "Accept", openMetrics)
	require.NotContains(t, metrics, "minikv_tracing")
	require.Contains(t, metrics, `le="1"}`)
	require.NoError(t, n.Stop())
	require.NotContains(t, n.Log(), id)
	require.Empty(t, r.all())
}

func TestAnUnsupportedValueStopsTheStart(t *testing.T) {
	t.Parallel()
	out := harness.ServeFails(t, []string{"OTEL_EXPORTER_OTLP_ENDPOINT=http://" + harness.FreePort(t), "OTEL_EXPORTER_OTLP_PROTOCOL=http/json"},
		"--data", t.TempDir(), "--s3", harness.FreePort(t), "--rest", harness.FreePort(t))
	require.Contains(t, out, `OTEL_EXPORTER_OTLP_PROTOCOL: "http/json" is not supported; use one of http/protobuf, grpc`)
}
