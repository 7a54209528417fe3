package certs

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"minikv/internal/textenc"
)

// Trust says whether a pool has the system's CAs too.
type Trust bool

// The values of Trust.
const (
	WithSystem    Trust = true
	WithoutSystem Trust = false
)

func (t Trust) newPool() *x509.CertPool {
	if t == WithSystem {
		if pool, err := x509.SystemCertPool(); err == nil {
			return pool
		}
	}
	return x509.NewCertPool()
}

// ErrNoCertificate is the error of ParsePool and LoadPool for a text without a usable certificate.
var ErrNoCertificate = errors.New("no certificate in PEM format")

// ParsePool returns a pool with the CA certificates of a PEM text, in any form that CleanPEM
// accepts. It skips other blocks, and certificates that it cannot parse.
func ParsePool(text string, trust Trust) (*x509.CertPool, error) {
	pool := trust.newPool()
	if !addTo(pool, text) {
		return nil, ErrNoCertificate
	}
	return pool, nil
}

// LoadPool is like ParsePool, for a file.
func LoadPool(file string, trust Trust) (*x509.CertPool, error) {
	text, err := textenc.ReadFile(file)
	if err != nil {
		return nil, err
	}
	pool, err := ParsePool(string(text), trust)
	if err != nil {
		return nil, fmt.Errorf("%s has %w", file, err)
	}
	return pool, nil
}

// SystemPoolWith returns the system's CAs together with those in a PEM file, or in the files of a
// directory. For an empty path it returns nil, which crypto/tls takes for the system's CAs.
func SystemPoolWith(path string) (*x509.CertPool, error) {
	if path == "" {
		return nil, nil
	}
	if entries, err := os.ReadDir(path); err == nil {
		pool := WithSystem.newPool()
		for _, e := range entries {
			if err := addEntry(pool, filepath.Join(path, e.Name())); err != nil {
				return nil, fmt.Errorf("cannot load the CA certificates: %w", err)
			}
		}
		return pool, nil
	}
	pool, err := LoadPool(path, WithSystem)
	if err != nil {
		return nil, fmt.Errorf("cannot load the CA certificates: %w", err)
	}
	return pool, nil
}

// addEntry adds the certificates in an entry of a directory. Such directories also hold folders,
// private keys and binary files, so only a PEM certificate that is not valid text is an error.
func addEntry(pool *x509.CertPool, file string) error {
	content, err := os.ReadFile(file)
	if err != nil {
		return nil //nolint:nilerr // a folder, or a key that only its owner may read
	}
	text, err := textenc.Decode(file, content)
	hasPEM := strings.Contains(strings.ReplaceAll(string(content), "\x00", ""), "-----BEGIN CERTIFICATE-----")
	if err != nil && hasPEM {
		return err
	}
	addTo(pool, string(text))
	return nil
}

func addTo(pool *x509.CertPool, text string) bool {
	return pool.AppendCertsFromPEM([]byte(CleanPEM(text)))
}

// lineEnds keeps CRLF, replaces a lone CR, and separates files that lacked their last line end.
var lineEnds = strings.NewReplacer("\r\n", "\r\n", "\r", "\n", "----------BEGIN ", "-----\n-----BEGIN ")

// CleanPEM converts a bundle of PEM files to the form that package pem reads. Each file may have
// begun with a byte order mark. Text that is stored or sent to another node must pass through it,
// because older releases read only that form.
func CleanPEM(text string) string {
	// A text of only marks must stay invalid, because an empty text means that no CA is set.
	return cmp.Or(lineEnds.Replace(strings.ReplaceAll(text, "\ufeff", "")), text)
}
