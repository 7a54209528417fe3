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
	responseBytesMax = 1 << 20 // bytes of an issuer's answer
	keysMax          = 100     // of one issuer
)

// keySet are those of an issuer, as it published them.
type keySet struct {
	all       []jose.JSONWebKey
	fetchedAt time.Time
}

// withID are the keys that a token may mean. One without a key id may mean each.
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

// fetchKeys asks an issuer for its keys.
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
		var key jose.JSONWebKey // what is of another kind is for others
		if key.UnmarshalJSON(text) == nil && isSigningKey(&key) && len(k.all) < keysMax {
			key.Certificates = nil
			k.all = append(k.all, key)
		}
	}
	if len(k.all) == 0 {
		return nil, fmt.Errorf("%s has no key for RS256, ES256 or EdDSA", about.Keys)
	}
	return k, nil
}

// isSigningKey says whether the key is a public one for signatures.
func isSigningKey(key *jose.JSONWebKey) bool {
	if key.Use != "" && key.Use != "sig" || !key.Valid() {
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

// CheckURL refuses what keys can't be trusted from: they come by HTTPS, or from this machine.
func CheckURL(address string) error {
	u, err := url.Parse(address)
	switch {
	case err != nil || u.Host == "" || u.User != nil:
		return fmt.Errorf("%q is not a server URL", address)
	case u.Scheme == "https" || u.Scheme == "http" && loopback(u.Hostname()):
		return nil
	}
	return fmt.Errorf("%s does not begin with https://", address)
}

func loopback(host string) bool {
	a, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && a.IsLoopback()
}
