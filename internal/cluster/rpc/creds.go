package rpc

import (
	"context"
	"net"
	"sync/atomic"

	"go.uber.org/zap"
	"google.golang.org/grpc/credentials"

	"minikv/internal/cluster/rpc/secure"
	"minikv/internal/errs"
	"minikv/internal/telemetry/tracing"
)

// authInfo attaches a connection's secure.Session to the gRPC connection.
type authInfo struct {
	credentials.CommonAuthInfo
	session *secure.Session
	// guest is set on servers only. It closes the connection unless a call proves the secret in time.
	guest *secure.Guest
}

func (authInfo) AuthType() string { return "minikv" }

// creds are gRPC transport credentials that perform the handshake of package secure.
type creds struct {
	cfg    *secure.Config
	expect secure.Expect // client only
	// onHandshake is called on a client with the result of each handshake.
	onHandshake func(err error)
	// features, if not nil, receives the features that the server announced to a client.
	features     *atomic.Uint32
	log          *Refusals       // server only
	data         *dataServer     // server only; takes over the data connections
	door         *secure.Door    // server only
	omitFeatures secure.Features // server only; features that are not announced
}

var _ credentials.TransportCredentials = (*creds)(nil)

func (c *creds) ClientHandshake(ctx context.Context, _ string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	out, session, err := c.cfg.Client(ctx, conn, secure.GRPC, c.expect)
	c.onHandshake(err)
	if err != nil {
		return nil, nil, err
	}
	if c.features != nil {
		c.features.Store(uint32(session.Features))
	}
	return out, newAuthInfo(session, nil), nil
}

func (c *creds) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	remote := conn.RemoteAddr().String()
	guest, err := c.door.Enter(conn)
	if err != nil {
		return nil, nil, err
	}
	accept := secure.Accept{Also: secure.Data, Features: secure.FeatureCallStreams &^ c.omitFeatures}
	if tracing.Enabled() {
		accept.Features |= secure.FeatureTraces
	}
	out, session, err := c.cfg.Server(context.Background(), conn, secure.GRPC, accept)
	if err != nil {
		guest.Leave()
		if errs.Is(err, errs.AccessDenied) {
			c.log.Warn("a connection was refused", zap.String("remote", remote), zap.Error(err))
		}
		return nil, nil, err
	}
	if session.Protocol == secure.Data {
		guest.Leave()
		c.data.serveConn(out, session)
		return nil, nil, credentials.ErrConnDispatched
	}
	return out, newAuthInfo(session, guest), nil
}

func newAuthInfo(s *secure.Session, g *secure.Guest) authInfo {
	a := authInfo{session: s, guest: g}
	a.SecurityLevel = credentials.NoSecurity
	if s.TLS {
		a.SecurityLevel = credentials.PrivacyAndIntegrity
	}
	return a
}

func (c *creds) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "minikv"}
}

func (c *creds) Clone() credentials.TransportCredentials { d := *c; return &d }

func (c *creds) OverrideServerName(string) error { return nil }

// proofHeader is the gRPC header that carries each call's proof of the cluster secret.
const proofHeader = "mkv-proof-bin"

// callProof adds proofHeader to each call. The proof is valid only for the call's method and
// connection.
type callProof struct{}

var _ credentials.PerRPCCredentials = callProof{}

func (callProof) GetRequestMetadata(ctx context.Context, _ ...string) (map[string]string, error) {
	const op = "rpc.callProof"
	ri, ok := credentials.RequestInfoFromContext(ctx)
	if !ok {
		return nil, errs.E(op, errs.Other, "a call without a connection")
	}
	a, ok := ri.AuthInfo.(authInfo)
	if !ok {
		return nil, errs.E(op, errs.Other, "a connection without our handshake")
	}
	return map[string]string{proofHeader: string(a.session.CallProof(ri.Method))}, nil
}

// RequireTransportSecurity returns false, because the handshake decides where plaintext is allowed.
func (callProof) RequireTransportSecurity() bool { return false }
