package secure

import (
	"crypto/hmac"
	"crypto/rand"
)

// While a cluster rotates its secret, nodes know two secrets, and each connection needs one that
// both ends know. The server sends its proof first, so it must learn from the client's hello which
// secret to use. Half of the client's nonce is therefore random, and the other half holds a hint
// for each of the client's secrets, which only a node that knows the secret can recognize.
//
// Servers of releases without rotation see an ordinary nonce. Clients of those releases send no
// hints, and get a proof of the old secret, because they have not been switched yet.
const (
	nonceRandom = 16
	hintLen     = 8
)

// secrets returns the secrets that this node accepts, the preferred one first.
func (c *Config) secrets() []Secret {
	if c.Old.isSet() {
		return []Secret{c.Secret, c.Old}
	}
	return []Secret{c.Secret}
}

// fillNonce fills a client's nonce with random bytes and a hint for each secret.
func (c *Config) fillNonce(nonce []byte) {
	rand.Read(nonce) // never fails
	for i, s := range c.secrets() {
		copy(nonce[nonceRandom+i*hintLen:][:hintLen], s.hint(nonce))
	}
}

func (s Secret) hint(nonce []byte) []byte {
	m := mac(s.master, []byte("hint v1"), nonce[:nonceRandom])
	return m[:hintLen]
}

// sharedSecret returns the secret that the server proves to a client with this nonce. If the nonce
// has no matching hint, that is the old secret.
func (c *Config) sharedSecret(nonce []byte) Secret {
	all := c.secrets()
	if len(all) == 1 {
		return all[0]
	}
	for _, s := range all {
		for at := nonceRandom; at < nonceLen; at += hintLen {
			if hmac.Equal(s.hint(nonce), nonce[at:at+hintLen]) {
				return s
			}
		}
	}
	return all[len(all)-1]
}
