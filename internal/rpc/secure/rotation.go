package secure

import (
	"crypto/hmac"
	"crypto/rand"
)

// While a cluster changes its secret, nodes know two, and each connection needs one that both ends
// know. The server proves first, so it has to learn from the client's hello which one that is: the
// nonce is half random, and half says, to those who know them, which secrets the client has.
// Servers of releases that know nothing of this see a nonce. Their clients, whose nonce says
// nothing, get the old secret: they have not changed yet.
const (
	nonceRandom = 16
	hintLen     = 8
)

// secrets are those that this node takes, the best first.
func (c *Config) secrets() []Secret {
	if c.Old.isSet() {
		return []Secret{c.Secret, c.Old}
	}
	return []Secret{c.Secret}
}

// fillNonce makes a client's nonce.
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

// sharedSecret is the secret to prove to a client with this nonce.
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
