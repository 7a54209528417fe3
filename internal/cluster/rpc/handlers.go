package rpc

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"minikv/internal/digest/crc32c"
	"minikv/internal/errs"
)

// unaryOf adapts a typed method to a gRPC handler, which decodes the request, calls do, and encodes
// its error.
func unaryOf[S any, Q any, R proto.Message, QP interface {
	*Q
	proto.Message
}](method string, do func(s S, ctx context.Context, req QP) (R, error)) grpc.MethodHandler {
	return func(srv any, ctx context.Context, dec func(any) error, interceptor grpc.UnaryServerInterceptor) (any, error) {
		req := QP(new(Q))
		if err := dec(req); err != nil {
			return nil, err
		}
		handler := func(ctx context.Context, req any) (any, error) {
			resp, err := do(srv.(S), ctx, req.(QP))
			if err != nil {
				return nil, encode(err, leaderFor(err, srv))
			}
			return resp, nil
		}
		return interceptor(ctx, req, &grpc.UnaryServerInfo{Server: srv, FullMethod: method}, handler)
	}
}

// leaderHint is implemented by services that know the leader's address.
type leaderHint interface{ leaderAddress() string }

// leaderFor returns the leader's address if err is errs.NotLeader and the service srv knows the
// address. Otherwise it returns "".
func leaderFor(err error, srv any) string {
	if h, ok := srv.(leaderHint); ok && errs.Is(err, errs.NotLeader) {
		return h.leaderAddress()
	}
	return ""
}

func checksum(b []byte) uint32 { return crc32c.Checksum(b) }

func updateCRC(crc uint32, b []byte) uint32 { return crc32c.Update(crc, b) }

// streamOf adapts a typed streaming method to a gRPC handler that encodes the method's error.
func streamOf[S any](do func(s S, ctx context.Context, ss grpc.ServerStream) error) grpc.StreamHandler {
	return func(srv any, ss grpc.ServerStream) error {
		err := do(srv.(S), ss.Context(), ss)
		return encode(err, leaderFor(err, srv))
	}
}

// recvError classifies a handler's failure to receive a message. The kind is errs.Canceled if the
// caller has disconnected or given up, and errs.Invalid if the message is malformed.
func recvError(op string, err error) error {
	switch status.Code(err) {
	case codes.Canceled, codes.DeadlineExceeded, codes.Unavailable:
		return errs.WrapKind(op, errs.Canceled, err)
	}
	return errs.WrapKind(op, errs.Invalid, err)
}
