package rpc

import (
	"context"
	"encoding/binary"
	"io"
	"net"

	"google.golang.org/grpc/metadata"

	"minikv/internal/errs"
	"minikv/internal/telemetry/tracing"
)

// The spans of sampled requests are sent in a trace list. For each sampled member of a shared call,
// the list has the member's position (u16, little-endian) and its tracing.Ref. A call that belongs
// to a single request uses the position wholeCall. ProposeSome and ReadSome have a field for the
// list, and other calls carry it in a header. An empty list is omitted, and nodes that do not
// support the list ignore it.
const (
	headerTraces  = "mkv-traces-bin"
	traceEntryLen = 2 + len(tracing.Ref{})
	wholeCall     = 1<<16 - 1
)

// appendTrace appends the span r of the call's member at position to a trace list, if r is sampled.
func appendTrace(list []byte, position int, r tracing.Ref) []byte {
	if !r.Valid() {
		return list
	}
	return append(binary.LittleEndian.AppendUint16(list, uint16(position)), r[:]...)
}

// memberContext returns the context for serving the call's member at position. It carries the
// member's span from the trace list, or no span if the list has none.
func memberContext(ctx context.Context, list []byte, position int) context.Context {
	for ; len(list) >= traceEntryLen; list = list[traceEntryLen:] {
		if int(binary.LittleEndian.Uint16(list)) == position {
			return tracing.WithRemote(ctx, tracing.Ref(list[2:traceEntryLen]))
		}
	}
	return tracing.Detach(ctx)
}

// withTraces adds a trace list to the headers of an outgoing call.
func withTraces(ctx context.Context, list []byte) context.Context {
	if len(list) == 0 {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, headerTraces, string(list))
}

// withTrace passes the span of ctx on to the peer.
func withTrace(ctx context.Context) context.Context {
	return withTraces(ctx, appendTrace(nil, wholeCall, tracing.RefOf(ctx)))
}

// incomingTraces returns the trace list in the headers of an incoming call.
func incomingTraces(ctx context.Context) []byte {
	if !tracing.Enabled() {
		return nil
	}
	if v := metadata.ValueFromIncomingContext(ctx, headerTraces); len(v) > 0 {
		return []byte(v[0])
	}
	return nil
}

// dataTraceLen is the length of the trace context that follows a request of version 2 on a data
// connection: a tracing.Ref and its CRC32C.
const dataTraceLen = len(tracing.Ref{}) + 4

// head encodes the request into b, with the span of the call if the peer accepts one. b has room
// for a piece header after the result.
func (k *dataCall) head(b *dataHead, q *dataRequest) []byte {
	r := tracing.RefOf(k.ctx)
	q.traced = k.conn.traces && r.Valid()
	head := b[:dataRequestLen]
	q.put(head)
	if q.traced {
		head = append(head, r[:]...)
		head = binary.LittleEndian.AppendUint32(head, checksum(head[dataRequestLen:]))
	}
	return head
}

// dataHead has room for everything that precedes a blob's data on a data connection.
type dataHead [dataRequestLen + dataTraceLen + pieceHeaderLen]byte

// readDataTrace reads and verifies the trace context that follows a request of version 2.
func readDataTrace(r io.Reader) (tracing.Ref, error) {
	const op = "rpc.data"
	var b [dataTraceLen]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return tracing.Ref{}, errs.WrapKind(op, errs.Canceled, err)
	}
	ref, crc := b[:dataTraceLen-4], b[dataTraceLen-4:]
	if checksum(ref) != binary.LittleEndian.Uint32(crc) {
		return tracing.Ref{}, errs.E(op, errs.Corrupt, "the checksum of a request's trace context is wrong")
	}
	return tracing.Ref(ref), nil
}

// acceptsTraces marks a new data connection whose server accepts requests of version 2.
type acceptsTraces struct{ net.Conn }
