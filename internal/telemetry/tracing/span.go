package tracing

import (
	"context"
	"fmt"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"minikv/internal/errs"
)

// textMax is the maximum length of a text attribute in bytes, which is that of the longest object
// key.
const textMax = 1024

// Span is one timed step of a trace. The methods of the zero Span do nothing. It is safe for
// concurrent use.
type Span struct {
	span trace.Span
	root *budget // set only in the first span of a request or job
}

func startSpan(parent trace.SpanContext, name string, options ...trace.SpanStartOption) Span {
	r := current.Load()
	if r == nil {
		return Span{}
	}
	_, span := r.tracer.Start(trace.ContextWithSpanContext(context.Background(), parent), name, options...)
	if !span.IsRecording() {
		return Span{}
	}
	return Span{span: span}
}

// scope returns a context for the children of s.
func (s Span) scope(ctx context.Context, b *budget) context.Context {
	if !s.Recording() {
		return ctx
	}
	return &scope{Context: ctx, parent: s.span.SpanContext(), span: s, budget: b}
}

// Recording reports whether s is being recorded. Callers check it to avoid work that only the span
// needs.
func (s Span) Recording() bool { return s.span != nil }

// Int sets an attribute and returns s.
func (s Span) Int(key string, value int64) Span {
	if s.Recording() {
		s.span.SetAttributes(attribute.Int64(key, value))
	}
	return s
}

// Text sets an attribute, unless the value is empty, and returns s. Invalid UTF-8 is replaced,
// because it would make the exporter lose a whole batch.
func (s Span) Text(key, value string) Span {
	if s.Recording() && value != "" {
		s.span.SetAttributes(attribute.String(key, strings.ToValidUTF8(value[:min(len(value), textMax)], "\uFFFD")))
	}
	return s
}

// Oneof sets an attribute to the name of the case of a protobuf oneof, and returns s.
func (s Span) Oneof(key string, value any) Span {
	if s.Recording() {
		_, name, _ := strings.Cut(fmt.Sprintf("%T", value), "_")
		s.Text(key, strings.TrimSuffix(name, "_"))
	}
	return s
}

// Rename replaces the name of s.
func (s Span) Rename(name string) {
	if s.Recording() {
		s.span.SetName(name)
	}
}

// Fail marks s as failed. errorType is one of a fixed set of names, never a message.
func (s Span) Fail(errorType string) {
	if s.Recording() {
		s.Text("error.type", errorType)
		s.span.SetStatus(codes.Error, "")
	}
}

// End ends s. It records the kind of err, and marks s as failed unless the work was only canceled.
func (s Span) End(err error) {
	if !s.Recording() {
		return
	}
	switch {
	case errs.Is(err, errs.Canceled):
		s.span.SetAttributes(attribute.Bool("minikv.canceled", true))
	case err != nil:
		s.Fail(errs.KindOf(err).String())
	}
	if s.root != nil {
		if omitted := s.root.spans.Load() - spansMax; omitted > 0 {
			s.Int("minikv.omitted.spans", omitted)
		}
		s.root.blobs.report(s)
	}
	s.span.End()
}

// Step records a child of s that has already ended. It does nothing if a time is zero.
func (s Span) Step(name string, start, end time.Time) {
	if !s.Recording() || start.IsZero() || end.IsZero() {
		return
	}
	if child := startSpan(s.span.SpanContext(), name, trace.WithTimestamp(start)); child.Recording() {
		child.span.End(trace.WithTimestamp(end))
	}
}

// StartShared starts a trace for work that began at start and serves several requests, such as a
// Raft entry. members are the spans of those requests. The new span links to each member, and each
// member links back.
func StartShared(name string, start time.Time, members []Span) Span {
	links := make([]trace.Link, len(members))
	for i, m := range members {
		links[i].SpanContext = m.span.SpanContext()
	}
	shared := startSpan(trace.SpanContext{}, name, trace.WithTimestamp(start), trace.WithLinks(links...))
	if shared.Recording() {
		for _, m := range members {
			m.span.AddLink(trace.Link{SpanContext: shared.span.SpanContext()})
		}
	}
	return shared
}

// Now returns the current time while tracing is on. Otherwise it returns the zero time, without the
// cost of reading the clock.
func Now() time.Time {
	if !Enabled() {
		return time.Time{}
	}
	return time.Now()
}
