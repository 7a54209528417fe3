package secure

import (
	"crypto/hmac"

	"minikv/internal/certs"
)

// Session is the result of a successful handshake: the peer's identity, and the key for the proofs
// of calls.
type Session struct {
	Peer certs.Identity
	TLS  bool
	// Proved is true if the peer has proved the secret in the handshake. It is false on the server's
	// end of a gRPC connection, where each call carries a proof instead.
	Proved bool
	// Protocol is the protocol that the client requested. It is set only on the server's end.
	Protocol Protocol
	// Features are the features that the server announced.
	Features Features
	proofs   proofs
}

// Features are bits in a byte of the server's hello that older clients ignore and older servers
// leave zero. The proof does not cover them, so they must not affect security.
type Features uint8

// FeatureTraces announces that requests on a Data connection may carry a trace context.
const FeatureTraces Features = 1

// FeatureCallStreams announces that the server has the gRPC method Calls.Run.
const FeatureCallStreams Features = 2

// CallProof returns the 32-byte proof of the secret that a client sends with each call of method.
func (s *Session) CallProof(method string) []byte {
	p := s.proofs.call(method)
	return p[:]
}

// CheckCall reports whether proof is valid for method on this connection. It compares in constant
// time.
func (s *Session) CheckCall(method string, proof []byte) bool {
	want := s.proofs.call(method)
	return hmac.Equal(want[:], proof)
}
