package oidc

import (
	"context"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"time"

	"github.com/go-jose/go-jose/v4"
)

const (
	responseBytesMax = 1 << 20 // largest response that is accepted from an issuer
	keysMax          = 100     // maximum number of keys that are kept for one issuer
)

// keySet holds the public signing keys that an issuer has published.
type keySet struct {
	all       []jose.JSONWebKey
	fetchedAt time.Time
}

// withID returns the keys with the given key ID. If id is empty, as for a token without a key ID,
// it returns all keys.
func (k *keySet) withID(id string) (found []jose.JSONWebKey) {
	if k == nil {
		return nil
	}
	for _, key := range k.all {
		if id == "" || key.KeyID == id {
			found = append(found, key)
		}
	}
	return found
}

// fetchKeys downloads an issuer's discovery document and then its signing keys.
func (v *Verifier) fetchKeys(ctx context.Context, issuer string) (*keySet, error) {
	about, err := v.discover(ctx, issuer)
	if err != nil {
		return nil, err
	}
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := v.get(ctx, about.Keys, &set); err != nil {
		return nil, err
	}
	k := &keySet{fetchedAt: v.now()}
	for _, text := range set.Keys {
		// Decode each key separately, so that keys of unsupported types are skipped.
		var key jose.JSONWebKey
		if key.UnmarshalJSON(text) == nil && isSigningKey(&key) && len(k.all) < keysMax {
			key.Certificates = nil
			k.all = append(k.all, key)
		}
	}
	if len(k.all) == 0 {
		return nil, fmt.Errorf("%s has no key for %s", about.Keys, algorithmNames)
	}
	return k, nil
}

// isSigningKey reports whether key is a valid RSA, ECDSA or Ed25519 public key that may verify
// signatures.
func isSigningKey(key *jose.JSONWebKey) bool {
	forSignatures := key.Use == "" || key.Use == "sig"
	if !forSignatures || !key.Valid() {
		return false
	}
	switch key.Key.(type) {
	case *rsa.PublicKey, *ecdsa.PublicKey, ed25519.PublicKey:
		return true
	}
	return false
}

func (v *Verifier) get(ctx context.Context, address string, into any) error {
	if err := CheckURL(address); err != nil {
		return err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return err
	}
	a, err := v.client.Do(r, responseBytesMax)
	if err != nil {
		return err
	}
	if a.Status != http.StatusOK {
		return fmt.Errorf("%s responded with status %d", address, a.Status)
	}
	if err := json.Unmarshal(a.Body, into); err != nil {
		return fmt.Errorf("%s: %w", address, err)
	}
	return nil
}

// CheckURL returns an error unless address is an HTTPS URL, or an HTTP URL of a loopback host. Keys
// from any other URL could be forged in transit.
func CheckURL(address string) error {
	u, err := url.Parse(address)
	switch {
	case err != nil || u.Host == "" || u.User != nil:
		return fmt.Errorf("%q is not a server URL", address)
	case u.Scheme == "https" || (u.Scheme == "http" && loopback(u.Hostname())):
		return nil
	}
	return fmt.Errorf("%s does not begin with https://", address)
}

func loopback(host string) bool {
	a, err := netip.ParseAddr(host)
	return host == "localhost" || (err == nil && a.IsLoopback())
}
