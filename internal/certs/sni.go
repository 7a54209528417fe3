package certs

import "crypto/tls"

// Files names the PEM files of a server's certificate chain and key.
type Files struct{ Cert, Key string }

// ByName returns a function for tls.Config.GetCertificate that serves the first certificate with
// the name that the client asks for. Other clients get the first of all.
func ByName(all []*Reloader) func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	if len(all) == 1 {
		return all[0].GetCertificate
	}
	return func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		for _, r := range all {
			pair, err := r.GetCertificate(hello)
			if err == nil && hello.ServerName != "" && hello.SupportsCertificate(pair) == nil {
				return pair, nil
			}
		}
		return all[0].GetCertificate(hello)
	}
}
