package certs

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"minikv/internal/errs"
	"minikv/internal/saved"
)

// expiryWarning is how long before its end a certificate is worth a word. Those of short life are
// renewed late, by programs: they are in their last quarter.
const expiryWarning = 30 * 24 * time.Hour

// Expiry is when the certificate of a file ends, and from when on that is worth a word.
type Expiry struct {
	File     string
	NotAfter time.Time
	Soon     time.Time
}

// ServerExpiry is that of a pair of files that clients are shown.
func ServerExpiry(cert, key string) (Expiry, error) {
	leaf, err := leafOf(cert, key)
	if err != nil {
		return Expiry{}, err
	}
	return expiry(cert, leaf), nil
}

// NodeExpiries are those of a node's files in the folder of a cluster: its own certificate, and the
// authority's that signed it.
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
	if ca := findSigner(saved.Text(b), leaf); ca != nil {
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

// findSigner is the certificate that signed leaf and lives longest; while an authority is replaced,
// the file holds the old one too.
func findSigner(bundle []byte, leaf *x509.Certificate) (best *x509.Certificate) {
	for {
		var b *pem.Block
		if b, bundle = pem.Decode(bundle); b == nil {
			return best
		}
		c, err := x509.ParseCertificate(b.Bytes)
		if b.Type == pemCert && err == nil && leaf.CheckSignatureFrom(c) == nil && (best == nil || c.NotAfter.After(best.NotAfter)) {
			best = c
		}
	}
}

// Left is a time for people: "12 days", "5 hours", "3 minutes".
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
