package secure

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"io"
	"net"
	"time"

	"minikv/internal/certs"
	"minikv/internal/errs"
)

// Protocol is the purpose of a connection. The handshake checks it, so that a client cannot use a
// port for the wrong protocol.
type Protocol uint8

// The protocols.
const (
	GRPC Protocol = 1
	Raft Protocol = 2
	// Data carries large blobs, on the port of GRPC. The number 3 is retired, because development
	// builds used it for a format with weaker checksums.
	Data Protocol = 4
)

func (p Protocol) alpn() string {
	switch p {
	case Raft:
		return "minikv-raft"
	case Data:
		return "minikv-blobs"
	}
	return "h2"
}

// provesOnce reports whether the client proves the secret once, in the handshake. With GRPC, each
// call carries a proof instead.
func (p Protocol) provesOnce() bool { return p != GRPC }

// The format of the hello messages. Lengths are in bytes.
const (
	helloMagic     = "mkvhello"
	helloVersion   = 1
	nonceLen       = 32
	proofLen       = sha256.Size
	clientHelloLen = 16 + nonceLen // without node and target
	serverHelloLen = 16 + nonceLen + proofLen
	targetMax      = 255
)

// The verdicts with which a server accepts or refuses a handshake.
const (
	verdictOK     = 0
	verdictTarget = 1 // the server is not the incarnation that the client expects
	verdictProof  = 2 // the client's proof is wrong
)

// Config holds a node's identity and credentials for handshakes. If TLS is nil, connections are
// plaintext.
type Config struct {
	Self   certs.Identity
	Secret Secret
	// Old, if not zero, is the previous secret. It is also accepted while the nodes switch to Secret.
	Old Secret
	TLS *Source
	// AllowPlaintext permits connections without TLS beyond loopback.
	AllowPlaintext bool
}

// Check returns an error if the configuration lacks a secret, a role or a valid node name.
func (c *Config) Check() error {
	const op = "secure.Check"
	if !c.Secret.isSet() {
		return errs.E(op, errs.Invalid, "no cluster secret")
	}
	if !c.Self.Roles.Valid() {
		return errs.E(op, errs.Invalid, "a node needs at least one role")
	}
	return errs.Wrap(op, certs.CheckNode(c.Self.Node))
}

// CheckListener returns errs.Invalid if a is not a loopback address and the configuration has
// neither TLS nor AllowPlaintext.
func (c *Config) CheckListener(a net.Addr) error {
	if c.TLS != nil || c.AllowPlaintext || loopback(a) {
		return nil
	}
	return errs.E("secure.CheckListener", errs.Invalid, "%s is reachable from other machines: set cluster-tls, or allow plaintext with cluster-plaintext", a)
}

// plaintextOK reports whether conn may be used without TLS.
func (c *Config) plaintextOK(conn net.Conn) bool {
	return c.AllowPlaintext || (loopback(conn.LocalAddr()) && loopback(conn.RemoteAddr()))
}

func loopback(a net.Addr) bool {
	switch a := a.(type) {
	case *net.TCPAddr:
		return a.IP.IsLoopback()
	case *net.UnixAddr:
		return true
	}
	return a != nil && a.Network() == "pipe" // net.Pipe
}

// Expect describes the server that a client intends to reach. Empty fields are not checked. Without
// TLS, only Target is checked.
type Expect struct {
	Roles  certs.Roles // the server must have at least one of these roles
	Node   string
	Target string // the incarnation that the server must have
}

