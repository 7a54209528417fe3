package otlp

import (
	"strconv"
	"strings"
	"time"

	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"

	"minikv/internal/client/httpclient"
	"minikv/internal/lazyregexp"
)

// retries end after about 2 s, so that a dead collector soon shows in the metrics.
var retries = otlptracehttp.RetryConfig{
	Enabled: true, InitialInterval: 250 * time.Millisecond, MaxInterval: time.Second, MaxElapsedTime: 2 * time.Second,
}

// responseMax suffices, because a response has at most a count and a message.
const responseMax = 64 << 10

// newClient returns the client for the collector. The library also reads the variables, but ignores
// invalid ones, so the settings override what it has read.
func newClient(s settings) otlptrace.Client {
	if s.protocol == protocolGRPC {
		return newGRPCClient(s)
	}
	web := httpclient.New(httpclient.Options{
		Proxy: true, TLS: s.tls, HTTP2: true, IdleTimeout: time.Minute, Redirect: httpclient.NoRedirect,
	})
	web.Timeout = s.timeout
	compression := otlptracehttp.NoCompression
	if s.gzip {
		compression = otlptracehttp.GzipCompression
	}
	return otlptracehttp.NewClient(
		otlptracehttp.WithEndpointURL(s.endpoint), otlptracehttp.WithHTTPClient(web), otlptracehttp.WithHeaders(s.headers),
		otlptracehttp.WithCompression(compression), otlptracehttp.WithRetry(retries), otlptracehttp.WithMaxResponseSize(responseMax),
	)
}

func newGRPCClient(s settings) otlptrace.Client {
	reconnect := grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: s.timeout}
	reconnect.Backoff.MaxDelay = 5 * time.Second // the default would lose spans for 2 minutes after an outage
	options := []otlptracegrpc.Option{
		otlptracegrpc.WithEndpointURL(s.endpoint), otlptracegrpc.WithHeaders(s.headers), otlptracegrpc.WithTimeout(s.timeout),
		otlptracegrpc.WithRetry(otlptracegrpc.RetryConfig(retries)),
		otlptracegrpc.WithDialOption(
			grpc.WithConnectParams(reconnect), grpc.WithDisableServiceConfig(),
			grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(responseMax)),
		),
	}
	if strings.HasPrefix(s.endpoint, "https:") {
		options = append(options, otlptracegrpc.WithTLSCredentials(credentials.NewTLS(s.tls)))
	}
	if s.gzip {
		options = append(options, otlptracegrpc.WithCompressor("gzip"))
	}
	return otlptracegrpc.NewClient(options...)
}

// partialSuccess matches the error for a partial success, whose type the library does not export.
var partialSuccess = lazyregexp.New(`(?s)^(?:traces export: )?OTLP partial success: .* \((\d+) spans rejected\)$`)

// lostSpans returns how many of the sent spans an export with the given result has lost.
func lostSpans(err error, sent int64) int64 {
	if err == nil {
		return 0
	}
	match := partialSuccess.FindStringSubmatch(err.Error())
	if match == nil {
		return sent
	}
	rejected, _ := strconv.ParseInt(match[1], 10, 64) // too large a number gives the maximum
	return min(rejected, sent)
}

// withoutBody cuts the collector's response from an error, because it may repeat a secret header.
func withoutBody(err error) string {
	text, _, _ := strings.Cut(err.Error(), "body: ")
	return strings.TrimRight(text, " (:")
}
