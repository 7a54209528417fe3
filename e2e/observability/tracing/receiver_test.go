//go:build e2e

package tracing

import (
	"compress/gzip"
	"context"
	"encoding/hex"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	common "go.opentelemetry.io/proto/otlp/common/v1"
	"google.golang.org/grpc"
	_ "google.golang.org/grpc/encoding/gzip" // the receiver accepts it
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
)

// receiver is an OTLP collector for HTTP and gRPC that keeps everything in memory.
type receiver struct {
	collector.UnimplementedTraceServiceServer
	endpoints

	mu      sync.Mutex
	spans   []span
	raw     []byte   // all export requests, marshaled, for the search for secrets
	tenants []string // values of the header X-Tenant
}

func startReceiver(t *testing.T) *receiver {
	r := &receiver{}
	web := httptest.NewServer(r)
	t.Cleanup(web.Close)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := grpc.NewServer()
	collector.RegisterTraceServiceServer(server, r)
	go func() { _ = server.Serve(l) }() // returns when the server is stopped
	t.Cleanup(server.Stop)
	r.endpoints = endpoints{http: web.URL, grpc: "http://" + l.Addr().String()}
	return r
}

func (r *receiver) ServeHTTP(w http.ResponseWriter, hr *http.Request) {
	body, err := io.Reader(hr.Body), error(nil)
	if hr.Header.Get("Content-Encoding") == "gzip" {
		body, err = gzip.NewReader(body)
	}
	var b []byte
	if err == nil {
		b, err = io.ReadAll(body)
	}
	var req collector.ExportTraceServiceRequest
	if err != nil || hr.URL.Path != "/v1/traces" || proto.Unmarshal(b, &req) != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	r.keep(&req, hr.Header.Values("X-Tenant"))
}

func (r *receiver) Export(ctx context.Context, req *collector.ExportTraceServiceRequest) (*collector.ExportTraceServiceResponse, error) {
	r.keep(req, metadata.ValueFromIncomingContext(ctx, "x-tenant"))
	return &collector.ExportTraceServiceResponse{}, nil
}

func (r *receiver) keep(req *collector.ExportTraceServiceRequest, tenants []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.raw, _ = proto.MarshalOptions{}.MarshalAppend(r.raw, req) // cannot fail, because req was just unmarshaled
	r.tenants = append(r.tenants, tenants...)
	for _, resource := range req.ResourceSpans {
		for _, scope := range resource.ScopeSpans {
			for _, s := range scope.Spans {
				got := span{
					ref: ref{hex.EncodeToString(s.TraceId), hex.EncodeToString(s.SpanId)}, parent: hex.EncodeToString(s.ParentSpanId),
					name: s.Name, attributes: attributesOf(slices.Concat(resource.Resource.Attributes, s.Attributes)),
					failed: s.Status.GetCode() == statusError,
				}
				for _, l := range s.Links {
					got.links = append(got.links, ref{hex.EncodeToString(l.TraceId), hex.EncodeToString(l.SpanId)})
				}
				r.spans = append(r.spans, got)
			}
		}
	}
}

func attributesOf(list []*common.KeyValue) map[string]string {
	m := map[string]string{}
	for _, a := range list {
		m[a.Key] = a.Value.GetStringValue()
		if n, ok := a.Value.Value.(*common.AnyValue_IntValue); ok {
			m[a.Key] = strconv.FormatInt(n.IntValue, 10)
		}
	}
	return m
}

// all returns a copy of the spans that have arrived so far.
func (r *receiver) all() spans {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.spans)
}

func (r *receiver) trace(id string) (spans, error) {
	return r.all().where(func(s span) bool { return s.traceID == id }), nil
}
