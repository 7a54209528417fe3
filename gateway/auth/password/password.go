// Package password hashes and verifies the passwords of users with Argon2id. [Hasher] is its only
// type.
package password

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/base64"
	"strings"
	"time"

	"golang.org/x/text/unicode/norm"

	"minikv/internal/argon"
	"minikv/internal/errs"
	"minikv/internal/memlimit"
)

// These are the parameters of Argon2id. A hash begins with header, which names them, so that a
// later release can raise them.
const (
	memoryKiB = 19 << 10
	passes    = 2
	saltBytes = 16
	keyBytes  = 32
	header    = "$argon2id$v=19$m=19456,t=2,p=1$"
)

// waitMax limits how long a request waits for other passwords to be hashed.
const waitMax = 10 * time.Second

// Hasher hashes one password at a time, which limits the memory and the processor time that
// unauthenticated clients can use. It is safe for concurrent use.
type Hasher struct{ slot chan struct{} }

// NewHasher returns a Hasher.
func NewHasher() *Hasher { return &Hasher{make(chan struct{}, 1)} }

// Hash returns a hash of password with a random salt, in the PHC string format.
func (h *Hasher) Hash(ctx context.Context, password string) (string, error) {
	salt := make([]byte, saltBytes)
	rand.Read(salt) // never fails
	return h.hash(ctx, password, salt)
}

// Matches reports whether hash is a hash of password. It takes the same time for an empty hash, so
// that timing does not reveal whether a user exists.
func (h *Hasher) Matches(ctx context.Context, hash, password string) (bool, error) {
	encoded, _, _ := strings.Cut(strings.TrimPrefix(hash, header), "$")
	salt, _ := base64.RawStdEncoding.DecodeString(encoded) // a malformed hash fails the comparison
	again, err := h.hash(ctx, password, salt)
	return err == nil && subtle.ConstantTimeCompare([]byte(again), []byte(hash)) == 1, err
}

func (h *Hasher) hash(ctx context.Context, password string, salt []byte) (string, error) {
	select {
	case h.slot <- struct{}{}:
		defer func() { <-h.slot }()
	case <-time.After(waitMax):
		return "", errs.E("password.Hash", errs.SlowDown, "too many passwords are being checked; try again")
	case <-ctx.Done():
		return "", errs.Wrap("password.Hash", ctx.Err())
	}
	if err := memlimit.Reserve(ctx, memoryKiB<<10); err != nil {
		return "", err
	}
	// Keyboards and operating systems encode the same accented letter in different ways.
	key := argon.Key(norm.NFC.String(password), salt, passes, memoryKiB, 1, keyBytes)
	return header + base64.RawStdEncoding.EncodeToString(salt) + "$" + base64.RawStdEncoding.EncodeToString(key), nil
}
