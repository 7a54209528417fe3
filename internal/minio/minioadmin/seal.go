// Package minioadmin implements the wire format of MinIO's admin API, and a client for it. The
// server side is in gateway/api/minioapi.
//
// [Key] and [Open] encrypt and decrypt request and response bodies. [Identities] is the archive of
// `mc admin cluster iam export`. Start with [Client.Do], which shows a complete request.
package minioadmin

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"

	"github.com/secure-io/sio-go"

	"minikv/internal/argon"
	"minikv/internal/errs"
	"minikv/internal/memlimit"
)

// An encrypted message consists of the key's salt, one byte that selects the cipher, a nonce, and
// an sio stream of encrypted fragments. The key is derived from the caller's secret key with
// Argon2id, using the parameters below.
const (
	saltBytes  = 32
	nonceBytes = 8
	headBytes  = saltBytes + 1 + nonceBytes

	keyTime    = 1
	keyKiB     = 64 << 10
	keyThreads = 4
	keyBytes   = 32
)

// ciphers is indexed by the cipher byte of an encrypted message. In sio, both ciphers use 8-byte
// nonces.
var ciphers = []sio.Algorithm{sio.AES_256_GCM, sio.ChaCha20Poly1305}

// ErrSealed means that a message was not encrypted with the given secret key, or is corrupt.
var ErrSealed = errors.New("the body is not encrypted with the secret key of the caller")

// deriveSemaphore allows one key derivation at a time, because each takes 64 MiB of memory.
var deriveSemaphore = make(chan struct{}, 1)

// Key is an encryption key that is derived from a secret key and a salt. It encrypts and decrypts
// the messages of the admin API.
type Key struct {
	salt   [saltBytes]byte
	cipher byte
	stream *sio.Stream
}

// NewKey derives a Key from secret and a random salt.
func NewKey(ctx context.Context, secret string) (*Key, error) {
	var salt [saltBytes]byte
	rand.Read(salt[:]) // never fails
	return newKey(ctx, secret, salt, 0)
}

func newKey(ctx context.Context, secret string, salt [saltBytes]byte, cipher byte) (*Key, error) {
	if int(cipher) >= len(ciphers) {
		return nil, ErrSealed
	}
	select {
	case deriveSemaphore <- struct{}{}:
	case <-ctx.Done():
		return nil, errs.Wrap("minioadmin", ctx.Err())
	}
	defer func() { <-deriveSemaphore }()
	if err := memlimit.Reserve(ctx, keyKiB<<10); err != nil {
		return nil, err
	}
	s, err := ciphers[cipher].Stream(argon.Key(secret, salt[:], keyTime, keyKiB, keyThreads, keyBytes))
	return &Key{salt, cipher, s}, err
}

// Seal encrypts a message.
func (k *Key) Seal(text []byte) ([]byte, error) {
	var nonce [nonceBytes]byte
	rand.Read(nonce[:]) // never fails
	out := new(bytes.Buffer)
	out.Write(k.salt[:])
	out.WriteByte(k.cipher)
	out.Write(nonce[:])
	w := k.stream.EncryptWriter(out, nonce[:], nil)
	if _, err := w.Write(text); err != nil {
		return nil, err
	}
	if err := w.Close(); err != nil { // Close writes the last encrypted fragment.
		return nil, err
	}
	return out.Bytes(), nil
}

// Open decrypts a message that was encrypted with secret. It returns the plaintext and the
// message's Key, with which the caller may encrypt the response.
//
// key may be nil, or a Key for the same secret. If its salt and cipher match the message, Open uses
// it and avoids a key derivation.
func Open(ctx context.Context, secret string, key *Key, sealed []byte) ([]byte, *Key, error) {
	if len(sealed) < headBytes {
		return nil, nil, ErrSealed
	}
	salt, cipher := [saltBytes]byte(sealed), sealed[saltBytes]
	if key == nil || key.salt != salt || key.cipher != cipher {
		var err error
		if key, err = newKey(ctx, secret, salt, cipher); err != nil {
			return nil, nil, err
		}
	}
	text, err := io.ReadAll(key.stream.DecryptReader(bytes.NewReader(sealed[headBytes:]), sealed[saltBytes+1:headBytes], nil))
	if err != nil {
		return nil, nil, ErrSealed
	}
	return text, key, nil
}