// Client performs the client's side of the handshake on conn, and closes conn if it fails. It
// returns errs.AccessDenied if either end does not trust the other, errs.Conflict if the server has
// another incarnation, and errs.Unavailable if the connection broke.
func (c *Config) Client(ctx context.Context, conn net.Conn, p Protocol, e Expect) (_ net.Conn, _ *Session, err error) {
	const op = "secure.Client"
	defer boundHandshake(ctx, conn, &err)()
	s := &Session{}
	out := conn
	var exported []byte
	if c.TLS != nil {
		raw := &gatherConn{Conn: conn}
		t := tls.Client(raw, c.TLS.clientConfig(p, e, &s.Peer))
		if err := t.HandshakeContext(ctx); err != nil {
			return nil, nil, handshakeError(op, err)
		}
		if exported, err = exportKeyingMaterial(t); err != nil {
			return nil, nil, errs.Wrap(op, err)
		}
		s.TLS, out = true, TLSConn{t, raw}
	} else if !c.plaintextOK(conn) {
		return nil, nil, errs.E(op, errs.AccessDenied, "plaintext to %s is not allowed", conn.RemoteAddr())
	}
	hello, err := c.clientHello(p, e.Target)
	if err != nil {
		return nil, nil, errs.Wrap(op, err)
	}
	if _, err := out.Write(hello); err != nil {
		return nil, nil, handshakeError(op, err)
	}
	answer := make([]byte, serverHelloLen)
	if _, err := io.ReadFull(out, answer); err != nil {
		return nil, nil, handshakeError(op, err)
	}
	if err := s.checkServer(c, hello, answer, exported); err != nil {
		return nil, nil, err
	}
	if p.provesOnce() {
		if err := s.proveOnce(out); err != nil {
			return nil, nil, err
		}
	}
	return out, s, nil
}

func (c *Config) clientHello(p Protocol, target string) ([]byte, error) {
	if len(target) > targetMax {
		return nil, errs.E("secure.Client", errs.Invalid, "the incarnation has %d bytes", len(target))
	}
	b := make([]byte, clientHelloLen, clientHelloLen+len(c.Self.Node)+len(target))
	copy(b, helloMagic)
	b[8] = helloVersion
	b[9] = byte(p)
	b[10] = byte(c.Self.Roles)
	b[11], b[12] = byte(len(c.Self.Node)), byte(len(target))
	c.fillNonce(b[16 : 16+nonceLen])
	return append(append(b, c.Self.Node...), target...), nil
}

// checkServer verifies the server's hello. It trusts nothing in it, not even the verdict, until the
// server's proof is verified.
func (s *Session) checkServer(c *Config, hello, answer, exported []byte) error {
	const op = "secure.Client"
	if string(answer[:8]) != helloMagic || answer[8] != helloVersion {
		return errs.E(op, errs.AccessDenied, "the server does not speak minikv's handshake")
	}
	known := false
	for _, secret := range c.secrets() {
		s.proofs.session = sessionKey(secret, hello, answer[16:16+nonceLen], exported)
		want := s.proofs.server(answer[9])
		if known = hmac.Equal(want[:], answer[16+nonceLen:]); known {
			break
		}
	}
	if !known {
		return errs.E(op, errs.AccessDenied, "the server has a different cluster secret")
	}
	if answer[9] == verdictTarget {
		return errs.E(op, errs.Conflict, "a different incarnation of the coordinator responded")
	}
	if answer[9] != verdictOK {
		return errs.E(op, errs.AccessDenied, "the server refuses, verdict %d", answer[9])
	}
	s.Proved, s.Features = true, Features(answer[10])
	return nil
}

func (s *Session) proveOnce(conn net.Conn) error {
	const op = "secure.Client"
	p := s.proofs.client()
	if _, err := conn.Write(p[:]); err != nil {
		return handshakeError(op, err)
	}
	var verdict [1]byte
	if _, err := io.ReadFull(conn, verdict[:]); err != nil {
		return handshakeError(op, err)
	}
	if verdict[0] != verdictOK {
		return errs.E(op, errs.AccessDenied, "the server refuses the proof")
	}
	return nil
}

// Accept describes the clients that a server accepts. If a client names a target, it must equal
// Incarnation. With NeedTarget, the client must name one.
type Accept struct {
	Also        Protocol    // a second protocol on the same port, or 0
	Roles       certs.Roles // if not 0, the client must have at least one of these roles
	Incarnation string
	NeedTarget  bool
	Features    Features
}

