package secure

import (
	"crypto/hmac"

	"minikv/internal/certs"
)

// Session is an established connection's other end.
type Session struct {
	Peer certs.Identity
	TLS  bool
	// Proved says that the peer has proved the secret. On the server's end of gRPC it has not
	// yet: each call does.
	Proved bool
	// Protocol is what a server's client speaks.
	Protocol Protocol
	// Features are what the server announced.
	Features Features
	proofs   proofs
}

// Features are bits in a byte of the server's hello that older clients ignore and older servers
// leave zero. The proof does not cover them, so they must not affect security.
type Features uint8

// FeatureTraces says that requests on a Data connection may carry a trace context.
const FeatureTraces Features = 1

// FeatureCallStreams says that the server has the gRPC method Calls.Run.
const FeatureCallStreams Features = 2

// CallProof is what goes with each call of the method, 32 bytes.
func (s *Session) CallProof(method string) []byte {
	p := s.proofs.call(method)
	return p[:]
}

// CheckCall says, in constant time, whether proof is the method's.
func (s *Session) CheckCall(method string, proof []byte) bool {
	want := s.proofs.call(method)
	return hmac.Equal(want[:], proof)
}
