// Package tracing is the interface through which all roles record OpenTelemetry spans.
// [StartRequest] and [StartRoot] begin a trace, [Start] adds a child [Span], and a [Ref] carries a
// trace to another node. Begin with [Start]. Package otlp turns tracing on and exports the spans;
// only the binary imports it.
//
// Invariants:
//
//	T3 While tracing is off, and for a request that is not sampled, no function allocates.
//	T4 A span has no secret, query string, header value or error message. An error is recorded by
//	   its kind only.
//	T5 The sampling decision is made once, where a trace enters the cluster. A request records a
//	   bounded number of spans in each call.
package tracing

import (
	"context"
	"sync/atomic"

	"go.opentelemetry.io/otel/trace"
)

// spansMax bounds the spans that Start records for one request, background job or incoming call. An
// archive of a whole bucket would otherwise record millions.
const spansMax = 1024

// recorder is the tracing configuration of the process.
type recorder struct {
	tracer  trace.Tracer
	sampler *sampler
}

// current is nil while tracing is off.
var current atomic.Pointer[recorder]

// Enable turns tracing on for the whole process. This package samples traces according to s, so the
// tracer's own sampler must record either all spans or none.
func Enable(tracer trace.Tracer, s Sampling) { current.Store(&recorder{tracer, newSampler(s)}) }

// Disable turns tracing off. Spans that have started can still be ended.
func Disable() { current.Store(nil) }

// Enabled reports whether tracing is on.
func Enabled() bool { return current.Load() != nil }

// scope is a context that carries the sampled span whose children Start creates. A scope without a
// budget hides the trace of its parent context (see Detach).
type scope struct {
	context.Context
	parent trace.SpanContext
	span   Span // not recording if the parent is on another node
	budget *budget
}

// budget counts the spans of one request in this process.
type budget struct {
	spans atomic.Int64
	blobs blobBudget
}

type scopeKey struct{}

// Value implements context.Context.
func (s *scope) Value(key any) any {
	if key == (scopeKey{}) {
		return s
	}
	return s.Context.Value(key)
}

// scopeOf returns nil unless ctx belongs to a sampled trace.
func scopeOf(ctx context.Context) *scope {
	if !Enabled() {
		return nil
	}
	if s, _ := ctx.Value(scopeKey{}).(*scope); s != nil && s.budget != nil {
		return s
	}
	return nil
}

// Start starts a child of the span in ctx, and returns a context for the child's own children. If
// ctx has no sampled span, it returns ctx and a Span that does nothing.
func Start(ctx context.Context, name string) (context.Context, Span) {
	if s := scopeOf(ctx); s != nil {
		return s.start(ctx, name)
	}
	return ctx, Span{}
}

func (s *scope) start(ctx context.Context, name string) (context.Context, Span) {
	if s.budget.spans.Add(1) > spansMax {
		return Detach(ctx), Span{}
	}
	kind := trace.SpanKindInternal
	if s.parent.IsRemote() {
		kind = trace.SpanKindServer
	}
	span := startSpan(s.parent, name, trace.WithSpanKind(kind))
	return span.scope(ctx, s.budget), span
}

// StartRoot starts a trace for a piece of background work, if the sampler selects it.
func StartRoot(ctx context.Context, name string) (context.Context, Span) {
	if r := current.Load(); r == nil || !r.sampler.sampleRoot() {
		return Detach(ctx), Span{}
	}
	return startRoot(ctx, trace.SpanContext{}, name, trace.SpanKindInternal)
}

// startRoot starts a span that has a budget of its own.
func startRoot(ctx context.Context, parent trace.SpanContext, name string, kind trace.SpanKind) (context.Context, Span) {
	span := startSpan(parent, name, trace.WithSpanKind(kind))
	span.root = new(budget)
	return span.scope(ctx, span.root), span
}

// Current returns the innermost span of ctx, if this process records it.
func Current(ctx context.Context) Span {
	if s := scopeOf(ctx); s != nil {
		return s.span
	}
	return Span{}
}

// Detach returns a context like ctx that belongs to no trace.
func Detach(ctx context.Context) context.Context {
	if scopeOf(ctx) == nil {
		return ctx
	}
	return &scope{Context: ctx}
}

// Ref identifies a sampled span in calls between nodes. It has 16 bytes of trace ID, followed by 8
// bytes of span ID. The zero Ref means no span.
type Ref [24]byte

// RefOf returns a reference to the span in ctx, to be sent with a call to another node. It returns
// the zero Ref if ctx has no sampled span.
func RefOf(ctx context.Context) (r Ref) {
	if s := scopeOf(ctx); s != nil {
		traceID, spanID := s.parent.TraceID(), s.parent.SpanID()
		copy(r[copy(r[:], traceID[:]):], spanID[:])
	}
	return r
}

// Valid reports whether r refers to a span.
func (r Ref) Valid() bool { return r != Ref{} }

// TraceID returns the trace id in hexadecimal, or "" for the zero Ref.
func (r Ref) TraceID() string {
	if !r.Valid() {
		return ""
	}
	return trace.TraceID(r[:16]).String()
}

// WithRemote returns a context whose spans are children of a span on another node. With the zero
// Ref, or while tracing is off, it belongs to no trace.
func WithRemote(ctx context.Context, r Ref) context.Context {
	if !r.Valid() || !Enabled() {
		return Detach(ctx)
	}
	return &scope{Context: ctx, parent: remoteSpanContext(trace.TraceID(r[:16]), trace.SpanID(r[16:])), budget: new(budget)}
}

func remoteSpanContext(traceID trace.TraceID, spanID trace.SpanID) trace.SpanContext {
	return trace.NewSpanContext(trace.SpanContextConfig{TraceID: traceID, SpanID: spanID, TraceFlags: trace.FlagsSampled, Remote: true})
}
