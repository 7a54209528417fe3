package secure

import (
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"sync"

	"minikv/internal/errs"
)

// SecretMin is the minimum length of the cluster secret in bytes. The secret should be random,
// because an attacker who can reach a port that requires no CA-signed certificate can record one
// proof and test guesses against it offline.
const SecretMin = 16

// Secret is the key that is derived from the cluster secret. Formatting or marshaling it does not
// reveal the key.
type Secret struct{ master []byte }

// NewSecret derives the key from a secret of at least SecretMin bytes.
func NewSecret(secret []byte) (Secret, error) {
	const op = "secure.NewSecret"
	if len(secret) < SecretMin {
		return Secret{}, errs.E(op, errs.Invalid, "the cluster secret needs at least %d bytes", SecretMin)
	}
	master, err := hkdf.Key(sha256.New, secret, []byte("minikv"), "cluster secret v1", sha256.Size)
	return Secret{master: master}, errs.Wrap(op, err)
}

func (s Secret) String() string   { return "secret" }
func (s Secret) GoString() string { return "secret" }

// MarshalText returns a placeholder, so that encoding a struct that contains a Secret does not
// reveal the key.
func (s Secret) MarshalText() ([]byte, error) { return []byte("secret"), nil }

func (s Secret) isSet() bool { return len(s.master) > 0 }

// FingerprintLen is the length of a Fingerprint in bytes.
const FingerprintLen = 16

// Fingerprint returns a digest with which nodes can compare a setting without revealing its value.
// Equal names and values have equal fingerprints. It is a MAC keyed by the cluster secret, so it
// reveals nothing without that secret, and with the secret it only allows testing guesses of the
// value.
func (s Secret) Fingerprint(name string, value []byte) []byte {
	key := mac(s.master, []byte("fingerprint v1"), []byte(name))
	m := mac(key[:], value)
	return m[:FingerprintLen]
}

func mac(key []byte, parts ...[]byte) [sha256.Size]byte {
	h := hmac.New(sha256.New, key)
	for _, p := range parts {
		h.Write(p)
	}
	var out [sha256.Size]byte
	h.Sum(out[:0])
	return out
}

// proofs computes the proofs of one connection from its session key.
type proofs struct {
	session [sha256.Size]byte
	mu      sync.RWMutex
	calls   map[string]*[sha256.Size]byte // cached call proofs, keyed by method
}

// callsMax limits the cache of call proofs. Proofs for further methods are computed on each call.
const callsMax = 64

func (p *proofs) server(verdict byte) [sha256.Size]byte {
	return mac(p.session[:], []byte("server"), []byte{verdict})
}

func (p *proofs) client() [sha256.Size]byte { return mac(p.session[:], []byte("client")) }

// call returns the proof that accompanies each call of method.
func (p *proofs) call(method string) [sha256.Size]byte {
	p.mu.RLock()
	c := p.calls[method]
	p.mu.RUnlock()
	if c != nil {
		return *c
	}
	v := mac(p.session[:], []byte("call"), []byte(method))
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.calls == nil {
		p.calls = map[string]*[sha256.Size]byte{}
	}
	if len(p.calls) < callsMax {
		p.calls[method] = &v
	}
	return v
}
