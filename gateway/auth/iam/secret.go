package iam

import (
	"crypto/rand"
	"encoding/base64"
)

// NewSecretKey returns a secret key of 240 random bits. It has 40 characters, like one of AWS, but
// none that needs escaping in a shell or a URL, and cannot be taken for a flag.
func NewSecretKey() string {
	for {
		b := make([]byte, 30)
		rand.Read(b) // never fails
		if s := base64.RawURLEncoding.EncodeToString(b); s[0] != '-' {
			return s
		}
	}
}
