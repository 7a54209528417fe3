package clusterops

import (
	"time"

	"minikv/internal/certs"
	"minikv/internal/ops"
	"minikv/proto/coordpb"
)

func statusCertificates(all []*coordpb.Certificate) (out []ops.StatusCertificate) {
	for _, c := range all {
		out = append(out, ops.StatusCertificate{File: c.File, NotAfter: time.Unix(c.NotAfter, 0).UTC(), Soon: time.Now().Unix() >= c.Soon})
	}
	return out
}

// judgeCertificates reports a node's certificates that have expired or expire soon.
func judgeCertificates(n *ops.StatusNode, now time.Time, r *report) {
	for _, c := range n.Certificates {
		left, day := c.NotAfter.Sub(now), c.NotAfter.Format("2006-01-02 15:04 MST")
		switch {
		case left <= 0:
			r.add(ops.ProblemCertificateExpired, "the certificate %s of %s has expired (%s), and connections that need it are refused; replace the file "+
				"(no restart is needed)", c.File, n.Node, day)
		case c.Soon:
			r.add(ops.ProblemCertificateExpiring, "the certificate %s of %s expires in %s (%s): replace the file (no restart is needed)",
				c.File, n.Node, certs.Left(left), day)
		}
	}
}
