package certs

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"minikv/internal/errs"
)

// expiryWarning is how long before a certificate expires that warnings begin. For a short-lived
// certificate, which is typically renewed late and automatically, they begin only in the last
// quarter of its lifetime.
const expiryWarning = 30 * 24 * time.Hour

// Expiry describes when the certificate in a file expires. Warnings about it should begin at Soon.
type Expiry struct {
	File     string
	NotAfter time.Time
	Soon     time.Time
}

// ServerExpiry returns the Expiry of a certificate that a server presents to its clients. cert and
// key are file names.
func ServerExpiry(cert, key string) (Expiry, error) {
	leaf, err := leafOf(cert, key)
	if err != nil {
		return Expiry{}, err
	}
	return expiry(cert, leaf), nil
}

// NodeExpiries returns the Expiry of a node's certificate in the cluster's certificate directory,
// followed by that of the CA certificate that signed it, if ca.crt contains one.
func NodeExpiries(dir, node string) ([]Expiry, error) {
	cert, key := NodeFiles(dir, node)
	leaf, err := leafOf(cert, key)
	if err != nil {
		return nil, err
	}
	all := []Expiry{expiry(cert, leaf)}
	name := filepath.Join(dir, CACertFile)
	b, err := os.ReadFile(name)
	if err != nil {
		return all, errs.WrapKind("certs.NodeExpiries", errs.Invalid, err)
	}
	if ca := findSigner([]byte(CleanPEM(string(b))), leaf); ca != nil {
		all = append(all, expiry(name, ca))
	}
	return all, nil
}

func expiry(file string, c *x509.Certificate) Expiry {
	before := min(expiryWarning, c.NotAfter.Sub(c.NotBefore)/4)
	return Expiry{File: file, NotAfter: c.NotAfter, Soon: c.NotAfter.Add(-before)}
}

func leafOf(cert, key string) (*x509.Certificate, error) {
	pair, err := LoadPair(cert, key)
	if err == nil && pair.Leaf == nil {
		pair.Leaf, err = x509.ParseCertificate(pair.Certificate[0])
	}
	return pair.Leaf, errs.WrapKind("certs.leafOf", errs.Invalid, err)
}

// findSigner returns the longest-lived certificate in the PEM bundle that signed leaf, or nil.
// While a CA is being replaced, the bundle holds both the old and the new one.
func findSigner(bundle []byte, leaf *x509.Certificate) (best *x509.Certificate) {
	for {
		var b *pem.Block
		if b, bundle = pem.Decode(bundle); b == nil {
			return best
		}
		c, err := x509.ParseCertificate(b.Bytes)
		isSigner := b.Type == pemCert && err == nil && leaf.CheckSignatureFrom(c) == nil
		if isSigner && (best == nil || c.NotAfter.After(best.NotAfter)) {
			best = c
		}
	}
}

// Left formats a remaining time for messages, such as "12 days", "5 hours" or "3 minutes".
func Left(d time.Duration) string {
	for _, unit := range []struct {
		name   string
		length time.Duration
	}{{"day", 24 * time.Hour}, {"hour", time.Hour}, {"minute", time.Minute}} {
		if n := int(d / unit.length); n > 1 {
			return fmt.Sprintf("%d %ss", n, unit.name)
		}
	}
	return "less than 2 minutes"
}
