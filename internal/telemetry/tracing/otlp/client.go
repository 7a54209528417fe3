package otlp

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"time"

	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"minikv/internal/client/httpclient"
	"minikv/internal/throttle"
)

// This file sends spans as https://opentelemetry.io/docs/specs/otlp/ describes. OpenTelemetry's own
// clients are not used, because importing one registers gzip with gRPC for the whole process. Every
// call between nodes would then carry one more header, even while tracing is off.

const (
	exportMethod = "/opentelemetry.proto.collector.trace.v1.TraceService/Export"
	userAgent    = "minikv"
	attemptsMax  = 4        // about 2 s of retries, so that a dead collector soon shows in the metrics
	responseMax  = 64 << 10 // a response has at most a count and a message
)

// client implements otlptrace.Client.
type client struct {
	settings
	web  *http.Client     // for HTTP
	conn *grpc.ClientConn // for gRPC
}

// Start prepares the client without connecting to the collector.
func (c *client) Start(context.Context) error {
	if c.protocol == protocolHTTP {
		c.web = httpclient.New(httpclient.Options{
			Proxy: true, TLS: c.tls, HTTP2: true, IdleTimeout: time.Minute, Redirect: httpclient.NoRedirect,
		})
		return nil
	}
	u, err := url.Parse(c.endpoint)
	if err != nil {
		return err
	}
	security := insecure.NewCredentials()
	if u.Scheme == "https" {
		security = credentials.NewTLS(c.tls)
	}
	reconnect := grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: c.timeout}
	reconnect.Backoff.MaxDelay = 5 * time.Second // the default would lose spans for 2 minutes after an outage
	options := []grpc.DialOption{
		grpc.WithTransportCredentials(security), grpc.WithConnectParams(reconnect),
		grpc.WithUserAgent(userAgent), grpc.WithDisableServiceConfig(),
	}
	if c.gzip {
		//lint:ignore SA1019 its replacement is the registration for the whole process
		options = append(options, grpc.WithCompressor(grpc.NewGZIPCompressor()), grpc.WithDecompressor(grpc.NewGZIPDecompressor()))
	}
	c.conn, err = grpc.NewClient("dns:///"+u.Host, options...)
	return err
}

// Stop closes the connections.
func (c *client) Stop(context.Context) error {
	if c.conn != nil {
		return c.conn.Close()
	}
	c.web.CloseIdleConnections()
	return nil
}

// temporaryError is a failure after which the export may be retried.
type temporaryError struct {
	error
	after time.Duration // the delay that the collector requested, or 0
}

// rejectedError is the error of an export in which the collector rejected some spans.
type rejectedError struct {
	spans   int64
	message string
}

func (r rejectedError) Error() string {
	return fmt.Sprintf("the collector rejected %d spans: %q", r.spans, r.message)
}

// UploadTraces sends one batch of spans, and retries after a temporary failure.
func (c *client) UploadTraces(ctx context.Context, spans []*tracepb.ResourceSpans) error {
	send := c.sendHTTP
	if c.conn != nil {
		send = c.sendGRPC
	}
	batch := &tracepb.TracesData{ResourceSpans: spans} // has the same encoding as ExportTraceServiceRequest
	retry := throttle.Backoff{First: 250 * time.Millisecond, Max: time.Second}
	for attempt := 1; ; attempt++ {
		limited, cancel := context.WithTimeout(ctx, c.timeout)
		response, err := send(limited, batch)
		cancel()
		if err == nil {
			return partialSuccess(response)
		}
		var t temporaryError
		pause := retry.After(attempt)
		if !errors.As(err, &t) || attempt == attemptsMax || throttle.Sleep(ctx, max(t.after, pause+rand.N(pause/4))) != nil {
			return err
		}
	}
}

func (c *client) sendHTTP(ctx context.Context, batch *tracepb.TracesData) ([]byte, error) {
	body, err := proto.Marshal(batch)
	if err != nil {
		return nil, err
	}
	header := http.Header{"Content-Type": {"application/x-protobuf"}, "User-Agent": {userAgent}}
	if c.gzip {
		var b bytes.Buffer
		z := gzip.NewWriter(&b)
		_, _ = z.Write(body) // writing to a bytes.Buffer cannot fail
		_ = z.Close()
		body, header["Content-Encoding"] = b.Bytes(), []string{"gzip"}
	}
	for name, value := range c.headers {
		header.Set(name, value)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.endpoint, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header, req.Host = header, header.Get("Host")
	resp, err := c.web.Do(req)
	if err != nil {
		return nil, temporaryError{error: err}
	}
	defer resp.Body.Close()
	response, _ := io.ReadAll(io.LimitReader(resp.Body, responseMax)) // only the status decides whether the export succeeded
	if resp.StatusCode/100 == 2 {
		return response, nil
	}
	err = fmt.Errorf("%s responded with %s", c.endpoint, resp.Status)
	switch resp.StatusCode {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		seconds, _ := strconv.ParseUint(resp.Header.Get("Retry-After"), 10, 16) // without a valid header, the usual backoff applies
		return nil, temporaryError{err, time.Duration(seconds) * time.Second}
	}
	return nil, err
}

func (c *client) sendGRPC(ctx context.Context, batch *tracepb.TracesData) ([]byte, error) {
	var response emptypb.Empty
	ctx = metadata.NewOutgoingContext(ctx, metadata.New(c.headers))
	err := c.conn.Invoke(ctx, exportMethod, batch, &response, grpc.MaxCallRecvMsgSize(responseMax))
	switch status.Code(err) {
	case codes.Canceled, codes.DeadlineExceeded, codes.Aborted, codes.OutOfRange, codes.Unavailable, codes.DataLoss:
		return nil, temporaryError{error: err}
	}
	return response.ProtoReflect().GetUnknown(), err
}

// partialSuccess returns a rejectedError if an encoded ExportTraceServiceResponse reports rejected
// spans, and nil otherwise.
func partialSuccess(response []byte) error {
	partial, _ := protowire.ConsumeBytes(field(response, 1, protowire.BytesType))
	spans, _ := protowire.ConsumeVarint(field(partial, 1, protowire.VarintType))
	message, _ := protowire.ConsumeString(field(partial, 2, protowire.BytesType))
	if int64(spans) <= 0 {
		return nil
	}
	return rejectedError{int64(spans), message}
}

// field returns the encoded value of a field of a protobuf message, or nil.
func field(message []byte, number protowire.Number, wireType protowire.Type) []byte {
	for {
		num, typ, length := protowire.ConsumeField(message)
		if length < 0 {
			return nil
		}
		_, _, tag := protowire.ConsumeTag(message)
		if num == number && typ == wireType {
			return message[tag:length]
		}
		message = message[length:]
	}
}
