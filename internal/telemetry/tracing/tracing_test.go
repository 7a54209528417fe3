package tracing

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/propagation"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"minikv/internal/errs"
)

const (
	testTraceID = "0af7651916cd43dd8448eb211c80319c"
	sampled     = "00-" + testTraceID + "-b7ad6b7169203331-01"
	notSampled  = "00-" + testTraceID + "-b7ad6b7169203331-00"
)

// record turns tracing on and returns the recorder of the spans. That affects the whole process, so
// a test that calls it must not run in parallel.
func record(t *testing.T, s Sampling) *tracetest.SpanRecorder {
	spans := tracetest.NewSpanRecorder()
	Enable(sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans), sdktrace.WithSampler(sdktrace.AlwaysSample())).Tracer("test"), s)
	t.Cleanup(Disable)
	return spans
}

func attributes(s sdktrace.ReadOnlySpan) map[string]any {
	m := map[string]any{}
	for _, a := range s.Attributes() {
		m[string(a.Key)] = a.Value.AsInterface()
	}
	return m
}

// No function allocates while tracing is off, or for a request that is not sampled (T3).
func TestUnrecordedRequestsDoNotAllocate(t *testing.T) {
	failure := errors.New("failure")
	allocations := func(headers ...string) float64 {
		return testing.AllocsPerRun(100, func() {
			ctx, root, _ := StartRequest(t.Context(), headers)
			ctx, child := Start(ctx, "child")
			ctx, blob := StartBlob(ctx, "blob", [16]byte{1}, 1, 1)
			ctx, job := StartRoot(WithRemote(Detach(ctx), RefOf(ctx)), "job")
			for _, s := range []Span{root, child, blob, job, Current(ctx)} {
				s.Step("step", Now(), Now())
				s.Int("n", 1000).Text("text", RefOf(ctx).TraceID()).Oneof("case", failure).End(failure)
			}
		})
	}
	require.Zero(t, allocations())
	require.Zero(t, allocations(sampled))
	spans := record(t, Sampling{ParentBased: true})
	require.Zero(t, allocations())
	require.Zero(t, allocations(notSampled))
	require.Empty(t, spans.Started())
}

func TestSampling(t *testing.T) {
	const lowID = "00-ffffffffffffffff0000000000000001-b7ad6b7169203331-00"
	for _, c := range []struct {
		sampling    Sampling
		headers     []string
		least, most int // bounds on the sampled requests among 10,000 simultaneous ones
	}{
		{Sampling{1, true}, nil, 10000, 10000},
		{Sampling{1, true}, []string{sampled}, 10000, 10000},
		{Sampling{1, true}, []string{notSampled}, 0, 0},
		{Sampling{1, false}, []string{notSampled}, 10000, 10000},
		{Sampling{0, false}, []string{sampled}, 0, 0},
		{Sampling{0, true}, []string{sampled}, forcedPerSecond, forcedPerSecond},
		{Sampling{0, true}, []string{sampled, sampled}, 0, 0},
		{Sampling{0.01, true}, nil, 40, 180},
		{Sampling{0.01, true}, []string{sampled}, 140, 280},
		{Sampling{0.01, false}, []string{sampled}, 0, 0},
		{Sampling{0.01, false}, []string{lowID}, 140, 280},
	} {
		synctest.Test(t, func(t *testing.T) { // the fake clock keeps the rate limiter from refilling
			s, n := newSampler(c.sampling), 0
			for range 10000 {
				if p, ok := parseTraceparent(c.headers); ok && s.sampleClientTrace(p) || !ok && s.sampleRoot() {
					n++
				}
			}
			require.True(t, c.least <= n && n <= c.most, "%+v: %d", c, n)
		})
	}
}