// Server performs the server's side of the handshake on conn, and closes conn if it fails.
func (c *Config) Server(ctx context.Context, conn net.Conn, p Protocol, a Accept) (_ net.Conn, _ *Session, err error) {
	const op = "secure.Server"
	defer boundHandshake(ctx, conn, &err)()
	defer func() {
		if err != nil {
			linger(conn)
		}
	}()
	s := &Session{}
	out := conn
	var exported []byte // binds the proofs of the secret to this TLS connection
	if c.TLS != nil {
		raw := &gatherConn{Conn: conn}
		t := tls.Server(raw, c.TLS.serverConfig(&s.Peer, p, a.Also))
		if err := t.HandshakeContext(ctx); err != nil {
			return nil, nil, handshakeError(op, err)
		}
		if exported, err = exportKeyingMaterial(t); err != nil {
			return nil, nil, errs.Wrap(op, err)
		}
		s.TLS, out = true, TLSConn{t, raw}
	} else if !c.plaintextOK(conn) {
		return nil, nil, errs.E(op, errs.AccessDenied, "plaintext from %s is not allowed", conn.RemoteAddr())
	}
	hello, claimed, target, err := readHello(out, p, a.Also)
	if err != nil {
		return nil, nil, err
	}
	s.Protocol, s.Features = Protocol(hello[9]), a.Features
	if t, ok := out.(TLSConn); ok && t.ConnectionState().NegotiatedProtocol != s.Protocol.alpn() {
		return nil, nil, errs.E(op, errs.AccessDenied, "%s requested two different protocols", s.Peer)
	}
	// With TLS, the certificate identifies the peer, and the hello must agree with it.
	if !s.TLS {
		s.Peer = claimed
	} else if s.Peer.Node != claimed.Node {
		return nil, nil, errs.E(op, errs.AccessDenied, "%s calls itself %s", s.Peer, claimed.Node)
	}
	if a.Roles != 0 && !s.Peer.Roles.Any(a.Roles) {
		return nil, nil, errs.E(op, errs.AccessDenied, "%s has none of the roles %s", s.Peer, a.Roles)
	}
	// A client that expects another incarnation still gets a hello, which tells it why it is refused.
	verdict := byte(verdictOK)
	if target != a.Incarnation && (target != "" || a.NeedTarget) {
		verdict = verdictTarget
	}
	if err := s.sendServerHello(c, out, hello, exported, verdict); err != nil {
		return nil, nil, err
	}
	if verdict != verdictOK {
		return nil, nil, errs.E(op, errs.Conflict, "%s expects a different incarnation", s.Peer)
	}
	if s.Protocol.provesOnce() {
		if err := s.demandProof(out); err != nil {
			return nil, nil, err
		}
	}
	return out, s, nil
}

// readHello reads a client's hello. The claimed identity is used only without TLS; with TLS, the
// certificate counts.
func readHello(conn net.Conn, p, also Protocol) (hello []byte, claimed certs.Identity, target string, err error) {
	const op = "secure.Server"
	hello = make([]byte, clientHelloLen, clientHelloLen+certs.NodeMax+targetMax)
	if _, err := io.ReadFull(conn, hello[:16]); err != nil {
		return nil, claimed, "", handshakeError(op, err)
	}
	knownFormat := string(hello[:8]) == helloMagic && hello[8] == helloVersion && hello[13]|hello[14]|hello[15] == 0
	if !knownFormat || !acceptsProtocol(Protocol(hello[9]), p, also) {
		return nil, claimed, "", errs.E(op, errs.AccessDenied, "unexpected handshake for this port")
	}
	nodeLen, targetLen := int(hello[11]), int(hello[12])
	if nodeLen > certs.NodeMax {
		return nil, claimed, "", errs.E(op, errs.AccessDenied, "a node name of %d bytes", nodeLen)
	}
	hello = hello[:clientHelloLen+nodeLen+targetLen]
	if _, err := io.ReadFull(conn, hello[16:]); err != nil {
		return nil, claimed, "", handshakeError(op, err)
	}
	claimed = certs.Identity{Node: string(hello[clientHelloLen : clientHelloLen+nodeLen]), Roles: certs.Roles(hello[10])}
	if err := certs.CheckNode(claimed.Node); err != nil || !claimed.Roles.Valid() {
		return nil, claimed, "", errs.E(op, errs.AccessDenied, "the handshake has no valid node name and roles")
	}
	return hello, claimed, string(hello[clientHelloLen+nodeLen:]), nil
}

