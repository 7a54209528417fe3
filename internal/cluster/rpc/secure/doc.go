// Package secure authenticates the connections between nodes, for both gRPC and Raft. It uses
// mutual TLS with roles in the certificates, and both ends of every connection prove that they know
// the cluster secret.
//
// A Config holds a node's identity, its Secret and its certificate Source. Begin with Config.Client
// and Config.Server in handshake.go, which perform the handshake and return a Session. A Door
// limits the connections that are not authenticated yet.
//
// Invariants:
//
//	S1 Nothing is accepted from a peer that has not proved the secret, with or without TLS. The
//	   proof is bound to one connection by nonces of both ends and, with TLS, by the exported keying
//	   material (as in RFC 9266). A replayed proof is therefore worthless, and with TLS so is a
//	   relayed one. No clock is involved.
//	S2 The secret itself is never sent, logged or kept. Only a key derived from it is kept.
//	S3 With TLS, a peer's roles and name come only from its certificate. Without TLS, which needs an
//	   explicit setting beyond loopback, they are whatever the peer claims, and only the secret
//	   protects the cluster. The same holds for self-signed certificates (OwnSource), except that
//	   the traffic cannot be read or modified.
//	S4 A server refuses a connection that is intended for another incarnation (the id of a
//	   coordinator's data directory).
//	S5 Peers that have not proved the secret can hold only a limited number of connections, each for
//	   a limited time (Door).
//	S6 While a cluster rotates its secret, a node accepts two secrets. Each connection uses one that
//	   both ends know, whichever releases they run (rotation.go).
//
// The handshake follows the TLS handshake, if there is one. All numbers are little-endian.
//
//	client                                              server
//	"mkvhello" u8 version, u8 protocol, u8 roles,
//	u8 len(node), u8 len(target), zero 3, nonce 32,
//	node, target                            -------->
//	                                        <--------   "mkvhello" u8 version, u8 verdict,
//	                                                    u8 features, zero 5, nonce 32, proof 32
//	proof 32                                -------->
//	                                        <--------   u8 verdict
//
// gRPC omits the last two messages, and sends a proof with every call instead. The keys and proofs
// are:
//
//	master  = HKDF-SHA256(secret, "minikv", "cluster secret v1")
//	session = HMAC(master, SHA256(client's hello, server's nonce), exported keying material of TLS or nothing)
//	proofs  = HMAC(session, "server", verdict), HMAC(session, "client"), HMAC(session, "call", method)
package secure
