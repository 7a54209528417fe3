package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"minikv/internal/errs"
	"minikv/internal/textenc"
)

// The names of the files in a certificate directory. All are readable only by their owner.
const (
	CACertFile = "ca.crt"
	CAKeyFile  = "ca.key" // stays with the operator; nodes do not need it
	certSuffix = ".crt"
	keySuffix  = ".key"
)

// SaveCA writes ca.crt and ca.key to dir, which it creates if necessary. It returns errs.Conflict
// instead of overwriting a file.
func SaveCA(dir string, ca *CA) error {
	return save("certs.SaveCA", dir, CACertFile, CAKeyFile, ca.Pair())
}

// LoadCA reads the CA that SaveCA wrote to dir.
func LoadCA(dir string) (*CA, error) {
	const op = "certs.LoadCA"
	var p Pair
	var err error
	if p.Cert, err = textenc.ReadFile(filepath.Join(dir, CACertFile)); err != nil {
		return nil, errs.WrapKind(op, errs.Invalid, err)
	}
	if p.Key, err = textenc.ReadFile(filepath.Join(dir, CAKeyFile)); err != nil {
		return nil, errs.WrapKind(op, errs.Invalid, err)
	}
	return ParseCA(p)
}

// LoadPair is like tls.LoadX509KeyPair, but also accepts files that an editor saved with a
// byte-order mark.
func LoadPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := textenc.ReadFile(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := textenc.ReadFile(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

// SaveNode writes <node>.crt and <node>.key to dir. It returns errs.Conflict instead of overwriting
// a file.
func SaveNode(dir, node string, p Pair) error {
	const op = "certs.SaveNode"
	if err := CheckNode(node); err != nil {
		return errs.Wrap(op, err)
	}
	if node+certSuffix == CACertFile {
		return errs.E(op, errs.Invalid, "the name %q is reserved for the CA's files", node)
	}
	return save(op, dir, node+certSuffix, node+keySuffix, p)
}

// RenewNode replaces the node's certificate and key in dir with p. A running node reloads them
// automatically.
func RenewNode(dir, node string, p Pair) error {
	const op = "certs.RenewNode"
	cert, key := NodeFiles(dir, node)
	for _, f := range []struct {
		name  string
		bytes []byte
	}{{key, p.Key}, {cert, p.Cert}} { // a node keeps its old pair until both files match
		tmp := f.name + ".new"
		if err := os.Remove(tmp); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return errs.Wrap(op, err)
		}
		if err := writeNew(tmp, f.bytes); err != nil {
			return errs.Wrap(op, err)
		}
		if err := os.Rename(tmp, f.name); err != nil {
			return errs.Wrap(op, err)
		}
	}
	return nil
}

// LoadNode reads a node's certificate from dir, as a template for its renewal.
func LoadNode(dir, node string) (*x509.Certificate, error) {
	return leafOf(NodeFiles(dir, node))
}

// NodeFiles returns the paths that SaveNode writes.
func NodeFiles(dir, node string) (cert, key string) {
	return filepath.Join(dir, node+certSuffix), filepath.Join(dir, node+keySuffix)
}

// save writes a pair to two new files. It writes the key first, so that a certificate never exists
// without its key.
func save(op, dir, certName, keyName string, p Pair) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return errs.Wrap(op, err)
	}
	if err := writeNew(filepath.Join(dir, keyName), p.Key); err != nil {
		return errs.WrapKind(op, kindOfWrite(err), err)
	}
	if err := writeNew(filepath.Join(dir, certName), p.Cert); err != nil {
		return errs.WrapKind(op, kindOfWrite(err), errors.Join(err, os.Remove(filepath.Join(dir, keyName))))
	}
	return nil
}

func kindOfWrite(err error) errs.Kind {
	if errors.Is(err, fs.ErrExist) {
		return errs.Conflict
	}
	return errs.Other
}

func writeNew(name string, b []byte) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(writeAndSync(f, b), f.Close()); err != nil {
		return errors.Join(err, os.Remove(name))
	}
	return nil
}

func writeAndSync(f *os.File, b []byte) error {
	if _, err := f.Write(b); err != nil {
		return err
	}
	return f.Sync()
}
