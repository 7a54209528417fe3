package certs

import (
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"

	"minikv/internal/saved"
)

// SystemPoolWith returns the system's CAs together with those in a PEM file, or in the files of a
// directory. For an empty path it returns nil, which crypto/tls takes for the system's CAs.
func SystemPoolWith(path string) (*x509.CertPool, error) {
	if path == "" {
		return nil, nil
	}
	pool, _ := x509.SystemCertPool()
	if pool == nil {
		pool = x509.NewCertPool()
	}
	if entries, err := os.ReadDir(path); err == nil {
		for _, e := range entries {
			// Entries that are unreadable or contain no certificate are ignored.
			pem, _ := os.ReadFile(filepath.Join(path, e.Name()))
			pool.AppendCertsFromPEM(pem)
		}
		return pool, nil
	}
	pem, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("cannot load the CA certificates: %w", err)
	}
	if !pool.AppendCertsFromPEM(saved.Text(pem)) {
		return nil, fmt.Errorf("cannot load the CA certificates: %s has no certificate in PEM format", path)
	}
	return pool, nil
}
