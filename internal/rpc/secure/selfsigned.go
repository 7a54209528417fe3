package secure

import (
	"crypto/tls"
	"time"

	"minikv/internal/certs"
	"minikv/internal/errs"
)

// OwnSource is for clusters without certificates to make: the node makes one for itself,
// which lasts as long as its process. Nobody has signed it, so it tells only what the node
// claims to be, and the proofs of the secret, which are bound to the connection, say that it
// is one of the cluster.
func OwnSource(id certs.Identity) (*Source, error) {
	const op = "secure.OwnSource"
	ca, err := certs.NewCA(id.Node, time.Now(), 0)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	pair, err := ca.Issue(certs.Request{Identity: id})
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	s := &Source{selfSigned: true, node: id.Node, now: time.Now}
	s.cert, err = tls.X509KeyPair(pair.Cert, pair.Key)
	return s, errs.Wrap(op, err)
}
