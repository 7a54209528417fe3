package secure

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"minikv/internal/certs"
	"minikv/internal/errs"
)

// Files are the paths of a node's PEM files: its certificate chain, its key, and the cluster's CA.
// The CA file has several certificates while the CA is being replaced.
type Files struct {
	Cert, Key, CA string
}

// reloadEvery is the minimum interval between checks for changed certificate files.
const reloadEvery = time.Second

// Source provides a node's certificate and the CA for TLS handshakes. It checks for changed files
// when a handshake begins, and keeps the old certificates if the new files are unusable.
type Source struct {
	files      Files
	onError    func(error)
	selfSigned bool // created by OwnSource, so there are no files and no CA

	mu        sync.Mutex // guards the fields below
	lastCheck time.Time
	stamps    [3]fileStamp
	now       func() time.Time
	cert      tls.Certificate
	pool      *x509.CertPool
	node      string // the certificate's node name, which a reload must not change
	lastErr   string // the last error passed to onError
}

type fileStamp struct {
	mod  time.Time
	size int64
}

// OpenSource loads the files. onError, if not nil, is called when changed files cannot be loaded
// later.
func OpenSource(f Files, onError func(error)) (*Source, error) {
	s := &Source{files: f, onError: onError, now: time.Now}
	if s.onError == nil {
		s.onError = func(error) {}
	}
	s.stamps, s.lastCheck = s.stat(), s.now()
	if err := s.load(); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *Source) stat() (out [3]fileStamp) {
	for i, name := range []string{s.files.Cert, s.files.Key, s.files.CA} {
		if fi, err := os.Stat(name); err == nil {
			out[i] = fileStamp{fi.ModTime(), fi.Size()}
		}
	}
	return out
}

// load must be called with mu held, or before the source is shared.
func (s *Source) load() error {
	const op = "secure.OpenSource"
	cert, err := certs.LoadPair(s.files.Cert, s.files.Key)
	if err != nil {
		return errs.WrapKind(op, errs.Invalid, err)
	}
	if cert.Leaf == nil {
		if cert.Leaf, err = x509.ParseCertificate(cert.Certificate[0]); err != nil {
			return errs.WrapKind(op, errs.Invalid, err)
		}
	}
	id, err := certs.IdentityOf(cert.Leaf)
	if err != nil {
		return errs.WrapKind(op, errs.Invalid, err)
	}
	if s.node != "" && id.Node != s.node {
		return errs.E(op, errs.Invalid, "%s now contains the certificate of %s, but this node is %q", s.files.Cert, id, s.node)
	}
	pool, err := certs.LoadPool(s.files.CA, certs.WithoutSystem)
	if errors.Is(err, certs.ErrNoCertificate) {
		return errs.E(op, errs.Invalid, "no certificate in %s", s.files.CA)
	}
	if err != nil {
		return errs.WrapKind(op, errs.Invalid, err)
	}
	s.cert, s.pool = cert, pool
	s.node = id.Node
	return nil
}

// current returns the certificate and the CA pool, after reloading them if the files have changed.
func (s *Source) current() (tls.Certificate, *x509.CertPool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := s.now(); !s.selfSigned && now.Sub(s.lastCheck) >= reloadEvery {
		s.lastCheck = now
		if st := s.stat(); st != s.stamps {
			s.reload(st)
		}
	}
	return s.cert, s.pool
}

// reload loads the changed files. Unusable files are tried again at the next check, because a
// certificate may be written before its key, but the same error is reported only once.
func (s *Source) reload(st [3]fileStamp) {
	err := s.load()
	switch {
	case err == nil:
		s.stamps, s.lastErr = st, ""
	case err.Error() != s.lastErr:
		s.lastErr = err.Error()
		s.onError(err)
	}
}

// Identity returns the node name and the roles in this node's certificate.
func (s *Source) Identity() certs.Identity {
	c, _ := s.current()
	id, _ := certs.IdentityOf(c.Leaf) // cannot fail, because load has checked the identity
	return id
}