func TestUnsampledRequestKeepsClientTraceID(t *testing.T) {
	_, _, id := StartRequest(t.Context(), []string{notSampled})
	require.Empty(t, id, "tracing is off")
	record(t, Sampling{1, true})
	_, span, id := StartRequest(t.Context(), []string{notSampled})
	require.False(t, span.Recording())
	require.Equal(t, testTraceID, id)
}

// A request records a bounded number of spans, and its root span counts the omitted ones (T5).
func TestSpansAreBounded(t *testing.T) {
	spans := record(t, Sampling{Ratio: 1})
	ctx, root := StartRoot(t.Context(), "root")
	for i := range 3 * (blobsMax + 6) {
		below, span := StartBlob(ctx, "blob", [16]byte{byte(i / 3)}, 1, 100)
		require.Equal(t, i/3 < blobsMax, RefOf(below).Valid())
		span.End(nil)
	}
	for range spansMax {
		_, span := Start(ctx, "child")
		span.End(nil)
	}
	root.End(nil)
	ended := spans.Ended()
	require.Len(t, ended, spansMax+1)
	require.Equal(t, map[string]any{
		"minikv.omitted.spans": int64(3 * blobsMax), "minikv.omitted.blob_calls": int64(18), "minikv.omitted.blob_bytes": int64(1800),
	}, attributes(ended[spansMax]))
}

// A span records the kind of an error, and never its message (T4).
func TestErrorsAreRecordedByKind(t *testing.T) {
	spans := record(t, Sampling{Ratio: 1})
	_, span := StartRoot(t.Context(), "failed")
	span.Text("key", "a\xff"+strings.Repeat("é", textMax)).End(errs.E("test", errs.Unavailable, "a secret"))
	_, span = StartRoot(t.Context(), "canceled")
	span.End(fmt.Errorf("a secret: %w", context.Canceled))
	failed, canceled := spans.Ended()[0], spans.Ended()[1]
	require.Equal(t, map[string]any{"key": "a\uFFFD" + strings.Repeat("é", textMax/2-1), "error.type": "unavailable"}, attributes(failed))
	require.Equal(t, "Error", failed.Status().Code.String())
	require.Empty(t, failed.Status().Description)
	require.Equal(t, map[string]any{"minikv.canceled": true}, attributes(canceled))
	require.Zero(t, canceled.Status())
}

func TestSpansSurviveDisable(t *testing.T) {
	spans := record(t, Sampling{Ratio: 1})
	_, span := StartRoot(t.Context(), "root")
	Disable()
	span.Step("step", time.Now(), time.Now())
	StartShared("shared", time.Now(), []Span{span}).End(nil)
	span.End(nil)
	require.Len(t, spans.Ended(), 1)
}

// FuzzTraceparent compares parseTraceparent with OpenTelemetry's parser, which the package avoids
// because it allocates.
func FuzzTraceparent(f *testing.F) {
	for _, h := range []string{
		sampled, notSampled, "", strings.ToUpper(sampled), sampled + "-x", "01" + sampled[2:] + "-x", "01" + sampled[2:] + "x", "ff" + sampled[2:],
		"00-00000000000000000000000000000000-b7ad6b7169203331-01", "00-" + testTraceID + "-0000000000000000-01",
	} {
		f.Add(h)
	}
	f.Fuzz(func(t *testing.T, h string) {
		got, ok := parseTraceparent([]string{h})
		if ok && h[:2] == "00" {
			h = h[:53] + map[bool]string{false: "00", true: "01"}[got.sampled] // OpenTelemetry refuses unknown flags
		} else if len(h) == 56 && h[:2] == "00" {
			return // OpenTelemetry accepts a final dash
		}
		want := trace.SpanContextFromContext(propagation.TraceContext{}.Extract(t.Context(), propagation.HeaderCarrier(http.Header{"Traceparent": {h}})))
		require.Equal(t, want.IsValid(), ok)
		if ok {
			require.Equal(t, traceparent{want.TraceID(), want.TraceID().String(), want.SpanID(), want.IsSampled()}, got)
		}
	})
}
