package rpc

import (
	"context"
	"io"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"minikv/internal/errs"
	"minikv/internal/throttle"
)

var callsDesc = grpc.ServiceDesc{
	ServiceName: callsService,
	HandlerType: (*any)(nil),
	Metadata:    "rpc.proto",
	Streams: []grpc.StreamDesc{{
		StreamName: callsStreamDesc.StreamName, ClientStreams: true, ServerStreams: true,
		Handler: func(s any, ss grpc.ServerStream) error { return s.(*Server).serveCalls(ss) },
	}},
}

// streamedHandler serves one call on a reused stream.
type streamedHandler func(*streamedCall) error

// register adds a service to s, both for ordinary calls and for calls on reused streams. The same
// handlers and interceptors run either way.
func (s *Server) register(desc *grpc.ServiceDesc, service any) {
	s.grpc.RegisterService(desc, service)
	for _, m := range desc.Methods {
		s.handlers["/"+desc.ServiceName+"/"+m.MethodName] = func(c *streamedCall) (err error) {
			c.reply, err = m.Handler(service, c.ctx, c.RecvMsg, s.interceptUnary)
			return err
		}
	}
	for _, m := range desc.Streams {
		info := &grpc.StreamServerInfo{FullMethod: "/" + desc.ServiceName + "/" + m.StreamName}
		s.handlers[info.FullMethod] = func(c *streamedCall) error { return s.interceptStream(service, c, info, m.Handler) }
	}
}

// streamedCall presents one call on a reused stream to its handler, as a stream with one request
// and one reply.
type streamedCall struct {
	grpc.ServerStream
	ctx      context.Context
	in       inCall
	received bool
	reply    any
}

func (c *streamedCall) Context() context.Context { return c.ctx }

func (c *streamedCall) RecvMsg(m any) error {
	if c.received {
		return io.EOF
	}
	c.received = true
	if err := (codec{}).Unmarshal(mem.BufferSlice{mem.SliceBuffer(c.in.request)}, m); err != nil {
		return status.Error(codes.Internal, err.Error()) // the code that gRPC uses for a decoding error
	}
	return nil
}

func (c *streamedCall) SendMsg(m any) error {
	c.reply = m
	return nil
}

// serveCalls serves a stream of Calls.Run. It returns nil only if it has replied to every call that
// ran. The calls run in a separate goroutine, because a blocked RecvMsg is interrupted only by the
// return of this function.
func (s *Server) serveCalls(ss grpc.ServerStream) error {
	var (
		running throttle.Mutex // held from the arrival of a call until its reply is queued
		retired bool           // guarded by running
		failure error          // guarded by running
	)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for stop := false; !stop; {
			c := &streamedCall{ServerStream: ss}
			err := ss.RecvMsg(&c.in)
			running.Lock()
			if err == nil && !retired {
				err = s.serveCall(c)
				if err == io.EOF { // a handler's io.EOF must not look like the end of the stream
					err = io.ErrUnexpectedEOF
				}
			}
			stop = retired || err != nil
			if err != io.EOF {
				failure = err
			}
			running.Unlock()
			c.in.free()
		}
	}()
	age := time.NewTimer(streamRetire)
	defer age.Stop()
	select {
	case <-ended:
	case <-age.C:
	case <-s.stopping:
	}
	running.Lock()
	defer running.Unlock()
	retired = true
	return failure
}

// serveCall serves one call on a reused stream. It checks the caller's role before the request is
// decoded (R1), because authGate has checked only the stream's method.
func (s *Server) serveCall(c *streamedCall) error {
	ctx, method := c.ServerStream.Context(), c.in.method
	caller, _ := Caller(ctx)
	if r := rules[method]; !r.streamed || !caller.Roles.Any(r.roles) {
		s.refusals.Warn("a call was refused", zap.String("method", clip(method)), zap.Stringer("caller", caller))
		return status.Error(codes.PermissionDenied, "the caller may not call this method on a reused stream")
	}
	handle := s.handlers[method]
	if handle == nil {
		return status.Errorf(codes.Unimplemented, "unknown method %s", method)
	}
	if c.in.headers != nil {
		ctx = metadata.NewIncomingContext(ctx, c.in.headers)
	}
	ctx, cancel := context.WithTimeout(ctx, c.in.timeout)
	defer cancel()
	c.ctx = ctx
	if err := handle(c); err != nil {
		return err
	}
	if c.reply == nil {
		return encode(errs.E(opOf(method), errs.Other, "the handler sent no reply"), "")
	}
	return c.ServerStream.SendMsg(c.reply)
}
