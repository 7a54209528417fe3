package secure

import (
	"crypto/tls"
	"time"

	"minikv/internal/certs"
	"minikv/internal/errs"
)

// OwnSource returns a Source with a self-signed certificate, for clusters that have no CA. The
// certificate exists only in this process. It states only what the node claims to be; the proof of
// the secret, which is bound to the TLS connection, shows that the node belongs to the cluster.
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