func (s *Source) base(p Protocol) *tls.Config {
	cert, _ := s.current()
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{p.alpn()}, Certificates: []tls.Certificate{cert},
		SessionTicketsDisabled: true, // a resumed session would outlive its certificate
	}
}

// serverConfig returns a TLS configuration that requires a node certificate from the client, and
// stores the client's identity in peer.
func (s *Source) serverConfig(peer *certs.Identity, p, also Protocol) *tls.Config {
	c := s.base(p)
	if also != 0 {
		c.NextProtos = append(c.NextProtos, also.alpn())
	}
	c.ClientAuth = tls.RequireAnyClientCert
	c.VerifyConnection = func(st tls.ConnectionState) (err error) {
		if st.NegotiatedProtocol != p.alpn() && (also == 0 || st.NegotiatedProtocol != also.alpn()) {
			return errs.E("secure.Server", errs.AccessDenied, "the client does not ask for %s", p.alpn())
		}
		*peer, err = s.verify(st, x509.ExtKeyUsageClientAuth)
		return err
	}
	return c
}

// clientConfig returns a TLS configuration that verifies the server's roles and node name, and
// stores its identity in peer. Host names are not verified, because the addresses of nodes change
// and several nodes may share a host.
func (s *Source) clientConfig(p Protocol, e Expect, peer *certs.Identity) *tls.Config {
	c := s.base(p)
	c.InsecureSkipVerify = true // VerifyConnection below verifies the chain
	c.VerifyConnection = func(st tls.ConnectionState) (err error) {
		if st.NegotiatedProtocol != p.alpn() {
			return errs.E("secure.Client", errs.AccessDenied, "the server does not offer %s", p.alpn())
		}
		if *peer, err = s.verify(st, x509.ExtKeyUsageServerAuth); err != nil {
			return err
		}
		if e.Roles != 0 && !peer.Roles.Any(e.Roles) {
			return errs.E("secure.Client", errs.AccessDenied, "the server is %s, none of %s", peer, e.Roles)
		}
		if e.Node != "" && e.Node != peer.Node {
			return errs.E("secure.Client", errs.AccessDenied, "the server is %s, not %s", peer, e.Node)
		}
		return nil
	}
	return c
}

func (s *Source) verify(st tls.ConnectionState, usage x509.ExtKeyUsage) (certs.Identity, error) {
	const op = "secure.verify"
	_, pool := s.current()
	if len(st.PeerCertificates) == 0 {
		return certs.Identity{}, errs.E(op, errs.AccessDenied, "no certificate")
	}
	o := x509.VerifyOptions{Roots: pool, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{usage}}
	for _, c := range st.PeerCertificates[1:] {
		o.Intermediates.AddCert(c)
	}
	leaf := st.PeerCertificates[0]
	if s.selfSigned {
		return certs.IdentityOf(leaf)
	}
	if _, err := leaf.Verify(o); err != nil {
		return certs.Identity{}, errs.WrapKind(op, errs.AccessDenied, err)
	}
	return certs.IdentityOf(leaf)
}

// handshakeError classifies an error that ended a handshake. A broken or silent connection is
// errs.Unavailable, and any other error without a kind is errs.AccessDenied.
func handshakeError(op string, err error) error {
	if err == nil {
		return nil
	}
	if k := errs.KindOf(err); k != errs.Other {
		return errs.WrapKind(op, k, err)
	}
	kind := errs.AccessDenied
	var o *net.OpError
	if errors.As(err, &o) && o.Op != "remote error" { // a "remote error" is a TLS alert from a peer that refuses
		kind = errs.Unavailable
	}
	closed := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed)
	if closed || errors.Is(err, os.ErrDeadlineExceeded) {
		kind = errs.Unavailable
	}
	return errs.WrapKind(op, kind, err)
}
