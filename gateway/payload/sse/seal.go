// Package sse encrypts and decrypts object data (encryption at rest). It does no I/O. A Key
// derives one Cipher for each request body; begin with Key.New.
//
//	key of a body = HKDF-SHA256(Key.Secret, salt of the body, Key.Context)
//	stored        = blocks of 64 KiB: 65,520 bytes by AES-256-GCM | tag (16)
//	nonce         = 0 (4) | number of the blob in the run (4) | number of the block in the blob (4)
//
// Each body has its own random salt, which only Key.New generates. No data is encrypted twice with
// one salt, because retries and moves reuse the ciphertext. A nonce therefore never repeats under a
// key. A block decrypts only at its original position, and the metadata determines the number of
// blocks, so swapped, repeated or truncated blocks are detected.
package sse

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/rand"
	"crypto/subtle"
	"encoding/binary"

	"github.com/minio/sha256-simd"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// KeyLen is the length of keys, in bytes.
const KeyLen = 32

const saltLen = 16

// Key is a data key or a client's SSE-C key. It encrypts any number of bodies.
type Key struct {
	ID      []byte // id of the DataKeyRow; nil if the client provides the key
	Secret  []byte // KeyLen bytes
	Context string // encryption context; decryption requires the same value
}

// New generates the salt for a new body. It returns the parameters to store with the body (the salt
// and the key's id), and the cipher that encrypts the body.
func (k *Key) New() (*metapb.Cipher, *Cipher, error) {
	how := &metapb.Cipher{Salt: make([]byte, saltLen), Key: k.ID}
	rand.Read(how.Salt) // never fails
	c, err := k.Open(how)
	return how, c, err
}

// Open returns the cipher of a body that was encrypted with k. how holds the parameters that New
// returned for the body.
func (k *Key) Open(how *metapb.Cipher) (*Cipher, error) {
	const op = "seal.Open"
	if len(k.Secret) != KeyLen || len(how.GetSalt()) != saltLen {
		return nil, errs.E(op, errs.Corrupt, "a key of %d bytes and a salt of %d", len(k.Secret), len(how.GetSalt()))
	}
	key, err := hkdf.Key(sha256.New, k.Secret, how.Salt, "minikv body\x00"+k.Context, KeyLen)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	a, err := cipher.NewGCM(block)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	return &Cipher{a}, nil
}

// Cipher encrypts and decrypts the blocks of one body. It is safe for concurrent use.
type Cipher struct{ aead cipher.AEAD }

func nonce(blob, block uint32) []byte {
	n := make([]byte, 12)
	binary.BigEndian.PutUint32(n[4:], blob)
	binary.BigEndian.PutUint32(n[8:], block)
	return n
}

// Seal encrypts consecutive blocks of a blob in place, starting at the given block number. p holds
// the plaintext, followed by space for the tags of all its blocks. Seal returns the number of the
// next block.
func (c *Cipher) Seal(p []byte, blob, block uint32) uint32 {
	const stored = object.SealedBlockBytes + object.SealTagBytes
	blocks := (len(p) + stored - 1) / stored
	plain := p[:len(p)-blocks*object.SealTagBytes]
	// Go backward, because each block moves up to make space for the tags of the blocks before it.
	for i := blocks - 1; i >= 0; i-- {
		from := plain[i*object.SealedBlockBytes:]
		plain = plain[:len(plain)-len(from)]
		to := p[i*stored:][:len(from)]
		copy(to, from)
		c.aead.Seal(to[:0], nonce(blob, block+uint32(i)), to, nil)
	}
	return block + uint32(blocks)
}

// Open decrypts consecutive whole blocks into dst, starting at the given block number. If the two
// slices overlap, sealed must begin at least one block after dst, or be a single block that begins
// where dst does. Open returns errs.Corrupt if a block fails authentication.
func (c *Cipher) Open(dst, sealed []byte, blob, block uint32) error {
	for len(sealed) > 0 {
		b := sealed[:min(len(sealed), object.SealedBlockBytes+object.SealTagBytes)]
		n := len(b) - object.SealTagBytes
		if n <= 0 || n > len(dst) {
			return errs.E("seal.Open", errs.Corrupt, "a block of %d bytes", len(b))
		}
		if _, err := c.aead.Open(dst[:0:n], nonce(blob, block), b, nil); err != nil {
			return errs.E("seal.Open", errs.Corrupt, "cannot decrypt block %d of blob %d: it was modified or misplaced", block, blob)
		}
		dst, sealed = dst[n:], sealed[len(b):]
		block++
	}
	return nil
}

// Mark returns the fingerprint that is stored in place of a client's SSE-C key: a random salt and
// an HMAC of it. The fingerprint reveals only whether a given key is the same; see Marked.
func Mark(key []byte) []byte {
	salt := make([]byte, saltLen)
	rand.Read(salt) // never fails
	return saltedMAC(salt, key)
}

func saltedMAC(salt, key []byte) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte("minikv key of a customer\x00"))
	h.Write(salt)
	return h.Sum(salt[:saltLen:saltLen])
}

// Marked reports whether m is a fingerprint that Mark computed from key.
func Marked(m, key []byte) bool {
	return len(m) > saltLen && subtle.ConstantTimeCompare(m, saltedMAC(m[:saltLen], key)) == 1
}