func acceptsProtocol(requested, p, also Protocol) bool {
	return requested == p || (also != 0 && requested == also)
}

func (s *Session) sendServerHello(c *Config, conn net.Conn, hello, exported []byte, verdict byte) error {
	b := make([]byte, 16+nonceLen, serverHelloLen)
	copy(b, helloMagic)
	b[8] = helloVersion
	b[9] = verdict
	b[10] = byte(s.Features)
	rand.Read(b[16:])
	s.proofs.session = sessionKey(c.sharedSecret(hello[16:16+nonceLen]), hello, b[16:16+nonceLen], exported)
	proof := s.proofs.server(verdict)
	_, err := conn.Write(append(b, proof[:]...))
	return handshakeError("secure.Server", err)
}

func (s *Session) demandProof(conn net.Conn) error {
	const op = "secure.Server"
	var got [proofLen]byte
	if _, err := io.ReadFull(conn, got[:]); err != nil {
		return handshakeError(op, err)
	}
	want := s.proofs.client()
	if !hmac.Equal(want[:], got[:]) {
		conn.Write([]byte{verdictProof}) // best effort, since the connection is closed anyway
		return errs.E(op, errs.AccessDenied, "%s has a different cluster secret", s.Peer)
	}
	s.Proved = true
	_, err := conn.Write([]byte{verdictOK})
	return handshakeError(op, err)
}

func sessionKey(secret Secret, hello, serverNonce, exported []byte) [proofLen]byte {
	h := sha256.New()
	h.Write(hello)
	h.Write(serverNonce)
	return mac(secret.master, h.Sum(nil), exported)
}

func exportKeyingMaterial(t *tls.Conn) ([]byte, error) {
	state := t.ConnectionState()
	return state.ExportKeyingMaterial("EXPORTER-minikv-handshake", nil, 32)
}

// lingerMax is how long the server keeps reading from a refused client, so that the reason for the
// refusal reaches it. Closing a socket with unread data resets the connection, and the reset could
// overtake the TLS alert.
const lingerMax = 200 * time.Millisecond

func linger(conn net.Conn) {
	t, ok := conn.(interface{ CloseWrite() error })
	if !ok || t.CloseWrite() != nil {
		return
	}
	conn.SetReadDeadline(time.Now().Add(lingerMax))
	io.CopyN(io.Discard, conn, 1<<16)
}

// handshakeMax is the maximum duration of a handshake, whatever the deadline of its context.
const handshakeMax = 10 * time.Second

// boundHandshake sets a deadline on conn, and interrupts the handshake when ctx ends. The caller
// must defer the returned function, which closes conn if the handshake failed and otherwise clears
// the deadline.
func boundHandshake(ctx context.Context, conn net.Conn, err *error) func() {
	deadline, ok := ctx.Deadline()
	if m := time.Now().Add(handshakeMax); !ok || deadline.After(m) {
		deadline = m
	}
	conn.SetDeadline(deadline)
	stop := context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })
	return func() {
		if !stop() && *err == nil {
			*err = errs.Wrap("secure", ctx.Err())
		}
		if *err != nil {
			conn.Close()
			return
		}
		conn.SetDeadline(time.Time{})
	}
}
