// Package minioadmin implements the wire format of MinIO's admin API: encrypted requests and
// responses, and the archives of `mc admin cluster`. It has a client, too.
package minioadmin

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"

	"github.com/secure-io/sio-go"
	"golang.org/x/crypto/argon2"

	"minikv/internal/errs"
)

// A sealed text is the salt of its key, the cipher, a nonce, and a stream of sealed pieces. The key
// is made of the caller's secret.
const (
	saltBytes  = 32
	nonceBytes = 8
	headBytes  = saltBytes + 1 + nonceBytes

	keyTime    = 1
	keyKiB     = 64 << 10
	keyThreads = 4
	keyBytes   = 32
)

// ciphers by their number. Both have nonces of 8 bytes here.
var ciphers = []sio.Algorithm{sio.AES_256_GCM, sio.ChaCha20Poly1305}

// ErrSealed says that a text was not sealed with the secret, or is damaged.
var ErrSealed = errors.New("the body is not encrypted with the secret key of the caller")

// deriveSemaphore bounds the memory for keys: each takes 64 MiB while it is made.
var deriveSemaphore = make(chan struct{}, 1)

// Key seals texts for who has a secret, and opens theirs.
type Key struct {
	salt   [saltBytes]byte
	cipher byte
	stream *sio.Stream
}

// NewKey makes a key of a secret.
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
	s, err := ciphers[cipher].Stream(argon2.IDKey([]byte(secret), salt[:], keyTime, keyKiB, keyThreads, keyBytes))
	return &Key{salt, cipher, s}, err
}

// Seal encrypts a text.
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
	if err := w.Close(); err != nil { // it writes the last piece
		return nil, err
	}
	return out.Bytes(), nil
}

// Open decrypts what was sealed with a secret. The key is that of the text, or another one of the
// same secret that is at hand; nil: none is. The answer may be sealed with the one that it gives.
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
