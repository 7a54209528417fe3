package tracing

import (
	"context"
	"encoding/binary"
	"math/rand/v2"

	"go.opentelemetry.io/otel/trace"
	"golang.org/x/time/rate"
)

// forcedPerSecond limits the traces that clients can force a gateway to record with traceparent
// headers. The limit is needed because the header is read before a request is authenticated.
const forcedPerSecond = 100

// Sampling determines which traces are recorded.
type Sampling struct {
	Ratio float64 // the fraction of traces to record, from 0 to 1
	// ParentBased makes a request with a traceparent header follow that header's sampled flag instead
	// of Ratio.
	ParentBased bool
}

type sampler struct {
	Sampling
	forced *rate.Limiter
}

func newSampler(s Sampling) *sampler {
	return &sampler{s, rate.NewLimiter(forcedPerSecond, forcedPerSecond)}
}

// sampleRoot reports whether to record a trace that begins in this process.
func (s *sampler) sampleRoot() bool { return rand.Float64() < s.Ratio }

// sampleClientTrace reports whether to record a request that continues a client's trace. The client
// chooses both the sampled flag and the trace ID, so beyond forcedPerSecond such requests are
// recorded only at the configured ratio.
func (s *sampler) sampleClientTrace(p traceparent) bool {
	wanted := p.sampled
	// Decide as OpenTelemetry's TraceIDRatioBased sampler does, so that all services agree.
	if !s.ParentBased {
		wanted = binary.BigEndian.Uint64(p.traceID[8:])>>1 < uint64(s.Ratio*(1<<63))
	}
	return wanted && (s.sampleRoot() || s.forced.Allow())
}

// StartRequest starts the span of an HTTP request, if the sampler selects it. headers are the
// values of the request's traceparent header. traceID is the ID of the span's trace or, if there is
// no span, the ID in a valid header. It is empty while tracing is off.
func StartRequest(ctx context.Context, headers []string) (_ context.Context, _ Span, traceID string) {
	r := current.Load()
	if r == nil {
		return ctx, Span{}, ""
	}
	var parent trace.SpanContext
	if p, ok := parseTraceparent(headers); ok {
		if !r.sampler.sampleClientTrace(p) {
			return ctx, Span{}, p.traceIDText
		}
		parent = remoteSpanContext(p.traceID, p.spanID)
	} else if !r.sampler.sampleRoot() {
		return ctx, Span{}, ""
	}
	ctx, span := startRoot(ctx, parent, "HTTP", trace.SpanKindServer)
	return ctx, span, RefOf(ctx).TraceID()
}

// traceparent is a parsed traceparent header, as https://www.w3.org/TR/trace-context/ defines it.
type traceparent struct {
	traceID     trace.TraceID
	traceIDText string
	spanID      trace.SpanID
	sampled     bool
}

// parseTraceparent parses VERSION-TRACEID-SPANID-FLAGS without allocating. Later versions may
// append fields. A header that is invalid or repeated is ignored, as the standard requires.
func parseTraceparent(headers []string) (p traceparent, ok bool) {
	const length = 55
	if len(headers) != 1 || len(headers[0]) < length {
		return p, false
	}
	h := headers[0]
	if h[2] != '-' || h[35] != '-' || h[52] != '-' {
		return p, false
	}
	var version, flags [1]byte
	isHex := lowerHex(version[:], h[:2]) && lowerHex(p.traceID[:], h[3:35]) &&
		lowerHex(p.spanID[:], h[36:52]) && lowerHex(flags[:], h[53:55])
	endsProperly := len(h) == length || (version[0] != 0 && h[length] == '-')
	idsValid := p.traceID.IsValid() && p.spanID.IsValid()
	p.traceIDText = h[3:35]
	p.sampled = flags[0]&1 != 0
	return p, isHex && version[0] != 0xff && endsProperly && idsValid
}

// lowerHex decodes the hexadecimal text s into dst, and reports whether s has only digits and the
// letters a to f. s must have two digits for each byte of dst.
func lowerHex(dst []byte, s string) bool {
	for i := range len(s) {
		c := s[i]
		switch {
		case '0' <= c && c <= '9':
			c -= '0'
		case 'a' <= c && c <= 'f':
			c -= 'a' - 10
		default:
			return false
		}
		dst[i/2] = dst[i/2]<<4 | c
	}
	return true
}
