package rpc

import (
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/protowire"

	"minikv/internal/errs"
)

// A new gRPC stream for each call costs headers, trailers, and goroutines with cold stacks at both
// ends. Frequent small calls therefore reuse streams of the method Calls.Run (proto/rpc.proto). A
// stream carries one call at a time: a Call message, and then the method's usual reply. A call thus
// behaves as it would on a stream of its own:
//
//   - A failure ends the stream with the usual status.
//   - A caller that gives up cancels the stream, and with it the handler's context.
//   - The server ends a stream with the status OK only between two calls. A request that gets OK
//     instead of a reply did not run, and is sent again as an ordinary call.
//
// Streams are replaced often, so that none keeps a connection open long after connectionAge.
const (
	streamReuse = 2 * time.Second // no call begins on an older stream
	// streamRetire is the age at which the server ends a stream, once its running call has finished.
	streamRetire = 2 * streamReuse
	// streamTimeout is the deadline of a reused stream. A call that might outlast it gets a stream of
	// its own.
	streamTimeout = 5 * time.Minute
	streamsIdle   = 32 // idle streams per peer; each counts toward streamsMaxConn
)

var callsStreamDesc = grpc.StreamDesc{StreamName: "Run", ClientStreams: true, ServerStreams: true}

// The field numbers of the Call message. The message is encoded by hand, so that the request is not
// copied.
const (
	callMethod protowire.Number = 1 + iota
	callTimeout
	callHeaders
	callRequest
)

// outCall is a Call message to be sent on a reused stream.
type outCall struct {
	method  string
	timeout time.Duration
	headers metadata.MD
	request any
}

func (c *outCall) marshal() (mem.BufferSlice, error) {
	request, err := codec{}.Marshal(c.request)
	if err != nil {
		return nil, err
	}
	text := func(b []byte, n protowire.Number, s string) []byte {
		return protowire.AppendString(protowire.AppendTag(b, n, protowire.BytesType), s)
	}
	b := text(make([]byte, 0, 160), callMethod, c.method)
	b = protowire.AppendVarint(protowire.AppendTag(b, callTimeout, protowire.VarintType), uint64(max(0, c.timeout)))
	for name, values := range c.headers {
		for _, value := range values {
			b = text(text(b, callHeaders, name), callHeaders, value)
		}
	}
	b = protowire.AppendVarint(protowire.AppendTag(b, callRequest, protowire.BytesType), uint64(request.Len()))
	return append(append(make(mem.BufferSlice, 0, 2), mem.SliceBuffer(b)), request...), nil
}

// inCall is a received Call message. request points into buf, and is valid until free is called.
type inCall struct {
	method  string
	timeout time.Duration
	headers metadata.MD
	request []byte
	buf     mem.Buffer
}

func (c *inCall) unmarshal(data mem.BufferSlice) error {
	c.buf = data.MaterializeToBuffer(&buffers)
	err := c.parse(c.buf.ReadOnlyData())
	if err != nil {
		c.free()
	}
	return err
}

func (c *inCall) parse(b []byte) error {
	const op = "rpc.Call"
	name, named := "", false // the header fields alternate between a name and its value
	headerBytes := 0
	for len(b) > 0 {
		number, kind, n := protowire.ConsumeField(b)
		if n < 0 {
			return errs.WrapKind(op, errs.Invalid, protowire.ParseError(n))
		}
		_, _, tag := protowire.ConsumeTag(b)
		field := b[tag:n]
		b = b[n:]
		if number == callTimeout && kind == protowire.VarintType {
			nanos, _ := protowire.ConsumeVarint(field)
			c.timeout = time.Duration(min(nanos, uint64(streamTimeout)))
		}
		if kind != protowire.BytesType {
			continue
		}
		switch value, _ := protowire.ConsumeBytes(field); number {
		case callMethod:
			c.method = string(value)
		case callRequest:
			c.request = value
		case callHeaders:
			if headerBytes += n; headerBytes > headersMax {
				return errs.E(op, errs.Invalid, "more than %d bytes of headers", headersMax)
			}
			if named = !named; named {
				name = string(value)
				continue
			}
			if c.headers == nil {
				c.headers = metadata.MD{}
			}
			c.headers[name] = append(c.headers[name], string(value))
		}
	}
	return nil
}

func (c *inCall) free() {
	if c.buf != nil {
		c.buf.Free()
	}
	*c = inCall{}
}
