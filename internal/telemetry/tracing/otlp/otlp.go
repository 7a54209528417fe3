// Package otlp configures tracing from the standard OTEL_* environment variables, and exports spans
// to a collector with OpenTelemetry's SDK, over HTTP or gRPC. Begin with [Start], which returns the
// process's [Exporter].
//
// Invariants:
//
//	T6 Ending a span never waits for the collector. Spans that do not reach it are counted.
//	T7 Every OTEL_* variable takes effect, is refused, or is named in a warning.
package otlp

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.uber.org/zap"

	"minikv/internal/buildinfo"
	"minikv/internal/telemetry"
	"minikv/internal/telemetry/tracing"
)

// flushTimeout is how long a shutdown waits for the collector to accept the last spans.
const flushTimeout = 2 * time.Second

// Process describes this node for the OpenTelemetry resource that its spans carry.
type Process struct {
	Node  string // if empty, the host name is used
	Roles []string
}

// Exporter sends the spans of this process. The methods of a nil Exporter do nothing.
type Exporter struct {
	provider *sdktrace.TracerProvider
	queue    *queue
}

// Start reads the environment and turns tracing on. It returns nil if the environment does not
// enable tracing. It does not wait for the collector. An error names the invalid variable.
func Start(p Process, log *zap.Logger) (*Exporter, error) {
	s, err := readEnvironment(os.Environ())
	if err != nil {
		return nil, err
	}
	for _, w := range s.warnings {
		log.Warn(w)
	}
	if s.endpoint == "" {
		return nil, nil
	}
	// The SDK's own messages would bypass the log, so they are discarded. They are not needed, because
	// readEnvironment has validated the SDK's settings and countingExporter logs failed exports.
	otel.SetLogger(logr.Discard())
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(error) {}))

	q := &queue{limit: int64(s.queue), log: log}
	if q.client, err = otlptrace.New(context.Background(), newClient(s)); err != nil {
		return nil, fmt.Errorf("OTEL_EXPORTER_OTLP_ENDPOINT: %w", err)
	}
	q.SpanProcessor = sdktrace.NewBatchSpanProcessor(countingExporter{q})
	sampler := sdktrace.AlwaysSample() // package tracing samples before it starts a span
	if s.sampling == (tracing.Sampling{}) {
		sampler = sdktrace.NeverSample() // always_off also ignores traces that other nodes have sampled
	}
	e := &Exporter{queue: q, provider: sdktrace.NewTracerProvider(
		sdktrace.WithSampler(sampler), sdktrace.WithSpanProcessor(q), sdktrace.WithResource(p.resource()))}
	tracing.Enable(e.provider.Tracer("minikv"), s.sampling)
	log.Info("tracing is on", zap.String("endpoint", s.endpoint), zap.String("protocol", s.protocol),
		zap.Float64("ratio", s.sampling.Ratio), zap.Bool("parent_based", s.sampling.ParentBased))
	return e, nil
}

// resource returns the OpenTelemetry resource of the process. Attributes from the environment
// override those set here.
func (p Process) resource() *resource.Resource {
	version, _ := buildinfo.Get()
	host, _ := os.Hostname() // after an error, the attribute is empty
	if p.Node == "" {
		p.Node = host
	}
	r, _ := resource.New(context.Background(), resource.WithTelemetrySDK(), resource.WithAttributes(
		attribute.String("service.name", "minikv"), attribute.String("service.version", version),
		attribute.String("service.instance.id", p.Node), attribute.String("host.name", host),
		attribute.String("minikv.roles", strings.Join(p.Roles, ",")),
	), resource.WithFromEnv()) // readEnvironment has checked the variables
	return r
}

// Close turns tracing off and sends the remaining spans, for 2 s at most.
func (e *Exporter) Close() {
	if e == nil {
		return
	}
	tracing.Disable()
	ctx, cancel := context.WithTimeout(context.Background(), flushTimeout)
	defer cancel()
	if err := e.provider.Shutdown(ctx); err != nil {
		e.queue.log.Warn("the collector did not take the last spans", zap.Int64("spans", e.queue.waiting.Load()), zap.Error(err))
	}
}

// Samples returns the exporter's metrics.
func (e *Exporter) Samples() []telemetry.Sample {
	if e == nil {
		return nil
	}
	return []telemetry.Sample{
		telemetry.TracingSpans.Sample(float64(e.queue.exported.Load()), "exported"),
		telemetry.TracingSpans.Sample(float64(e.queue.dropped.Load()), "dropped"),
		telemetry.TracingSpans.Sample(float64(e.queue.failed.Load()), "failed"),
	}
}

// queue wraps the SDK's batch processor, which does not report how many spans it drops. queue
// admits no more spans than the processor has room for, and counts the others as dropped.
type queue struct {
	sdktrace.SpanProcessor
	client sdktrace.SpanExporter
	limit  int64
	log    *zap.Logger
	seldom telemetry.Seldom

	waiting                   atomic.Int64 // spans that are queued or being sent
	exported, dropped, failed atomic.Int64
}

// OnEnd implements sdktrace.SpanProcessor.
func (q *queue) OnEnd(s sdktrace.ReadOnlySpan) {
	if q.waiting.Add(1) > q.limit {
		q.waiting.Add(-1)
		q.dropped.Add(1)
		return
	}
	q.SpanProcessor.OnEnd(s)
}

// countingExporter is the exporter that the batch processor calls. It passes spans to the queue's
// client, and counts the exported and the failed ones.
type countingExporter struct{ *queue }

// ExportSpans implements sdktrace.SpanExporter.
func (c countingExporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	n := int64(len(spans))
	err := c.client.ExportSpans(ctx, spans)
	c.waiting.Add(-n)
	lost := lostSpans(err, n)
	c.exported.Add(n - lost)
	if lost == 0 {
		return nil
	}
	failed := c.failed.Add(lost)
	if now, _ := c.seldom.Tell(); now {
		c.log.Warn("cannot export spans; requests are not affected",
			zap.String("error", withoutBody(err)), zap.Int64("spans_lost", failed+c.dropped.Load()))
	}
	return nil
}

// Shutdown implements sdktrace.SpanExporter.
func (c countingExporter) Shutdown(ctx context.Context) error { return c.client.Shutdown(ctx) }
