package rpc

import (
	"context"
	"strings"

	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"minikv/internal/certs"
	"minikv/internal/errs"
)

// authGate authenticates and authorizes gRPC calls (R1). It runs when a stream begins, before any
// message of the stream is read.
type authGate struct{ log *Refusals }

// unknownMethod is the message that refuses a method that is not in the rules table. Callers
// recognize a node of an older release by this text.
const unknownMethod = "no one may call this method"

func isUnknownMethod(err error) bool { return strings.Contains(err.Error(), unknownMethod) }

type callerKey struct{}

// Caller returns the identity of the calling node from a handler's context.
func Caller(ctx context.Context) (certs.Identity, bool) {
	id, ok := ctx.Value(callerKey{}).(certs.Identity)
	return id, ok
}

// tap admits or refuses a new gRPC stream. It returns a context that holds the caller's identity.
func (g authGate) tap(ctx context.Context, info *tap.Info) (context.Context, error) {
	id, err := g.authorize(ctx, info)
	if err != nil {
		where := ""
		if p, ok := peer.FromContext(ctx); ok {
			where = p.Addr.String()
		}
		g.log.Warn("a call was refused", zap.String("method", info.FullMethodName), zap.String("remote", where),
			zap.Stringer("caller", id), zap.Error(err))
		return nil, err
	}
	return context.WithValue(ctx, callerKey{}, id), nil
}

// authorize checks the call's proof of the cluster secret and the caller's role.
func (g authGate) authorize(ctx context.Context, info *tap.Info) (certs.Identity, error) {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return certs.Identity{}, status.Error(codes.Unauthenticated, "no connection")
	}
	a, ok := p.AuthInfo.(authInfo)
	if !ok {
		return certs.Identity{}, status.Error(codes.Unauthenticated, "no handshake")
	}
	proof := info.Header[proofHeader]
	if len(proof) != 1 || !a.session.CheckCall(info.FullMethodName, []byte(proof[0])) {
		return a.session.Peer, status.Error(codes.Unauthenticated, "no proof of the cluster secret")
	}
	a.guest.Leave()
	r, ok := rules[info.FullMethodName]
	if !ok {
		return a.session.Peer, status.Error(codes.PermissionDenied, unknownMethod)
	}
	if !a.session.Peer.Roles.Any(r.roles) {
		return a.session.Peer, status.Errorf(codes.PermissionDenied, "only %s may call this method", r.roles)
	}
	return a.session.Peer, nil
}

// handlerContext returns the context for a handler. It verifies that the call has passed authGate,
// attaches the caller's trace, and adds the method's timeout if there is no deadline (R2).
func handlerContext(ctx context.Context, method string) (context.Context, context.CancelFunc, error) {
	if _, ok := Caller(ctx); !ok {
		return nil, nil, status.Error(codes.Unauthenticated, "the call was not authenticated")
	}
	ctx = memberContext(ctx, incomingTraces(ctx), wholeCall)
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeoutOf(method))
	return ctx, cancel, nil
}

func unaryServer(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	ctx, cancel, err := handlerContext(ctx, info.FullMethod)
	if err != nil {
		return nil, err
	}
	defer cancel()
	return handler(ctx, req)
}

func streamServer(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	ctx, cancel, err := handlerContext(ss.Context(), info.FullMethod)
	if err != nil {
		return err
	}
	defer cancel()
	return handler(srv, contextStream{ss, ctx})
}

// contextStream is a server stream whose context has been replaced.
type contextStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s contextStream) Context() context.Context { return s.ctx }

// recoverPanic, when deferred, turns a handler's panic into an error, so that one bad request
// cannot crash the node.
func recoverPanic(log *zap.Logger, method string, err *error) {
	if r := recover(); r != nil {
		log.Error("a handler panicked", zap.String("method", method), zap.Any("panic", r), zap.Stack("stack"))
		*err = encode(errs.E(opOf(method), errs.Other, "the handler panicked"), "")
	}
}
